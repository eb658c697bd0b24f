/**
 * Tells whether an earlier attempt has made a patch, for patch-queue.ts. A patch names no base, so its repetition would make
 * another revision. Therefore the digest of its revision begins with a part of its key (edited-revision.ts), and the history shows it:
 *
 *     1-a ── 2-K… ── 3-c        a patch with the key K is made, whatever bodies a compaction has removed
 *
 * Stemming forgets ids too. So a patch that is known to have several attempts first stores a receipt: a local document with the
 * document's present generation. A later attempt then knows how far back the history must reach.
 */

import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import { findRevisionGraphNode, type RevisionGraph } from '../../../core/document/graph/revision-graph.ts';
import type { Database } from '../database.ts';
import { asBuffer, type DocumentHead } from '../storage/records.ts';
import { findRevisionOfPatch, hasGapAbove } from './edited-revision.ts';
import type { WriteBatch } from './write-batch.ts';

export const patchReceiptIdPrefix = '_local/tercet-patched-';

export interface PatchAttempt {
  /** 32 hex digits that cover the user, the idempotency key, the document's id and the changes. */
  readonly key: string;
  /** The client says that an earlier attempt may have arrived. */
  readonly isRetry: boolean;
  /** The client may repeat the patch without saying so, at any later time. */
  readonly remembersKey: boolean;
  /** A revision that the client knew before its first attempt. */
  readonly after: RevisionId | undefined;
}

type EarlierAttempt =
  | { readonly kind: 'made'; readonly revision: RevisionId }
  | { readonly kind: 'none' }
  /** This replica cannot tell, and waiting will not help. */
  | { readonly kind: 'forgotten' }
  /** Another replica may make the patch too, at any later time, and no receipt reaches that one. */
  | { readonly kind: 'maybe_elsewhere' };

export function findEarlierPatchAttempt(
  database: Database,
  batch: WriteBatch,
  { graph, id }: DocumentHead,
  attempt: PatchAttempt,
): EarlierAttempt {
  const revision = findRevisionOfPatch(graph, attempt.key);
  if (revision !== undefined)
    return isOnEndedBranch(graph, revision) ? { kind: 'forgotten' } : { kind: 'made', revision };
  const baseGeneration = generationInReceipt(database, attempt) ?? lowestBaseOfRetry(graph, attempt);
  if (baseGeneration === undefined) return { kind: 'none' };
  if (!batch.isSingleLeader) return { kind: 'maybe_elsewhere' };
  const isForgotten = batch.purgeFencesOf(id).length > 0 || hasGapAbove(graph, baseGeneration + 1);
  return { kind: isForgotten ? 'forgotten' : 'none' };
}

/** Undefined for an attempt that needs none. The receipt has to be stored before the revision. */
export function patchReceiptOf({ isRetry, key, remembersKey }: PatchAttempt, winner: RevisionId) {
  if (!isRetry && !remembersKey) return undefined;
  return {
    id: patchReceiptIdPrefix + key,
    named: undefined,
    body: Buffer.from(`{"generation":${generationOf(winner)}}`),
  };
}

function generationInReceipt(database: Database, { key }: PatchAttempt): number | undefined {
  const receipt = database.readLocal(patchReceiptIdPrefix + key);
  if (receipt === undefined) return undefined;
  const { generation } = JSON.parse(asBuffer(receipt.body).toString());
  return Number.isSafeInteger(generation) ? generation : 1;
}

/** The lowest generation on which an attempt without a receipt may have built. Undefined: there was no such attempt. */
function lowestBaseOfRetry(graph: RevisionGraph, { after, isRetry, remembersKey }: PatchAttempt): number | undefined {
  if (!isRetry || remembersKey) return undefined;
  const isOneLine = graph.leaves.length === 1;
  return after !== undefined && isOneLine && findRevisionGraphNode(graph, after) ? generationOf(after) : 1;
}

/** The document may never have shown such a revision; see late-revision.ts. */
function isOnEndedBranch(graph: RevisionGraph, revision: RevisionId): boolean {
  const shown = graph.leaves.filter(({ deleted }, at) => at === 0 || !deleted);
  const ancestors = new Set(shown.map((leaf) => leaf.revision));
  for (const node of graph.nodes)
    if (ancestors.has(node.revision)) for (const parent of node.parents) ancestors.add(parent);
  return !ancestors.has(revision);
}
