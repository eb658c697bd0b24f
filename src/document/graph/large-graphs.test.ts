import { expect, it } from 'vitest';
import { digest128 } from '../../runtime/digest.ts';
import { decodeGraph, encodeGraph } from './graph-codec.ts';
import { LargeGraphs } from './large-graphs.ts';
import { deriveRevision, type Revision } from './revision.ts';
import { addRevision, graphOf, type RevisionGraph, type RevisionNode } from './revision-graph.ts';
import { compareLeaves } from './winner.ts';

function made(parents: readonly Revision[], n: number): RevisionNode {
  const body = new TextEncoder().encode(`{"n":${n}}`);
  const revision = deriveRevision({ parents, deleted: false, body, attachmentDigests: [] }, digest128);
  return { revision, parents, deleted: false, stored: true };
}

const root = made([], 0);
const sides = Array.from({ length: 600 }, (_, n) => made([root.revision], n)).sort(compareLeaves);
const merge = made(
  sides.map(({ revision }) => revision),
  1,
);
const settled = addRevision(graphOf([...sides, root]), merge).graph;

function edited(graph: RevisionGraph, n: number): RevisionGraph {
  return addRevision(graph, made([graph.leaves[0]!.revision], n)).graph;
}

it('gives the bytes that the whole graph has, edit after edit', () => {
  const graphs = new LargeGraphs();
  let graph = graphs.decode(encodeGraph(settled));
  for (let n = 0; n < 5; n += 1) {
    graph = edited(graph, n);
    const bytes = graphs.encode(graph);
    expect(bytes).toEqual(encodeGraph(graph));
    expect(decodeGraph(bytes)).toEqual(graph);
    expect(graphs.decode(bytes.slice())).toBe(graph);
  }
});

it('takes no graph for another one', () => {
  const graphs = new LargeGraphs();
  const one = edited(settled, 1);
  const other = edited(settled, 2);
  graphs.encode(settled);
  for (const graph of [one, other, edited(other, 3), addRevision(one, made([root.revision], -1)).graph])
    expect(graphs.decode(graphs.encode(graph).slice())).toEqual(graph);
  const unstored = graphOf(other.nodes.map((node) => ({ ...node, stored: false })));
  expect(graphs.decode(graphs.encode(unstored).slice())).toEqual(unstored);
});
