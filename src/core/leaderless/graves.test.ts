import { describe, expect, it } from 'vitest';
import { compareRevisions, type RevisionId } from '../document/graph/revision.ts';
import { buildRevisionGraph, emptyRevisionGraph, type RevisionGraph } from '../document/graph/revision-graph.ts';
import { addRevisionPath } from '../document/graph/revision-path.ts';
import { sha256Digest128 } from '../runtime/digest.ts';
import {
  decideRevisionQuarantine,
  graveRevisionsMax,
  mergeGraveGraphs,
  reconcileWithRemoteGrave,
  trimGraphForGrave,
} from './graves.ts';

const tombstones = ['4-d', '2-x'] as RevisionId[];

function revision(start: number, ids: string, deleted = false, parents?: readonly string[]) {
  return { path: { start, ids: ids.split(' ') }, deleted, parents: parents as readonly RevisionId[] | undefined };
}

/** A graph from paths: `4 d c b` is 4-d, made from 3-c, made from 2-b. A cross in front marks a tombstone. */
function graph(...paths: readonly string[]): RevisionGraph {
  return paths.reduce((grown, text) => {
    const [start, ...ids] = text.replace('†', '').split(' ');
    const head = { deleted: text.startsWith('†'), stored: true };
    return addRevisionPath(grown, { start: Number(start), ids }, head, sha256Digest128).graph;
  }, emptyRevisionGraph);
}

const named = (nodes: readonly { readonly revision: RevisionId }[]) => nodes.map((node) => node.revision);

describe('a revision that arrives at a grave', () => {
  it.each([
    ['an old copy that the grave does not know', revision(3, 'y b a'), 'quarantine'],
    ['an edit of an old copy', revision(5, 'f e c b a'), 'quarantine'],
    ['one that is alike in its digest only', revision(5, 'd c b a'), 'quarantine'],
    ['one made from a tombstone', revision(5, 'e d c b'), 'apply'],
    ['one made from the other tombstone', revision(4, 'z y x'), 'apply'],
    ['a merge with a tombstone', revision(6, 'm f e', false, ['5-f', '4-d']), 'apply'],
    ['another tombstone', revision(3, 'f b a', true), 'apply'],
  ] as const)('%s: %s → %s', (_name, arrival, decision) => {
    expect(decideRevisionQuarantine(arrival, tombstones)).toBe(decision);
  });
});

describe('a document that another replica has buried', () => {
  const grave = trimGraphForGrave(graph('†4 d c b a', '†2 x'));

  it.each([
    ['knows less of its end', graph('†3 f b a'), ['4-d', '3-f', '2-x']],
    ['has not heard of its end', graph('3 c b a'), ['4-d', '2-x']],
  ])('is buried here too where it %s', (_name, here, leaves) => {
    const burial = reconcileWithRemoteGrave(here, grave);
    expect(burial).toMatchObject({ kind: 'bury', live: [] });
    expect(burial.kind === 'bury' && named(burial.grave.leaves)).toEqual(leaves);
  });

  it('stays, and learns, where all is dead that the grave knows', () => {
    const here = graph('†4 d', '†3 f', '†2 x');
    expect(reconcileWithRemoteGrave(here, grave)).toMatchObject({
      kind: 'keep',
      graph: graph('†4 d c b a', '†3 f', '†2 x'),
    });
  });

  it('stays where it was written anew, and learns what the new life supersedes', () => {
    const here = graph('5 e d', '3 c b a', '3 y b a');
    const burial = reconcileWithRemoteGrave(here, grave);
    expect(burial.kind === 'keep' && named(burial.graph.leaves)).toEqual(['5-e', '3-y', '2-x']);
    const merged = buildRevisionGraph([
      { revision: '6-m', parents: ['5-f', '4-d'], deleted: false, stored: true } as never,
      { revision: '5-f', parents: [], deleted: false, stored: false } as never,
    ]);
    expect(reconcileWithRemoteGrave(merged, grave).kind).toBe('keep');
  });

  it('loses what is alive and was not made from its end, and the grave knows nothing of that', () => {
    const burial = reconcileWithRemoteGrave(graph('4 z y b a', '†2 x'), grave);
    expect(burial.kind === 'bury' && named(burial.live)).toEqual(['4-z']);
    expect(burial.kind === 'bury' && named(burial.grave.nodes)).toEqual(['4-d', '3-c', '2-x', '2-b', '1-a']);
  });
});

describe('graves', () => {
  const grave = trimGraphForGrave(graph('†4 d c'));

  it('of two replicas are joined in any order', () => {
    const other = trimGraphForGrave(graph('†10 a', '†4 d c b a'));
    const joined = mergeGraveGraphs(grave, other);
    expect(named(joined.nodes)).toEqual(['10-a', '4-d', '3-c', '2-b', '1-a']);
    expect(mergeGraveGraphs(other, grave)).toBe(other);
    expect(mergeGraveGraphs(joined, other)).toBe(joined);
  });

  it('keep no contents', () => {
    expect(trimGraphForGrave(graph('†2 d c')).nodes.map(({ stored }) => stored)).toEqual([false, false]);
  });

  it('are bounded: the nearest ancestors stay, and every tombstone', () => {
    const ids = Array.from({ length: 3 * graveRevisionsMax }, (_, at) => `i${at}`);
    const long = trimGraphForGrave(graph(`†${ids.length} ${ids.join(' ')}`));
    expect(named(long.nodes)).toHaveLength(graveRevisionsMax);
    expect(named(long.leaves)).toEqual([`${ids.length}-i0`]);
    expect(mergeGraveGraphs(long, trimGraphForGrave(graph(`†${ids.length} ${ids.join(' ')}`)))).toBe(long);
    const wide = ids.map((id) => `2-${id}` as RevisionId).sort((a, b) => compareRevisions(b, a));
    const leaves = wide.map((one) => ({ revision: one, parents: [], deleted: true, stored: true }));
    expect(trimGraphForGrave(buildRevisionGraph(leaves)).leaves).toHaveLength(ids.length);
  });
});
