/**
 * Reads and writes graves for write batches and the Merkle tree. A grave is the small record that a leaderless database
 * keeps of a document whose tombstones were garbage-collected on all replicas. Its key has only a digest of the id.
 * core/leaderless/graves.ts explains its use.
 *
 * Graves stay when the database gets another strategy. It then makes no new ones, and has no quarantine: any revision of a
 * forgotten document brings its tombstones back into the feed, and joins them.
 */

import { decodeRevisionGraph, encodeRevisionGraph } from '../../../core/document/graph/graph-codec.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { RevisionGraph } from '../../../core/document/graph/revision-graph.ts';
import { revisionGraphFromTombstones } from '../../../core/leaderless/graves.ts';
import { hashDocumentId } from '../../../core/leaderless/merkle-buckets.ts';
import type { StoreOperation } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import { asBuffer } from '../storage/records.ts';

/** An encoded graph begins with its version, which is lower than any digit that a revision can begin with. */
const versionMax = 0x2f;

/** Earlier builds wrote only the tombstones, separated by commas. */
export function decodeGraveRecord(bytes: Uint8Array): RevisionGraph {
  if (bytes[0]! <= versionMax) return decodeRevisionGraph(bytes);
  const text = asBuffer(bytes).toString('latin1');
  return revisionGraphFromTombstones(text.split(',') as RevisionId[]);
}

type GravesContext = Pick<ServerDatabaseContext, 'digest' | 'keys' | 'store'>;

interface GraveChange {
  readonly committed: RevisionGraph | undefined;
  graph: RevisionGraph | undefined;
}

export class WriteBatchGraves {
  /** The graves that the batch has read or changed, by the digest of the id. */
  readonly changes = new Map<string, GraveChange>();
  /** The number of changes; see WriteBatch.mutations. */
  mutations = 0;
  readonly #context: GravesContext;
  readonly #count: number;
  readonly #idDigests = new Map<string, string>();

  /** @param count the number of committed graves */
  constructor(context: GravesContext, count: number) {
    this.#context = context;
    this.#count = count;
  }

  idDigest(id: string): string {
    let digest = this.#idDigests.get(id);
    if (digest === undefined) {
      digest = hashDocumentId(id, this.#context.digest);
      this.#idDigests.set(id, digest);
    }
    return digest;
  }

  /** The graph of a forgotten document; undefined when it was never forgotten, or exists again. */
  get(idDigest: string): RevisionGraph | undefined {
    if (this.#count === 0 && this.changes.size === 0) return undefined;
    return this.#change(idDigest).graph;
  }

  set(idDigest: string, graph: RevisionGraph | undefined): void {
    this.mutations += 1;
    this.#change(idDigest).graph = graph;
  }

  /** Whether the batch has made a document of its grave again. */
  hasOpened(id: string): boolean {
    const change = this.changes.get(this.idDigest(id));
    return change?.committed !== undefined && change.graph === undefined;
  }

  /** Adds the operations to the batch, and returns the number of graves after it. */
  finish(operations: StoreOperation[]): number {
    let count = this.#count;
    for (const [idDigest, { committed, graph }] of this.changes) {
      if (graph === committed) continue;
      count += (graph === undefined ? 0 : 1) - (committed === undefined ? 0 : 1);
      const key = this.#context.keys.grave(idDigest);
      operations.push(
        graph === undefined ? { kind: 'delete', key } : { kind: 'put', key, value: encodeRevisionGraph(graph) },
      );
    }
    return count;
  }

  #change(idDigest: string): GraveChange {
    let change = this.changes.get(idDigest);
    if (change === undefined) {
      const { keys, store } = this.#context;
      const record = store.get(keys.grave(idDigest));
      const committed = record === undefined ? undefined : decodeGraveRecord(record);
      change = { committed, graph: committed };
      this.changes.set(idDigest, change);
    }
    return change;
  }
}
