import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { graphOfAll, graphs } from '../../../../test/arbitraries/revision-graphs.ts';
import { flagRevisionBodiesCompacted, purgeLeafRevisions, stemRevisionGraph } from './graph-trimming.ts';
import type { RevisionId } from './revision.ts';
import {
  addRevision,
  buildRevisionGraph,
  emptyRevisionGraph,
  findRevisionGraphNode,
  isLeafRevision,
  type RevisionGraph,
  type RevisionGraphNode,
} from './revision-graph.ts';

function node(revision: string, parents: readonly string[] = [], deleted = false): RevisionGraphNode {
  return { revision: revision as RevisionId, parents: parents as readonly RevisionId[], deleted, stored: true };
}

function revisions(graph: RevisionGraph): readonly string[] {
  return graph.nodes.map((each) => each.revision);
}

/** The revisions within `steps` steps back from a revision. This is the slow way to find what stemming keeps. */
function near(graph: RevisionGraph, revision: RevisionId, steps: number): readonly RevisionId[] {
  const found = findRevisionGraphNode(graph, revision);
  if (found === undefined || steps < 0) return [];
  return [revision, ...found.parents.flatMap((parent) => near(graph, parent, steps - 1))];
}

describe('stemming', () => {
  it('keeps all leaves and, of each, exactly the nearest ancestors', async () => {
    await fc.assert(
      fc.property(graphs, fc.integer({ min: 1, max: 5 }), (graph, limit) => {
        const stemmed = stemRevisionGraph(graph, limit);
        expect(stemmed.leaves).toEqual(graph.leaves);
        const kept = new Set(graph.leaves.flatMap((leaf) => near(graph, leaf.revision, limit - 1)));
        expect(new Set(revisions(stemmed))).toEqual(kept);
        expect(buildRevisionGraph(stemmed.nodes)).toEqual(stemmed);
        expect(stemRevisionGraph(stemmed, limit)).toEqual(stemmed);
      }),
    );
  });

  it('gives the same graph where nothing is too far back', () => {
    const graph = graphOfAll([node('1-a'), node('2-b', ['1-a'])]);
    expect(stemRevisionGraph(graph, 2)).toBe(graph);
    expect(stemRevisionGraph(emptyRevisionGraph, 1)).toBe(emptyRevisionGraph);
    expect(revisions(stemRevisionGraph(graph, 1))).toEqual(['2-b']);
  });

  it('does not make a conflict of the last forgotten ancestor when that comes again', () => {
    const stemmed = stemRevisionGraph(graphOfAll([node('1-a'), node('2-b', ['1-a'])]), 1);
    const again = addRevision(stemmed, node('1-a'));
    expect(again.outcome).toBe('internal');
    expect(again.graph.leaves.map((leaf) => leaf.revision)).toEqual(['2-b']);
  });
});

describe('a purge', () => {
  const fork = graphOfAll([node('1-a'), node('2-b', ['1-a']), node('3-c', ['2-b']), node('2-d', ['1-a'])]);

  it('forgets leaves and the ancestors that only they had', () => {
    expect(revisions(purgeLeafRevisions(fork, ['3-c' as RevisionId]))).toEqual(['2-d', '1-a']);
    expect(purgeLeafRevisions(fork, ['2-d' as RevisionId]).leaves).toEqual([node('3-c', ['2-b'])]);
    expect(purgeLeafRevisions(fork, ['3-c', '2-d'] as RevisionId[])).toEqual(emptyRevisionGraph);
  });

  it('ignores what is no leaf', () => {
    expect(purgeLeafRevisions(fork, ['2-b', '1-a', '7-x'] as RevisionId[])).toBe(fork);
  });

  it('leaves the other leaves and all their ancestors', async () => {
    await fc.assert(
      fc.property(graphs, fc.nat({ max: 5 }), (graph, count) => {
        const purged = graph.leaves.slice(0, count);
        const rest = purgeLeafRevisions(
          graph,
          purged.map((leaf) => leaf.revision),
        );
        expect(rest.leaves).toEqual(graph.leaves.slice(count));
        const needed = rest.leaves.flatMap((leaf) => near(graph, leaf.revision, 100));
        expect(new Set(revisions(rest))).toEqual(new Set(needed));
      }),
    );
  });
});

describe('compaction', () => {
  it('forgets the bodies of ancestors that nobody keeps, never those of leaves', async () => {
    await fc.assert(
      fc.property(graphs, (graph) => {
        const kept = graph.nodes[1]?.revision;
        const compacted = flagRevisionBodiesCompacted(graph, (each) => each.revision === kept);
        expect(buildRevisionGraph(compacted.nodes)).toEqual(compacted);
        graph.nodes.forEach((before, i) => {
          const keeps = isLeafRevision(graph, before.revision) || before.revision === kept;
          expect(compacted.nodes[i]).toEqual({ ...before, stored: before.stored && keeps });
        });
      }),
    );
  });

  it('gives the same graph where there is nothing to forget', () => {
    const graph = graphOfAll([node('1-a')]);
    expect(flagRevisionBodiesCompacted(graph, () => false)).toBe(graph);
  });
});
