import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { graphOfAll, graphs, histories } from '../../../../test/arbitraries/revision-graphs.ts';
import { sha256Digest128 } from '../../runtime/digest.ts';
import { DamagedRevisionGraphError } from './graph-bytes.ts';
import { decodeRevisionGraph, encodeRevisionGraph, encodeRevisionGraphIncrementally } from './graph-codec.ts';
import { stemRevisionGraph } from './graph-trimming.ts';
import { formatRevisionId, type RevisionId } from './revision.ts';
import { buildRevisionGraph, emptyRevisionGraph, type RevisionGraphNode } from './revision-graph.ts';

function chain(length: number): RevisionGraphNode[] {
  const nodes: RevisionGraphNode[] = [];
  for (let i = 1; i <= length; i++) {
    const before = nodes.at(-1);
    const revision = formatRevisionId(i, sha256Digest128(Uint8Array.of(i)));
    nodes.push({ revision, parents: before ? [before.revision] : [], deleted: false, stored: i === length });
  }
  return nodes;
}

/** Either a graph or the error for damage; anything else fails the test. */
function decodeDamaged(bytes: Uint8Array): 'graph' | 'damaged' {
  try {
    decodeRevisionGraph(bytes);
    return 'graph';
  } catch (error) {
    if (error instanceof DamagedRevisionGraphError) return 'damaged';
    throw error;
  }
}

describe('a graph as bytes', () => {
  it('comes back as it was', async () => {
    await fc.assert(
      fc.property(graphs, fc.integer({ min: 1, max: 4 }), (graph, limit) => {
        expect(decodeRevisionGraph(encodeRevisionGraph(graph))).toEqual(graph);
        expect(decodeRevisionGraph(encodeRevisionGraph(stemRevisionGraph(graph, limit)))).toEqual(
          stemRevisionGraph(graph, limit),
        );
      }),
    );
  });

  it('is the same when it is encoded from the bytes of any other part of its history', async () => {
    const twoParts = histories({ revisionsMax: 14, parentsMax: 2 }).chain((history) => {
      const nodes = [...graphOfAll(history).nodes];
      const part = fc.subarray(nodes, { minLength: Math.max(0, nodes.length - 3) }).map(buildRevisionGraph);
      return fc.tuple(part, part);
    });
    await fc.assert(
      fc.property(twoParts, ([graph, other]) => {
        const before = { graph: other, bytes: encodeRevisionGraph(other) };
        expect(encodeRevisionGraphIncrementally(graph, before)).toEqual(encodeRevisionGraph(graph));
      }),
      { numRuns: 1_000 },
    );
  });

  it('comes back with the highest generation and with no node at all', () => {
    const highest = graphOfAll([
      { revision: '9007199254740991-a' as RevisionId, parents: ['5-b' as RevisionId], deleted: true, stored: false },
      { revision: '3-c' as RevisionId, parents: [], deleted: false, stored: true },
    ]);
    expect(decodeRevisionGraph(encodeRevisionGraph(highest))).toEqual(highest);
    expect(decodeRevisionGraph(encodeRevisionGraph(emptyRevisionGraph))).toEqual(emptyRevisionGraph);
  });

  it('may stand behind other bytes', () => {
    const graph = graphOfAll(chain(3));
    expect(decodeRevisionGraph(new Uint8Array([7, 7, ...encodeRevisionGraph(graph)]), 2)).toEqual(graph);
  });

  it('takes 19 bytes for a first revision and 17 for each ancestor in a chain', () => {
    expect(encodeRevisionGraph(graphOfAll(chain(1))).length).toBe(19);
    const difference =
      encodeRevisionGraph(graphOfAll(chain(101))).length - encodeRevisionGraph(graphOfAll(chain(100))).length;
    expect(difference).toBe(17);
  });
});

describe('damaged bytes', () => {
  it('are refused wherever they end too early or go on too long', async () => {
    await fc.assert(
      fc.property(graphs, fc.nat(), (graph, place) => {
        const bytes = encodeRevisionGraph(graph);
        expect(decodeDamaged(bytes.subarray(0, place % bytes.length))).toBe('damaged');
        expect(decodeDamaged(new Uint8Array([...bytes, 0]))).toBe('damaged');
      }),
    );
  });

  it('never give another error than that of damage', async () => {
    await fc.assert(
      fc.property(graphs, fc.nat(), fc.integer({ min: 1, max: 255 }), (graph, place, bits) => {
        const bytes = encodeRevisionGraph(graph);
        bytes[place % bytes.length]! ^= bits;
        expect(['graph', 'damaged']).toContain(decodeDamaged(bytes));
      }),
      { numRuns: 500 },
    );
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 80 }), (bytes) => {
        expect(['graph', 'damaged']).toContain(decodeDamaged(bytes));
        expect(['graph', 'damaged']).toContain(decodeDamaged(Uint8Array.of(1, ...bytes)));
      }),
      { numRuns: 500 },
    );
  });

  it.each([
    ['a version of the future', [9]],
    ['more nodes than there are bytes', [1, 255, 255, 255, 127]],
    ['a flag that nobody sets', [2, 64, 1, ...new Uint8Array(16)]],
    ['generation 0', [2, 2, 0, ...new Uint8Array(16)]],
    ['a digest that is none', [2, 6, 1, 1, 32]],
    ['a parent beyond the last node', [2, 34, 2, ...new Uint8Array(16), 1, 5]],
    ['two nodes in the wrong order', [1, 2, 6, 1, 1, 97, 6, 0, 1, 98]],
    ['a parent of the same generation', [1, 2, 22, 1, 1, 98, 6, 0, 1, 97]],
    ['a number without end', [1, ...new Uint8Array(9).fill(255)]],
  ])('are refused: %s', (_what, bytes) => {
    expect(() => decodeRevisionGraph(Uint8Array.from(bytes))).toThrow(DamagedRevisionGraphError);
  });
});
