import type { DocumentEdit } from '../../database/model.ts';
import { recordOf } from '../../database/writing/edited-revision.ts';
import type { Turn } from '../../database/writing/turn.ts';
import type { RevisionPath } from '../../document/document.ts';
import { type Digest, digestOf, generationOf, type Revision } from '../../document/graph/revision.ts';
import { nodeOf } from '../../document/graph/revision-graph.ts';
import { pathOf } from '../../document/graph/revision-path.ts';
import { derivedTombstone, hasDerivedForm } from '../../document/graph/tree-projection.ts';
import { assert } from '../../errors/errors.ts';
import type { LoggedRevision } from '../catalog/commands.ts';

/**
 * A revision that the turn has just made, in the form that the log needs.
 * @param namesParents whether the entry names all parents of a merge, as that of a region always does
 */
export function loggedRevision(
  turn: Turn,
  id: string,
  revision: Revision,
  path: RevisionPath | undefined,
  namesParents: boolean,
): readonly LoggedRevision[] {
  const head = turn.head(id);
  assert(head !== undefined, 'a written document has a head');
  const node = nodeOf(head.graph, revision);
  // A derived tombstone is not stored beside its merge. But it may bring the way back of the branch that it ends.
  if (node === undefined && path !== undefined && hasDerivedForm(revision))
    return [{ id, revision, path, deleted: true, attachments: [], body: emptyBody }];
  const record = recordOf(turn, head, revision);
  // An old revision of a forgotten document has no body here, but brings the tombstones back on every replica.
  if (node !== undefined && record === undefined && path !== undefined && turn.graves?.hasOpened(id) === true)
    return [{ id, revision, path, deleted: node.deleted, attachments: [], body: emptyBody }];
  if (node === undefined || record === undefined) return [];
  const { start, ids } = path ?? pathOf(head.graph, revision);
  // Every replica has the parent of an edit already. A replicated revision may bring its ancestors along.
  const known = path === undefined ? ids.slice(0, 2) : ids;
  const { attachments, body, stamp } = record;
  const { deleted, parents } = node;
  const merged = namesParents && parents.length > 1 ? { parents } : undefined;
  const stamped = stamp === undefined ? undefined : { stamp };
  const marks = turn.keepsMarks ? turn.marks(id, revision) : undefined;
  const marked = marks === undefined ? undefined : { marks };
  return [
    {
      id,
      revision,
      path: { start, ids: known },
      deleted,
      attachments,
      body,
      ...merged,
      ...stamped,
      ...marked,
    },
  ];
}

/** The revisions that some work adds to a document, with all their parents. */
export function loggedWork(turn: Turn, id: string, work: () => void): readonly LoggedRevision[] {
  const graph = turn.head(id)?.graph;
  work();
  if (turn.head(id)?.graph === graph) return [];
  const before = new Set(graph?.nodes.map(({ revision }) => revision));
  const made = turn.head(id)?.graph.nodes.filter(({ revision }) => !before.has(revision)) ?? [];
  // Nodes are in falling order. A parent has to be there before its child.
  return made.toReversed().flatMap(({ revision }) => loggedRevision(turn, id, revision, undefined, true));
}

/**
 * Tombstones for the other sides of a conflict that the edit settles. CouchDB's clients see the same ones. The log names only one
 * parent of a revision, so the other sides have to be ended explicitly. The log of a region does not need them.
 */
export function loggedEnds({ base, id, sides = [] }: DocumentEdit, digest: Digest): readonly LoggedRevision[] {
  const ended = sides.filter((side) => side !== base);
  return ended.map((side) => {
    const revision = derivedTombstone(side, digest);
    const path = { start: generationOf(revision), ids: [digestOf(revision), digestOf(side)] };
    return { id, revision, path, deleted: true, attachments: [], body: emptyBody };
  });
}

const emptyBody = new TextEncoder().encode('{}');
