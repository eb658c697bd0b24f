/**
 * The binary formats in which documents lie in the key-value store: a document's head, the body of a revision, and a
 * row of the changes feed. Write batches encode them, and reads, compaction and state transfer decode them.
 *
 * Head (`h`): what a document is now. The fixed part comes first so that lists can skip tombstones and read the
 * winner's id without decoding the graph.
 *   u8 format · u8 flags (1 winner deleted, 2 stamped, 4 no other leaf) · u48 sequence · u8 winner length ·
 *   u32 graph length · u32 attachments length · winner · stamp, if any · graph · attachments (JSON) · winner's body
 * Body (`b`): u32 attachments length, its highest bit set when stamped · stamp, if any · attachments (JSON) · body
 * Stamp: u48 milliseconds · u16 counter · u8 length of the node's name · name
 * Change (`q`): u8 flags (1 winner deleted, 2 leaves left out) · u16 leaf count · leaves (u8 length, text) · id
 */

import type { AttachmentStub } from '../../../core/document/document.ts';
import { countEncodedRevisions } from '../../../core/document/graph/graph-codec.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { RevisionGraph } from '../../../core/document/graph/revision-graph.ts';
import type { HlcStamp } from '../../../core/document/hlc-stamp.ts';
import { readUint48BE, writeUint48BE } from '../../store/keys.ts';
import { isLargeStoreValue } from '../../store/large-values.ts';
import type { StoreOperation } from '../../store/store.ts';
import { LargeRevisionGraphCache } from './large-graph-cache.ts';

const FORMAT = 1;
const HEAD_FIXED_BYTES = 17;
const DELETED = 1;
const STAMPED = 2;
const SOLE_LEAF = 4;
const BODY_STAMPED = 0x8000_0000;
const STAMP_FIXED_BYTES = 9;
const LEAVES_LEFT_OUT = 2;
/** A change of a document with more leaves does not list them. Readers take them from the head. */
export const changeRecordLeavesMax = 64;

/** A document's current state, decoded except for its body. */
export interface DocumentHead extends RevisionBodyRecord {
  readonly id: string;
  /** 0 for a head that is not stored yet. */
  readonly sequence: number;
  readonly graph: RevisionGraph;
  readonly winner: RevisionId;
  readonly deleted: boolean;
}

/** The parts of a head that lists need, which are cheap to read. */
export type DocumentHeadSummary = Pick<DocumentHead, 'winner' | 'deleted' | 'sequence'>;

/** The stored parts of one revision, without its place in the graph. */
export interface RevisionBodyRecord {
  readonly attachments: readonly AttachmentStub[];
  readonly body: Uint8Array;
  /** Absent in single-leader databases. */
  readonly stamp?: HlcStamp | undefined;
}

export interface ChangesFeedRecord {
  readonly id: string;
  readonly deleted: boolean;
  /** The winner first; undefined when there are more than {@link changeRecordLeavesMax}. */
  readonly leaves: readonly RevisionId[] | undefined;
  readonly winner: RevisionId;
}

const largeGraphs = new LargeRevisionGraphCache();
const NO_ATTACHMENTS: readonly AttachmentStub[] = [];

export function putDocumentHeadOperation(key: Uint8Array, head: DocumentHead): StoreOperation {
  const graph = largeGraphs.encode(head.winner, head.graph);
  const attachments = encodeAttachments(head.attachments);
  const stampBytes = stampLengthOf(head.stamp);
  const winnerLength = head.winner.length;
  const { body, tail } = withTail(head.body);
  const bytes = Buffer.allocUnsafe(
    HEAD_FIXED_BYTES + winnerLength + stampBytes + graph.length + attachments.length + body.length,
  );
  bytes[0] = FORMAT;
  bytes[1] =
    (head.deleted ? DELETED : 0) | (stampBytes > 0 ? STAMPED : 0) | (head.graph.leaves.length === 1 ? SOLE_LEAF : 0);
  writeUint48BE(bytes, 2, head.sequence);
  bytes[8] = winnerLength;
  bytes.writeUInt32BE(graph.length, 9);
  bytes.writeUInt32BE(attachments.length, 13);
  bytes.write(head.winner, HEAD_FIXED_BYTES, 'latin1');
  let at = writeStamp(bytes, HEAD_FIXED_BYTES + winnerLength, head.stamp);
  for (const part of [graph, attachments, body]) {
    bytes.set(part, at);
    at += part.length;
  }
  return { kind: 'put', key, value: bytes, tail };
}

/** A long body is not copied into the record. The store appends it as the tail of the value. */
function withTail(body: Uint8Array): { readonly body: Uint8Array; readonly tail: Uint8Array | undefined } {
  return isLargeStoreValue(body) ? { body: EMPTY, tail: body } : { body, tail: undefined };
}

export function decodeDocumentHead(id: string, record: Uint8Array): DocumentHead {
  const bytes = asBuffer(record);
  const { stamp, graphStart } = headStamp(bytes);
  const attachmentsStart = graphStart + bytes.readUInt32BE(9);
  const bodyStart = attachmentsStart + bytes.readUInt32BE(13);
  const { deleted, sequence, winner } = decodeDocumentHeadSummary(bytes);
  const graph = largeGraphs.decode(winner, bytes.subarray(graphStart, attachmentsStart));
  const attachments = decodeAttachments(bytes, attachmentsStart, bodyStart);
  return { id, sequence, graph, winner, deleted, attachments, body: bytes.subarray(bodyStart), stamp };
}

export function decodeDocumentHeadSummary(record: Uint8Array): DocumentHeadSummary {
  const bytes = asBuffer(record);
  if (bytes[0] !== FORMAT) throw new Error(`a document's head has the unknown format ${bytes[0]}`);
  return {
    winner: bytes.toString('latin1', HEAD_FIXED_BYTES, HEAD_FIXED_BYTES + bytes[8]!) as RevisionId,
    deleted: (bytes[1]! & DELETED) !== 0,
    sequence: readUint48BE(bytes, 2),
  };
}

export function decodeRevisionCount(record: Uint8Array): number {
  const bytes = asBuffer(record);
  return countEncodedRevisions(bytes, headStamp(bytes).graphStart);
}

/** The only leaf of a document. Undefined when it has several, or when an earlier build wrote the head. */
export function decodeSoleLeafRevision(record: Uint8Array): RevisionId | undefined {
  return (record[1]! & SOLE_LEAF) === 0 ? undefined : decodeDocumentHeadSummary(record).winner;
}

/** The winner's attachments and body, without decoding the graph: the hot path of reads. */
export function decodeWinnerBody(record: Uint8Array): RevisionBodyRecord {
  const bytes = asBuffer(record);
  const { stamp, graphStart } = headStamp(bytes);
  const attachmentsStart = graphStart + bytes.readUInt32BE(9);
  const bodyStart = attachmentsStart + bytes.readUInt32BE(13);
  const attachments = decodeAttachments(bytes, attachmentsStart, bodyStart);
  return { attachments, body: bytes.subarray(bodyStart), stamp };
}

export function putRevisionBodyOperation(key: Uint8Array, record: RevisionBodyRecord): StoreOperation {
  const attachments = encodeAttachments(record.attachments);
  const stampBytes = stampLengthOf(record.stamp);
  const { body, tail } = withTail(record.body);
  const bytes = Buffer.allocUnsafe(4 + stampBytes + attachments.length + body.length);
  bytes.writeUInt32BE(attachments.length + (stampBytes > 0 ? BODY_STAMPED : 0), 0);
  const at = writeStamp(bytes, 4, record.stamp);
  bytes.set(attachments, at);
  bytes.set(body, at + attachments.length);
  return { kind: 'put', key, value: bytes, tail };
}

export function decodeRevisionBody(record: Uint8Array): RevisionBodyRecord {
  const bytes = asBuffer(record);
  const lengths = bytes.readUInt32BE(0);
  const isStamped = lengths >= BODY_STAMPED;
  const stamp = isStamped ? decodeStamp(bytes, 4) : undefined;
  const start = isStamped ? 4 + stampLength(bytes, 4) : 4;
  const bodyStart = start + (isStamped ? lengths - BODY_STAMPED : lengths);
  const attachments = decodeAttachments(bytes, start, bodyStart);
  return { attachments, body: bytes.subarray(bodyStart), stamp };
}

/** @param leaves best first, so the first one is the winner; for a document with too many leaves only the winner */
export function encodeChangesFeedRecord(
  id: string,
  deleted: boolean,
  leaves: readonly RevisionId[] | { readonly winner: RevisionId },
): Uint8Array {
  const leftOut = 'winner' in leaves;
  const kept = leftOut ? [leaves.winner] : leaves;
  let bytesOfLeaves = 0;
  for (const leaf of kept) bytesOfLeaves += 1 + leaf.length;
  const idBytes = Buffer.byteLength(id);
  const bytes = Buffer.allocUnsafe(3 + bytesOfLeaves + idBytes);
  bytes[0] = (deleted ? DELETED : 0) | (leftOut ? LEAVES_LEFT_OUT : 0);
  bytes.writeUInt16BE(kept.length, 1);
  let at = 3;
  for (const leaf of kept) {
    bytes[at] = leaf.length;
    bytes.write(leaf, at + 1, 'latin1');
    at += 1 + leaf.length;
  }
  bytes.write(id, at, 'utf8');
  return bytes;
}

export function decodeChangesFeedRecord(record: Uint8Array): ChangesFeedRecord {
  const bytes = asBuffer(record);
  const leaves: RevisionId[] = [];
  let at = 3;
  for (let left = bytes.readUInt16BE(1); left > 0; left--) {
    const end = at + 1 + bytes[at]!;
    leaves.push(bytes.toString('latin1', at + 1, end) as RevisionId);
    at = end;
  }
  const flags = bytes[0]!;
  return {
    id: bytes.toString('utf8', at),
    deleted: (flags & DELETED) !== 0,
    leaves: (flags & LEAVES_LEFT_OUT) === 0 ? leaves : undefined,
    winner: leaves[0]!,
  };
}

const EMPTY = new Uint8Array(0);

function headStamp(bytes: Buffer): { readonly stamp: HlcStamp | undefined; readonly graphStart: number } {
  const at = HEAD_FIXED_BYTES + bytes[8]!;
  if ((bytes[1]! & STAMPED) === 0) return { stamp: undefined, graphStart: at };
  return { stamp: decodeStamp(bytes, at), graphStart: at + stampLength(bytes, at) };
}

function stampLengthOf(stamp: HlcStamp | undefined): number {
  return stamp === undefined ? 0 : STAMP_FIXED_BYTES + stamp.node.length;
}

/** Returns the offset of the next byte. */
function writeStamp(bytes: Uint8Array, start: number, stamp: HlcStamp | undefined): number {
  if (stamp === undefined) return start;
  const { counter, ms, node } = stamp;
  writeUint48BE(bytes, start, ms);
  bytes[start + 6] = counter >>> 8;
  bytes[start + 7] = counter;
  bytes[start + 8] = node.length;
  const at = start + STAMP_FIXED_BYTES;
  // Names are short and ASCII, for which a loop is faster than a call for latin1.
  for (let index = 0; index < node.length; index++) bytes[at + index] = node.charCodeAt(index);
  return at + node.length;
}

function decodeStamp(bytes: Buffer, at: number): HlcStamp {
  const nameStart = at + STAMP_FIXED_BYTES;
  return {
    ms: readUint48BE(bytes, at),
    counter: bytes.readUInt16BE(at + 6),
    node: bytes.toString('latin1', nameStart, nameStart + bytes[at + 8]!),
  };
}

function stampLength(bytes: Buffer, at: number): number {
  return STAMP_FIXED_BYTES + bytes[at + 8]!;
}

function encodeAttachments(attachments: readonly AttachmentStub[]): Uint8Array {
  return attachments.length === 0 ? EMPTY : Buffer.from(JSON.stringify(attachments));
}

function decodeAttachments(bytes: Buffer, start: number, end: number): readonly AttachmentStub[] {
  return start === end ? NO_ATTACHMENTS : decodeJsonRecord(bytes.subarray(start, end));
}

export function putJsonRecordOperation(key: Uint8Array, record: unknown): StoreOperation {
  return { kind: 'put', key, value: Buffer.from(JSON.stringify(record)) };
}

export function decodeJsonRecord<Decoded>(record: Uint8Array): Decoded {
  return JSON.parse(asBuffer(record).toString());
}

/** Shares the memory of the bytes. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
