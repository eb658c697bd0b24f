import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { graphOfAll, graphs, histories, threeReplicas } from '../../../../test/arbitraries/revision-graphs.ts';
import { conflictingLeavesOf } from '../../../../test/support/short-revisions.ts';
import { compareRevisions, generationOf, normalizeRevisionParents, type RevisionId } from './revision.ts';
import {
  addRevision,
  emptyRevisionGraph,
  findRevisionGraphNode,
  isLeafRevision,
  type RevisionGraph,
  type RevisionGraphNode,
  unionRevisionGraphs,
  winningLeafOf,
} from './revision-graph.ts';
import { descendantLeavesOf } from './revision-path.ts';
import { compareLeavesByWinnerRule } from './winner.ts';

function node(revision: string, parents: readonly string[] = [], deleted = false): RevisionGraphNode {
  return { revision: revision as RevisionId, parents: parents as readonly RevisionId[], deleted, stored: true };
}

/** Checks the four invariants of revision-graph.ts in the slow way. */
function checkInvariants(graph: RevisionGraph): void {
  const { nodes } = graph;
  const named = new Set(nodes.flatMap((each) => each.parents));
  expect(nodes).toEqual(nodes.toSorted((a, b) => compareRevisions(b.revision, a.revision)));
  expect(new Set(nodes.map((each) => each.revision)).size).toBe(nodes.length);
  expect(graph.leaves).toEqual(nodes.filter((each) => !named.has(each.revision)).sort(compareLeavesByWinnerRule));
  for (const { revision, parents } of nodes) {
    expect(parents).toEqual(normalizeRevisionParents(parents));
    for (const parent of parents) expect(generationOf(parent)).toBeLessThan(generationOf(revision));
  }
}

describe('what replicas know together', () => {
  it('commutes', async () => {
    await fc.assert(
      fc.property(threeReplicas, ([a, b]) => {
        expect(unionRevisionGraphs(graphOfAll(a!), graphOfAll(b!))).toEqual(
          unionRevisionGraphs(graphOfAll(b!), graphOfAll(a!)),
        );
      }),
    );
  });

  it('associates', async () => {
    await fc.assert(
      fc.property(threeReplicas, (replicas) => {
        const [a, b, c] = replicas.map(graphOfAll) as [RevisionGraph, RevisionGraph, RevisionGraph];
        expect(unionRevisionGraphs(unionRevisionGraphs(a, b), c)).toEqual(
          unionRevisionGraphs(a, unionRevisionGraphs(b, c)),
        );
      }),
    );
  });

  it('is idempotent, and the same object where nothing is new', async () => {
    await fc.assert(
      fc.property(threeReplicas, ([a, b]) => {
        const together = unionRevisionGraphs(graphOfAll(a!), graphOfAll(b!));
        expect(unionRevisionGraphs(together, graphOfAll(a!))).toBe(together);
        expect(unionRevisionGraphs(together, graphOfAll(b!))).toBe(together);
      }),
    );
  });

  it('loses no leaf: each is one still or became others', async () => {
    await fc.assert(
      fc.property(threeReplicas, ([a, b]) => {
        const before = graphOfAll(a!);
        const together = unionRevisionGraphs(before, graphOfAll(b!));
        for (const leaf of before.leaves) expect(descendantLeavesOf(together, leaf.revision)).not.toEqual([]);
      }),
    );
  });

  it('keeps the invariants', async () => {
    await fc.assert(
      fc.property(threeReplicas, ([a, b]) => {
        checkInvariants(graphOfAll(a!));
        checkInvariants(unionRevisionGraphs(graphOfAll(a!), graphOfAll(b!)));
      }),
    );
  });

  it('has the same winner whatever the order in which revisions arrive', async () => {
    await fc.assert(
      fc.property(
        histories({ revisionsMax: 14, parentsMax: 3 }).chain((history) =>
          fc.tuple(fc.constant(history), fc.shuffledSubarray([...history], { minLength: history.length })),
        ),
        ([history, shuffled]) => {
          expect(graphOfAll(shuffled)).toEqual(graphOfAll(history));
        },
      ),
    );
  });

  it('is what adding the revisions one by one gives', async () => {
    await fc.assert(
      fc.property(threeReplicas, ([a, b]) => {
        expect(graphOfAll([...a!, ...b!])).toEqual(unionRevisionGraphs(graphOfAll(a!), graphOfAll(b!)));
      }),
    );
  });

  it('resolves two systems that contradict each other about the parent alike in any order', () => {
    const lists = [['1-a'], ['1-b'], ['1-c', '1-d'], ['2-a', '1-b', '1-e'], []];
    const subject = lists.map((parents) => graphOfAll([node('3-x', parents)]));
    const forwards = subject.reduce(unionRevisionGraphs);
    expect(subject.toReversed().reduce(unionRevisionGraphs)).toEqual(forwards);
    expect(
      unionRevisionGraphs(
        subject[3]!,
        unionRevisionGraphs(
          subject[1]!,
          unionRevisionGraphs(subject[4]!, unionRevisionGraphs(subject[0]!, subject[2]!)),
        ),
      ),
    ).toEqual(forwards);
    expect(forwards.nodes[0]?.parents).toEqual(['2-a', '1-e', '1-d', '1-c', '1-b', '1-a']);
  });
});

describe('adding a revision', () => {
  const first = graphOfAll([node('1-a')]);

  it('is told as a new leaf in an empty graph and on a leaf', () => {
    expect(addRevision(emptyRevisionGraph, node('1-a')).outcome).toBe('new_leaf');
    const result = addRevision(first, node('2-b', ['1-a']));
    expect(result.outcome).toBe('new_leaf');
    expect(result.graph.leaves).toEqual([node('2-b', ['1-a'])]);
  });

  it('is told as a new branch elsewhere', () => {
    const second = graphOfAll([node('1-a'), node('2-b', ['1-a'])]);
    expect(addRevision(second, node('2-c', ['1-a'])).outcome).toBe('new_branch');
    expect(addRevision(second, node('1-z')).outcome).toBe('new_branch');
    expect(addRevision(second, node('7-q', ['6-unknown'])).outcome).toBe('new_branch');
  });

  it('is told as internal where it completes what is known', () => {
    const orphan = graphOfAll([node('2-b', ['1-a'])]);
    const result = addRevision(orphan, node('1-a'));
    expect(result.outcome).toBe('internal');
    expect(result.graph.leaves).toEqual([node('2-b', ['1-a'])]);
    expect(addRevision(first, node('1-a', [], true)).outcome).toBe('internal');
  });

  it('is told as known, and gives the same graph, where nothing is new', () => {
    expect(addRevision(first, node('1-a'))).toEqual({ graph: first, outcome: 'known' });
    expect(addRevision(first, node('1-a')).graph).toBe(first);
  });

  it('leaves the graph it was given as it was', () => {
    const before = structuredClone(first);
    addRevision(first, node('2-b', ['1-a']));
    expect(first).toEqual(before);
  });

  it('refuses a parent that is not older', () => {
    expect(() => addRevision(first, node('1-b', ['1-a']))).toThrow('generation is lower');
  });

  it('ends a conflict with a merge', () => {
    const conflict = graphOfAll([node('1-a'), node('2-b', ['1-a']), node('2-c', ['1-a'])]);
    expect(conflict.leaves.map((leaf) => leaf.revision)).toEqual(['2-c', '2-b']);
    const merged = addRevision(conflict, node('3-d', ['2-b', '2-c']));
    expect(merged.outcome).toBe('new_leaf');
    expect(merged.graph.leaves.map((leaf) => leaf.revision)).toEqual(['3-d']);
  });
});

describe('the leaves', () => {
  it('are ordered: not deleted, then highest generation, then highest digest', () => {
    const graph = graphOfAll([
      node('1-a'),
      node('3-d', ['2-z'], true),
      node('2-c'),
      node('2-b'),
      node('10-a', [], true),
    ]);
    expect(winningLeafOf(graph)?.revision).toBe('2-c');
    expect(conflictingLeavesOf(graph).map((leaf) => leaf.revision)).toEqual(['2-b', '1-a']);
    expect(graph.leaves.filter((leaf) => leaf.deleted).map((leaf) => leaf.revision)).toEqual(['10-a', '3-d']);
  });

  it('are recognised, and nothing else is', async () => {
    await fc.assert(
      fc.property(graphs, (graph) => {
        const leaves = new Set(graph.leaves);
        for (const each of graph.nodes) expect(isLeafRevision(graph, each.revision)).toBe(leaves.has(each));
        expect(isLeafRevision(graph, '9999-none' as RevisionId)).toBe(false);
        expect(findRevisionGraphNode(graph, '9999-none' as RevisionId)).toBeUndefined();
      }),
    );
  });
});
