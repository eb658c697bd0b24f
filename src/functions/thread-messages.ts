/** The questions of the node to the threads that run functions of design documents. */

import type { ErrorCode } from '../errors/errors.ts';

/** The place of a function in its design document: `['filters', 'mine']`. */
export type DesignFunctionPath = readonly string[];

export type DesignFunctionRequest =
  /** Stores design documents for later questions, which name them by their digests. */
  | { readonly kind: 'learn'; readonly designs: readonly DesignDocumentSource[] }
  /** Checks that functions compile. Answers the {@link ToldFailure} of the first that does not. */
  | { readonly kind: 'compile'; readonly text: string; readonly paths: readonly DesignFunctionPath[] }
  /** Runs all `validate_doc_update` functions for each write. Answers {@link Verdicts}. */
  | {
      readonly kind: 'judge';
      readonly digests: readonly string[];
      /** Each text is a JSON array with the arguments. */
      readonly texts: readonly string[];
    }
  /** Answers {@link Passed}. */
  | {
      readonly kind: 'filter';
      readonly digest: string;
      readonly path: DesignFunctionPath;
      /** A JSON array. */
      readonly documents: string;
      readonly request: string;
    };

export interface DesignDocumentSource {
  readonly id: string;
  /** Digest of the text. */
  readonly digest: string;
  /** The document in the form that clients see. */
  readonly text: string;
}

/** An answer, and the time that it took the thread. */
export interface TimedResult<Result> {
  readonly result: Result;
  readonly tookMs: number;
}

/** The thread does not have one of the design documents, because it is new or has dropped it. */
export const unknownDesignDocResponse = 'unknown design document';

/**
 * Verdicts on the first writes, where undefined accepts a write. The caller asks for the rest again, so that others have a
 * turn.
 */
export type WriteValidationResults = readonly (DesignFunctionFailure | undefined)[];

export type ChangesFilterResult =
  | { readonly kind: 'told'; readonly passed: readonly (0 | 1)[] }
  /** Concerns the document at `at`, or all documents if that is undefined. */
  | { readonly kind: 'failed'; readonly at: number | undefined; readonly failure: DesignFunctionFailure };

export interface DesignFunctionFailure {
  readonly code: ErrorCode;
  readonly reason: string;
  /** The function was stopped at a limit. */
  readonly isExhausted?: true | undefined;
}
