import * as fc from 'fast-check';
import { expect, it, vi } from 'vitest';
import { openTestDatabase, writeDocument } from '../../../../test/support/memory-database.ts';
import { decodeRevisionGraph, encodeRevisionGraph } from '../../../core/document/graph/graph-codec.ts';
import { flagRevisionBodiesCompacted, stemRevisionGraph } from '../../../core/document/graph/graph-trimming.ts';
import { formatRevisionId, generationOf, revisionDigestOf } from '../../../core/document/graph/revision.ts';
import {
  addRevision,
  buildRevisionGraph,
  countMergedParents,
  findRevisionGraphNode,
  type RevisionGraph,
  revisionCountOf,
  revisionsInGenerations,
} from '../../../core/document/graph/revision-graph.ts';
import { addRevisionPath, revisionPathOf, revisionPathToNodes } from '../../../core/document/graph/revision-path.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { findRevisionOfPatch, hasGapAbove } from '../writing/edited-revision.ts';
import { PackedRevisionChain } from './packed-chain.ts';

const digestOf = (n: number) => sha256Digest128(Buffer.from(String(n)));
/** Each generation has a few ids, so that a change often names a known one. The last one comes from another system. */
const idOf = (generation: number, variant = 0) =>
  formatRevisionId(generation, variant === 2 ? 'x' : digestOf(2 * generation + variant));
const pathOf = (start: number, length: number, variantAt: (back: number) => number = () => 0) => ({
  start,
  ids: Array.from({ length: Math.min(length, start) }, (_, back) =>
    revisionDigestOf(idOf(start - back, variantAt(back))),
  ),
});
const live = { deleted: false, stored: true };
const plainChain = (start: number, length: number) =>
  buildRevisionGraph(revisionPathToNodes(pathOf(start, length), live));
const encode = (graph: RevisionGraph) =>
  Buffer.from(graph instanceof PackedRevisionChain ? graph.encode() : encodeRevisionGraph(graph));

const choices = fc.record({
  back: fc.integer({ min: -2, max: 12 }),
  size: fc.integer({ min: 1, max: 14 }),
  variant: fc.constantFrom(0, 0, 0, 1, 2),
  flag: fc.boolean(),
});
type Choice = typeof choices extends fc.Arbitrary<infer Value> ? Value : never;
const generationAt = ({ leaves }: RevisionGraph, back: number) => Math.max(1, generationOf(leaves[0]!.revision) - back);

const changes = {
  edit: (graph, { flag, variant }) =>
    addRevision(graph, {
      revision: idOf(generationAt(graph, -1), variant),
      parents: [graph.leaves[0]!.revision],
      deleted: flag,
      stored: true,
    }).graph,
  merge: (graph, { back, variant }) =>
    addRevision(graph, {
      ...live,
      revision: idOf(generationAt(graph, -1)),
      parents: [graph.leaves[0]!.revision, idOf(generationAt(graph, back + 2), variant)],
    }).graph,
  join: (graph, { back, flag, size, variant }) => {
    const path = pathOf(generationAt(graph, flag ? -1 - (size % 3) : back), size, (at) => (at === back ? variant : 0));
    return addRevisionPath(graph, path, live, sha256Digest128).graph;
  },
  stem: (graph, { size }) => stemRevisionGraph(graph, size),
  compact: (graph) => flagRevisionBodiesCompacted(graph, () => false),
} satisfies Record<string, (graph: RevisionGraph, choice: Choice) => RevisionGraph>;

function observe(graph: RevisionGraph, { back, flag, size, variant }: Choice) {
  const [high, low] = [generationAt(graph, back), generationAt(graph, size)];
  const revision = idOf(high, variant);
  const node = findRevisionGraphNode(graph, revision);
  return {
    node,
    leaves: graph.leaves,
    count: revisionCountOf(graph),
    mergedParents: countMergedParents(graph),
    path: node && revisionPathOf(graph, revision, flag ? new Set([idOf(low)]) : undefined),
    range: revisionsInGenerations(graph, { low, high }),
    hasGap: hasGapAbove(graph, high),
    patch: size < 3 && findRevisionOfPatch(graph, digestOf(2 * high)),
    bytes: encode(graph).toString('hex'),
  };
}

it('behaves as the decoded graph does, whatever happens to it', async () => {
  const change = fc.constantFrom('edit', 'edit', 'edit', 'stem', 'join', 'merge', 'compact');
  const step = fc.tuple(change, choices, choices, fc.constantFrom('kept', 'cached', 'read'));
  let [steps, packedSteps] = [0, 0];
  await fc.assert(
    fc.property(fc.constantFrom(4, 9, 127, 5_000, 2 ** 40), fc.array(step), (start, story) => {
      let model = plainChain(start, 10);
      let graph: RevisionGraph = PackedRevisionChain.read(encode(model))!;
      for (const [name, choice, look, afterwards] of story) {
        [model, graph] = [changes[name](model, choice), changes[name](graph, choice)];
        if (afterwards !== 'kept')
          graph = PackedRevisionChain.read(encode(graph), afterwards === 'cached' ? graph : undefined) ?? graph;
        expect(observe(graph, look)).toEqual(observe(model, look));
        steps += 1;
        if (graph.chain) packedSteps += 1;
      }
      expect(structuredClone(graph)).toStrictEqual(model);
    }),
    { numRuns: 1_000 },
  );
  expect(packedSteps).toBeGreaterThan(steps / 3);
});

it('has one object for each node', () => {
  const chain = PackedRevisionChain.read(encode(plainChain(9, 9)))!;
  const found = findRevisionGraphNode(chain, idOf(5));
  expect(chain.nodes[4]).toBe(found);
  expect(chain.nodes[0]).toBe(chain.leaves[0]);
});

it('reads changed and shortened bytes as the codec does', () => {
  const bytes = encode(stemRevisionGraph(plainChain(6, 6), 5));
  const outcomeOf = (read: () => RevisionGraph) => {
    try {
      return { ...read() };
    } catch (error) {
      return (error as Error).name;
    }
  };
  for (const at of bytes.keys())
    for (const changed of [
      bytes.subarray(0, at),
      ...[1, 2, 4, 8, 16, 32, 64, 128].map((bit) => Uint8Array.from(bytes).with(at, bytes[at]! ^ bit)),
    ])
      expect(outcomeOf(() => PackedRevisionChain.read(changed) ?? decodeRevisionGraph(changed))).toEqual(
        outcomeOf(() => decodeRevisionGraph(changed)),
      );
});

it('lets updates decode only the ends of long histories, also of more documents than the cache holds', async () => {
  const database = await openTestDatabase();
  await database.setRevisionsLimit(200);
  const starts = Array.from({ length: 150 }, (_, n) => 1_000 + 10 * n);
  await database.insert(
    starts.map((start) => ({
      id: `d${start}`,
      revision: idOf(start),
      path: pathOf(start, 200),
      deleted: false,
      body: Buffer.from('{}'),
      attachments: [],
    })),
  );
  const digests = vi.spyOn(PackedRevisionChain.prototype, 'digests');
  for (const start of starts) await writeDocument(database, `d${start}`, { n: 1 }, idOf(start));
  const decoded = digests.mock.results.flatMap(({ value }) => value).length / starts.length;
  digests.mockRestore();
  expect(decoded).toBeGreaterThan(0);
  expect(decoded).toBeLessThan(20);
});
