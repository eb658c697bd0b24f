import { describe, expect, it } from 'vitest';
import type { RevisionId } from '../document/graph/revision.ts';
import { buildRevisionGraph } from '../document/graph/revision-graph.ts';
import { sha256Digest128 } from '../runtime/digest.ts';
import {
  bucketEntryFingerprint,
  diffMerkleBucketEntries,
  findUnmatchedBucketEntries,
  type MerkleBucketEntry,
} from './bucket-entries.ts';
import { createDocumentGrave } from './graves.ts';
import { hashDocumentId } from './merkle-buckets.ts';

function document(id: string, ...leaves: readonly string[]): MerkleBucketEntry {
  return { kind: 'document', id, leaves: leaves as readonly RevisionId[] };
}

function grave(id: string, ...leaves: readonly string[]): MerkleBucketEntry & { readonly kind: 'grave' } {
  const nodes = leaves.map((leaf) => ({ revision: leaf as RevisionId, parents: [], deleted: true, stored: false }));
  return { kind: 'grave', ...createDocumentGrave(hashDocumentId(id, sha256Digest128), buildRevisionGraph(nodes)) };
}

const fingerprintsOf = (...entries: readonly MerkleBucketEntry[]) =>
  entries.map((entry) => bucketEntryFingerprint(entry, sha256Digest128));

describe('a bucket of two replicas', () => {
  it('is told by fingerprints of what is equal, and in full of what is not', () => {
    const ours = [document('a', '1-a'), document('b', '2-b')];
    const fingerprints = fingerprintsOf(document('a', '1-a'), document('b', '2-x'));
    expect(findUnmatchedBucketEntries(ours, fingerprints, sha256Digest128)).toEqual({
      entries: [ours[1]],
      missing: [fingerprints[1]],
    });
  });

  it('fetches the path of a merged branch, on which a leaf that only this side has may lie', () => {
    const tombstone = `5-${'0'.repeat(16)}a`;
    const [ours, theirs] = [document('a', '5-m', tombstone, '3-x'), document('a', '5-m', tombstone)];
    expect(diffMerkleBucketEntries([ours], [theirs]).fetch).toEqual([{ id: 'a', revisions: [tombstone] }]);
  });

  it('is fetched and sent by what each side has beyond the other', () => {
    const ours = [document('a', '2-x'), document('b', '3-y')];
    const theirs = [document('a', '2-x', '2-z'), document('b', '4-w'), document('d', '1-q')];
    expect(diffMerkleBucketEntries(ours, theirs)).toEqual({
      fetch: [
        { id: 'a', revisions: ['2-z'] },
        { id: 'b', revisions: ['4-w'] },
        { id: 'd', revisions: ['1-q'] },
      ],
      send: [{ id: 'b', revisions: ['3-y'] }],
      dig: [],
      bury: [],
    });
  });

  it('does not differ by who has forgotten a tombstone already', () => {
    const result = findUnmatchedBucketEntries(
      [grave('c', '4-d')],
      fingerprintsOf(document('c', '4-d')),
      sha256Digest128,
    );
    expect(result).toEqual({ entries: [], missing: [] });
  });

  it('tells graves that the other lacks, and takes over those that are lacking here', () => {
    const [mine, yours] = [grave('c', '4-d'), grave('e', '2-f')];
    expect(diffMerkleBucketEntries([mine], [yours, document('c', '3-c')])).toEqual({
      fetch: [{ id: 'c', revisions: ['3-c'] }],
      send: [],
      dig: [yours],
      bury: [mine],
    });
  });
});
