/** The messages between the main thread and the worker threads that run validation functions and changes filters. */

import type { ErrorCode } from '../../core/errors/errors.ts';

/** The path of a function in its design document: `['filters', 'mine']`. */
export type DesignFunctionPath = readonly string[];

export const validationFunctionPath: DesignFunctionPath = ['validate_doc_update'];

export type DesignFunctionRequest =
  /** Stores design documents for later requests, which name them by their digests. */
  | { readonly kind: 'load'; readonly designs: readonly SerializedDesignDocument[] }
  /** Checks that functions compile. Answers the {@link DesignFunctionFailure} of the first that does not. */
  | { readonly kind: 'compile'; readonly text: string; readonly paths: readonly DesignFunctionPath[] }
  /** Runs all `validate_doc_update` functions for each write. Answers {@link WriteValidationResults}. */
  | {
      readonly kind: 'validate';
      readonly digests: readonly string[];
      /** Each text is a JSON array with the arguments. */
      readonly texts: readonly string[];
    }
  /** Answers {@link ChangesFilterResult}. */
  | {
      readonly kind: 'filter';
      readonly digest: string;
      readonly path: DesignFunctionPath;
      /** A JSON array. */
      readonly documents: string;
      readonly request: string;
    };

export interface SerializedDesignDocument {
  readonly id: string;
  readonly digest: string;
  /** The document in the form that clients see. */
  readonly text: string;
}

export interface TimedResult<Result> {
  readonly result: Result;
  readonly tookMs: number;
}

/** The thread does not have one of the design documents, because it is new or has dropped it. */
export const unknownDesignDocResponse = 'unknown design document';

/** For the first writes only; undefined accepts one. The caller sends the rest again, so other requests get between. */
export type WriteValidationResults = readonly (DesignFunctionFailure | undefined)[];

export type ChangesFilterResult =
  | { readonly kind: 'filtered'; readonly passed: readonly (0 | 1)[] }
  /** Concerns the document at `at`, or all documents if that is undefined. */
  | { readonly kind: 'failed'; readonly at: number | undefined; readonly failure: DesignFunctionFailure };

export interface DesignFunctionFailure {
  readonly code: ErrorCode;
  readonly reason: string;
  /** The function was stopped at a limit. */
  readonly isExhausted?: true | undefined;
}
