import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { leafWithPath } from '../../../test/support/short-revisions.ts';
import type { RevisionId } from '../document/graph/revision.ts';
import { emptyRevisionGraph, type RevisionGraph } from '../document/graph/revision-graph.ts';
import { addRevisionPath, revisionPathOf } from '../document/graph/revision-path.ts';
import { revisionTreeLeavesOf } from '../document/graph/tree-projection.ts';
import { sha256Digest128 } from '../runtime/digest.ts';
import {
  type AntiEntropyEffect,
  type AntiEntropyEvent,
  type AntiEntropyRequestLimits,
  buildMerkleTreeResponse,
  defaultAntiEntropyLimits,
  type MerkleTreeRequest,
  type MerkleTreeResponse,
  requestedMerkleNodes,
  startAntiEntropyRound,
  stepAntiEntropyRound,
} from './anti-entropy.ts';
import type { DocumentRevisionIds, MerkleBucketEntry } from './bucket-entries.ts';
import { MerkleBucketSums } from './bucket-sums.ts';
import {
  documentMerkleHash,
  hashDocumentId,
  MerkleSumArray,
  merkleBucketCount,
  merkleBucketOf,
} from './merkle-buckets.ts';

/** A replica reduced to its revision graphs and their sums. */
class Replica {
  readonly graphs = new Map<string, RevisionGraph>();
  readonly #tree = new MerkleBucketSums();
  readonly #buckets = new MerkleSumArray(merkleBucketCount);

  write(id: string, ...path: readonly string[]): void {
    this.join(id, leafWithPath(...path).path);
  }

  join(id: string, path: ReturnType<typeof revisionPathOf>): void {
    const idDigest = hashDocumentId(id, sha256Digest128);
    const before = this.graphs.get(id);
    const { graph } = addRevisionPath(
      before ?? emptyRevisionGraph,
      path,
      { deleted: false, stored: true },
      sha256Digest128,
    );
    this.graphs.set(id, graph);
    const contribution = (of: RevisionGraph) => documentMerkleHash(idDigest, leavesOfTree(of), sha256Digest128);
    if (before !== undefined) this.#buckets.subtract(merkleBucketOf(idDigest), contribution(before));
    this.#buckets.add(merkleBucketOf(idDigest), contribution(graph));
    this.#tree.set(merkleBucketOf(idDigest), this.#buckets, merkleBucketOf(idDigest));
  }

  sums(level: number, indexes: readonly number[]): readonly string[] {
    return indexes.map((index) => this.#tree.hex(level, index));
  }

  entries(buckets: readonly number[]): MerkleBucketEntry[] {
    return [...this.graphs].flatMap(([id, graph]): MerkleBucketEntry[] =>
      buckets.includes(merkleBucketOf(hashDocumentId(id, sha256Digest128)))
        ? [{ kind: 'document', id, leaves: leavesOfTree(graph) }]
        : [],
    );
  }

  take(from: Replica, wanted: readonly DocumentRevisionIds[]): void {
    for (const { id, revisions } of wanted) {
      for (const revision of revisions) this.join(id, revisionPathOf(from.graphs.get(id)!, revision));
    }
  }
}

function leavesOfTree(graph: RevisionGraph): readonly RevisionId[] {
  return revisionTreeLeavesOf(graph, sha256Digest128).map((leaf) => leaf.revision);
}

function sumsOf(request: MerkleTreeRequest, of: Replica): readonly string[] {
  const { level, indexes } = requestedMerkleNodes(request);
  return of.sums(level, indexes);
}

function responseTo(request: MerkleTreeRequest, by: Replica): MerkleTreeResponse {
  const entries = request.kind === 'buckets' ? by.entries(request.buckets) : [];
  return buildMerkleTreeResponse(
    request,
    { root: by.sums(0, [0])[0]!, sums: sumsOf(request, by), entries },
    sha256Digest128,
  );
}

function done(effect: AntiEntropyEffect, ours: Replica, theirs: Replica): AntiEntropyEvent {
  switch (effect.kind) {
    case 'ask': {
      const { request } = effect;
      return { kind: 'answered', response: responseTo(request, theirs), own: sumsOf(request, ours) };
    }
    case 'read':
      return { kind: 'read', entries: ours.entries(effect.buckets) };
    case 'fetch':
      ours.take(theirs, effect.documents);
      return { kind: 'exchanged' };
    case 'send':
      theirs.take(ours, effect.documents);
      return { kind: 'exchanged' };
    case 'dig':
    case 'bury':
      throw new Error('nobody forgot anything');
    case 'end':
      throw new Error('nothing follows the end');
  }
}

function round(ours: Replica, theirs: Replica, options: AntiEntropyRequestLimits = defaultAntiEntropyLimits) {
  let { state, effect } = startAntiEntropyRound(ours.sums(0, [0])[0]!, options, sha256Digest128);
  while (effect.kind !== 'end') ({ state, effect } = stepAntiEntropyRound(state, done(effect, ours, theirs)));
  return effect;
}

describe('a round of anti-entropy', () => {
  it('costs one request where both hold the same', () => {
    const [ours, theirs] = [new Replica(), new Replica()];
    for (const replica of [ours, theirs]) replica.write('a', '2-b', '1-a');
    expect(round(ours, theirs)).toMatchObject({ outcome: 'equal', counts: { questions: 1, buckets: 0 } });
  });

  it('heals a document that nobody reads, whichever side asks', () => {
    for (const asks of ['stale', 'fresh']) {
      const [stale, fresh] = [new Replica(), new Replica()];
      for (const replica of [stale, fresh]) replica.write('a', '6-v', '5-u');
      fresh.write('a', '7-w', '6-v', '5-u');
      const [ours, theirs] = asks === 'stale' ? [stale, fresh] : [fresh, stale];
      expect(round(ours, theirs)).toMatchObject({ outcome: 'repaired', counts: { questions: 5, buckets: 1 } });
      expect(stale.graphs).toEqual(fresh.graphs);
    }
  });

  it('does not send what the fetched supersedes back as a sibling', () => {
    const [ours, theirs] = [new Replica(), new Replica()];
    ours.write('a', '1-a');
    theirs.write('a', '2-b', '1-a');
    round(ours, theirs);
    expect(revisionTreeLeavesOf(ours.graphs.get('a')!, sha256Digest128).map((leaf) => leaf.revision)).toEqual(['2-b']);
  });

  it('makes any two replicas equal, in requests of any size', async () => {
    const edit = fc.record({
      side: fc.constantFrom('ours', 'theirs', 'both'),
      id: fc.constantFrom('a', 'b', 'c', 'd', 'e'),
      digest: fc.constantFrom('x', 'y', 'z'),
      generation: fc.integer({ min: 1, max: 3 }),
    });
    const sizes = fc.record({
      nodesPerRequestMax: fc.integer({ min: 1, max: 3 }),
      bucketsPerRequestMax: fc.integer({ min: 1, max: 3 }),
    });
    await fc.assert(
      fc.property(fc.array(edit, { maxLength: 20 }), sizes, (edits, options) => {
        const [ours, theirs] = [new Replica(), new Replica()];
        for (const { side, id, digest, generation } of edits) {
          const path = Array.from({ length: generation }, (_, index) => `${generation - index}-${digest}`);
          if (side !== 'theirs') ours.write(id, ...path);
          if (side !== 'ours') theirs.write(id, ...path);
        }
        round(ours, theirs, options);
        expect(theirs.sums(0, [0])).toEqual(ours.sums(0, [0]));
        for (const [id, graph] of ours.graphs) {
          expect(theirs.graphs.get(id)?.leaves.map((leaf) => leaf.revision)).toEqual(
            graph.leaves.map((leaf) => leaf.revision),
          );
        }
        expect(round(ours, theirs).outcome).toBe('equal');
      }),
      { numRuns: 50 },
    );
  });

  it('asks only for what differs: few bytes for few documents among many', () => {
    const [ours, theirs] = [new Replica(), new Replica()];
    for (let index = 0; index < 2_000; index += 1) {
      for (const replica of [ours, theirs]) replica.write(`doc-${index}`, '1-a');
    }
    theirs.write('doc-7', '2-b', '1-a');
    theirs.write('doc-1999', '2-b', '1-a');
    const { counts } = round(ours, theirs);
    expect(counts).toMatchObject({ buckets: 2, fetched: 2 });
    expect(counts.questions).toBeLessThanOrEqual(6);
  });

  it('ends, and says so, when anything fails or the other talks nonsense', () => {
    const [ours, theirs] = [new Replica(), new Replica()];
    theirs.write('a', '1-a');
    const { state } = startAntiEntropyRound(ours.sums(0, [0])[0]!, defaultAntiEntropyLimits, sha256Digest128);
    expect(stepAntiEntropyRound(state, { kind: 'failed' }).effect).toMatchObject({ kind: 'end', outcome: 'failed' });
    const nonsense: MerkleTreeResponse[] = [
      { kind: 'buckets', entries: [], missing: [] },
      { kind: 'sums', sums: [] },
    ];
    for (const response of nonsense) {
      const { effect } = stepAntiEntropyRound(state, { kind: 'answered', response, own: ours.sums(1, [0]) });
      expect(effect).toMatchObject({ outcome: 'failed' });
    }
  });
});
