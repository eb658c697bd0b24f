import { expect, it } from 'vitest';
import { sha256Digest128 } from '../runtime/digest.ts';
import { MerkleBucketSums } from './bucket-sums.ts';
import {
  hashDocumentId,
  MerkleSumArray,
  merkleBucketCount,
  merkleBucketOf,
  merkleTreeFanOut,
} from './merkle-buckets.ts';

it.each([0, 1, 5, 4_000, 6_000])('has at every level the sum of the %i contributions below', (count) => {
  const tree = new MerkleBucketSums();
  const levels = [0, 1, 2, 3, 4].map((level) => ({ level, sums: new MerkleSumArray(merkleTreeFanOut ** level) }));
  const nodeOf = (bucket: number, level: number) => Math.floor(bucket / merkleTreeFanOut ** (4 - level));
  const contributions = Array.from({ length: count }, (_, at) => hashDocumentId(`${at}`, sha256Digest128));
  const edges = [merkleBucketCount - 1, 0, 4_095, 4_096];
  const buckets = contributions.map((contribution, at) => edges[at] ?? merkleBucketOf(contribution));
  const one = new MerkleSumArray(1);
  for (const [at, bucket] of buckets.entries()) {
    tree.copyTo(one, 0, bucket);
    one.add(0, contributions[at]!);
    tree.set(bucket, one, 0);
    for (const { level, sums } of levels) sums.add(nodeOf(bucket, level), contributions[at]!);
  }
  const all = tree.all();
  expect(buckets.map((bucket) => all.hex(bucket))).toEqual(buckets.map((bucket) => tree.hex(4, bucket)));
  for (const { level, sums } of levels) {
    const nodes = [...new Set([77, ...buckets].map((bucket) => nodeOf(bucket, level)))];
    expect(nodes.map((node) => tree.hex(level, node))).toEqual(nodes.map((node) => sums.hex(node)));
  }
});
