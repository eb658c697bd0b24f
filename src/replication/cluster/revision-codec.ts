/**
 * Encodes and decodes one document revision as bytes, for the messages of multi-leader and leaderless replication.
 *
 *   revision  utf8 id │ u8 flags │ f64 generation │ u32 ids: u8 length, text each (0: 16 bytes of hex) │
 *             [u32 attachments (JSON)] │ [u16 parents: utf8 each] │ [u48 ms │ u16 counter │ utf8 node] │ [u32 versions] │ u32 body
 *
 * A peer of the oldest version cannot read `versions`, the version vectors of fields, so it gets none.
 */

import { formatRevisionId, type RevisionId } from '../../core/document/graph/revision.ts';
import type { RevisionWithHistory } from '../../storage/database/reading/full-revisions.ts';
import { json } from '../peers/json-shapes.ts';
import type { ByteReader, ByteWriter } from '../peers/message-bytes.ts';
import { MalformedMessageError } from '../peers/peer-frames.ts';

const flag = { deleted: 1, attachments: 2, fullPath: 4, parents: 8, stamp: 16, fieldVersions: 32 } as const;
const hexId = /^[0-9a-f]{32}$/;
const attachmentsShape = json.array(
  json.objectOf<RevisionWithHistory['attachments'][number]>({
    kind: json.oneOf('stored'),
    name: json.string,
    contentType: json.string,
    blob: json.object({ blob: json.string, digest: json.string, length: json.number }),
    revpos: json.number.optional(),
  }),
);

/** A revision whose size is known, so that a writer can be made for it. */
export interface SizedRevisionForPeer {
  readonly revision: RevisionWithHistory;
  readonly ids: readonly string[];
  readonly attachments: Uint8Array | undefined;
  readonly fieldVersions: Uint8Array | undefined;
  readonly bytesMax: number;
}

/**
 * @param ids the newest ids of its path, or all of them
 * @param isOldestProtocol whether the receiver speaks the oldest version
 */
export function prepareRevisionForPeerMessage(
  revision: RevisionWithHistory,
  ids: readonly string[],
  isOldestProtocol: boolean,
): SizedRevisionForPeer {
  const { attachments: edits, body, id, parents = [], stamp } = revision;
  const attachments = edits.length === 0 ? undefined : attachmentsShape.encode(edits);
  const fieldVersions = isOldestProtocol || revision.marks === undefined ? undefined : Buffer.from(revision.marks);
  const idBytes = ids.reduce((sum, each) => sum + 17 + each.length, 0);
  const parentBytes = parents.reduce((sum, parent) => sum + 2 + 3 * parent.length, 0);
  const texts = 3 * (id.length + (stamp?.node.length ?? 0)) + idBytes + parentBytes;
  const bytesMax = 52 + texts + (attachments?.length ?? 0) + (fieldVersions?.length ?? 0) + body.length;
  return { revision, ids, attachments, fieldVersions, bytesMax };
}

export function encodeWireRevision(
  writer: ByteWriter,
  { revision, ids, attachments, fieldVersions }: SizedRevisionForPeer,
): void {
  const { body, deleted, id, parents, path, stamp } = revision;
  const hasFullPath = ids.length === path.ids.length;
  writer
    .utf8(id)
    .u8(
      (deleted ? flag.deleted : 0) |
        (attachments === undefined ? 0 : flag.attachments) |
        (hasFullPath ? flag.fullPath : 0) |
        (parents === undefined ? 0 : flag.parents) |
        (stamp === undefined ? 0 : flag.stamp) |
        (fieldVersions === undefined ? 0 : flag.fieldVersions),
    );
  writer.f64(path.start).u32(ids.length);
  writePathIds(writer, ids);
  if (attachments !== undefined) writer.u32(attachments.length).bytes(attachments);
  if (parents !== undefined) {
    writer.u16(parents.length);
    for (const parent of parents) writer.utf8(parent);
  }
  if (stamp !== undefined) writer.u48(stamp.ms).u16(stamp.counter).utf8(stamp.node);
  if (fieldVersions !== undefined) writer.u32(fieldVersions.length).bytes(fieldVersions);
  writer.u32(body.length).bytes(body);
}

function writePathIds(writer: ByteWriter, ids: readonly string[]): void {
  // A path may have a thousand ids. Converting all at once, and back as a check, is several times faster than the loop.
  if (ids.length > 1 && ids.every(({ length }) => length === 32)) {
    const digits = `00${ids.join('00')}`;
    const packed = Buffer.from(digits, 'hex');
    if (packed.toString('hex') === digits) {
      writer.bytes(packed);
      return;
    }
  }
  for (const each of ids) {
    if (hexId.test(each)) writer.u8(0).hex(each);
    else writer.u8(each.length).text(each);
  }
}

function readPathIds(reader: ByteReader, count: number): string[] {
  const ids: string[] = [];
  if (count > 2) {
    // As in writePathIds, one conversion serves all hex ids at the start of the path.
    const digits = reader.peekHex(17 * count);
    for (let at = 0; digits.startsWith('00', at); at += 34) ids.push(digits.slice(at + 2, at + 34));
    reader.bytes(17 * ids.length);
  }
  while (ids.length < count) {
    const length = reader.u8();
    ids.push(length === 0 ? reader.hex(16) : reader.text(length));
  }
  return ids;
}

/** `hasFullPath`: whether the whole path came. The body is a view of the reader's bytes. @throws MalformedMessageError */
export function decodeWireRevision(reader: ByteReader): { revision: RevisionWithHistory; hasFullPath: boolean } {
  const id = reader.utf8();
  const flags = reader.u8();
  const start = reader.f64();
  const ids = readPathIds(reader, reader.u32());
  const first = ids[0];
  if (first === undefined || start < ids.length) throw new MalformedMessageError('a revision without its path');
  const attachments = (flags & flag.attachments) === 0 ? [] : attachmentsShape.decode(reader.bytes(reader.u32()));
  const revision: RevisionId = formatRevisionId(start, first);
  const parents = (flags & flag.parents) === 0 ? undefined : (reader.utf8s(reader.u16()) as RevisionId[]);
  const stamp =
    (flags & flag.stamp) === 0 ? undefined : { ms: reader.u48(), counter: reader.u16(), node: reader.utf8() };
  const fieldVersions =
    (flags & flag.fieldVersions) === 0 ? undefined : Buffer.from(reader.bytes(reader.u32())).toString();
  const deleted = (flags & flag.deleted) !== 0;
  const body = reader.bytes(reader.u32());
  return {
    revision: { id, revision, deleted, body, attachments, path: { start, ids }, parents, stamp, marks: fieldVersions },
    hasFullPath: (flags & flag.fullPath) !== 0,
  };
}
