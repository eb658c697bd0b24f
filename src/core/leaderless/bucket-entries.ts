/**
 * Compares the documents in a Merkle tree bucket in which two leaderless replicas differ. The core of anti-entropy
 * learns from it which revisions to fetch and which to send.
 *
 * First they exchange only fingerprints, 64 bits of each document's contribution, so a document that is equal costs
 * eight bytes. For all others they compare ids and leaves:
 *
 *     ours    a: 2-x          b: 3-y   c: grave of 4-d
 *     theirs  a: 2-x  2-z     b: 4-w   c: 3-c          d: 1-q
 *     fetch   a 2-z, b 4-w, c 3-c, d 1-q               c is checked when it arrives (core/leaderless/graves.ts)
 *     send    b 3-y, unless 4-w was made from it       known once it is fetched: fetch first, then send
 *     bury    c: the other replica gets the grave
 */

import type { DigestFunction, RevisionId } from '../document/graph/revision.ts';
import { looksLikeDerivedTombstone } from '../document/graph/tree-projection.ts';
import type { DeletedDocumentGrave } from './graves.ts';
import { documentMerkleHash, hashDocumentId } from './merkle-buckets.ts';

/** The entries that add to a bucket's sum: documents, with their leaves as CouchDB's clients see them, and graves. */
export type MerkleBucketEntry =
  | { readonly kind: 'document'; readonly id: string; readonly leaves: readonly RevisionId[] }
  | ({ readonly kind: 'grave' } & DeletedDocumentGrave);

export interface DocumentRevisionIds {
  readonly id: string;
  readonly revisions: readonly RevisionId[];
}

export interface MerkleBucketDifferences {
  /** Revisions that the other replica has and this one may lack. */
  readonly fetch: readonly DocumentRevisionIds[];
  /**
   * Revisions that this replica has and the other one may lack. The driver skips those that a grave or a fetched revision has
   * ended meanwhile.
   */
  readonly send: readonly DocumentRevisionIds[];
  /** Graves of the other replica that differ: they are joined with this one's, and apply to its documents. */
  readonly dig: readonly DeletedDocumentGrave[];
  /** Graves of this replica that differ. */
  readonly bury: readonly DeletedDocumentGrave[];
}

/** 16 hex digits. */
export function bucketEntryFingerprint(entry: MerkleBucketEntry, digest: DigestFunction): string {
  const idDigest = entry.kind === 'grave' ? entry.idDigest : hashDocumentId(entry.id, digest);
  return documentMerkleHash(idDigest, entry.leaves, digest).slice(0, 16);
}

/** This replica's entries that `fingerprints` does not name, and those of `fingerprints` that it does not have. */
export function findUnmatchedBucketEntries(
  entries: readonly MerkleBucketEntry[],
  fingerprints: readonly string[],
  digest: DigestFunction,
): { readonly entries: readonly MerkleBucketEntry[]; readonly missing: readonly string[] } {
  const theirs = new Set(fingerprints);
  const ours = entries.map((entry) => bucketEntryFingerprint(entry, digest));
  const known = new Set(ours);
  return {
    entries: entries.filter((_, index) => !theirs.has(ours[index]!)),
    missing: fingerprints.filter((fingerprint) => !known.has(fingerprint)),
  };
}

/** `ours` are the entries that the other replica lacks, `theirs` those that this one lacks, both of the same buckets. */
export function diffMerkleBucketEntries(
  ours: readonly MerkleBucketEntry[],
  theirs: readonly MerkleBucketEntry[],
): MerkleBucketDifferences {
  const ourLeaves = leavesById(ours);
  const theirLeaves = leavesById(theirs);
  const [lacking, send] = [subtractLeaves(theirLeaves, ourLeaves), subtractLeaves(ourLeaves, theirLeaves)];
  const fetched = new Set(lacking.map(({ id }) => id));
  // A merge may have come without the path of its other parent. Both replicas then derive the same tombstone, but only its path
  // there tells that a leaf here is an ancestor.
  const paths = send.flatMap(({ id }) => {
    const revisions = theirLeaves.get(id)?.filter(looksLikeDerivedTombstone) ?? [];
    return revisions.length === 0 || fetched.has(id) ? [] : [{ id, revisions }];
  });
  return {
    fetch: [...lacking, ...paths],
    send,
    dig: gravesOf(theirs),
    bury: gravesOf(ours),
  };
}

function leavesById(entries: readonly MerkleBucketEntry[]): ReadonlyMap<string, readonly RevisionId[]> {
  return new Map(entries.flatMap((entry) => (entry.kind === 'document' ? [[entry.id, entry.leaves] as const] : [])));
}

function gravesOf(entries: readonly MerkleBucketEntry[]): readonly DeletedDocumentGrave[] {
  return entries.flatMap((entry) => (entry.kind === 'grave' ? [entry] : []));
}

/** The revisions of each document that are in `some` and not in `others`. */
function subtractLeaves(
  some: ReadonlyMap<string, readonly RevisionId[]>,
  others: ReadonlyMap<string, readonly RevisionId[]>,
): readonly DocumentRevisionIds[] {
  return [...some].flatMap(([id, leaves]) => {
    const known = new Set(others.get(id));
    const revisions = leaves.filter((leaf) => !known.has(leaf));
    return revisions.length === 0 ? [] : [{ id, revisions }];
  });
}
