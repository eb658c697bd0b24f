/** Short revisions for tests: `held('2-b', '1-a')` is a leaf 2-b made from 1-a. */

import { digestOf, generationOf, type Revision } from '../../src/document/graph/revision.ts';
import { digestOfLeaves } from '../../src/leaderless/core/hash-buckets.ts';
import type { HeldRevision } from '../../src/leaderless/core/held-revisions.ts';
import { digest128 } from '../../src/runtime/digest.ts';

/** The path starts with the newest revision. */
export function held(...path: readonly string[]): HeldRevision {
  const revisions = path as readonly Revision[];
  const start = generationOf(revisions[0]!);
  return { revision: revisions[0]!, deleted: false, path: { start, ids: revisions.map(digestOf) } };
}

/** The answer of a replica that sends all its leaves. */
export function full(from: string, ...leaves: readonly HeldRevision[]) {
  return { kind: 'full' as const, from, digest: digestOfHeld(leaves), held: leaves };
}

export function digestOfHeld(leaves: readonly HeldRevision[]): string | undefined {
  if (leaves.length === 0) return undefined;
  const revisions = leaves.map((leaf) => leaf.revision);
  return digestOfLeaves(revisions, digest128);
}
