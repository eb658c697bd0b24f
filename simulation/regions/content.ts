/**
 * The content of one replica: documents with their revision graphs, and the checkpoints of replications. It stands for the
 * database of production, and joins, reads and settles revisions by the same code of src/core/document.
 *
 * Contents are immutable. A command adds to one and gives the next:
 *
 *     content 7 ── { calendar 3-b… } ──► content 8       every node of a region that has applied the command has content 8
 */

import type { RevisionPath } from '../../src/core/document/document.ts';
import { deriveRevisionId, type RevisionId } from '../../src/core/document/graph/revision.ts';
import {
  addRevision,
  emptyRevisionGraph,
  findRevisionGraphNode,
  isLeafRevision,
  type RevisionGraph,
  winningLeafOf,
} from '../../src/core/document/graph/revision-graph.ts';
import {
  addRevisionPath,
  derivedTombstonePathOf,
  descendantLeavesOf,
  revisionPathOf,
  revisionsMissingFromGraph,
  tombstonesMissingAncestry,
} from '../../src/core/document/graph/revision-path.ts';
import { looksLikeDerivedTombstone, revisionTreeLeavesOf } from '../../src/core/document/graph/tree-projection.ts';
import {
  earliestHlcTime,
  type HlcStamp,
  type HlcTime,
  laterHlcTime,
  mergeHlcStamps,
} from '../../src/core/document/hlc-stamp.ts';
import { revisionDigestUnderRules } from '../../src/core/document/merge/field-rule-flags.ts';
import type { FieldRules } from '../../src/core/document/merge/field-rules.ts';
import type { ReplicationCheckpoint } from '../../src/replication/replicator/core/checkpoint.ts';
import { digest128 } from '../digest.ts';

/** A revision as replicas tell it to each other. */
export interface ToldRevision {
  readonly id: string;
  readonly revision: RevisionId;
  readonly path: RevisionPath;
  /** All parents of a merge. */
  readonly parents?: readonly RevisionId[];
  readonly deleted: boolean;
  readonly body: Uint8Array;
  readonly stamp?: HlcStamp | undefined;
  /** The field versions. Only regions with rules of fields keep them. */
  readonly marks?: string | undefined;
}

/** A replication by the names of its ends: regions and phones. */
export interface ReplicationEndpointNames {
  readonly from: string;
  readonly to: string;
}

export interface SavedCheckpoint {
  readonly link: ReplicationEndpointNames;
  /** The number of times that it was written. */
  readonly version: number;
  readonly checkpoint: ReplicationCheckpoint;
}

/** One entry of a region's log. */
export interface RegionLogCommand {
  readonly revisions: readonly ToldRevision[];
  readonly checkpoints: readonly SavedCheckpoint[];
}

interface Body extends Pick<ToldRevision, 'body' | 'marks'> {
  readonly stamp: HlcStamp | undefined;
}

export interface HeldDocument {
  readonly graph: RevisionGraph;
  /** The stored bodies, in the order in which their revisions arrived here. */
  readonly bodies: ReadonlyMap<RevisionId, Body>;
  /** Its place in the changes feed. */
  readonly sequence: number;
}

export interface SimulatedReplicaContent {
  readonly sequence: number;
  readonly documents: ReadonlyMap<string, HeldDocument>;
  readonly checkpoints: ReadonlyMap<string, SavedCheckpoint>;
  /** The highest time in any stamp. */
  readonly seen: HlcTime;
}

export interface ChangedDocument {
  readonly id: string;
  readonly revisions: readonly RevisionId[];
}

export type NamedRevisions = readonly ChangedDocument[];

export function nameOfLink({ from, to }: ReplicationEndpointNames): string {
  return `${from} to ${to}`;
}

export const emptyContent: SimulatedReplicaContent = {
  sequence: 0,
  documents: new Map(),
  checkpoints: new Map(),
  seen: earliestHlcTime,
};

const nothing: HeldDocument = { graph: emptyRevisionGraph, bodies: new Map(), sequence: 0 };
const emptyBody = new TextEncoder().encode('{}');

export function applyCommand(
  content: SimulatedReplicaContent,
  { checkpoints, revisions }: RegionLogCommand,
): SimulatedReplicaContent {
  const joined = revisions.reduce(join, content);
  if (checkpoints.length === 0) return joined;
  const saved = checkpoints.map((one) => [nameOfLink(one.link), one] as const);
  return { ...joined, checkpoints: new Map([...joined.checkpoints, ...saved]) };
}

/** Joins a revision that was made here or elsewhere. A known revision may bring new facts; otherwise nothing changes. */
export function join(content: SimulatedReplicaContent, told: ToldRevision): SimulatedReplicaContent {
  const { body, deleted, id, path, revision, stamp } = told;
  const document = content.documents.get(id) ?? nothing;
  const known = findRevisionGraphNode(document.graph, revision);
  const isComplete = known !== undefined && (known.stored || !isLeafRevision(document.graph, revision));
  const isKnown = isComplete && !looksLikeDerivedTombstone(revision);
  const grown = isKnown
    ? document.graph
    : addRevisionPath(document.graph, path, { deleted, stored: true }, digest128).graph;
  const graph = withParents(grown, told);
  const held = document.bodies.get(revision);
  const isStored = findRevisionGraphNode(graph, revision)?.stored === true;
  const time = held === undefined ? stamp : mergeHlcStamps(held.stamp, stamp);
  const isNews = graph !== document.graph;
  if (!isNews && (!isStored || held?.stamp === time)) return content;
  const marks = held?.marks ?? told.marks;
  const stored = { body, stamp: time, ...(marks && { marks }) };
  const bodies = isStored ? new Map(document.bodies).set(revision, stored) : document.bodies;
  const sequence = isNews ? content.sequence + 1 : document.sequence;
  return {
    ...content,
    sequence: Math.max(content.sequence, sequence),
    documents: new Map(content.documents).set(id, { graph, bodies, sequence }),
    seen: stamp === undefined ? content.seen : laterHlcTime(content.seen, stamp),
  };
}

/** A path names only the tree parent of a merge. */
function withParents(graph: RevisionGraph, { parents = [], revision }: ToldRevision): RevisionGraph {
  const node = parents.length > 1 ? findRevisionGraphNode(graph, revision) : undefined;
  return node === undefined ? graph : addRevision(graph, { ...node, parents }).graph;
}

/** The documents that changed after a sequence, in the order of the feed. */
export function changesSince(
  content: SimulatedReplicaContent,
  since: number,
  limit: number,
): { readonly rows: NamedRevisions; readonly through: number; readonly pending: number } {
  const changed = [...content.documents]
    .filter(([, { sequence }]) => sequence > since)
    .sort(([, a], [, b]) => a.sequence - b.sequence);
  const read = changed.slice(0, limit);
  const rows = read.map(([id, { graph }]) => ({
    id,
    revisions: revisionTreeLeavesOf(graph, digest128).map((leaf) => leaf.revision),
  }));
  const isWhole = read.length === changed.length;
  // This node may be behind the one that gave `since`.
  const through = isWhole ? Math.max(since, content.sequence) : read.at(-1)![1].sequence;
  return { rows, through, pending: changed.length - read.length };
}

/** The revisions that a target asks for. */
export function missingOf(content: SimulatedReplicaContent, named: NamedRevisions): NamedRevisions {
  return named.flatMap(({ id, revisions }) => {
    const { graph } = content.documents.get(id) ?? nothing;
    // Another replica may know more of the branches that these tombstones end.
    const ends = tombstonesMissingAncestry(graph, revisions, digest128);
    const lacking = [...revisionsMissingFromGraph(graph, revisions, digest128).missing, ...ends];
    return lacking.length === 0 ? [] : [{ id, revisions: lacking }];
  });
}

/** The latest leaves that came from these revisions. Revisions without a body are left out. */
export function openRevisions(content: SimulatedReplicaContent, wanted: NamedRevisions): readonly ToldRevision[] {
  return wanted.flatMap(({ id, revisions }) => {
    const document = content.documents.get(id) ?? nothing;
    const latest = revisions.flatMap((revision) => {
      const leaves = descendantLeavesOf(document.graph, revision);
      return leaves.length === 0 ? [revision] : leaves.map((leaf) => leaf.revision);
    });
    return [...new Set(latest)].flatMap((revision) => told(id, document, revision) ?? []);
  });
}

/** Undefined: its body is not here. */
export function told(id: string, { bodies, graph }: HeldDocument, revision: RevisionId): ToldRevision | undefined {
  const node = findRevisionGraphNode(graph, revision);
  const held = bodies.get(revision);
  if (node !== undefined && held !== undefined) {
    const { deleted, parents } = node;
    const merged = parents.length > 1 ? { parents } : {};
    return { id, revision, deleted, path: revisionPathOf(graph, revision), ...held, ...merged };
  }
  const shown = revisionTreeLeavesOf(graph, digest128).find((leaf) => leaf.revision === revision);
  if (shown?.derivedFrom === undefined) return undefined;
  const path = derivedTombstonePathOf(graph, revision, shown.derivedFrom);
  return { id, revision, deleted: true, path, body: emptyBody };
}

export interface SimulatedEdit {
  readonly id: string;
  /** Undefined: the client knows no revision, or a deleted one. */
  readonly base: RevisionId | undefined;
  /** All live leaves, for an edit that settles a conflict. */
  readonly sides?: readonly RevisionId[];
  readonly deleted: boolean;
  readonly body: Uint8Array;
}

/** The revision that an edit makes. Undefined: a conflict. */
export function editedRevision(
  content: SimulatedReplicaContent,
  { base, body, deleted, id, sides }: SimulatedEdit,
  stamp: HlcStamp | undefined,
  fields?: FieldRules,
): ToldRevision | undefined {
  const { graph } = content.documents.get(id) ?? nothing;
  const winner = winningLeafOf(graph);
  const live = graph.leaves.filter((leaf) => !leaf.deleted).map(({ revision }) => revision);
  const isAllowed = base === undefined ? live.length === 0 && !deleted : isLeafRevision(graph, base);
  const knowsAll = sides === undefined || (live.length === sides.length && live.every((one) => sides.includes(one)));
  if (!isAllowed || !knowsAll) return undefined;
  const parent = base ?? winner?.revision;
  const parents = parent === undefined ? [] : [parent, ...(sides ?? []).filter((side) => side !== parent)];
  // Under rules of fields, equal edits of two people must stay two revisions.
  const idempotencyKey = fields && JSON.stringify(stamp);
  const digest = revisionDigestUnderRules(digest128, fields);
  const revision = deriveRevisionId({ parents, deleted, body, attachmentDigests: [], idempotencyKey }, digest);
  if (findRevisionGraphNode(graph, revision) !== undefined) return undefined;
  return madeRevision(graph, { id, revision, parents, deleted, body, stamp });
}

/** Completes a revision of which all parents are known here. */
export function madeRevision(
  graph: RevisionGraph,
  made: Omit<ToldRevision, 'path'> & { readonly parents: readonly RevisionId[] },
): ToldRevision {
  const { deleted, parents, revision } = made;
  const grown = addRevision(graph, { revision, parents, deleted, stored: true }).graph;
  const path = revisionPathOf(grown, revision);
  const known = findRevisionGraphNode(grown, revision)!.parents;
  return { ...made, path, parents: known };
}
