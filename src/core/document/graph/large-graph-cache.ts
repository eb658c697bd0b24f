/**
 * Caches very large revision graphs with their encoded bytes, for the database's record storage
 * (database/storage/records.ts).
 *
 * A document that ten thousand people edited at once has a graph of ten thousand revisions, even after the conflict is
 * resolved. Each edit adds one revision. Reading and writing all the others again would take a hundred times as long as
 * an edit of an ordinary document. So the most recent large graphs are kept in memory with their bytes:
 *
 *     decode   when the bytes are equal, returns the known graph
 *     encode   writes only the added revision anew, in front of the bytes of the known graph
 */

import { hasSameBytes } from '../same-content.ts';
import {
  decodeRevisionGraph,
  encodeRevisionGraph,
  encodeRevisionGraphIncrementally,
  packedRevisionDigestBytes,
} from './graph-codec.ts';
import type { RevisionGraph } from './revision-graph.ts';

/** For graphs with fewer nodes, keeping them costs more than it saves. */
const nodesMin = 500;
const bytesMax = 4_000_000;
const graphsMax = 16;
const allBytesMax = 16_000_000;

interface KnownGraph {
  readonly graph: RevisionGraph;
  readonly bytes: Uint8Array;
}

export class LargeRevisionGraphCache {
  /** The most recent one first. */
  #known: readonly KnownGraph[] = [];

  encode(graph: RevisionGraph): Uint8Array {
    if (graph.nodes.length < nodesMin) return encodeRevisionGraph(graph);
    const same = this.#known.find((known) => known.graph === graph);
    if (same !== undefined) return same.bytes;
    const before = this.#known.find((known) => isGrownFrom(graph, known.graph));
    const bytes =
      before === undefined ? encodeRevisionGraph(graph) : encodeRevisionGraphIncrementally(graph, before.bytes);
    this.#remember({ graph, bytes }, before);
    return bytes;
  }

  /** @throws DamagedRevisionGraphError */
  decode(bytes: Uint8Array): RevisionGraph {
    // A large graph with ordinary digests has more bytes than this.
    if (bytes.length < nodesMin * packedRevisionDigestBytes) return decodeRevisionGraph(bytes);
    const same = this.#known.find((known) => hasSameBytes(known.bytes, bytes));
    if (same !== undefined) return same.graph;
    const graph = decodeRevisionGraph(bytes);
    // The bytes may be part of a much longer buffer, which a copy does not keep in memory.
    this.#remember({ graph, bytes: bytes.slice() }, undefined);
    return graph;
  }

  #remember(known: KnownGraph, before: KnownGraph | undefined): void {
    if (known.bytes.length > bytesMax) return;
    const others = this.#known.filter((each) => each !== before);
    let left = allBytesMax;
    this.#known = [known, ...others].slice(0, graphsMax).filter(({ bytes }) => {
      left -= bytes.length;
      return left >= 0;
    });
  }
}

/** Whether a graph equals the other one with one more revision in front. */
function isGrownFrom({ nodes }: RevisionGraph, { nodes: before }: RevisionGraph): boolean {
  return nodes.length === before.length + 1 && before.every((node, index) => nodes[index + 1] === node);
}
