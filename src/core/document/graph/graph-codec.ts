/**
 * The binary format of a document's revision graph, in the database's stored records and in messages between leaderless
 * replicas. Nodes are written in the graph's order, so decoding needs no sorting:
 *
 *     version 1   number of nodes   node node node …
 *     version 2   node                                  one node, by far the commonest document
 *
 *     node = flags   [fall in generation since the node before]   digest   parents
 *
 * A digest of 32 hex digits takes 16 bytes; any other is text with its length. A parent is written as its distance in
 * nodes. Usually it is the next node, for which there is a flag, so an ancestor in a chain takes 17 bytes. A parent that
 * was stemmed is written as text. The leaves are not written, because they follow from the parents.
 */

import {
  DamagedRevisionGraphError,
  RevisionGraphByteReader,
  RevisionGraphByteWriter,
  RevisionIdStringBuilder,
} from './graph-bytes.ts';
import { compareRevisions, generationOf, parseRevision, type RevisionId, revisionGenerationMax } from './revision.ts';
import { indexOfRevision, type RevisionGraph, type RevisionGraphNode } from './revision-graph.ts';

export const manyNodesGraphVersion = 1;
const oneNode = 2;
export const packedRevisionDigestBytes = 16;

export const revisionNodeFlags = {
  deleted: 1,
  stored: 2,
  /** The digest is text, not 32 hex digits. */
  text: 4,
  /** The generation is one lower than that of the node before. */
  nextGeneration: 8,
  parentIsNext: 16,
  parentList: 32,
  all: 63,
} as const;
const flag = revisionNodeFlags;

export interface EncodedRevisionGraph {
  readonly graph: RevisionGraph;
  readonly bytes: Uint8Array;
}

export function encodeRevisionGraph({ nodes }: RevisionGraph): Uint8Array {
  return encodeRevisionNodes(nodes, { from: 0, to: nodes.length });
}

/**
 * Gives the same bytes as {@link encodeRevisionGraph}. It is fast when the graph has grown from the other one, whose bytes it copies:
 *
 *     before         E D C B A
 *     graph      G F E D C B        D and C are copied. E is no longer the first node, and B has lost its parent.
 */
export function encodeRevisionGraphIncrementally(graph: RevisionGraph, before: EncodedRevisionGraph): Uint8Array {
  const { nodes } = graph;
  const known = before.graph.nodes;
  const added = nodes.indexOf(known[0]!);
  if (added < 0 || known.length === 1) return encodeRevisionGraph(graph);
  let shared = 1;
  while (shared < known.length && nodes[added + shared] === known[shared]) shared++;
  // A node behind the shared ones may be a stemmed parent that has come back.
  const endsShared = added + shared === nodes.length;

  const reader = new RevisionGraphByteReader(before.bytes, 1);
  reader.number();
  skipNode(reader);
  const start = reader.offset;
  let end = start;
  let next = 1;
  const isUnchanged = (parent: ParentReference) => (typeof parent === 'number' ? next + parent < shared : endsShared);
  for (; next < shared && skipNode(reader).every(isUnchanged); next++) end = reader.offset;

  const front = encodeRevisionNodes(nodes, { from: 0, to: added + 1 });
  const back = encodeRevisionNodes(nodes, { from: added + next, to: nodes.length });
  const bytes = new Uint8Array(front.length + end - start + back.length);
  bytes.set(front);
  bytes.set(before.bytes.subarray(start, end), front.length);
  bytes.set(back, bytes.length - back.length);
  return bytes;
}

/** A part of a graph's bytes. The part with the first node begins with the version, and the `count` of all nodes. */
export function encodeRevisionNodes(
  nodes: readonly RevisionGraphNode[],
  { count = nodes.length, from, to }: { from: number; to: number; count?: number },
): Uint8Array {
  let bytesMax = 12;
  for (let i = from; i < to; i++) bytesMax += bytesMaxOf(nodes[i]!);
  const writer = new RevisionGraphByteWriter(bytesMax);
  const state: WriteState = { generation: 0, parent: undefined, parentIndex: -1 };
  if (from > 0) state.generation = generationOf(nodes[from - 1]!.revision);
  else {
    writer.byte(count === 1 ? oneNode : manyNodesGraphVersion);
    if (count !== 1) writer.number(count);
  }
  for (let i = from; i < to; i++) writeNode(writer, nodes, i, state);
  return writer.toBytes();
}

/** Returns the parents of the node. */
function skipNode(reader: RevisionGraphByteReader): readonly ParentReference[] {
  const flags = reader.byte();
  if (!(flags & flag.nextGeneration)) reader.number();
  reader.skip(flags & flag.text ? reader.number() : packedRevisionDigestBytes);
  return readParents(reader, flags);
}

function bytesMaxOf({ parents, revision }: RevisionGraphNode): number {
  return parents.reduce((sum, parent) => sum + parent.length + 24, revision.length + 24);
}

/** Values of the node before. Siblings share a parent, which is then not searched again. */
interface WriteState {
  generation: number;
  parent: RevisionId | undefined;
  parentIndex: number;
}

function writeNode(
  writer: RevisionGraphByteWriter,
  nodes: readonly RevisionGraphNode[],
  index: number,
  state: WriteState,
): void {
  const node = nodes[index]!;
  const { revision, parents } = node;
  const generation = generationOf(revision);
  const parentIsNext = parents.length === 1 && nodes[index + 1]?.revision === parents[0];
  const isNextGeneration = generation === state.generation - 1;
  const flagsOffset = writer.offset;
  writer.byte(
    (node.deleted ? flag.deleted : 0) |
      (node.stored ? flag.stored : 0) |
      (isNextGeneration ? flag.nextGeneration : 0) |
      (parentIsNext ? flag.parentIsNext : parents.length > 0 ? flag.parentList : 0),
  );
  if (index === 0) writer.number(generation);
  else if (!isNextGeneration) writer.number(state.generation - generation);
  state.generation = generation;
  const digestStart = revision.indexOf('-') + 1;
  if (!writer.tryHex(revision, digestStart)) {
    writer.addBits(flagsOffset, flag.text);
    writer.text(revision.slice(digestStart));
  }
  if (parentIsNext || parents.length === 0) return;
  writer.number(parents.length);
  for (const parent of parents) {
    if (parent !== state.parent) {
      state.parent = parent;
      // The parents of a merge are in the order of the nodes, so the next parent is often the next node.
      state.parentIndex = indexOfRevision(nodes, parent, Math.max(index, state.parentIndex) + 1);
    }
    writer.number(state.parentIndex < 0 ? 0 : state.parentIndex - index);
    if (state.parentIndex < 0) writer.text(parent);
  }
}

export function countEncodedRevisions(bytes: Uint8Array, offset = 0): number {
  const reader = new RevisionGraphByteReader(bytes, offset);
  return reader.byte() === oneNode ? 1 : reader.number();
}

/** Reads a graph that takes all bytes from `offset` on. @throws DamagedRevisionGraphError */
export function decodeRevisionGraph(bytes: Uint8Array, offset = 0): RevisionGraph {
  const reader = new RevisionGraphByteReader(bytes, offset);
  const version = reader.byte();
  if (version !== manyNodesGraphVersion && version !== oneNode)
    throw new DamagedRevisionGraphError(`unknown version ${version}`);
  const count = version === oneNode ? 1 : reader.number();
  // A node takes at least three bytes, so a damaged count cannot ask for much memory.
  if (count > bytes.length / 3) throw new DamagedRevisionGraphError('more nodes than bytes');
  // Each byte becomes two hex characters. The generation has at most 16 digits, and the dash is one character.
  const texts = new RevisionIdStringBuilder((bytes.length - offset) * 2 + count * 17);
  const unlinkedNodes: UnlinkedNode[] = [];
  let generation = 0;
  for (let i = 0; i < count; i++) {
    const flags = reader.byte();
    if (flags > flag.all) throw new DamagedRevisionGraphError('unknown flag');
    if (i === 0) generation = reader.number();
    else generation -= flags & flag.nextGeneration ? 1 : reader.number();
    if (generation < 1 || generation > revisionGenerationMax)
      throw new DamagedRevisionGraphError('a generation out of range');
    texts.begin(generation);
    if (flags & flag.text) texts.text(reader.take(reader.number()));
    else reader.hexInto(texts);
    unlinkedNodes.push({ flags, generation, parents: readParents(reader, flags) });
  }
  if (!reader.atEnd()) throw new DamagedRevisionGraphError('bytes after the last node');
  const revisions = texts.strings() as RevisionId[];
  checkRevisions(revisions, unlinkedNodes);
  return linkNodes(revisions, unlinkedNodes);
}

/** A node whose parents come later and are not read yet. */
interface UnlinkedNode {
  readonly flags: number;
  readonly generation: number;
  readonly parents: readonly ParentReference[];
}

/** The distance of a parent in nodes, or the parent itself when it was stemmed. */
type ParentReference = number | RevisionId;

const noParent: readonly ParentReference[] = [];
const nextNode: readonly ParentReference[] = [1];

function readParents(reader: RevisionGraphByteReader, flags: number): readonly ParentReference[] {
  if (flags & flag.parentIsNext) return nextNode;
  if (!(flags & flag.parentList)) return noParent;
  const references: ParentReference[] = [];
  for (let left = reader.number(); left > 0; left--) {
    const distance = reader.number();
    references.push(distance > 0 ? distance : reader.revision());
  }
  return references;
}

/** Checks the order and the digests that are text. Digests of 16 bytes are always well formed. */
function checkRevisions(revisions: readonly RevisionId[], unlinkedNodes: readonly UnlinkedNode[]): void {
  for (let i = 0; i < revisions.length; i++) {
    const revision = revisions[i]!;
    if (unlinkedNodes[i]!.flags & flag.text && parseRevision(revision) === undefined) {
      throw new DamagedRevisionGraphError('a revision that is none');
    }
    // The generation cannot rise from one node to the next, so only nodes of one generation can be out of order.
    const isSibling = i > 0 && unlinkedNodes[i - 1]!.generation === unlinkedNodes[i]!.generation;
    if (isSibling && compareRevisions(revisions[i - 1]!, revision) <= 0) {
      throw new DamagedRevisionGraphError('nodes out of order');
    }
  }
}

/** Finds each node's parents, and the leaves: the nodes that no earlier node names. */
function linkNodes(revisions: readonly RevisionId[], unlinkedNodes: readonly UnlinkedNode[]): RevisionGraph {
  const isNamed = new Uint8Array(unlinkedNodes.length);
  const live: RevisionGraphNode[] = [];
  const tombstones: RevisionGraphNode[] = [];
  const nodes = unlinkedNodes.map((unlinked, i): RevisionGraphNode => {
    // An array that grows by `push` has room for 17 parents, which would double the memory of a graph.
    const parents = unlinked.parents.map((reference) => {
      if (typeof reference !== 'number') return reference;
      const isEarlier = (unlinkedNodes[i + reference]?.generation ?? unlinked.generation) < unlinked.generation;
      if (!isEarlier) throw new DamagedRevisionGraphError('a parent that is no earlier revision');
      isNamed[i + reference] = 1;
      return revisions[i + reference]!;
    });
    const deleted = (unlinked.flags & flag.deleted) !== 0;
    const node = { revision: revisions[i]!, parents, deleted, stored: (unlinked.flags & flag.stored) !== 0 };
    if (isNamed[i] === 0) (deleted ? tombstones : live).push(node);
    return node;
  });
  return { nodes, leaves: tombstones.length === 0 ? live : live.concat(tombstones) };
}
