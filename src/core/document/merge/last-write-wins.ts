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
 * A deletion takes part like an edit, unless it only ends one side of a conflict: see `deletes` in hlc-stamp.ts.
 */

import { assert } from '../../errors/errors.ts';
import type { DigestFunction } from '../graph/revision.ts';
import { compareLeavesByWinnerRule } from '../graph/winner.ts';
import { compareHlcStamps, type HlcStamp, parseHlcStampAuthor } from '../hlc-stamp.ts';
import { hasSameContent } from '../same-content.ts';
import {
  type ConflictResolution,
  createMergeRevision,
  type LeafMergeResult,
  type ResolvableLeaf,
} from './conflict-resolution.ts';

/**
 * Reads contents only of the latest leaf, of leaves with equal stamps, and of sides that stay in conflict.
 * @param leaves live leaves and tombstones, in any order
 */
export function mergeByLastWriteWins(leaves: readonly ResolvableLeaf[], digest: DigestFunction): LeafMergeResult {
  const ordered = leaves.toSorted(compareLeavesByWinnerRule);
  const timed = ordered.filter(hasTime);
  const [latest] = timed.toSorted((a, b) => compareHlcStamps(b.stamp, a.stamp) || compareContents(b, a));
  // Tombstones that lost stay leaves. They are older than the merge, so they will lose again.
  const rivals = timed.filter((leaf) => !leaf.deleted || leaf === latest);
  if (latest && rivals.length > 1) return createMergeRevision(rivals, latest, latest.stamp, digest);
  const live = ordered.filter(({ deleted }) => !deleted);
  const [best, ...others] = live;
  if (!best || others.length === 0) return { kind: 'settled' };
  // Sides that say the same need no order. Their merge has no time, because the time of one of them is not known.
  return others.every((side) => hasSameContent(side, best))
    ? createMergeRevision(live, best, undefined, digest)
    : { kind: 'kept' };
}

/**
 * Like {@link mergeByLastWriteWins}, but makes no merge that would only repeat its best side. Otherwise nodes that receive each other's
 * merges could go on merging for ever; see conflict-resolution.ts.
 */
export function resolveByLastWriteWins(leaves: readonly ResolvableLeaf[], digest: DigestFunction): ConflictResolution {
  const resolution = mergeByLastWriteWins(leaves, digest);
  if (resolution.kind !== 'merged') return resolution;
  const parents = new Set(resolution.revision.parents);
  const sides = leaves.filter(({ revision }) => parents.has(revision)).sort(compareLeavesByWinnerRule);
  const [best, ...others] = sides;
  assert(best, 'the parents of a merge are leaves');
  // The best side then is the latest edit, so its types of attachments count, and the comparison may ignore the others.
  const isRepeated = resolution.revision.stamp === (hasTime(best) ? best.stamp : undefined);
  return isRepeated && others.every((side) => compareContents(side, best) === 0)
    ? { kind: 'ended', revisions: others.map(({ revision }) => revision) }
    : resolution;
}

function hasTime(leaf: ResolvableLeaf): leaf is ResolvableLeaf & { readonly stamp: HlcStamp } {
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
