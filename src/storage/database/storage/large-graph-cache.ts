/**
 * Caches the large revision graphs that were used last, with their encoded bytes, for records.ts.
 *
 * A busy document has a thousand revisions, and one that ten thousand people edited at once has ten thousand. An edit adds
 * one revision and stems another. Decoding and encoding all the others would cost more than the rest of the write:
 *
 *     decode   when the bytes are equal, returns the known graph
 *     encode   copies the bytes of the nodes that the graph shares with a known one
 *
 * A history without branches needs no cache for that (packed-chain.ts). The cache only keeps the nodes that its readers have decoded.
 *
 * The results equal those of graph-codec.ts, whatever the cache holds. So all databases share it, and nothing invalidates it.
 */

import {
  countEncodedRevisions,
  decodeRevisionGraph,
  type EncodedRevisionGraph,
  encodeRevisionGraph,
  encodeRevisionGraphIncrementally,
} from '../../../core/document/graph/graph-codec.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import {
  largeGraphNodesMin,
  type RevisionGraph,
  revisionCountOf,
} from '../../../core/document/graph/revision-graph.ts';
import { PackedRevisionChain } from './packed-chain.ts';

/** A graph keeps at most so many other bytes of its record in memory. */
const sharedBytesMax = 4_096;
const bytesMax = 4_000_000;
const graphsMax = 128;
const allBytesMax = 8_000_000;

interface KnownGraph extends EncodedRevisionGraph {
  /** The winner of the graph that this one has grown from. Readers need that graph until this one is committed. */
  readonly previous?: RevisionId | undefined;
}

export class LargeRevisionGraphCache {
  /** By their winners, the oldest entry first. */
  readonly #known = new Map<RevisionId, KnownGraph>();
  #allBytes = 0;

  encode(winner: RevisionId, graph: RevisionGraph): Uint8Array {
    if (revisionCountOf(graph) < largeGraphNodesMin) return encodeReusingBytes(graph);
    const previous = this.#newestKnownIn(graph);
    const before = previous && this.#known.get(previous);
    const bytes = encodeReusingBytes(graph, before);
    if (before?.previous !== undefined) this.#forget(before.previous);
    this.#remember(winner, { graph: PackedRevisionChain.read(bytes, graph) ?? graph, bytes, previous });
    return bytes;
  }

  /** @throws DamagedRevisionGraphError */
  decode(winner: RevisionId, bytes: Uint8Array): RevisionGraph {
    const isLarge = countEncodedRevisions(bytes) >= largeGraphNodesMin;
    const known = isLarge ? this.#known.get(winner) : undefined;
    if (known !== undefined && Buffer.compare(known.bytes, bytes) === 0) return known.graph;
    const own = bytes.buffer.byteLength - bytes.length > sharedBytesMax ? new Uint8Array(bytes) : bytes;
    const graph = PackedRevisionChain.read(own) ?? decodeRevisionGraph(own);
    if (isLarge) this.#remember(winner, { graph, bytes: own });
    return graph;
  }

  #newestKnownIn(graph: RevisionGraph): RevisionId | undefined {
    const nodes = graph instanceof PackedRevisionChain ? graph.decodedNodes : graph.nodes;
    return nodes.find(({ revision }) => this.#known.has(revision))?.revision;
  }

  #remember(winner: RevisionId, known: KnownGraph): void {
    if (known.bytes.length > bytesMax) return;
    this.#forget(winner);
    this.#known.set(winner, known);
    this.#allBytes += known.bytes.length;
    for (const oldest of this.#known.keys()) {
      if (this.#known.size <= graphsMax && this.#allBytes <= allBytesMax) break;
      this.#forget(oldest);
    }
  }

  #forget(winner: RevisionId): void {
    this.#allBytes -= this.#known.get(winner)?.bytes.length ?? 0;
    this.#known.delete(winner);
  }
}

function encodeReusingBytes(graph: RevisionGraph, before?: EncodedRevisionGraph): Uint8Array {
  if (graph instanceof PackedRevisionChain) return graph.encode();
  return before ? encodeRevisionGraphIncrementally(graph, before) : encodeRevisionGraph(graph);
}
