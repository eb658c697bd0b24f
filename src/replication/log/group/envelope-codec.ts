/**
 * The binary wire format of Raft messages. A Raft group encodes and decodes the messages between its members with it, and the
 * tracing code reads them.
 *
 *   u8 kind │ 8 disk of the sender │ 8 disk of the receiver │ u48 term │ u48 lineage │ the fields of the kind
 *
 *   append_request   u48 previous index │ u48 previous term │ u48 commit │ u32 count │ entries: u48 term │ u8 kind │
 *                    u32 length │ payload; an entry's index follows from its position
 *
 * Names are not sent, because the transport knows the sender. Both disks are named so that a message to a disk that is gone never
 * reaches the one that replaced it. Numbers are big endian; indexes and terms stay below 2^48, as on the disk.
 */

import type { NodeId } from '../../../core/replication/replication-core.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { MalformedMessageError } from '../../peers/peer-frames.ts';
import { raftMembershipShape, snapshotMetadataShape } from './group-shapes.ts';
import { encodeLogEntryPayload, raftEntryKinds } from './log-storage.ts';
import { diskIdHexDigits, diskIdOfNodeId, isNodeId } from './node-id.ts';
import { asLogIndex, asRaftTerm, type LogPosition, type RaftEntryBody, type RaftLogEntry } from './raft/log-entry.ts';
import type { AppendEntriesRequest, CandidacyReason, RaftMessage } from './raft/messages.ts';

export interface RaftMessageEnvelope {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly message: RaftMessage;
}

/** The code of a kind is its index in this list, so new kinds go to the end. */
const kinds: readonly RaftMessage['kind'][] = [
  ...(['pre_vote_request', 'pre_vote_response', 'vote_request', 'vote_response', 'append_request'] as const),
  ...(['append_accepted', 'append_rejected', 'heartbeat_request', 'heartbeat_response'] as const),
  ...(['state_offer', 'read_index_request', 'read_index_response', 'timeout_now', 'fenced'] as const),
];
const reasons: readonly CandidacyReason[] = ['timeout', 'transfer', 'appointment'];
const proofs = ['quorum', 'lease'] as const;

const headerBytes = 1 + 2 * diskIdHexDigits + 2 * 6;
/** Enough for the fields of any message. The entries of an append come on top. */
const fieldsBytesMax = 32;
const entryHeaderBytes = 11;

/** Longer entries are not copied: the message refers to the bytes in the log. */
const copiedBytesMax = 262_144;

/** Returns the bytes in pieces. */
export function encodeRaftEnvelope({ from, to, message }: RaftMessageEnvelope): readonly Uint8Array[] {
  const payloads = payloadsOf(message);
  const payloadBytes = payloads.reduce(
    (sum, { length }) => sum + entryHeaderBytes + (length > copiedBytesMax ? 0 : length),
    0,
  );
  const writer = new ByteWriter(headerBytes + fieldsBytesMax + payloadBytes);
  writer.u8(kinds.indexOf(message.kind)).text(diskIdOfNodeId(from)).text(diskIdOfNodeId(to));
  writer.u48(message.term).u48(message.lineage);
  writeFields(writer, message, payloads);
  return writer.pieces();
}

/**
 * @param fromName the node from which the transport received the message
 * @param toName this node's name
 * @throws MalformedMessageError
 */
export function decodeRaftEnvelope(
  bytes: Uint8Array,
  { fromName, toName }: { readonly fromName: string; readonly toName: string },
): RaftMessageEnvelope {
  const reader = new ByteReader(bytes);
  const kind = pick(kinds, reader.u8());
  const from = idOf(fromName, reader.text(diskIdHexDigits));
  const to = idOf(toName, reader.text(diskIdHexDigits));
  const head = { kind, term: asRaftTerm(reader.u48()), lineage: asRaftTerm(reader.u48()) };
  const message = Object.assign(head, readFields(reader, kind, head.term)) as RaftMessage;
  reader.end();
  return { from, to, message };
}

function idOf(name: string, disk: string): NodeId {
  const id = `${name}#${disk}`;
  if (!isNodeId(id)) throw new MalformedMessageError('a message from or to no disk');
  return id;
}

function pick<Value>(values: readonly Value[], code: number): Value {
  const value = values[code];
  if (value === undefined) throw new MalformedMessageError(`a code ${code} that means nothing`);
  return value;
}

function payloadsOf(message: RaftMessage): Uint8Array[] {
  if (message.kind === 'append_request') return message.entries.map(({ body }) => encodeLogEntryPayload(body));
  return message.kind === 'state_offer' ? [snapshotMetadataShape.encode(message.point)] : [];
}

function writeFields(writer: ByteWriter, message: RaftMessage, payloads: readonly Uint8Array[]): ByteWriter {
  switch (message.kind) {
    case 'pre_vote_request':
    case 'vote_request':
      return writePosition(writer, message.last).u8(reasons.indexOf(message.reason));
    case 'pre_vote_response':
      return writer.u48(message.standingFor).u8(message.granted ? 1 : 0);
    case 'vote_response':
      return writer.u8(message.granted ? 1 : 0);
    case 'append_request':
      return writeAppend(writer, message, payloads);
    case 'append_accepted':
      return writer.u48(message.match);
    case 'append_rejected':
      return writePosition(writer.u48(message.previousIndex), message.hint);
    case 'heartbeat_request':
      return writer.u48(message.commit).u48(message.round);
    case 'heartbeat_response':
      return writer.u48(message.round);
    case 'state_offer':
      return writer.bytes(payloads[0] as Uint8Array);
    case 'read_index_request':
      return writer.u48(message.request);
    case 'read_index_response':
      return writer.u48(message.request).u48(message.index).u8(proofs.indexOf(message.by));
    case 'timeout_now':
    case 'fenced':
      return writer;
  }
}

function writeAppend(
  writer: ByteWriter,
  { previous, commit, entries }: AppendEntriesRequest,
  payloads: readonly Uint8Array[],
): ByteWriter {
  writePosition(writer, previous).u48(commit).u32(entries.length);
  entries.forEach(({ term, body }, at) => {
    const payload = payloads[at] as Uint8Array;
    writer.u48(term).u8(raftEntryKinds.indexOf(body.kind)).u32(payload.length);
    if (payload.length > copiedBytesMax) writer.reference(payload);
    else writer.bytes(payload);
  });
  return writer;
}

function writePosition(writer: ByteWriter, { index, term }: LogPosition): ByteWriter {
  return writer.u48(index).u48(term);
}

function readFields(reader: ByteReader, kind: RaftMessage['kind'], term: number): object {
  switch (kind) {
    case 'pre_vote_request':
    case 'vote_request':
      return { last: readPosition(reader), reason: pick(reasons, reader.u8()) };
    case 'pre_vote_response':
      return { standingFor: reader.u48(), granted: pick([false, true], reader.u8()) };
    case 'vote_response':
      return { granted: pick([false, true], reader.u8()) };
    case 'append_request':
      return readAppend(reader, term);
    case 'append_accepted':
      return { match: reader.u48() };
    case 'append_rejected':
      return { previousIndex: reader.u48(), hint: readPosition(reader) };
    case 'heartbeat_request':
      return { commit: reader.u48(), round: reader.u48() };
    case 'heartbeat_response':
      return { round: reader.u48() };
    case 'state_offer':
      return { point: snapshotMetadataShape.decode(reader.rest()) };
    case 'read_index_request':
      return { request: reader.u48() };
    case 'read_index_response':
      return { request: reader.u48(), index: reader.u48(), by: pick(proofs, reader.u8()) };
    case 'timeout_now':
    case 'fenced':
      return {};
  }
}

function readAppend(reader: ByteReader, term: number): object {
  const previous = readPosition(reader);
  const commit = reader.u48();
  const count = reader.u32();
  const entries: RaftLogEntry[] = [];
  let before: number = previous.term;
  for (let at = 1; at <= count; at += 1) {
    const entry = readEntry(reader, previous.index + at);
    if (entry.term < before || entry.term > term) throw new MalformedMessageError('entries whose terms do not rise');
    before = entry.term;
    entries.push(entry);
  }
  return { previous, entries, commit };
}

function readEntry(reader: ByteReader, index: number): RaftLogEntry {
  const term = asRaftTerm(reader.u48());
  const kind = pick(raftEntryKinds, reader.u8());
  const payload = reader.bytes(reader.u32());
  return { index: asLogIndex(index), term, body: bodyOf(kind, payload) };
}

function bodyOf(kind: RaftEntryBody['kind'], payload: Uint8Array): RaftEntryBody {
  switch (kind) {
    case 'data':
      return { kind, data: payload };
    case 'epoch': {
      const leader = Buffer.from(payload).toString();
      if (!isNodeId(leader)) throw new MalformedMessageError('an epoch of no node');
      return { kind, leader };
    }
    case 'membership':
      return { kind, membership: raftMembershipShape.decode(payload) };
    case 'withheld':
      return { kind };
  }
}

function readPosition(reader: ByteReader): LogPosition {
  return { index: asLogIndex(reader.u48()), term: asRaftTerm(reader.u48()) };
}
