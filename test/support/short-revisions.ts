/** Short revisions for tests: `leafWithPath('2-b', '1-a')` is a leaf 2-b made from 1-a. */

import { generationOf, type RevisionId, revisionDigestOf } from '../../src/core/document/graph/revision.ts';
import type { RevisionGraph, RevisionGraphNode } from '../../src/core/document/graph/revision-graph.ts';
import { hashLeafRevisions } from '../../src/core/leaderless/merkle-buckets.ts';
import type { RevisionWithPath } from '../../src/core/leaderless/replica-leaves.ts';
import { sha256Digest128 } from '../../src/core/runtime/digest.ts';

/** The path starts with the newest revision. */
export function leafWithPath(...path: readonly string[]): RevisionWithPath {
  const revisions = path as readonly RevisionId[];
  const start = generationOf(revisions[0]!);
  return { revision: revisions[0]!, deleted: false, path: { start, ids: revisions.map(revisionDigestOf) } };
}

/** The answer of a replica that sends all its leaves. */
export function fullReadReply(from: string, ...leaves: readonly RevisionWithPath[]) {
  return { kind: 'full' as const, from, digest: digestOfTestLeaves(leaves), held: leaves };
}

export function digestOfTestLeaves(leaves: readonly RevisionWithPath[]): string | undefined {
  if (leaves.length === 0) return undefined;
  const revisions = leaves.map((leaf) => leaf.revision);
  return hashLeafRevisions(revisions, sha256Digest128);
}

/** Live leaves other than the winner, best first. */
export function conflictingLeavesOf(graph: RevisionGraph): readonly RevisionGraphNode[] {
  return graph.leaves.slice(1).filter((leaf) => !leaf.deleted);
}
