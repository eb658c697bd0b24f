/**
 * The wire format of snapshot transfer, between the SnapshotFetcher of a node that is too far behind for the Raft log and the
 * SnapshotServer of the node that has the data.
 *
 *     begin ───────► the point of the log that the snapshot shows          session
 *     compare ─────► which of these replicas differ from the server's      a page at a time
 *     list ────────► the other databases, and which come in full           until the last page
 *     next 0, 1, … ► records: database, key, value                         until the last piece
 *     contents ────► chunks of attachments that the requester lacks
 *
 * Releases before 0.5.0 have `open` in place of the first three, with all databases in one message, and none left out.
 *
 * Requests are rare and small, so they are JSON. A piece is
 *
 *   u8 is it the last? │ u32 count │ records: u48 database │ u32 length │ key │ u32 length │ value
 *
 * A key is sent without the number of its database (see `stripDatabaseKeyPrefix`), because each node numbers its databases
 * itself.
 */

import type { ReplicationStrategyChoice } from '../../../storage/database/model.ts';
import { type DecodedValueOf, json } from '../../peers/json-shapes.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { byteCopyingCodec, declarePeerRequest } from '../../peers/typed-requests.ts';
import type { DatabaseRaftRef } from '../catalog/raft-commands.ts';
import { snapshotMetadataShape } from '../group/group-shapes.ts';

export type DeltaSnapshotStartPosition = DecodedValueOf<typeof position>;
export type SnapshotManifestEntry = DecodedValueOf<typeof offered>;
export type SnapshotManifest = DecodedValueOf<typeof snapshotManifestShape>;
export type SnapshotTransferRequest = DecodedValueOf<typeof request>;

/** How far the asking node has a database. */
const position = json.object({
  reference: json.number,
  sequence: json.number,
  purgeSequence: json.number,
  /** See `digestOfDatabaseSetup`. */
  setup: json.string.optional(),
});

/** The most databases in one message. */
export const snapshotPageDatabasesMax = 1_000;

const request = json.union('op', {
  begin: { atLeast: json.number },
  /** `applied`: the index that the positions reach. Databases that no page names come in full. */
  compare: { session: json.number, applied: json.number, have: json.array(position) },
  list: { session: json.number },
  open: { atLeast: json.number, have: json.array(position), isProbe: json.boolean.optional() },
  next: { session: json.number, piece: json.number },
  /** `keys` are in hex. */
  contents: { reference: json.number, keys: json.strings },
});

const offered = json.object({
  reference: json.number,
  name: json.string,
  identity: json.string,
  choice: json.partOf<ReplicationStrategyChoice>({}),
  /**
   * `changes`: all records of documents that changed; every local document, bucket, purge and fence; the keys of attachment chunks
   * without their content. `whole`: every record. `settings`: nothing but these, because the content of a database that is not
   * single-leader travels another way.
   */
  scope: json.oneOf('changes', 'whole', 'settings'),
});

/**
 * Asks whether the peer knows `begin`. An earlier release would log that request as malformed. It refuses this one quietly,
 * because it has not applied so much.
 */
export const snapshotPagingProbe = { op: 'open', atLeast: Number.MAX_SAFE_INTEGER, have: [], isProbe: true } as const;

/** The references of a page whose databases have changed, or are gone. The snapshot leaves the others out. */
export const snapshotComparisonShape = json.object({ differing: json.array(json.number) });

export const snapshotListShape = json.object({ databases: json.array(offered), isLast: json.boolean });

/** The response to `open`, with all databases of the group, and to `begin`, with none. */
export const snapshotManifestShape = json.object({
  session: json.number,
  point: snapshotMetadataShape,
  databases: json.array(offered),
});

const declaration = { request, response: byteCopyingCodec, timeoutMs: 30_000 };
export const clusterSnapshotPeerRequest = declarePeerRequest('clusterSnapshot', declaration);
export const regionSnapshotPeerRequest = declarePeerRequest('regionSnapshot', declaration);

export interface SnapshotKeyValue {
  readonly reference: DatabaseRaftRef;
  readonly suffix: Uint8Array;
  readonly value: Uint8Array;
}

export interface SnapshotPiece {
  readonly isLast: boolean;
  readonly records: readonly SnapshotKeyValue[];
}

const pieceHeaderBytes = 5;
const recordHeaderBytes = 14;

export function snapshotRecordByteLength({ suffix, value }: SnapshotKeyValue): number {
  return recordHeaderBytes + suffix.length + value.length;
}

export function encodeSnapshotPiece({ isLast, records }: SnapshotPiece): Uint8Array {
  const bytes = records.reduce((sum, record) => sum + snapshotRecordByteLength(record), pieceHeaderBytes);
  const writer = new ByteWriter(bytes).u8(isLast ? 1 : 0).u32(records.length);
  for (const { reference, suffix, value } of records) {
    writer.u48(reference).u32(suffix.length).bytes(suffix).u32(value.length).bytes(value);
  }
  return writer.written();
}

/** The records are views of `bytes`. @throws MalformedMessageError */
export function decodeSnapshotPiece(bytes: Uint8Array): SnapshotPiece {
  const reader = new ByteReader(bytes);
  const isLast = reader.u8() === 1;
  const records: SnapshotKeyValue[] = [];
  for (let left = reader.u32(); left > 0; left -= 1) {
    const reference = reader.u48();
    const suffix = reader.bytes(reader.u32());
    const value = reader.bytes(reader.u32());
    records.push({ reference, suffix, value });
  }
  reader.end();
  return { isLast, records };
}
