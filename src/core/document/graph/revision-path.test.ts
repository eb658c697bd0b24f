import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { graphOfAll, graphs, histories } from '../../../../test/arbitraries/revision-graphs.ts';
import { sha256Digest128 } from '../../runtime/digest.ts';
import type { RevisionPath } from '../document.ts';
import { formatRevisionId, generationOf, type RevisionId, revisionDigestOf } from './revision.ts';
import {
  emptyRevisionGraph,
  findRevisionGraphNode,
  type RevisionGraphNode,
  unionRevisionGraphs,
} from './revision-graph.ts';
import {
  addRevisionPath,
  descendantLeavesOf,
  revisionPathOf,
  revisionsMissingFromGraph,
  tombstonesMissingAncestry,
} from './revision-path.ts';
import { derivedTombstoneIdOf } from './tree-projection.ts';

function node(revision: string, parents: readonly string[] = [], deleted = false): RevisionGraphNode {
  return { revision: revision as RevisionId, parents: parents as readonly RevisionId[], deleted, stored: true };
}

const stored = { deleted: false, stored: true };
const diamond = graphOfAll([node('1-a'), node('2-b', ['1-a']), node('2-c', ['1-a']), node('3-d', ['2-b', '2-c'])]);
const fork = graphOfAll([node('1-a'), node('2-b', ['1-a']), node('3-c', ['2-b']), node('2-d', ['1-a'], true)]);

function path(start: number, ...ids: string[]): RevisionPath {
  return { start, ids };
}

describe('a merge whose other parent is known by name alone', () => {
  // 4-e merged 3-m. The other replica still has 2-c, from which 3-m was made.
  const named = graphOfAll([
    node('1-a'),
    node('2-b', ['1-a']),
    node('2-c', ['1-a']),
    node('3-d', ['2-b']),
    node('4-e', ['3-d', '3-m']),
  ]);
  const end = derivedTombstoneIdOf('3-m' as RevisionId, sha256Digest128);
  const wayBack = path(4, revisionDigestOf(end), 'm', 'c', 'a');
  const head = { deleted: true, stored: true };

  it('learns from its derived tombstone what that was made from, so that nothing of it is shown beside the merge', () => {
    expect(named.leaves.map(({ revision }) => revision)).toEqual(['4-e', '2-c']);
    expect(revisionsMissingFromGraph(named, [end], sha256Digest128).missing).toEqual([end]);
    const { graph } = addRevisionPath(named, wayBack, head, sha256Digest128);
    expect(graph.leaves.map(({ revision }) => revision)).toEqual(['4-e']);
    expect(revisionsMissingFromGraph(graph, [end], sha256Digest128).missing).toEqual([]);
    expect(addRevisionPath(graph, wayBack, head, sha256Digest128)).toEqual({ graph, outcome: 'known' });
  });

  it('asks for the way back until somebody tells it, also when the tombstone arrived before the merge', () => {
    const before = graphOfAll([node('1-a'), node('2-c', ['1-a'])]);
    for (const known of [named, before]) {
      const short = addRevisionPath(known, path(4, revisionDigestOf(end), 'm'), head, sha256Digest128).graph;
      expect(short.leaves.map(({ revision }) => revision)).toContain('2-c');
      expect(tombstonesMissingAncestry(short, [end, '2-c' as RevisionId], sha256Digest128)).toEqual([end]);
      const whole = addRevisionPath(short, wayBack, head, sha256Digest128).graph;
      expect(whole.leaves.map(({ revision }) => revision)).not.toContain('2-c');
      expect(tombstonesMissingAncestry(whole, [end], sha256Digest128)).toEqual([]);
    }
  });

  it('asks no more for the tombstone of one who knows no more either', () => {
    const { graph } = addRevisionPath(named, path(4, revisionDigestOf(end), 'm'), head, sha256Digest128);
    expect(graph.leaves.map(({ revision }) => revision)).toEqual(['4-e', '2-c']);
    expect(revisionsMissingFromGraph(graph, [end], sha256Digest128).missing).toEqual([]);
  });
});

it('joins a path as a union would, whichever part of its history a replica knows', async () => {
  const cases = histories({ revisionsMax: 14, parentsMax: 3 }).chain((history) =>
    fc.tuple(
      fc.constant(history),
      fc.subarray([...history]),
      fc.constantFrom(...history),
      fc.integer({ min: 1, max: 8 }),
    ),
  );
  await fc.assert(
    fc.property(cases, ([history, known, { revision }, length]) => {
      const { ids, start } = revisionPathOf(graphOfAll(history), revision);
      const told = path(start, ...ids.slice(0, length));
      const names = told.ids.map((id, back) => formatRevisionId(start - back, id));
      const branch = names.map((name, back) => ({
        ...node(name, names.slice(back + 1, back + 2)),
        stored: back === 0,
      }));
      const graph = graphOfAll(known);
      expect(addRevisionPath(graph, told, stored, sha256Digest128).graph).toEqual(
        unionRevisionGraphs(graph, graphOfAll(branch)),
      );
    }),
    { numRuns: 1_000 },
  );
});

describe('the way back', () => {
  it('goes by first parents to the oldest known ancestor', () => {
    expect(revisionPathOf(diamond, '3-d' as RevisionId)).toEqual(path(3, 'd', 'b', 'a'));
    expect(revisionPathOf(graphOfAll([node('5-e', ['4-d']), node('4-d', ['3-c'])]), '5-e' as RevisionId)).toEqual(
      path(5, 'e', 'd'),
    );
  });

  it('names the parent that a revision replaced, though it was stemmed', () => {
    expect(revisionPathOf(graphOfAll([node('5-e', ['4-d'])]), '5-e' as RevisionId)).toEqual(path(5, 'e', 'd'));
  });

  it('is asked of known revisions only', () => {
    expect(() => revisionPathOf(diamond, '4-e' as RevisionId)).toThrow('is in that graph');
  });
});

describe('joining a path', () => {
  it('adds ancestors of which only the ids are known', () => {
    const { graph, outcome } = addRevisionPath(emptyRevisionGraph, path(3, 'c', 'b', 'a'), stored, sha256Digest128);
    expect(outcome).toBe('new_leaf');
    expect(graph.nodes).toEqual([
      node('3-c', ['2-b']),
      { ...node('2-b', ['1-a']), stored: false },
      { ...node('1-a'), stored: false },
    ]);
    expect(graph.leaves).toEqual([node('3-c', ['2-b'])]);
  });

  it('tells how the revision joined', () => {
    const outcomeOf = (joined: RevisionPath) => addRevisionPath(fork, joined, stored, sha256Digest128).outcome;
    expect(outcomeOf(path(4, 'e', 'c', 'b', 'a'))).toBe('new_leaf');
    expect(outcomeOf(path(4, 'e', 'c'))).toBe('new_leaf');
    expect(outcomeOf(path(5, 'f', 'e', 'c'))).toBe('new_leaf');
    expect(outcomeOf(path(3, 'e', 'b', 'a'))).toBe('new_branch');
    expect(outcomeOf(path(4, 'f', 'e', 'b'))).toBe('new_branch');
    expect(outcomeOf(path(9, 'z'))).toBe('new_branch');
    expect(outcomeOf(path(3, 'c', 'b', 'a'))).toBe('known');
    expect(outcomeOf(path(2, 'b'))).toBe('known');
    expect(addRevisionPath(graphOfAll([node('2-b', ['1-a'])]), path(1, 'a'), stored, sha256Digest128).outcome).toBe(
      'internal',
    );
  });

  it('completes ancestors that were stemmed', () => {
    const stemmed = graphOfAll([node('4-d', ['3-c'])]);
    const { graph, outcome } = addRevisionPath(stemmed, path(4, 'd', 'c', 'b'), stored, sha256Digest128);
    expect(outcome).toBe('internal');
    expect(revisionPathOf(graph, '4-d' as RevisionId)).toEqual(path(4, 'd', 'c', 'b'));
  });

  it('is the union with the chain that the path is, in whatever state the graph is', async () => {
    const cases = fc.tuple(graphs, histories({ revisionsMax: 14, parentsMax: 1 })).chain(([graph, history]) => {
      const digests = [...graph.nodes, ...history].map((each) => revisionDigestOf(each.revision));
      const ids = fc.array(fc.constantFrom(...digests), { minLength: 1, maxLength: 6 });
      return fc.record({ graph: fc.constant(graph), ids, root: fc.integer({ min: 1, max: 4 }), deleted: fc.boolean() });
    });
    await fc.assert(
      fc.property(cases, ({ graph, ids, root, deleted }) => {
        const start = root + ids.length - 1;
        const chain = ids.map((digest, i) => ({
          revision: formatRevisionId(start - i, digest),
          parents: i + 1 < ids.length ? [formatRevisionId(start - i - 1, ids[i + 1]!)] : [],
          deleted: i === 0 && deleted,
          stored: i === 0,
        }));
        const joined = addRevisionPath(graph, { start, ids }, { deleted, stored: true }, sha256Digest128);
        expect(joined.graph).toEqual(unionRevisionGraphs(graph, graphOfAll(chain)));
        expect(joined.outcome === 'known').toBe(joined.graph === graph);
      }),
      { numRuns: 300 },
    );
  });
});

describe('the latest leaves of a revision', () => {
  it('are those that came from it', () => {
    const latest = (revision: string) => descendantLeavesOf(fork, revision as RevisionId).map((leaf) => leaf.revision);
    expect(latest('1-a')).toEqual(['3-c', '2-d']);
    expect(latest('2-b')).toEqual(['3-c']);
    expect(latest('3-c')).toEqual(['3-c']);
    expect(latest('2-d')).toEqual(['2-d']);
    expect(latest('2-unknown')).toEqual([]);
    expect(descendantLeavesOf(diamond, '2-c' as RevisionId).map((leaf) => leaf.revision)).toEqual(['3-d']);
  });
});

describe('what is missing', () => {
  const missingIn = (graph: typeof fork, ...revisions: string[]) =>
    revisionsMissingFromGraph(graph, revisions as readonly string[] as readonly RevisionId[], sha256Digest128);

  it('is what the graph has not, leaf or ancestor', () => {
    expect(missingIn(fork, '3-c', '1-a', '2-d')).toEqual({ missing: [], possibleAncestors: [] });
    expect(missingIn(fork, '3-x', '1-a', '3-x')).toEqual({ missing: ['3-x'], possibleAncestors: ['2-d'] });
  });

  it('names the leaves of lower generation as possible ancestors', () => {
    expect(missingIn(fork, '1-x').possibleAncestors).toEqual([]);
    expect(missingIn(fork, '1-x', '4-x').possibleAncestors).toEqual(['3-c', '2-d']);
    expect(missingIn(fork, '10-x').possibleAncestors).toEqual(['3-c', '2-d']);
    expect(missingIn(emptyRevisionGraph, '1-x')).toEqual({ missing: ['1-x'], possibleAncestors: [] });
  });

  it('is everything that a union adds, and nothing else', async () => {
    await fc.assert(
      fc.property(graphs, graphs, (a, b) => {
        const all = b.nodes.map((each) => each.revision);
        const lacking = new Set(revisionsMissingFromGraph(a, all, sha256Digest128).missing);
        for (const revision of all)
          expect(lacking.has(revision)).toBe(findRevisionGraphNode(a, revision) === undefined);
        for (const ancestor of revisionsMissingFromGraph(a, all, sha256Digest128).possibleAncestors) {
          expect([...lacking].some((revision) => generationOf(revision) > generationOf(ancestor))).toBe(true);
        }
      }),
    );
  });
});
