/**
 * Reads a document in the form in which leaderless and multi-leader replication send it to other replicas: its leaf
 * revisions with their histories, bodies and attachment digests. The leaves are those of the tree that CouchDB's
 * clients see, so that a merge arrives as one even without its other parents.
 */

import type { AttachmentStub } from '../../../core/document/document.ts';
import {
  type DigestFunction,
  formatRevisionId,
  generationOf,
  type RevisionId,
  revisionDigestOf,
} from '../../../core/document/graph/revision.ts';
import {
  findRevisionGraphNode,
  type RevisionGraph,
  revisionCountOf,
} from '../../../core/document/graph/revision-graph.ts';
import { derivedTombstonePathOf, revisionPathOf } from '../../../core/document/graph/revision-path.ts';
import {
  derivedTombstoneIdOf,
  parentOfDerivedTombstone,
  revisionTreeLeavesOf,
} from '../../../core/document/graph/tree-projection.ts';
import type { AttachmentEdit, DocumentRevision, ReplicatedRevision } from '../model.ts';
import { type DocumentHead, decodeDocumentHead, decodeSoleLeafRevision } from '../storage/records.ts';
import { readRevisionBodyInBatch } from '../writing/edited-revision.ts';
import type { WriteBatch } from '../writing/write-batch.ts';
import {
  type DocumentReadContext,
  fieldVersionsOfRevision,
  iterateOpenRevisions,
  type OpenRevisionsOptions,
  readDocumentHead,
  readDocumentHeadRecord,
} from './reads.ts';

/**
 * A complete revision, except for the contents of its attachments, which it names by their digests. Code that makes one
 * should write all fields in one literal: objects that are built from parts cost several times as much, and so does
 * every access to them.
 */
export interface RevisionWithHistory extends ReplicatedRevision {
  readonly attachments: readonly Extract<AttachmentEdit, { kind: 'stored' }>[];
}

/**
 * The leaves in no particular order; none when the document never existed. Derived tombstones may be left out, because
 * they follow from the other leaves.
 */
export function readLeafRevisionIds(context: DocumentReadContext, id: string): readonly RevisionId[] {
  const record = readDocumentHeadRecord(context, id);
  if (record === undefined) return [];
  const sole = decodeSoleLeafRevision(record);
  if (sole !== undefined) return [sole];
  return decodeDocumentHead(id, record).graph.leaves.map((leaf) => leaf.revision);
}

/** The leaves that {@link readLeafRevisionsWithHistory} gives for `all`. */
export function readLeafIdsWithDerivedTombstones(context: DocumentReadContext, id: string): readonly RevisionId[] {
  const head = readDocumentHead(context, id);
  return head === undefined ? [] : revisionTreeLeavesOf(head.graph, context.digest).map(({ revision }) => revision);
}

/** All leaves, or the leaves that came from the given revisions. */
export function readLeafRevisionsWithHistory(
  context: DocumentReadContext,
  id: string,
  wanted: 'all' | readonly string[],
  { last, pathUntil }: Pick<OpenRevisionsOptions, 'last' | 'pathUntil'> = {},
): readonly RevisionWithHistory[] {
  return [...iterateOpenRevisions(context, id, wanted, { path: true, latest: true, last, pathUntil })].flatMap(
    (leaf) =>
      leaf.kind === 'found'
        ? [toRevisionWithHistory(leaf.document, fieldVersionsOfRevision(context, id, leaf.document.revision))]
        : [],
  );
}

/**
 * The revision that a batch has just made, after the derived tombstones of recent merges before it. A replica that does
 * not know such a merge would show the merged branches as live siblings of the new revision, or merge them with it if a
 * rule resolves siblings. Empty when the body of an ordinary revision is not stored.
 */
export function readBatchRevisionsWithHistory(
  batch: WriteBatch,
  id: string,
  revision: RevisionId,
  digest: DigestFunction,
): readonly RevisionWithHistory[] {
  const head = batch.head(id);
  if (head === undefined) return [];
  const { graph } = head;
  const made = readFullRevisionInBatch(batch, head, revision);
  if (made === undefined) {
    // A derived tombstone is not stored, but other replicas need the history of the branch that it ends.
    const merged = parentOfDerivedTombstone(graph, revision, digest);
    return merged === undefined ? [] : [branchTombstone(graph, id, merged, digest)];
  }
  if (revisionCountOf(graph) === 1) return [made];
  // Nodes are in falling order, so the first ones are enough for most histories.
  const hasMerge = !graph.chain && graph.nodes.slice(0, recentNodes).some(({ parents }) => parents.length > 1);
  return hasMerge ? [...mergedBranchTombstones(graph, made, digest), made] : [made];
}

/** How many nodes are searched for a merge, and how many revisions back from the new one. */
const recentNodes = 32;

/**
 * The derived tombstones of the merges on the path of `made`. The path of each tombstone is sent too, so merges on these
 * paths are included. The parents of `made` itself are sent with it.
 */
function mergedBranchTombstones(
  graph: RevisionGraph,
  made: RevisionWithHistory,
  digest: DigestFunction,
): RevisionWithHistory[] {
  const treeParents = new Set(graph.nodes.map(({ parents }) => parents[0]));
  const tombstones = new Map<RevisionId, RevisionWithHistory>();
  const paths = [made.path];
  for (const { start, ids } of paths) {
    const merged = ids.slice(1, recentNodes).flatMap((each, back) => {
      const parents = findRevisionGraphNode(graph, formatRevisionId(start - 1 - back, each))?.parents.slice(1) ?? [];
      return parents.filter((parent) => !treeParents.has(parent) && !tombstones.has(parent));
    });
    for (const parent of merged) {
      const tombstone = branchTombstone(graph, made.id, parent, digest);
      tombstones.set(parent, tombstone);
      if (tombstones.size < recentNodes) paths.push(tombstone.path);
    }
  }
  return [...tombstones.values()];
}

function branchTombstone(
  graph: RevisionGraph,
  id: string,
  parent: RevisionId,
  digest: DigestFunction,
): RevisionWithHistory {
  const revision = derivedTombstoneIdOf(parent, digest);
  return {
    id,
    revision,
    deleted: true,
    body: emptyBody,
    attachments: [],
    path: derivedTombstonePathOf(graph, revision, parent),
    parents: undefined,
    stamp: undefined,
    marks: undefined,
  };
}

const emptyBody = new TextEncoder().encode('{}');

function readFullRevisionInBatch(
  batch: WriteBatch,
  head: DocumentHead,
  revision: RevisionId,
): RevisionWithHistory | undefined {
  const node = findRevisionGraphNode(head.graph, revision);
  const record = node && readRevisionBodyInBatch(batch, head, revision);
  if (node === undefined || record === undefined) return undefined;
  const { body, stamp } = record;
  const { deleted } = node;
  const attachments = record.attachments.map(stubToStoredAttachment);
  const parents = node.parents.length > 1 ? node.parents : undefined;
  const path = revisionPathOf(head.graph, revision);
  const fieldVersions = batch.keepsFieldVersions ? batch.fieldVersionsOf(head.id, revision) : undefined;
  return { id: head.id, revision, deleted, body, attachments, path, parents, stamp, marks: fieldVersions };
}

export function toRevisionWithHistory(document: DocumentRevision, fieldVersions?: string): RevisionWithHistory {
  const { body, deleted, id, parents, revision, stamp } = document;
  const attachments = document.attachments.map(stubToStoredAttachment);
  const path = document.path ?? { start: generationOf(revision), ids: [revisionDigestOf(revision)] };
  return { id, revision, deleted, body, attachments, path, parents, stamp, marks: fieldVersions };
}

export function stubToStoredAttachment(stub: AttachmentStub): RevisionWithHistory['attachments'][number] {
  const { name, contentType, blob, digest, length, revpos } = stub;
  return { kind: 'stored', name, contentType, revpos, blob: { blob, digest, length } };
}
