/**
 * The state machine that decides what the browser's offline replica does with a batch of changes from the waiting connection
 * (core/sync/change-batches.ts): it stores the batch, ignores it, or pulls. sync/batch-receiver.ts drives it, beside sync-schedule.ts.
 *
 *     cursor at 41      batch 40 → 41   ignored
 *                       batch 41 → 43   stored, as is 40 → 43
 *                       batch 42 → 43   a pull, as for a batch of another stream
 *
 * A batch does not wait for a push. It waits for a pull, which moves the cursor, and for the storage.
 *
 * Invariants:
 * 1. The replica has all changes up to the cursor, for as long as it has the cursor's position.
 * 2. Each batch is within the cursor, held, being stored, or older than a pull that is still to begin. The only exception is a
 *    batch that was pushed out by later ones, which then show the gap.
 */

import type { ChangeBatch, StreamCursor } from '../../../core/sync/change-batches.ts';
import type { DocumentDelta } from '../../../core/sync/document-delta.ts';

export type DocumentDeltaBatch = ChangeBatch<DocumentDelta>;

export interface DeviceCursor extends StreamCursor {
  readonly position: string;
}

export interface BatchSchedule {
  readonly cursor?: DeviceCursor | undefined;
  readonly running?: 'pull' | 'store';
  readonly held: readonly (readonly [batch: DocumentDeltaBatch, length: number])[];
}

export type BatchScheduleEvent =
  | { readonly kind: 'arrived'; readonly batch: DocumentDeltaBatch }
  | { readonly kind: 'pulling' }
  /** A pull has left nothing to ask for. A node that sends no batches gives no cursor. */
  | { readonly kind: 'pulled'; readonly cursor: DeviceCursor | undefined }
  | { readonly kind: 'stored' | 'doubted' };

export interface BatchStoreWork {
  readonly kind: 'store';
  /** The replica must still be at this position. */
  readonly position: string;
  readonly batches: readonly DocumentDeltaBatch[];
}

export interface BatchScheduleStep {
  readonly schedule: BatchSchedule;
  readonly start?: BatchStoreWork | { readonly kind: 'pull' };
}

/** A pull is running or due. */
export const initialBatchSchedule: BatchSchedule = { running: 'pull', held: [] };

/** A node sends at most this many batches in a second. One transaction stores them all, and a pull is cheaper than more. */
const heldMax = 100;
const heldLengthMax = 2_000_000;
const pull: BatchScheduleStep = { schedule: initialBatchSchedule, start: { kind: 'pull' } };

export function stepBatchSchedule(schedule: BatchSchedule, event: BatchScheduleEvent): BatchScheduleStep {
  const { cursor, held, running } = schedule;
  switch (event.kind) {
    case 'arrived':
      if (running) return { schedule: { ...schedule, held: withBatch(held, event.batch) } };
      return decide(cursor, [event.batch]);
    case 'pulling':
      return { schedule: { running: 'pull', held } };
    case 'pulled':
      return running === 'pull' ? decide(event.cursor, batchesOf(held)) : { schedule };
    case 'stored':
      return running === 'store' ? decide(cursor, batchesOf(held)) : { schedule };
    case 'doubted':
      return running === 'store' ? pull : { schedule };
  }
}

function decide(before: DeviceCursor | undefined, arrived: readonly DocumentDeltaBatch[]): BatchScheduleStep {
  let cursor = before;
  const batches: DocumentDeltaBatch[] = [];
  for (const batch of arrived) {
    const { from, position, stream, to } = batch;
    if (stream !== cursor?.stream || from > cursor.to) return pull;
    if (to <= cursor.to) continue;
    batches.push(batch);
    cursor = { position, stream, to };
  }
  if (!before || batches.length === 0) return { schedule: { cursor, held: [] } };
  return {
    schedule: { cursor, running: 'store', held: [] },
    start: { kind: 'store', position: before.position, batches },
  };
}

/** The oldest batches make space, because a pull that is running has most likely read their changes. */
function withBatch(held: BatchSchedule['held'], batch: DocumentDeltaBatch): BatchSchedule['held'] {
  let length = JSON.stringify(batch).length;
  const latest = [batch, length] as const;
  const tooOld = held.findLastIndex(([, each]) => {
    length += each;
    return length > heldLengthMax;
  });
  return [...held.slice(tooOld + 1), latest].slice(-heldMax);
}

function batchesOf(held: BatchSchedule['held']): DocumentDeltaBatch[] {
  return held.map(([batch]) => batch);
}
