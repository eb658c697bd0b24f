/**
 * Keeps a write that was reported as refused from happening later. The checks of edits and transactions read the fences, and
 * operations/idempotent-writes.ts stores them.
 *
 *     attempt 1   create "lamp" ·········· held up on its way ··············► finds no lamp, and would create it
 *     attempt 2                 create "lamp" ► 409 did_not_happen
 *     others              create "lamp"                     delete "lamp"
 *
 * A replaced revision never becomes a leaf again, so an edit of it stays a conflict. But a document can become absent again. So
 * a retry that needs an absent document is refused for good only once a fence names its key. The fence is an empty local
 * document, which the log replicates. It stays, because no clock tells how long a request can be held up.
 */

import { failure, type TercetError } from '../../../core/errors/errors.ts';
import type { DocumentEdit } from '../model.ts';
import type { WriteBatch } from './write-batch.ts';

export const retryFenceIdPrefix = '_local/tercet-refused-';

/** For an edit with an idempotency key. All edits of a request have the same fence. */
export function retryFenceIdOf({ idempotencyKey, requestKey = idempotencyKey }: DocumentEdit): string {
  return `${retryFenceIdPrefix}${requestKey}`;
}

export function hasRetryFence(batch: WriteBatch, edit: DocumentEdit): boolean {
  return edit.idempotencyKey !== undefined && batch.hasLocalDocument(retryFenceIdOf(edit));
}

export function fencedWriteError(coversEarlierAttempts: boolean): TercetError {
  const reason = 'A retry with this Idempotency-Key was refused for good. Send the write with a new key.';
  return failure('conflict', reason, { coversEarlierAttempts });
}
