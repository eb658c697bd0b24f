/**
 * For histories that are trees, PouchDB's own merge must give the same result. Otherwise its users' devices would
 * disagree with the nodes.
 */

import * as fc from 'fast-check';
import {
  type Branch,
  collectConflicts,
  collectLeaves,
  merge,
  type Tree,
  traverseRevTree,
  winningRev,
} from 'pouchdb-merge';
import { describe, expect, it } from 'vitest';
import { histories } from '../../../../test/arbitraries/revision-graphs.ts';
import { conflictingLeavesOf } from '../../../../test/support/short-revisions.ts';
import { sha256Digest128 } from '../../runtime/digest.ts';
import type { RevisionPath } from '../document.ts';
import { stemRevisionGraph } from './graph-trimming.ts';
import { generationOf, revisionDigestOf } from './revision.ts';
import { emptyRevisionGraph, type RevisionGraph, type RevisionGraphNode, winningLeafOf } from './revision-graph.ts';
import { addRevisionPath } from './revision-path.ts';

const depthUnlimited = 1_000;

/** A revision as replication delivers it. */
interface Arrival {
  readonly path: RevisionPath;
  readonly deleted: boolean;
}

function arrivalOf(history: readonly RevisionGraphNode[], node: RevisionGraphNode): Arrival {
  const ids: string[] = [];
  for (let at: RevisionGraphNode | undefined = node; at !== undefined;) {
    ids.push(revisionDigestOf(at.revision));
    const parent: string | undefined = at.parents[0];
    at = history.find((each) => each.revision === parent);
  }
  return { path: { start: generationOf(node.revision), ids }, deleted: node.deleted };
}

/** Some revisions of a tree, in some order, each with all its ancestors. */
const arrivals: fc.Arbitrary<readonly Arrival[]> = histories({ revisionsMax: 20, parentsMax: 1 }).chain((history) =>
  fc.shuffledSubarray([...history], { minLength: 1 }).map((nodes) => nodes.map((node) => arrivalOf(history, node))),
);

function inPouch(tree: Branch[], { path, deleted }: Arrival, depth = depthUnlimited): Branch[] {
  const [head, ...ancestors] = path.ids;
  let ids: Tree = [head!, deleted ? { status: 'available', deleted } : { status: 'available' }, []];
  for (const ancestor of ancestors) ids = [ancestor, { status: 'missing' }, [ids]];
  return merge(tree, { pos: path.start - ancestors.length, ids }, depth).tree;
}

function inTercet(graph: RevisionGraph, { path, deleted }: Arrival): RevisionGraph {
  return addRevisionPath(graph, path, { deleted, stored: true }, sha256Digest128).graph;
}

function revisionsOf(tree: Branch[]): string[] {
  const revisions: string[] = [];
  traverseRevTree(tree, (_isLeaf, generation, digest) => {
    revisions.push(`${generation}-${digest}`);
  });
  return revisions.sort();
}

function sortedRevisions(nodes: readonly RevisionGraphNode[]): string[] {
  return nodes.map((node) => node.revision as string).sort();
}

describe('after any arrivals PouchDB and Tercet agree about', () => {
  it('the winner, the leaves and the conflicts', async () => {
    await fc.assert(
      fc.property(arrivals, (all) => {
        const graph = all.reduce(inTercet, emptyRevisionGraph);
        const tree = all.reduce<Branch[]>((before, arrival) => inPouch(before, arrival), []);
        expect(winningLeafOf(graph)?.revision).toBe(winningRev({ rev_tree: tree }));
        expect(sortedRevisions(graph.leaves)).toEqual(
          collectLeaves(tree)
            .map((leaf) => leaf.rev)
            .sort(),
        );
        expect(sortedRevisions(conflictingLeavesOf(graph))).toEqual(collectConflicts({ rev_tree: tree }).sort());
      }),
      { numRuns: 300 },
    );
  });

  it('every revision that is known', async () => {
    await fc.assert(
      fc.property(arrivals, (all) => {
        const graph = all.reduce(inTercet, emptyRevisionGraph);
        const tree = all.reduce<Branch[]>((before, arrival) => inPouch(before, arrival), []);
        expect(sortedRevisions(graph.nodes)).toEqual(revisionsOf(tree));
      }),
    );
  });

  it('what is left after stemming', async () => {
    await fc.assert(
      fc.property(arrivals, fc.integer({ min: 1, max: 6 }), (all, depth) => {
        const graph = stemRevisionGraph(all.reduce(inTercet, emptyRevisionGraph), depth);
        const whole = all.reduce<Branch[]>((before, arrival) => inPouch(before, arrival), []);
        const tree = inPouch(whole, all[0]!, depth);
        expect(sortedRevisions(graph.nodes)).toEqual([...new Set(revisionsOf(tree))]);
        expect(sortedRevisions(graph.leaves)).toEqual(
          collectLeaves(tree)
            .map((leaf) => leaf.rev)
            .sort(),
        );
      }),
    );
  });
});
