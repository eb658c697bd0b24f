/** Extracts the revisions that a checked write makes, in the form of a Raft log entry. The leader's RaftDatabaseWritePath calls it. */

import type { RevisionPath } from '../../../core/document/document.ts';
import {
  type DigestFunction,
  generationOf,
  type RevisionId,
  revisionDigestOf,
} from '../../../core/document/graph/revision.ts';
import { findRevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';
import { revisionPathOf } from '../../../core/document/graph/revision-path.ts';
import { derivedTombstoneIdOf, looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import { assert } from '../../../core/errors/errors.ts';
import type { DocumentEdit } from '../../../storage/database/model.ts';
import { readRevisionBodyInBatch } from '../../../storage/database/writing/edited-revision.ts';
import type { WriteBatch } from '../../../storage/database/writing/write-batch.ts';
import type { RaftLoggedRevision } from '../catalog/raft-commands.ts';

/**
 * A revision that the batch has just made, in the form that the log needs.
 * @param namesParents whether the entry names all parents of a merge, as that of a region always does
 */
export function toRaftLoggedRevisions(
  batch: WriteBatch,
  id: string,
  revision: RevisionId,
  path: RevisionPath | undefined,
  namesParents: boolean,
): readonly RaftLoggedRevision[] {
  const head = batch.head(id);
  assert(head !== undefined, 'a written document has a head');
  const node = findRevisionGraphNode(head.graph, revision);
  // A derived tombstone is not stored beside its merge. But it may bring the ancestry of the branch that it ends.
  if (node === undefined && path !== undefined && looksLikeDerivedTombstone(revision))
    return [{ id, revision, path, deleted: true, attachments: [], body: emptyBody }];
  const record = readRevisionBodyInBatch(batch, head, revision);
  // An old revision of a forgotten document has no body here, but brings the tombstones back on every replica.
  if (node !== undefined && record === undefined && path !== undefined && batch.graves?.hasOpened(id) === true)
    return [{ id, revision, path, deleted: node.deleted, attachments: [], body: emptyBody }];
  if (node === undefined || record === undefined) return [];
  // Every replica has the parent of an edit already. A replicated revision may bring its ancestors along.
  const known = path ?? revisionPathOf(head.graph, revision, new Set(node.parents));
  const { attachments, body, stamp } = record;
  const { deleted, parents } = node;
  const merged = namesParents && parents.length > 1 ? { parents } : undefined;
  const stamped = stamp === undefined ? undefined : { stamp };
  const fieldVersions = batch.keepsFieldVersions ? batch.fieldVersionsOf(id, revision) : undefined;
  const versioned = fieldVersions === undefined ? undefined : { marks: fieldVersions };
  return [{ id, revision, path: known, deleted, attachments, body, ...merged, ...stamped, ...versioned }];
}

/** The revisions that some work adds to a document, with all their parents. */
export function captureRevisionsToLog(batch: WriteBatch, id: string, work: () => void): readonly RaftLoggedRevision[] {
  const graph = batch.head(id)?.graph;
  work();
  if (batch.head(id)?.graph === graph) return [];
  const before = new Set(graph?.nodes.map(({ revision }) => revision));
  const made = batch.head(id)?.graph.nodes.filter(({ revision }) => !before.has(revision)) ?? [];
  // Nodes are in falling order. A parent has to be there before its child.
  return made.toReversed().flatMap(({ revision }) => toRaftLoggedRevisions(batch, id, revision, undefined, true));
}

/**
 * Tombstones for the other sides of a conflict that the edit resolves. CouchDB's clients see the same ones. The log names only
 * one parent of a revision, so the other sides have to be ended explicitly. The log of a region does not need them.
 */
export function conflictTombstonesToLog(
  { base, id, sides = [] }: DocumentEdit,
  digest: DigestFunction,
): readonly RaftLoggedRevision[] {
  const ended = sides.filter((side) => side !== base);
  return ended.map((side) => {
    const revision = derivedTombstoneIdOf(side, digest);
    const path = { start: generationOf(revision), ids: [revisionDigestOf(revision), revisionDigestOf(side)] };
    return { id, revision, path, deleted: true, attachments: [], body: emptyBody };
  });
}

const emptyBody = new TextEncoder().encode('{}');
