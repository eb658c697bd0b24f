/**
 * Two replicas exchange the entries of a bucket in which they differ, and derive what to fetch and what to send.
 *
 * First they exchange only marks, 64 bits of each document's contribution, so a document that is equal costs eight bytes. For
 * all others they compare ids and leaves:
 *
 *     ours    a: 2-x          b: 3-y   c: grave of 4-d
 *     theirs  a: 2-x  2-z     b: 4-w   c: 3-c          d: 1-q
 *     fetch   a 2-z, b 4-w, c 3-c, d 1-q               c is judged when it arrives (leaderless/core/graves.ts)
 *     send    b 3-y, unless 4-w was made from it       known once it is fetched: fetch first, then send
 *     bury    c: the other replica gets the grave
 */

import type { Digest, Revision } from '../../document/graph/revision.ts';
import type { Grave } from './graves.ts';
import { contributionOf, idDigestOf } from './hash-buckets.ts';

/** The entries that add to a bucket's sum: documents, with their leaves as CouchDB's clients see them, and graves. */
export type BucketEntry =
  | { readonly kind: 'document'; readonly id: string; readonly leaves: readonly Revision[] }
  | ({ readonly kind: 'grave' } & Grave);

/** Revisions of one document. */
export interface NamedRevisions {
  readonly id: string;
  readonly revisions: readonly Revision[];
}

export interface BucketDifferences {
  /** Revisions that the other replica has and this one may lack. */
  readonly fetch: readonly NamedRevisions[];
  /**
   * Revisions that this replica has and the other one may lack. The driver skips those that a grave or a fetched revision has
   * ended meanwhile.
   */
  readonly send: readonly NamedRevisions[];
  /** Graves of the other replica that differ: they are joined with this one's, and judge its documents. */
  readonly dig: readonly Grave[];
  /** Graves of this replica that differ. */
  readonly bury: readonly Grave[];
}

/** A mark has 16 hex digits. */
export function markOf(entry: BucketEntry, digest: Digest): string {
  const idDigest = entry.kind === 'grave' ? entry.idDigest : idDigestOf(entry.id, digest);
  return contributionOf(idDigest, entry.leaves, digest).slice(0, 16);
}

/** This replica's entries that `marks` does not name, and those of `marks` that it does not have. */
export function unmatched(
  entries: readonly BucketEntry[],
  marks: readonly string[],
  digest: Digest,
): { readonly entries: readonly BucketEntry[]; readonly lacking: readonly string[] } {
  const theirs = new Set(marks);
  const ours = entries.map((entry) => markOf(entry, digest));
  const known = new Set(ours);
  return {
    entries: entries.filter((_, index) => !theirs.has(ours[index]!)),
    lacking: marks.filter((mark) => !known.has(mark)),
  };
}

/** `ours` are the entries that the other replica lacks, `theirs` those that this one lacks, both of the same buckets. */
export function differencesOf(ours: readonly BucketEntry[], theirs: readonly BucketEntry[]): BucketDifferences {
  const ourLeaves = leavesById(ours);
  const theirLeaves = leavesById(theirs);
  return {
    fetch: beyond(theirLeaves, ourLeaves),
    send: beyond(ourLeaves, theirLeaves),
    dig: gravesOf(theirs),
    bury: gravesOf(ours),
  };
}

function leavesById(entries: readonly BucketEntry[]): ReadonlyMap<string, readonly Revision[]> {
  return new Map(entries.flatMap((entry) => (entry.kind === 'document' ? [[entry.id, entry.leaves] as const] : [])));
}

function gravesOf(entries: readonly BucketEntry[]): readonly Grave[] {
  return entries.flatMap((entry) => (entry.kind === 'grave' ? [entry] : []));
}

/** The revisions of each document that are in `some` and not in `others`. */
function beyond(
  some: ReadonlyMap<string, readonly Revision[]>,
  others: ReadonlyMap<string, readonly Revision[]>,
): readonly NamedRevisions[] {
  return [...some].flatMap(([id, leaves]) => {
    const known = new Set(others.get(id));
    const revisions = leaves.filter((leaf) => !known.has(leaf));
    return revisions.length === 0 ? [] : [{ id, revisions }];
  });
}
