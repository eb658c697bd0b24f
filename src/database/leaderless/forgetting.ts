/**
 * Forgets deleted documents within a turn of a leaderless database, and handles revisions of them that arrive later. The
 * rules for such revisions are in leaderless/core/graves.ts.
 */

import type { Revision } from '../../document/graph/revision.ts';
import {
  emptyGraph,
  graphOf,
  nodeOf,
  type RevisionGraph,
  type RevisionNode,
} from '../../document/graph/revision-graph.ts';
import { pathOf } from '../../document/graph/revision-path.ts';
import { beforeAllStamps } from '../../document/stamp.ts';
import { assert } from '../../errors/errors.ts';
import { burialOf, graveGraph, mergedGrave } from '../../leaderless/core/graves.ts';
import type { BodyRecord, Head } from '../storage/records.ts';
import { forgetBodies, placeWinner } from '../writing/placing.ts';
import type { Turn } from '../writing/turn.ts';
import type { LeaderlessTurn } from './leaderless-turn.ts';

/** The content of a forgotten tombstone. Its time is not stored; it counts as the earliest one. */
const FORGOTTEN: BodyRecord = {
  attachments: [],
  body: new TextEncoder().encode('{}'),
  stamp: { ...beforeAllStamps, node: '' },
};

/** The document that a grave represents: its graph, and tombstones without content. Its sequence is 0. */
export function buriedHead(turn: Turn, id: string): Head | undefined {
  const grave = turn.graves?.get(turn.graves.idDigest(id));
  if (grave === undefined) return undefined;
  const graph = withStoredLeaves(grave);
  const winner = graph.leaves[0];
  assert(winner !== undefined, 'a grave has a tombstone');
  return { id, sequence: 0, graph, winner: winner.revision, deleted: true, ...FORGOTTEN };
}

/** Makes a grave a document again, because a revision is being joined into it. */
export function exhume(turn: Turn, { graph, id }: Head): void {
  turn.graves?.set(turn.graves.idDigest(id), undefined);
  for (const leaf of graph.leaves.slice(1)) turn.setBody(id, leaf.revision, FORGOTTEN);
}

/** Brings the tombstones of a grave back into the feed of a database that is no longer leaderless. Returns the document. */
export function unburiedHead(turn: Turn, id: string): Head | undefined {
  const buried = buriedHead(turn, id);
  if (buried === undefined) return undefined;
  exhume(turn, buried);
  turn.setHead(id, buried);
  return turn.head(id);
}

/** Forgets a document if all its leaves are tombstones among these. Returns whether it did. */
export function applyForgetting(turn: Turn, id: string, leaves: readonly Revision[]): boolean {
  const head = turn.head(id);
  if (head === undefined) return false;
  const isKnownDead = head.graph.leaves.every(({ deleted, revision }) => deleted && leaves.includes(revision));
  if (isKnownDead) bury(turn, head, graveGraph(head.graph));
  return isKnownDead;
}

/** A document that another replica has forgotten. */
export interface Buried {
  readonly idDigest: string;
  readonly graph: RevisionGraph;
  /** The id of the document on this replica, if there is one. */
  readonly id: string | undefined;
}

/**
 * Takes over a grave of another replica. `full`: live revisions here do not fit into quarantine, so the document stays.
 */
export function applyBurial(turn: Turn, { id, idDigest, graph }: Buried): 'taken' | 'kept' | 'full' {
  const { graves } = leaderlessOf(turn);
  const head = id === undefined ? undefined : turn.head(id);
  if (head === undefined) {
    const known = graves.get(idDigest);
    const grave = known === undefined ? graveGraph(graph) : mergedGrave(known, graph);
    if (grave !== known) graves.set(idDigest, grave);
    return 'taken';
  }
  const burial = burialOf(head.graph, graph);
  if (burial.kind === 'keep') {
    learn(turn, head, burial.graph);
    return 'kept';
  }
  if (!burial.live.every((leaf) => quarantineLeaf(turn, head, leaf))) return 'full';
  bury(turn, head, burial.grave);
  return 'taken';
}

function bury(turn: Turn, head: Head, grave: RevisionGraph): void {
  const { graves } = leaderlessOf(turn);
  graves.set(graves.idDigest(head.id), grave);
  forgetBodies(turn, head, head.graph, emptyGraph);
  turn.setHead(head.id, undefined);
}

function quarantineLeaf(turn: Turn, head: Head, { deleted, parents, revision }: RevisionNode): boolean {
  const leaderless = leaderlessOf(turn);
  const record = revision === head.winner ? head : turn.body(head.id, revision);
  assert(record !== undefined, 'every leaf has a body');
  const { attachments, body, stamp } = record;
  return leaderless.quarantine.add({
    id: head.id,
    revision,
    deleted,
    attachments,
    body,
    stamp,
    marks: turn.keepsMarks ? turn.marks(head.id, revision) : undefined,
    ...(parents.length > 1 && { parents }),
    path: pathOf(head.graph, revision),
    sinceMs: leaderless.nowMs(),
  });
}

/** Adds tombstones and ancestors of the grave to a document that stays. */
function learn(turn: Turn, head: Head, joined: RevisionGraph): void {
  if (joined === head.graph) return;
  const graph = withStoredLeaves(joined);
  for (const { revision } of graph.leaves) {
    if (nodeOf(head.graph, revision) === undefined) turn.setBody(head.id, revision, FORGOTTEN);
  }
  placeWinner(turn, head, graph, undefined);
}

/** Marks the bodies of all leaves as stored. Those of forgotten tombstones are empty. */
function withStoredLeaves(graph: RevisionGraph): RevisionGraph {
  const isLeafOf = new Set(graph.leaves);
  const stored = (node: RevisionNode) => (node.stored || !isLeafOf.has(node) ? node : { ...node, stored: true });
  return graphOf(graph.nodes.map(stored));
}

function leaderlessOf(turn: Turn): LeaderlessTurn {
  assert(turn.leaderless !== undefined, 'only leaderless databases forget');
  return turn.leaderless;
}
