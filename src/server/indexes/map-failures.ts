/**
 * Stops a view index whose map function has exceeded its time or memory for too many documents. The index builder and
 * the index worker thread both check this limit.
 */

import { failure } from '../../core/errors/errors.ts';

export interface MapFunctionFailures {
  /** Number of documents without rows because the function failed, and the last error. */
  readonly failures: number;
  readonly lastFailure: { readonly id: string; readonly reason: string } | undefined;
  /** Documents for which the function took too long or too much memory. */
  readonly overLimit: readonly MapFunctionFailedRevision[];
}

export interface MapFunctionFailedRevision {
  readonly id: string;
  readonly revision: string;
}

/** An index stops after this many documents over a limit: each thousand of them would cost minutes. */
const overLimitMax = 10;
const quotedIdLengthMax = 100;

export function isUnderMapFailureLimit({ overLimit }: Pick<MapFunctionFailures, 'overLimit'>): boolean {
  return overLimit.length < overLimitMax;
}

/** @throws TercetError `function_failed` when the index has stopped */
export function requireUnderMapFailureLimit(state: Pick<MapFunctionFailures, 'lastFailure' | 'overLimit'>): void {
  if (isUnderMapFailureLimit(state)) return;
  const { lastFailure, overLimit } = state;
  const quote = (id = '') => JSON.stringify(id.slice(0, quotedIdLengthMax));
  throw failure(
    'function_failed',
    `The map function failed for ${overLimit.length} documents, the last time for ${quote(lastFailure?.id)}: ` +
      `${lastFailure?.reason}. Change the function, or these documents: ${overLimit.map(({ id }) => quote(id)).join(', ')}.`,
  );
}
