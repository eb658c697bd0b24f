/**
 * Garbage-collects the deleted documents of a leaderless database within a write batch: it replaces their tombstones by
 * a small record (a grave), and brings them back when a revision arrives later. leaderless-replica.ts, apply-writes.ts
 * and the repair of disk damage call it. The rules for late revisions are in core/leaderless/graves.ts.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import {
  buildRevisionGraph,
  emptyRevisionGraph,
  findRevisionGraphNode,
  type RevisionGraph,
  type RevisionGraphNode,
} from '../../../core/document/graph/revision-graph.ts';
import { revisionPathOf } from '../../../core/document/graph/revision-path.ts';
import { earliestHlcTime } from '../../../core/document/hlc-stamp.ts';
import { assert } from '../../../core/errors/errors.ts';
import { mergeGraveGraphs, reconcileWithRemoteGrave, trimGraphForGrave } from '../../../core/leaderless/graves.ts';
import { readLeafForConflictResolution } from '../conflicts/conflict-sides.ts';
import type { DocumentHead, RevisionBodyRecord } from '../storage/records.ts';
import { deleteRemovedRevisionBodies, storeWinnerInDocumentHead } from '../writing/store-revision.ts';
import type { WriteBatch } from '../writing/write-batch.ts';
import type { LeaderlessWriteBatch } from './leaderless-write-batch.ts';

/** The content of a forgotten tombstone. Its time is not stored; it counts as the earliest one. */
const FORGOTTEN: RevisionBodyRecord = {
  attachments: [],
  body: new TextEncoder().encode('{}'),
  stamp: { ...earliestHlcTime, node: '' },
};

/** The document that a grave represents: its graph, and tombstones without content. Its sequence is 0. */
export function documentHeadFromGrave(batch: WriteBatch, id: string): DocumentHead | undefined {
  const grave = batch.graves?.get(batch.graves.idDigest(id));
  if (grave === undefined) return undefined;
  const graph = withStoredLeaves(grave);
  const winner = graph.leaves[0];
  assert(winner !== undefined, 'a grave has a tombstone');
  return { id, sequence: 0, graph, winner: winner.revision, deleted: true, ...FORGOTTEN };
}

/** Makes a grave a document again, because a revision is being joined into it. */
export function removeGraveOfRevivedDocument(batch: WriteBatch, { graph, id }: DocumentHead): void {
  batch.graves?.set(batch.graves.idDigest(id), undefined);
  for (const leaf of graph.leaves.slice(1)) batch.setBody(id, leaf.revision, FORGOTTEN);
}

/** Brings the tombstones of a grave back into the feed of a database that is no longer leaderless. Returns the document. */
export function restoreTombstonesFromGrave(batch: WriteBatch, id: string): DocumentHead | undefined {
  const buried = documentHeadFromGrave(batch, id);
  if (buried === undefined) return undefined;
  removeGraveOfRevivedDocument(batch, buried);
  batch.setHead(id, buried);
  return batch.head(id);
}

/** Forgets a document if all its leaves are tombstones among these. Returns whether it did. */
export function forgetDeletedDocument(batch: WriteBatch, id: string, leaves: readonly RevisionId[]): boolean {
  const head = batch.head(id);
  if (head === undefined) return false;
  const isKnownDead = head.graph.leaves.every(({ deleted, revision }) => deleted && leaves.includes(revision));
  if (isKnownDead) bury(batch, head, trimGraphForGrave(head.graph));
  return isKnownDead;
}

/** Removes the fields and attachments of these tombstones. The deletions stay in the feed. */
export function emptyTombstones(batch: WriteBatch, id: string, tombstones: readonly RevisionId[]): void {
  for (const leaf of batch.head(id)?.graph.leaves ?? []) {
    if (!leaf.deleted || !tombstones.includes(leaf.revision)) continue;
    const head = batch.head(id)!;
    const record = { ...FORGOTTEN, stamp: readLeafForConflictResolution(batch, head, leaf).stamp };
    if (leaf.revision === head.winner) batch.setHead(id, { ...head, ...record });
    else batch.setBody(id, leaf.revision, record);
    batch.recordAmendment(id);
  }
}

export interface PeerGraveRecord {
  readonly idDigest: string;
  readonly graph: RevisionGraph;
  /** The id of the document on this replica, if there is one. */
  readonly id: string | undefined;
}

/**
 * Takes over a grave of another replica. `full`: live revisions here do not fit into quarantine, so the document stays.
 */
export function applyPeerGrave(batch: WriteBatch, { id, idDigest, graph }: PeerGraveRecord): 'taken' | 'kept' | 'full' {
  const { graves } = leaderlessOf(batch);
  const head = id === undefined ? undefined : batch.head(id);
  if (head === undefined) {
    const known = graves.get(idDigest);
    const grave = known === undefined ? trimGraphForGrave(graph) : mergeGraveGraphs(known, graph);
    if (grave !== known) graves.set(idDigest, grave);
    return 'taken';
  }
  const burial = reconcileWithRemoteGrave(head.graph, graph);
  if (burial.kind === 'keep') {
    joinGraveIntoDocument(batch, head, burial.graph);
    return 'kept';
  }
  if (!burial.live.every((leaf) => quarantineLeaf(batch, head, leaf))) return 'full';
  bury(batch, head, burial.grave);
  return 'taken';
}

function bury(batch: WriteBatch, head: DocumentHead, grave: RevisionGraph): void {
  const { graves } = leaderlessOf(batch);
  graves.set(graves.idDigest(head.id), grave);
  deleteRemovedRevisionBodies(batch, head, head.graph, emptyRevisionGraph);
  batch.setHead(head.id, undefined);
  batch.countRemoved(head);
}

function quarantineLeaf(batch: WriteBatch, head: DocumentHead, leaf: RevisionGraphNode): boolean {
  const leaderless = leaderlessOf(batch);
  const { parents, revision } = leaf;
  return leaderless.quarantine.add({
    id: head.id,
    ...readLeafForConflictResolution(batch, head, leaf),
    marks: batch.keepsFieldVersions ? batch.fieldVersionsOf(head.id, revision) : undefined,
    ...(parents.length > 1 && { parents }),
    path: revisionPathOf(head.graph, revision),
    sinceMs: leaderless.nowMs(),
  });
}

/** Adds tombstones and ancestors of the grave to a document that stays. */
function joinGraveIntoDocument(batch: WriteBatch, head: DocumentHead, joined: RevisionGraph): void {
  if (joined === head.graph) return;
  const graph = withStoredLeaves(joined);
  for (const { revision } of graph.leaves) {
    if (findRevisionGraphNode(head.graph, revision) === undefined) batch.setBody(head.id, revision, FORGOTTEN);
  }
  storeWinnerInDocumentHead(batch, head, graph, undefined);
}

/** Flags the bodies of all leaves as stored. Those of forgotten tombstones are empty. */
function withStoredLeaves(graph: RevisionGraph): RevisionGraph {
  const isLeafOf = new Set(graph.leaves);
  const stored = (node: RevisionGraphNode) => (node.stored || !isLeafOf.has(node) ? node : { ...node, stored: true });
  return buildRevisionGraph(graph.nodes.map(stored));
}

function leaderlessOf(batch: WriteBatch): LeaderlessWriteBatch {
  assert(batch.leaderless !== undefined, 'only leaderless databases forget');
  return batch.leaderless;
}
