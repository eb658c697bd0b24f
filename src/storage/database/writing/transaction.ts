/**
 * Tries a multi-document transaction in a write batch, for the leader of a single-leader database. It reads the facts
 * by which replication/transaction.ts decides between commit and conflict, and applies the edits.
 */

import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import { findRevisionGraphNode, isLeafRevision } from '../../../core/document/graph/revision-graph.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import { decideTransaction, type RetriedWriteStatus } from '../../../core/replication/transaction.ts';
import type { DocumentEdit } from '../model.ts';
import type { DocumentHead } from '../storage/records.ts';
import { applyDocumentEdits, type RevisionWriteSettings } from './apply-writes.ts';
import { buildRevisionFromEdit, findIdempotentEditOutcome, wouldRecogniseRepetition } from './edited-revision.ts';
import { fencedWriteError, hasRetryFence } from './retry-fence.ts';
import { isRetryAfterValidation } from './validation-pending.ts';
import type { WriteBatch } from './write-batch.ts';

export interface MultiDocumentTransaction {
  /** The winners that the client has seen. Undefined: the document was absent or deleted. */
  readonly reads: ReadonlyMap<string, RevisionId | undefined>;
  /** Each is of another document, and none of a design document. Their idempotency keys cover the whole transaction. */
  readonly edits: readonly DocumentEdit[];
}

export type TransactionOutcome =
  /** The revisions are in the order of the edits. */
  | { readonly kind: 'written' | 'repeated'; readonly revisions: readonly RevisionId[] }
  | { readonly kind: 'failed'; readonly error: TercetError }
  /** The transaction is in order, but the functions that are in force have not passed all its edits. */
  | { readonly kind: 'validation_pending' };

/** The caller throws the batch away, because it may hold a part of the edits. */
export function tryTransactionInBatch(
  batch: WriteBatch,
  { edits, reads }: MultiDocumentTransaction,
  settings: RevisionWriteSettings,
): TransactionOutcome {
  const traces = edits.map((edit) => retryStatusOf(batch, edit, settings));
  // All writes are one entry, so one that was certainly not made proves that none was made.
  const isNew = edits.some((edit) => wouldRecogniseRepetition(batch, batch.head(edit.id), edit, settings));
  const isFenced = edits.length > 0 && hasRetryFence(batch, edits[0]!);
  const coversEarlierAttempts = isNew && (isFenced || edits.some((edit) => hasReplacedBase(batch, edit)));
  const current = (id: string) => batch.liveWinner(id);
  const decision = decideTransaction({ reads, current, traces });
  switch (decision.kind) {
    case 'commit':
      if (isFenced) return { kind: 'failed', error: fencedWriteError(coversEarlierAttempts) };
      return applyAll(batch, edits, settings, coversEarlierAttempts);
    case 'conflict':
      return conflictAt(decision.id, coversEarlierAttempts);
    case 'unknown':
      return historyTooShort('whether the transaction was made');
    case 'repeated': {
      // Another transaction has made the same revisions, with other content types.
      const other = edits.find((edit, at) => traces[at] === 'not_made' && isRefusedAsRepetition(batch, edit, settings));
      if (other !== undefined) return conflictAt(other.id, false);
      const revisions = edits.flatMap((edit) => earlierRevision(batch, edit, settings) ?? []);
      if (revisions.length < edits.length) return historyTooShort('all revisions that the transaction has made');
      return { kind: 'repeated', revisions };
    }
  }
}

function applyAll(
  batch: WriteBatch,
  edits: readonly DocumentEdit[],
  settings: RevisionWriteSettings,
  coversEarlierAttempts: boolean,
): TransactionOutcome {
  const revisions: RevisionId[] = [];
  for (const outcome of applyDocumentEdits(batch, edits, settings)) {
    if (outcome.kind === 'written') revisions.push(outcome.revision);
    else if (outcome.error.code === 'conflict') return conflictAt(outcome.id, coversEarlierAttempts);
    else if (!isRetryAfterValidation(outcome)) return outcome;
  }
  return revisions.length < edits.length ? { kind: 'validation_pending' } : { kind: 'written', revisions };
}

/** A deletion does not count, because it may be made over a later merge of its base. */
function hasReplacedBase(batch: WriteBatch, { base, deleted, id }: DocumentEdit): boolean {
  const graph = batch.head(id)?.graph;
  if (deleted || base === undefined || graph === undefined) return false;
  return findRevisionGraphNode(graph, base) !== undefined && !isLeafRevision(graph, base);
}

function retryStatusOf(batch: WriteBatch, edit: DocumentEdit, settings: RevisionWriteSettings): RetriedWriteStatus {
  const head = batch.head(edit.id);
  if (head === undefined || edit.idempotencyKey === undefined) return 'not_made';
  if (findIdempotentEditOutcome(batch, head, edit, settings)?.kind === 'written') return 'made';
  return isForgotten(head, edit) ? 'forgotten' : 'not_made';
}

function isRefusedAsRepetition(batch: WriteBatch, edit: DocumentEdit, settings: RevisionWriteSettings): boolean {
  const head = batch.head(edit.id);
  const found = head && findIdempotentEditOutcome(batch, head, edit, settings);
  return found?.kind === 'failed' && found.error.code === 'conflict';
}

/** Whether stemming or compaction has removed the facts by which the revision of the edit would be recognised. */
function isForgotten({ deleted, graph }: DocumentHead, { attachments, base }: DocumentEdit): boolean {
  const beginsAfter = (generation: number) => graph.nodes.every(({ revision }) => generationOf(revision) > generation);
  // A deleted document may be created again, however long its history is.
  if (base === undefined) return !deleted && beginsAfter(1);
  const node = findRevisionGraphNode(graph, base);
  if (node === undefined) return beginsAfter(generationOf(base));
  return !node.stored && attachments.some(({ kind }) => kind === 'keep');
}

/** The revision of an edit that is known to be made. It follows from the edit, even if the history has been stemmed since. */
function earlierRevision(
  batch: WriteBatch,
  edit: DocumentEdit,
  settings: RevisionWriteSettings,
): RevisionId | undefined {
  const head = batch.head(edit.id);
  const { base } = edit;
  const found =
    base === undefined
      ? head && findIdempotentEditOutcome(batch, head, edit, settings)
      : buildRevisionFromEdit(batch, head, { edit, base }, settings);
  return found?.kind === 'failed' ? undefined : found?.revision;
}

function conflictAt(id: string, coversEarlierAttempts: boolean): TransactionOutcome {
  const reason = `The document ${JSON.stringify(id)} has changed; the transaction wrote nothing.`;
  return { kind: 'failed', error: failure('conflict', reason, { coversEarlierAttempts }) };
}

function historyTooShort(what: string): TransactionOutcome {
  const reason = `The documents have changed, and their histories are too short to tell ${what}.`;
  return { kind: 'failed', error: failure('write_outcome_unknown', reason, { subcode: 'history_too_short' }) };
}
