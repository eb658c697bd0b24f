import * as fc from 'fast-check';
import { expect, it, vi } from 'vitest';
import { openTestDatabase, writeDocument } from '../../../../test/support/memory-database.ts';
import { encodeRevisionGraph } from '../../../core/document/graph/graph-codec.ts';
import { flagRevisionBodiesCompacted, stemRevisionGraph } from '../../../core/document/graph/graph-trimming.ts';
import { formatRevisionId, generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import {
  addRevision,
  countMergedParents,
  emptyRevisionGraph,
  largeGraphNodesMin,
  type RevisionGraph,
} from '../../../core/document/graph/revision-graph.ts';
import { LargeRevisionGraphCache } from './large-graph-cache.ts';

function withChild(graph: RevisionGraph, parents: readonly RevisionId[], n: number): RevisionGraph {
  const revision = formatRevisionId(parents[0] ? generationOf(parents[0]) + 1 : 1, String(n).padStart(32, 'a'));
  return addRevision(graph, { revision, parents, deleted: false, stored: true }).graph;
}

function chain(n: number): RevisionGraph {
  let graph = withChild(emptyRevisionGraph, [], n);
  while (graph.nodes.length < largeGraphNodesMin + 4) graph = changes.edit(graph, n);
  return graph;
}

const winnerOf = ({ leaves }: RevisionGraph) => leaves[0]!.revision;

const changes = {
  edit: (graph, n) => withChild(graph, [winnerOf(graph)], n),
  branch: (graph, n) => withChild(graph, [graph.nodes[n % graph.nodes.length]!.revision], n),
  merge: (graph, n) =>
    withChild(
      graph,
      graph.leaves.map(({ revision }) => revision),
      n,
    ),
  stem: (graph, n) => stemRevisionGraph(graph, largeGraphNodesMin - 2 + (n % 8)),
  compact: (graph, n) => flagRevisionBodiesCompacted(graph, ({ revision }) => generationOf(revision) > n),
} satisfies Record<string, (graph: RevisionGraph, n: number) => RevisionGraph>;

it('gives the results of the codec, whatever two replicas do to a document', async () => {
  const step = fc.record({
    replica: fc.nat(1),
    change: fc.constantFrom(...Object.values(changes)),
    n: fc.nat(50),
    isStored: fc.boolean(),
  });
  await fc.assert(
    fc.property(fc.array(step, { minLength: 30 }), (steps) => {
      const cache = new LargeRevisionGraphCache();
      const replicas = [chain(0), chain(0)];
      for (const { change, isStored, n, replica } of steps) {
        const graph = change(replicas[replica]!, n);
        replicas[replica] = graph;
        expect(countMergedParents(graph)).toBe(graph.nodes.flatMap(({ parents }) => parents.slice(1)).length);
        if (!isStored) continue;
        expect(cache.encode(winnerOf(graph), graph).join()).toBe(encodeRevisionGraph(graph).join());
        for (const each of replicas) expect(cache.decode(winnerOf(each), encodeRevisionGraph(each))).toEqual(each);
      }
    }),
  );
});

it('keeps the last two graphs of a document, until many other documents are written', () => {
  const cache = new LargeRevisionGraphCache();
  const store = (graph: RevisionGraph) => cache.encode(winnerOf(graph), graph);
  const isKept = (graph: RevisionGraph) => cache.decode(winnerOf(graph), encodeRevisionGraph(graph)) === graph;
  const graphs = [changes.branch(chain(0), 3)];
  for (const n of [0, 1]) graphs.push(changes.edit(graphs[n]!, n));
  graphs.forEach(store);
  expect(graphs.map(isKept)).toEqual([false, true, true]);
  for (let n = 1; n <= 200; n++) store(chain(n));
  expect(graphs.some(isKept)).toBe(false);
});

it('lets an update neither decode nor visit the middle of a long history', async () => {
  const database = await openTestDatabase();
  await database.setRevisionsLimit(100);
  const readNodes = () => database.submit((batch) => batch.head('busy')!.graph.nodes);
  let revision: RevisionId | undefined;
  for (let n = 0; n < 110; n++) revision = await writeDocument(database, 'busy', { n }, revision);
  const middle = (await readNodes())[50]!;
  const { parents } = middle;
  const get = vi.fn(() => parents);
  Object.defineProperty(middle, 'parents', { get });
  for (let n = 0; n < 5; n++) revision = await writeDocument(database, 'busy', { n }, revision);
  expect(get).not.toHaveBeenCalled();
  expect((await readNodes())[55]).toBe(middle);
});
