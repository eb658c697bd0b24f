/**
 * Everything that a replica has of a document, in the form for other replicas: its leaves with their histories, bodies
 * and attachments. The leaves are those of the tree that CouchDB's clients see, so that a merge arrives as one even
 * without its other parents.
 */

import type { AttachmentStub } from '../../document/document.ts';
import { type Digest, digestOf, generationOf, type Revision, revisionOf } from '../../document/graph/revision.ts';
import { nodeOf, type RevisionGraph } from '../../document/graph/revision-graph.ts';
import { pathOf, pathOfDerived } from '../../document/graph/revision-path.ts';
import { derivedTombstone, mergedParentOf, treeLeaves } from '../../document/graph/tree-projection.ts';
import type { Stamp } from '../../document/stamp.ts';
import { keyKinds } from '../../store/keys.ts';
import type { AttachmentEdit, DocumentRevision, ReplicatedRevision } from '../model.ts';
import { decodeHead, decodeSoleLeaf, type Head } from '../storage/records.ts';
import { recordOf } from '../writing/edited-revision.ts';
import type { Turn } from '../writing/turn.ts';
import { type DocumentContext, marksOf, type OpenOptions, openRevisions } from './reads.ts';

/**
 * A complete revision, except for the contents of its attachments, which it names by their digests. Code that makes one
 * should write all members in one literal: objects that are built from parts cost several times as much, and so does
 * every access to them.
 */
export interface WholeRevision extends Omit<ReplicatedRevision, 'parents' | 'stamp'> {
  readonly attachments: readonly Extract<AttachmentEdit, { kind: 'stored' }>[];
  /** All parents of a merge. */
  readonly parents?: readonly Revision[] | undefined;
  readonly stamp?: Stamp | undefined;
}

/**
 * The leaves in no particular order; none when the document never existed. Derived tombstones may be left out, because
 * they follow from the other leaves.
 */
export function leafRevisions(context: DocumentContext, id: string): readonly Revision[] {
  const record = context.store.get(context.keys.ofText(keyKinds.head, id));
  if (record === undefined) return [];
  const sole = decodeSoleLeaf(record);
  if (sole !== undefined) return [sole];
  return decodeHead(id, record).graph.leaves.map((leaf) => leaf.revision);
}

/** The leaves that {@link wholeDocument} gives for `all`. */
export function shownLeaves(context: DocumentContext, id: string): readonly Revision[] {
  const record = context.store.get(context.keys.ofText(keyKinds.head, id));
  if (record === undefined) return [];
  return treeLeaves(decodeHead(id, record).graph, context.digest).map(({ revision }) => revision);
}

/** All leaves, or the leaves that came from the given revisions. */
export function wholeDocument(
  context: DocumentContext,
  id: string,
  wanted: 'all' | readonly string[],
  { last, pathUntil }: Pick<OpenOptions, 'last' | 'pathUntil'> = {},
): readonly WholeRevision[] {
  return [...openRevisions(context, id, wanted, { path: true, latest: true, last, pathUntil })].flatMap((leaf) =>
    leaf.kind === 'found' ? [wholeRevision(leaf.document, marksOf(context, id, leaf.document.revision))] : [],
  );
}

/**
 * The revision that a turn has just made, after the derived tombstones of recent merges before it. A replica that does
 * not know such a merge would show the merged branches as live siblings of the new revision, or merge them with it if a
 * rule settles siblings. Empty when the body of an ordinary revision is not stored.
 */
export function wholeRevisionsInTurn(
  turn: Turn,
  id: string,
  revision: Revision,
  digest: Digest,
): readonly WholeRevision[] {
  const head = turn.head(id);
  if (head === undefined) return [];
  const { graph } = head;
  const made = wholeRevisionInTurn(turn, head, revision);
  if (made === undefined) {
    // A derived tombstone is not stored, but other replicas need the history of the branch that it ends.
    const merged = mergedParentOf(graph, revision, digest);
    return merged === undefined ? [] : [endOfBranch(graph, id, merged, digest)];
  }
  if (graph.nodes.length === 1) return [made];
  // Nodes are in falling order, so a short look at the first ones is enough for most histories.
  const hasMerge = graph.nodes.slice(0, recentNodes).some(({ parents }) => parents.length > 1);
  return hasMerge ? [...endedBranches(graph, made, digest), made] : [made];
}

/** How many nodes are searched for a merge, and how many revisions back from the new one. */
const recentNodes = 32;

/**
 * The derived tombstones of the merges on the path of `made`. The path of each tombstone is sent too, so merges on these
 * paths are included. The parents of `made` itself are sent with it.
 */
function endedBranches(graph: RevisionGraph, made: WholeRevision, digest: Digest): WholeRevision[] {
  const treeParents = new Set(graph.nodes.map(({ parents }) => parents[0]));
  const ends = new Map<Revision, WholeRevision>();
  const ways = [made.path];
  for (const { start, ids } of ways) {
    const merged = ids.slice(1, recentNodes).flatMap((each, back) => {
      const parents = nodeOf(graph, revisionOf(start - 1 - back, each))?.parents.slice(1) ?? [];
      return parents.filter((parent) => !treeParents.has(parent) && !ends.has(parent));
    });
    for (const parent of merged) {
      const end = endOfBranch(graph, made.id, parent, digest);
      ends.set(parent, end);
      if (ends.size < recentNodes) ways.push(end.path);
    }
  }
  return [...ends.values()];
}

function endOfBranch(graph: RevisionGraph, id: string, parent: Revision, digest: Digest): WholeRevision {
  const revision = derivedTombstone(parent, digest);
  return {
    id,
    revision,
    deleted: true,
    body: emptyBody,
    attachments: [],
    path: pathOfDerived(graph, revision, parent),
    parents: undefined,
    stamp: undefined,
    marks: undefined,
  };
}

const emptyBody = new TextEncoder().encode('{}');

function wholeRevisionInTurn(turn: Turn, head: Head, revision: Revision): WholeRevision | undefined {
  const node = nodeOf(head.graph, revision);
  const record = node && recordOf(turn, head, revision);
  if (node === undefined || record === undefined) return undefined;
  const { body, stamp } = record;
  const { deleted } = node;
  const attachments = record.attachments.map(storedAttachment);
  const parents = node.parents.length > 1 ? node.parents : undefined;
  const path = pathOf(head.graph, revision);
  const marks = turn.keepsMarks ? turn.marks(head.id, revision) : undefined;
  return { id: head.id, revision, deleted, body, attachments, path, parents, stamp, marks };
}

export function wholeRevision(document: DocumentRevision, marks?: string): WholeRevision {
  const { body, deleted, id, parents, revision, stamp } = document;
  const attachments = document.attachments.map(storedAttachment);
  const path = document.path ?? { start: generationOf(revision), ids: [digestOf(revision)] };
  return { id, revision, deleted, body, attachments, path, parents, stamp, marks };
}

export function storedAttachment(stub: AttachmentStub): WholeRevision['attachments'][number] {
  const { name, contentType, blob, digest, length, revpos } = stub;
  return { kind: 'stored', name, contentType, revpos, blob: { blob, digest, length } };
}
