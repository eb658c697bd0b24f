/**
 * The conflict rule `last-write-wins`, which the database's conflict resolvers apply to the leaves of a document. Its
 * law: of edits whose times are known, the latest one stays, and an edit whose time is not known stays beside it.
 *
 *     leaves           stamps
 *     {"n":2}          10.0.n1
 *     {"n":5}          12.0.n2      the latest: the merge of these two has its content and its stamp
 *     {"n":7}          11.0.>n1     a client brought it at that time, but made it at an unknown one: it stays, as a conflict
 *
 * Invariants:
 * 1. An edit is later than the revisions that it was made from. The nodes that stamp it see to that.
 * 2. A merge has the stamp of the edit whose content it has, so it wins and loses as that edit would.
 * 3. The order of two edits never depends on the ids of revisions, because those of merges depend on who merged first.
 *
 * So the outcome is a maximum, and it is the same in whatever order and grouping replicas meet the edits.
 *
 * The exception is a retry whose age is unknown or wrong. It gives an edit a later time at a second node, which does not know what was
 * made from it at the first. Where both meet, the edit that was made from it wins (carried-edits.ts), and its merge gets the time just
 * after the retry's. With its own time it could lose to a third edit that loses to the retry, and replicas would go round these three for
 * ever. So among the edits between the two attempts, the order in which they meet may decide.
 *
 * A deletion takes part like an edit, unless it only ends one side of a conflict: see `deletes` in hlc-stamp.ts.
 */

import type { DigestFunction } from '../graph/revision.ts';
import type { RevisionGraph } from '../graph/revision-graph.ts';
import { compareLeavesByWinnerRule } from '../graph/winner.ts';
import { compareHlcStamps, type HlcStamp, nextHlcTime, parseHlcStampAuthor } from '../hlc-stamp.ts';
import { hasSameContent } from '../same-content.ts';
import { digestNamingEditOf, leavesEditedFrom } from './carried-edits.ts';
import {
  type ConflictResolution,
  createMergeRevision,
  type LeafMergeResult,
  type ResolvableLeaf,
} from './conflict-resolution.ts';

const retryDelayMsMax = 365 * 86_400_000;

type TimedLeaf = ResolvableLeaf & { readonly stamp: HlcStamp };

/** The leaves that a merge joins, best first, the one whose content it takes, and its stamp. */
interface MergePlan {
  readonly kind: 'planned';
  readonly sides: readonly ResolvableLeaf[];
  readonly winner: ResolvableLeaf;
  readonly stamp: HlcStamp | undefined;
}

/**
 * Reads contents only of the winner, of leaves with equal stamps, and of sides that stay in conflict.
 * @param leaves live leaves and tombstones, in any order
 * @param graph undefined while a node before 0.6.0 merges too. Its merges name no edit, and all nodes must make the same merge
 */
export function mergeByLastWriteWins(
  leaves: readonly ResolvableLeaf[],
  digest: DigestFunction,
  graph: RevisionGraph | undefined,
): LeafMergeResult {
  const plan = planMerge(leaves, digest, graph);
  return plan.kind === 'planned' ? createMerge(plan, digest, graph) : plan;
}

/**
 * Like {@link mergeByLastWriteWins}, but makes no merge that would only repeat its best side. Otherwise nodes that receive each other's
 * merges could go on merging for ever; see conflict-resolution.ts.
 */
export function resolveByLastWriteWins(
  leaves: readonly ResolvableLeaf[],
  digest: DigestFunction,
  graph: RevisionGraph | undefined,
): ConflictResolution {
  const plan = planMerge(leaves, digest, graph);
  if (plan.kind !== 'planned') return plan;
  const { sides, stamp, winner } = plan;
  const [best, ...others] = sides;
  // The types of the winner's attachments count, so the comparison may ignore those of the others.
  const isRepeated = best === winner && stamp === (hasTime(winner) ? winner.stamp : undefined);
  return isRepeated && others.every((side) => compareContents(side, winner) === 0)
    ? { kind: 'ended', revisions: others.map(({ revision }) => revision) }
    : createMerge(plan, digest, graph);
}

function planMerge(
  leaves: readonly ResolvableLeaf[],
  digest: DigestFunction,
  graph: RevisionGraph | undefined,
): MergePlan | { readonly kind: 'settled' | 'kept' } {
  const ordered = leaves.toSorted(compareLeavesByWinnerRule);
  const timed = ordered.filter(hasTime);
  const ranked = timed.toSorted((a, b) => compareHlcStamps(b.stamp, a.stamp) || compareContents(b, a));
  const [latest] = ranked;
  if (latest !== undefined) {
    const winner = graph && ranked.length > 1 ? lastOfLineage(latest, ranked, graph, digest) : latest;
    const stamp = winner === latest ? latest.stamp : { ...nextHlcTime(latest.stamp, 0), node: winner.stamp.node };
    // Tombstones that lost stay leaves. They are older than the merge, so they will lose again.
    const sides = timed.filter((leaf) => !leaf.deleted || leaf === latest || leaf === winner);
    if (sides.length > 1) return { kind: 'planned', sides, winner, stamp };
  }
  const live = ordered.filter(({ deleted }) => !deleted);
  const [best, ...others] = live;
  if (!best || others.length === 0) return { kind: 'settled' };
  // Sides that say the same need no order. Their merge has no time, because the time of one of them is not known.
  return others.every((side) => hasSameContent(side, best))
    ? { kind: 'planned', sides: live, winner: best, stamp: undefined }
    : { kind: 'kept' };
}

/**
 * The latest leaf, unless the edit of an earlier one descends from its edit.
 * @param ranked the latest first
 */
function lastOfLineage(
  latest: TimedLeaf,
  ranked: readonly TimedLeaf[],
  graph: RevisionGraph,
  digest: DigestFunction,
): TimedLeaf {
  let [last, edited] = [latest, leavesEditedFrom(graph, latest.revision, digest)];
  for (const leaf of ranked) {
    if (edited.has(leaf.revision) && mayPrecedeRetry(leaf.stamp, last.stamp))
      [last, edited] = [leaf, leavesEditedFrom(graph, leaf.revision, digest)];
  }
  return last;
}

/** False for a save that changes nothing. It has its parent's stamp, or one decades back if a device brings it after a compaction. */
function mayPrecedeRetry(descendant: HlcStamp, retry: HlcStamp): boolean {
  return compareHlcStamps(descendant, retry) < 0 && retry.ms - descendant.ms < retryDelayMsMax;
}

function createMerge({ sides, stamp, winner }: MergePlan, digest: DigestFunction, graph: RevisionGraph | undefined) {
  return createMergeRevision(
    sides,
    winner,
    stamp,
    graph && stamp ? digestNamingEditOf(winner.revision, digest) : digest,
  );
}

function hasTime(leaf: ResolvableLeaf): leaf is TimedLeaf {
  const author = leaf.stamp && parseHlcStampAuthor(leaf.stamp);
  return author !== undefined && !author.isArrivalTime && author.deletes !== 'side';
}

/** An arbitrary order that all replicas share (invariant 3). An edit comes after a deletion. */
function compareContents(a: ResolvableLeaf, b: ResolvableLeaf): number {
  return (
    Number(b.deleted) - Number(a.deleted) || compareBytes(a.body, b.body) || compareBytes(namedBlobs(a), namedBlobs(b))
  );
}

function namedBlobs({ attachments }: ResolvableLeaf): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(attachments.map(({ blob, name }) => [name, blob]).sort()));
}

function compareBytes(a: Uint8Array, b: Uint8Array): number {
  if (a.length !== b.length) return a.length - b.length;
  const at = a.findIndex((byte, index) => byte !== b[index]);
  return at === -1 ? 0 : a[at]! - b[at]!;
}
