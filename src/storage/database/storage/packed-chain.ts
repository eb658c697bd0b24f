/**
 * A history without branches, which stays in its stored bytes; large-graph-cache.ts makes it. Most histories are such chains,
 * and an edit looks only at their two ends. In the format of graph-codec.ts each ancestor in a chain has 17 bytes, so it can be read alone:
 *
 *     nodes    G F E D C B A
 *     rows           D C B A       E was the leaf when the chain was read, and two edits have added F and G
 *
 * A chain is an ordinary revision graph to all other code. Reading `nodes` decodes all rows, once.
 */

import { RevisionGraphByteReader } from '../../../core/document/graph/graph-bytes.ts';
import {
  packedRevisionDigestBytes as digestBytes,
  encodeRevisionNodes,
  revisionNodeFlags as flag,
  manyNodesGraphVersion,
} from '../../../core/document/graph/graph-codec.ts';
import {
  formatRevisionId,
  generationOf,
  type RevisionId,
  revisionDigestOf,
  revisionGenerationMax,
} from '../../../core/document/graph/revision.ts';
import type { RevisionChain, RevisionGraph, RevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';

/** A shorter history is decoded faster as a whole. */
const lengthMin = 4;
/** The flags of a node, and its digest. */
const rowBytes = 1 + digestBytes;
const stateFlags = flag.deleted | flag.stored;

interface ChainParts {
  readonly length: number;
  /** The first nodes: all that have no row, and maybe more. */
  readonly decoded: readonly RevisionGraphNode[];
  /** The last nodes. */
  readonly rows: Buffer;
  /** The parent of the last node, if it names one. */
  readonly stemmed: readonly RevisionId[];
}

export class PackedRevisionChain implements RevisionGraph, RevisionChain {
  /** An own property, so that a copy of the chain, or a message to a thread, is a whole graph. */
  static readonly #nodesProperty = {
    enumerable: true,
    get(this: PackedRevisionChain) {
      if (this.#decoded.length < this.length)
        this.#decoded = this.#decoded.concat(this.#decodeRows(this.#decoded.length, this.length));
      return this.#decoded;
    },
  };

  declare readonly nodes: readonly RevisionGraphNode[];
  readonly leaves: readonly RevisionGraphNode[];
  readonly #parts: ChainParts;
  #decoded: readonly RevisionGraphNode[];
  /** By index: nodes that were decoded alone. A graph has one object for each node. */
  #visited: Map<number, RevisionGraphNode | undefined> | undefined;

  private constructor(parts: ChainParts) {
    Object.defineProperty(this, 'nodes', PackedRevisionChain.#nodesProperty);
    this.leaves = [parts.decoded[0]!];
    this.#parts = parts;
    this.#decoded = parts.decoded;
  }

  /**
   * Undefined for the bytes of any other graph.
   * @param source the graph that these bytes encode, whose decoded nodes the chain keeps
   * @throws DamagedRevisionGraphError
   */
  static read(bytes: Uint8Array, source?: RevisionGraph): PackedRevisionChain | undefined {
    const reader = new RevisionGraphByteReader(bytes, 0);
    if (reader.byte() !== manyNodesGraphVersion) return undefined;
    const [length, flags, generation] = [reader.number(), reader.byte(), reader.number()];
    if (length < lengthMin || generation < length || generation > revisionGenerationMax) return undefined;
    if ((flags & ~stateFlags) !== flag.parentIsNext) return undefined;
    const start = reader.offset + digestBytes;
    const last = start + (length - 2) * rowBytes;
    for (let at = start; at < last; at += rowBytes)
      if ((bytes[at]! & ~stateFlags) !== (flag.nextGeneration | flag.parentIsNext)) return undefined;
    const stemmed = readParentOfLastRow(new RevisionGraphByteReader(bytes, last));
    if (stemmed === undefined) return undefined;

    const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    const idAt = (index: number) => {
      const end = start + index * rowBytes;
      return formatRevisionId(generation - index, buffer.toString('hex', end - digestBytes, end));
    };
    const known = source instanceof PackedRevisionChain ? source.#decoded : source?.nodes;
    const decoded = known ?? [toNode(flags, idAt(0), [idAt(1)])];
    return new PackedRevisionChain({ length, decoded, rows: buffer.subarray(start, last + rowBytes), stemmed });
  }

  /** The same bytes as `encodeRevisionGraph` gives. The last row is encoded anew, because stemming may have taken its parent. */
  encode(): Uint8Array {
    const { length, rows } = this.#parts;
    const front = encodeRevisionNodes(this.slice(0, this.#firstRow + 1), {
      from: 0,
      to: this.#firstRow,
      count: length,
    });
    if (rows.length === 0) return front;
    const back = encodeRevisionNodes(this.slice(length - 2), { from: 1, to: 2 });
    return Buffer.concat([front, rows.subarray(0, -rowBytes), back]);
  }

  get chain(): RevisionChain {
    return this;
  }

  get decodedNodes(): readonly RevisionGraphNode[] {
    return this.#decoded;
  }

  get length(): number {
    return this.#parts.length;
  }

  at(index: number): RevisionGraphNode | undefined {
    if (index < this.#decoded.length || index >= this.length) return this.#decoded[index];
    this.#visited ??= new Map();
    if (!this.#visited.has(index)) this.#visited.set(index, this.#decodeRows(index, index + 1)[0]);
    return this.#visited.get(index);
  }

  slice(from = 0, to = this.length): RevisionGraphNode[] {
    const nodes = this.#decoded.slice(from, to);
    for (let index = from + nodes.length; index < Math.min(to, this.length); index++) nodes.push(this.at(index)!);
    return nodes;
  }

  digests(from: number, to: number): string[] {
    const digests = this.#decoded
      .slice(from, Math.min(to, this.#firstRow))
      .map(({ revision }) => revisionDigestOf(revision));
    const hex = this.#parts.rows.toString('hex', this.#offsetOf(from), this.#offsetOf(to));
    for (let at = 0; at < hex.length; at += 2 * rowBytes) digests.push(hex.slice(at + 2, at + 2 * rowBytes));
    return digests;
  }

  indexOf(revision: RevisionId): number {
    const index = this.#generation - generationOf(revision);
    return index >= 0 && this.at(index)?.revision === revision ? index : -1;
  }

  mayHaveDigestPrefix(hex: string): boolean {
    const isAdded = this.digests(0, this.#firstRow).some((digest) => digest.startsWith(hex));
    return isAdded || this.#parts.rows.includes(hex, 0, 'hex');
  }

  extend(added: readonly RevisionGraphNode[]): RevisionGraph | undefined {
    const continues = added.every(({ parents, revision }, at) => {
      const parent = (added[at + 1] ?? this.leaves[0]!).revision;
      return parents.length === 1 && parents[0] === parent && generationOf(revision) === generationOf(parent) + 1;
    });
    if (!continues) return undefined;
    const { length, rows, stemmed } = this.#parts;
    return new PackedRevisionChain({
      length: length + added.length,
      decoded: added.concat(this.#decoded),
      rows,
      stemmed,
    });
  }

  stem(length: number): RevisionGraph {
    const rows = this.#parts.rows.subarray(0, this.#offsetOf(length));
    const stemmed = this.at(length - 1)!.parents;
    return new PackedRevisionChain({ length, decoded: this.#decoded.slice(0, length), rows, stemmed });
  }

  #decodeRows(from: number, to: number): RevisionGraphNode[] {
    const { rows, stemmed } = this.#parts;
    const [generation, offset] = [this.#generation - from, this.#offsetOf(from)];
    const ids = this.digests(from, to + 1).map((digest, back) => formatRevisionId(generation - back, digest));
    return ids.slice(0, to - from).map((revision, back) => {
      const parent = ids[back + 1];
      return (
        this.#visited?.get(from + back) ??
        toNode(rows[offset + back * rowBytes]!, revision, parent ? [parent] : stemmed)
      );
    });
  }

  get #generation(): number {
    return generationOf(this.leaves[0]!.revision);
  }

  /** The index of the first node that has a row. */
  get #firstRow(): number {
    return this.length - this.#parts.rows.length / rowBytes;
  }

  #offsetOf(index: number): number {
    return Math.max(0, index - this.#firstRow) * rowBytes;
  }
}

/** Undefined when the bytes are not the end of a chain, as when the last node is a merge. */
function readParentOfLastRow(reader: RevisionGraphByteReader): readonly RevisionId[] | undefined {
  const flags = reader.byte();
  if ((flags & ~(stateFlags | flag.parentList)) !== flag.nextGeneration) return undefined;
  reader.skip(digestBytes);
  if (flags & flag.parentList && (reader.number() !== 1 || reader.number() !== 0)) return undefined;
  const parents = flags & flag.parentList ? [reader.revision()] : [];
  return reader.atEnd() ? parents : undefined;
}

function toNode(flags: number, revision: RevisionId, parents: readonly RevisionId[]): RevisionGraphNode {
  return { revision, parents, deleted: (flags & flag.deleted) !== 0, stored: (flags & flag.stored) !== 0 };
}
