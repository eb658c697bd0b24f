import { expect, it } from 'vitest';
import { sha256Digest128 } from '../../runtime/digest.ts';
import { decodeRevisionGraph, encodeRevisionGraph } from './graph-codec.ts';
import { LargeRevisionGraphCache } from './large-graph-cache.ts';
import { deriveRevisionId, type RevisionId } from './revision.ts';
import { addRevision, buildRevisionGraph, type RevisionGraph, type RevisionGraphNode } from './revision-graph.ts';
import { compareLeavesByWinnerRule } from './winner.ts';

function made(parents: readonly RevisionId[], n: number): RevisionGraphNode {
  const body = new TextEncoder().encode(`{"n":${n}}`);
  const revision = deriveRevisionId({ parents, deleted: false, body, attachmentDigests: [] }, sha256Digest128);
  return { revision, parents, deleted: false, stored: true };
}

const root = made([], 0);
const sides = Array.from({ length: 600 }, (_, n) => made([root.revision], n)).sort(compareLeavesByWinnerRule);
const merge = made(
  sides.map(({ revision }) => revision),
  1,
);
const resolved = addRevision(buildRevisionGraph([...sides, root]), merge).graph;

function edited(graph: RevisionGraph, n: number): RevisionGraph {
  return addRevision(graph, made([graph.leaves[0]!.revision], n)).graph;
}

it('gives the bytes that the whole graph has, edit after edit', () => {
  const graphs = new LargeRevisionGraphCache();
  let graph = graphs.decode(encodeRevisionGraph(resolved));
  for (let n = 0; n < 5; n += 1) {
    graph = edited(graph, n);
    const bytes = graphs.encode(graph);
    expect(bytes).toEqual(encodeRevisionGraph(graph));
    expect(decodeRevisionGraph(bytes)).toEqual(graph);
    expect(graphs.decode(bytes.slice())).toBe(graph);
  }
});

it('takes no graph for another one', () => {
  const graphs = new LargeRevisionGraphCache();
  const one = edited(resolved, 1);
  const other = edited(resolved, 2);
  graphs.encode(resolved);
  for (const graph of [one, other, edited(other, 3), addRevision(one, made([root.revision], -1)).graph])
    expect(graphs.decode(graphs.encode(graph).slice())).toEqual(graph);
  const unstored = buildRevisionGraph(other.nodes.map((node) => ({ ...node, stored: false })));
  expect(graphs.decode(graphs.encode(unstored).slice())).toEqual(unstored);
});
