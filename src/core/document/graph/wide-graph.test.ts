/** Ten thousand people edited this document at once. A further edit must look at each revision only a few times. */

import { describe, expect, it, vi } from 'vitest';
import { sha256Digest128 } from '../../runtime/digest.ts';
import { decodeRevisionGraph, encodeRevisionGraph } from './graph-codec.ts';
import { purgeLeafRevisions, stemRevisionGraph } from './graph-trimming.ts';
import { deriveRevisionId, type RevisionId } from './revision.ts';
import {
  addRevision,
  buildRevisionGraph,
  type RevisionGraph,
  type RevisionGraphNode,
  unionRevisionGraphs,
  winningLeafOf,
} from './revision-graph.ts';
import { addRevisionPath, descendantLeavesOf, revisionsMissingFromGraph } from './revision-path.ts';
import { derivedTombstoneIdOf, mayExceedLeafCount, revisionTreeLeavesOf } from './tree-projection.ts';
import { compareLeavesByWinnerRule } from './winner.ts';

const branches = 10_000;
const encoder = new TextEncoder();

function edit(parents: readonly RevisionId[], content: number): RevisionGraphNode {
  const body = encoder.encode(`{"n":${content}}`);
  const revision = deriveRevisionId({ parents, deleted: false, body, attachmentDigests: [] }, sha256Digest128);
  return { revision, parents, deleted: false, stored: true };
}

const root = edit([], 0);
const tips = Array.from({ length: branches }, (_, i) => edit([root.revision], i)).sort(compareLeavesByWinnerRule);
const wide = buildRevisionGraph([...tips, root]);

/** The same graph, with a count of how often its nodes and leaves are read. */
function counted(graph: RevisionGraph): { graph: RevisionGraph; visits: () => number } {
  let visits = 0;
  const watched = (nodes: readonly RevisionGraphNode[]): readonly RevisionGraphNode[] =>
    new Proxy(nodes, {
      get(target, property, receiver) {
        if (typeof property === 'string' && /^\d+$/.test(property)) visits++;
        return Reflect.get(target, property, receiver);
      },
    });
  return { graph: { nodes: watched(graph.nodes), leaves: watched(graph.leaves) }, visits: () => visits };
}

describe('a document with 10,000 branches', () => {
  it('is built from its revisions in any order', () => {
    let graph = buildRevisionGraph([root]);
    for (const tip of tips.slice(0, 500).reverse()) graph = addRevision(graph, tip).graph;
    expect(unionRevisionGraphs(graph, wide)).toEqual(wide);
    expect(wide.leaves).toEqual(tips);
    expect(winningLeafOf(wide)).toBe(tips[0]);
  });

  it('comes back from its bytes, which are about 21 for a branch', () => {
    const bytes = encodeRevisionGraph(wide);
    expect(decodeRevisionGraph(bytes)).toEqual(wide);
    expect(bytes.length).toBeLessThan(branches * 22);
  });

  const next = edit([tips[5_000]!.revision], 1);
  const merge = edit(
    tips.map((tip) => tip.revision),
    2,
  );
  const all = tips.map((tip) => tip.revision);
  const path = { start: 3, ids: [next.revision, tips[5_000]!.revision, root.revision].map((id) => id.slice(2)) };

  it.each<[string, (graph: RevisionGraph) => unknown]>([
    ['an edit of one branch', (graph) => addRevision(graph, next)],
    ['a replicated edit', (graph) => addRevisionPath(graph, path, { deleted: false, stored: true }, sha256Digest128)],
    ['a new branch', (graph) => addRevision(graph, edit([root.revision], -1))],
    ['a union', (graph) => unionRevisionGraphs(graph, buildRevisionGraph([next]))],
    ['stemming', (graph) => stemRevisionGraph(graph, 1)],
    ['a purge', (graph) => purgeLeafRevisions(graph, [tips[7]!.revision])],
    ['encoding', (graph) => encodeRevisionGraph(graph)],
    ['the tree', (graph) => revisionTreeLeavesOf(graph, sha256Digest128)],
    ['a look at how many leaves there are', (graph) => mayExceedLeafCount(graph, 64)],
    ['the latest leaves of the root', (graph) => descendantLeavesOf(graph, root.revision)],
  ])('%s looks at each revision a few times at most', (_what, work) => {
    const { graph, visits } = counted(wide);
    work(graph);
    expect(visits()).toBeLessThan(6 * branches);
  });

  it('computes the tombstones of a merge once, however many of them a replication asks for', () => {
    const sides = all.slice(0, 200);
    const { graph } = addRevision(wide, edit(sides, 3));
    const ends = sides.slice(1).map((side) => derivedTombstoneIdOf(side, sha256Digest128));
    const digest = vi.fn(sha256Digest128);
    expect(revisionsMissingFromGraph(graph, ends, digest).missing).toEqual([]);
    expect(digest).toHaveBeenCalledTimes(ends.length);
  });

  it('answers for all its revisions, and merges them all, in no more than a search for each', () => {
    const searchVisitsMax = Math.ceil(Math.log2(branches)) + 3;
    const asked = counted(wide);
    expect(revisionsMissingFromGraph(asked.graph, [...all, next.revision], sha256Digest128).missing).toEqual([
      next.revision,
    ]);
    expect(asked.visits()).toBeLessThan((searchVisitsMax + 1) * branches);
    const { graph, outcome } = addRevision(wide, merge);
    expect(outcome).toBe('new_leaf');
    expect(graph.leaves).toEqual([merge]);
    const shown = revisionTreeLeavesOf(graph, sha256Digest128);
    expect(shown.length).toBe(branches);
    expect([64, branches].map((count) => mayExceedLeafCount(graph, count))).toEqual([true, false]);
    expect(shown[0]?.revision).toBe(merge.revision);
    expect(
      revisionsMissingFromGraph(graph, [derivedTombstoneIdOf(all[9]!, sha256Digest128)], sha256Digest128).missing,
    ).toEqual([]);
  });
});
