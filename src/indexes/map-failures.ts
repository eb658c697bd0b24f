/** The documents for which the map function of an index failed. Both threads check whether the index has to stop for them. */

import { failure } from '../errors/errors.ts';

export interface MapFailures {
  /** Number of documents without rows because the function failed, and the last error. */
  readonly failures: number;
  readonly lastFailure: { readonly id: string; readonly reason: string } | undefined;
  /** Documents for which the function took too long or too much memory. */
  readonly overLimit: readonly StoredDocument[];
}

export interface StoredDocument {
  readonly id: string;
  readonly revision: string;
}

/** An index stops after this many documents over a limit: each thousand of them would cost minutes. */
const overLimitMax = 10;
const shownIdLengthMax = 100;

export function isRunning({ overLimit }: Pick<MapFailures, 'overLimit'>): boolean {
  return overLimit.length < overLimitMax;
}

/** @throws TercetError `function_failed` when the index has stopped */
export function requireRunning(state: Pick<MapFailures, 'lastFailure' | 'overLimit'>): void {
  if (isRunning(state)) return;
  const { lastFailure, overLimit } = state;
  const shown = (id = '') => JSON.stringify(id.slice(0, shownIdLengthMax));
  throw failure(
    'function_failed',
    `The map function failed for ${overLimit.length} documents, the last time for ${shown(lastFailure?.id)}: ` +
      `${lastFailure?.reason}. Change the function, or these documents: ${overLimit.map(({ id }) => shown(id)).join(', ')}.`,
  );
}
