import { describe, expect, it } from 'vitest';
import { graphOfAll } from '../../../../test/arbitraries/revision-graphs.ts';
import { sha256Digest128 } from '../../runtime/digest.ts';
import { type RevisionId, revisionDigestOf } from './revision.ts';
import { addRevision, emptyRevisionGraph, type RevisionGraphNode, winningLeafOf } from './revision-graph.ts';
import { addRevisionPath, revisionsMissingFromGraph } from './revision-path.ts';
import { derivedTombstoneIdOf, isDerivedTombstone, revisionTreeLeavesOf } from './tree-projection.ts';

function node(revision: string, parents: readonly string[] = [], deleted = false): RevisionGraphNode {
  return { revision: revision as RevisionId, parents: parents as readonly RevisionId[], deleted, stored: true };
}

const merged = '2-c' as RevisionId;
const conflict = graphOfAll([node('1-a'), node('2-b', ['1-a']), node(merged, ['1-a'])]);
const resolved = addRevision(conflict, node('3-d', ['2-b', merged])).graph;
const tombstone = derivedTombstoneIdOf(merged, sha256Digest128);
const tombstonePath = { start: 3, ids: [revisionDigestOf(tombstone), 'c', 'a'] };
const asTombstone = { deleted: true, stored: true };

describe('the tree that CouchDB clients see', () => {
  it('is the graph where nothing was merged', () => {
    expect(revisionTreeLeavesOf(conflict, sha256Digest128)).toEqual(conflict.leaves);
    expect(revisionTreeLeavesOf(emptyRevisionGraph, sha256Digest128)).toEqual([]);
  });

  it('ends the branch of every merged parent but the first by a tombstone of the next generation', () => {
    expect(tombstone).toMatch(/^3-0{16}[0-9a-f]{16}$/);
    expect(revisionTreeLeavesOf(resolved, sha256Digest128)).toEqual([
      node('3-d', ['2-b', '2-c']),
      { revision: tombstone, deleted: true, derivedFrom: '2-c' },
    ]);
  });

  it('needs no tombstone where the branch went on', () => {
    const wentOn = addRevision(resolved, node('3-e', [merged])).graph;
    expect(revisionTreeLeavesOf(wentOn, sha256Digest128).map((leaf) => leaf.revision)).toEqual(['3-e', '3-d']);
  });

  it('has the winner of the graph, even when the merge is deleted', () => {
    const deleted = addRevision(conflict, node('3-1', ['2-b', merged], true)).graph;
    expect(revisionTreeLeavesOf(deleted, sha256Digest128)[0]?.revision).toBe('3-1');
    expect(winningLeafOf(deleted)?.revision).toBe('3-1');
  });
});

describe('a derived tombstone that comes back', () => {
  it('is known where the merge is known', () => {
    expect(isDerivedTombstone(resolved, tombstone, sha256Digest128)).toBe(true);
    expect(revisionsMissingFromGraph(resolved, [tombstone], sha256Digest128).missing).toEqual([]);
    expect(addRevisionPath(resolved, tombstonePath, asTombstone, sha256Digest128)).toEqual({
      graph: resolved,
      outcome: 'known',
    });
  });

  it('is an ordinary tombstone where the merge is not known yet, and is shown once when it is', () => {
    expect(revisionsMissingFromGraph(conflict, [tombstone], sha256Digest128).missing).toEqual([tombstone]);
    const ended = addRevisionPath(conflict, tombstonePath, asTombstone, sha256Digest128);
    expect(ended.outcome).toBe('new_leaf');
    expect(ended.graph.leaves.map((leaf) => leaf.revision)).toEqual(['2-b', tombstone]);
    const both = addRevision(ended.graph, node('3-d', ['2-b', merged])).graph;
    expect(revisionTreeLeavesOf(both, sha256Digest128).map((leaf) => leaf.revision)).toEqual(['3-d', tombstone]);
  });

  it('is not mistaken for that of another parent', () => {
    expect(
      isDerivedTombstone(resolved, derivedTombstoneIdOf('2-b' as RevisionId, sha256Digest128), sha256Digest128),
    ).toBe(false);
    expect(isDerivedTombstone(resolved, '3-0000000000000000' as RevisionId, sha256Digest128)).toBe(false);
  });
});
