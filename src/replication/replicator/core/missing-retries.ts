/**
 * The steps of the replicator's state machine that try missing documents again.
 *
 * A retry reads the source's feed a second time, from the record's `since`, and copies what the target lacks. It begins a new
 * record with the documents that are skipped again, which replaces the old record at the end. So one rule covers every way in
 * which a document stops being missing: it arrives now, it has arrived by another path, the source has purged it, or the filter
 * does not pass it any more. When the record names all its documents, the retry looks only at these.
 *
 * A retry runs beside the batches, one page at a time, so that new changes do not wait for it. Batches that finish meanwhile
 * change both records. The retry only adds to its record, because a batch may have skipped a later revision than it has seen.
 */

import { assert } from '../../../core/errors/errors.ts';
import { noMissingDocumentsAfter, undefinedIfNoneMissing, updateMissingDocuments } from './missing-documents.ts';
import type {
  ReplicationAttemptState,
  ReplicationJobCoreEvent,
  ReplicationJobCoreState,
  ReplicationJobEffect,
} from './replicator-model.ts';

type RetriedEvent = Extract<ReplicationJobCoreEvent, { readonly kind: 'retried' }>;

/** Begins a retry when it is due, and asks for its next page. New changes go first: a retry waits until they are read. */
export function retryMissingIfDue(
  state: ReplicationJobCoreState,
  run: ReplicationAttemptState,
  now: number,
  effects: ReplicationJobEffect[],
): ReplicationJobCoreState {
  const { attempt, missing, options, retries } = state;
  if (run.retry !== undefined) {
    const { ids, isAtWork, since, through } = run.retry;
    if (isAtWork) return state;
    effects.push({ kind: 'retry', attempt, since, through, ids, limit: options.batchRows });
    return { ...state, phase: { kind: 'running', run: { ...run, retry: { ...run.retry, isAtWork: true } } } };
  }
  if (missing === undefined) return { ...state, retries: { count: 0, nextAt: undefined } };
  if (run.feed !== 'caught_up') return state;
  if (retries.nextAt === undefined) return withNextRetry(state, now);
  const wasClockSetBack = retries.nextAt - now > options.retryBackOff.maxMs;
  if (now < retries.nextAt && !wasClockSetBack) return state;
  const retry = {
    since: missing.since,
    // Without batches, only the retry can find a document that was edited since.
    through: options.onlyMissing ? undefined : run.finishedThrough,
    ids: missing.unnamed === 0 ? missing.documents.map(({ id }) => id) : undefined,
    found: noMissingDocumentsAfter(missing.since),
    isAtWork: false,
  };
  const begun = { ...state, retries: { ...retries, count: retries.count + 1 } };
  // A retry that always ends its attempt must not keep a continuous replication from copying new changes.
  return retryMissingIfDue(options.continuous ? withNextRetry(begun, now) : begun, { ...run, retry }, now, effects);
}

export function recordRetriedPage(
  state: ReplicationJobCoreState,
  run: ReplicationAttemptState,
  event: RetriedEvent,
  isLast: boolean,
): ReplicationJobCoreState {
  assert(run.retry?.isAtWork === true, 'a page answers the retry under way');
  const found = updateMissingDocuments(run.retry.found, event);
  const retry = isLast ? undefined : { ...run.retry, since: event.lastSequence, found, isAtWork: false };
  const next = { ...state, phase: { kind: 'running', run: { ...run, retry } } } as const;
  return isLast ? withNextRetry({ ...next, missing: undefinedIfNoneMissing(found) }, event.now) : next;
}

/** A one-shot replication does not wait for a retry. It ends, and its result has the record. */
function withNextRetry(state: ReplicationJobCoreState, now: number): ReplicationJobCoreState {
  const { continuous, onlyMissing, retryBackOff } = state.options;
  const { count } = state.retries;
  const delayMs = Math.min(retryBackOff.maxMs, retryBackOff.firstMs * 2 ** Math.min(count, 30));
  return { ...state, retries: { count, nextAt: continuous || onlyMissing ? now + delayMs : undefined } };
}
