/**
 * The compact binary format of ordinary document writes in a Raft log. Nearly all entries are such writes, so they must cost
 * little to encode and decode. raft-commands.ts tries this format before its general one.
 *
 *   u8 format │ u48 database │ u8 told early │ u16 count │ revisions: id │ u8 deleted │ u48 generation │ u16 digests │
 *   digests, 16 bytes each, newest first │ u32 length │ body
 *
 * In the log of a region, the identity of the database stands before the revisions, and `u48 ms │ u32 counter │ author` before each
 * length: the revision's stamp. The counter is {@link noStamp} for a revision without one.
 *
 * The length of an id stands before its UTF-8 bytes. The general format (raft-commands.ts) takes revisions with attachments,
 * parents or field versions, and revisions from elsewhere whose ids have another form.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { type HlcStamp, hlcCounterMax } from '../../../core/document/hlc-stamp.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import type { RaftCommand, RaftLoggedRevision } from './raft-commands.ts';

const writeFormat = 2;
const regionFormat = 3;
/** One more than a counter can be. */
const noStamp = hlcCounterMax + 1;

export function isCompactWriteCommandFormat(format: number | undefined): boolean {
  return format === writeFormat || format === regionFormat;
}

type Write = Extract<RaftCommand, { kind: 'write' }>;

const digestPattern = /^[0-9a-f]{32}$/;
const digestBytes = 16;
const countMax = 0xffff;
const idUnitsMax = Math.floor(countMax / 3);
const fixedBytes = 16;
const stampBytes = 12;
const withoutStamp: HlcStamp = { ms: 0, counter: noStamp, node: '' };

/** A longer body is passed on without a copy. */
const copiedBytesMax = 1_000_000;

/** Returns the bytes in pieces. Undefined: the write needs the general format. */
export function encodeCompactWriteCommand({
  database,
  identity,
  isToldEarly,
  revisions,
}: Write): readonly Uint8Array[] | undefined {
  if (revisions.length > countMax || !revisions.every(isOrdinary)) return undefined;
  const isOfRegion = identity !== undefined;
  if (!isOfRegion && revisions.some(({ stamp }) => stamp !== undefined)) return undefined;
  let bytesMax = fixedBytes + 3 * (identity?.length ?? 0);
  for (const { id, path, body, stamp } of revisions) {
    bytesMax += fixedBytes + 3 * id.length + digestBytes * path.ids.length + copiedBytes(body);
    if (isOfRegion) bytesMax += stampBytes + 3 * (stamp?.node.length ?? 0);
  }
  const writer = new ByteWriter(bytesMax);
  writer
    .u8(isOfRegion ? regionFormat : writeFormat)
    .u48(database)
    .u8(isToldEarly === true ? 1 : 0)
    .u16(revisions.length);
  if (isOfRegion) writer.utf8(identity);
  for (const { id, path, deleted, body, stamp } of revisions) {
    writer
      .utf8(id)
      .u8(deleted ? 1 : 0)
      .u48(path.start)
      .u16(path.ids.length);
    for (const digest of path.ids) writer.hex(digest);
    if (isOfRegion) writeStamp(writer, stamp);
    writer.u32(body.length);
    if (copiedBytes(body) === 0) writer.reference(body);
    else writer.bytes(body);
  }
  return writer.pieces();
}

function writeStamp(writer: ByteWriter, { counter, ms, node }: HlcStamp = withoutStamp): void {
  writer.u48(ms).u32(counter).utf8(node);
}

function copiedBytes({ length }: Uint8Array): number {
  return length > copiedBytesMax ? 0 : length;
}

/** Bodies are views of `bytes`. @throws MalformedMessageError */
export function decodeCompactWriteCommand(bytes: Uint8Array): Write {
  const reader = new ByteReader(bytes);
  const isOfRegion = reader.u8() === regionFormat;
  const [database, isToldEarly, count] = [reader.u48(), reader.u8() === 1, reader.u16()];
  const identity = isOfRegion ? { identity: reader.utf8() } : undefined;
  const revisions: RaftLoggedRevision[] = [];
  for (let at = 0; at < count; at += 1) revisions.push(readRevision(reader, isOfRegion));
  reader.end();
  return { kind: 'write', database, ...identity, revisions, ...(isToldEarly && { isToldEarly }) };
}

function readRevision(reader: ByteReader, isOfRegion: boolean): RaftLoggedRevision {
  const id = reader.utf8();
  const deleted = reader.u8() === 1;
  const start = reader.u48();
  const ids: string[] = [];
  for (let left = reader.u16(); left > 0; left -= 1) ids.push(reader.hex(digestBytes));
  const revision = `${start}-${ids[0]}` as RevisionId;
  const stamp = isOfRegion ? readStamp(reader) : undefined;
  const body = reader.bytes(reader.u32());
  return { id, revision, path: { start, ids }, deleted, attachments: [], body, ...(stamp && { stamp }) };
}

function readStamp(reader: ByteReader): HlcStamp | undefined {
  const stamp = { ms: reader.u48(), counter: reader.u32(), node: reader.utf8() };
  return stamp.counter === noStamp ? undefined : stamp;
}

function isOrdinary({ attachments, id, marks: fieldVersions, parents, path, revision }: RaftLoggedRevision): boolean {
  const { ids, start } = path;
  return (
    attachments.length === 0 &&
    parents === undefined &&
    fieldVersions === undefined &&
    id.length <= idUnitsMax &&
    ids.length <= countMax &&
    ids.every((digest) => digestPattern.test(digest)) &&
    revision === `${start}-${ids[0]}`
  );
}
