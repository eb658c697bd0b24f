/**
 * The wire format by which a node streams a replica to another during a strategy switch, between ReplicaCopyStreamServer and
 * ReplicaCopyStreamClient. A request is JSON. A response is empty if the session is over, and otherwise
 *
 *   u8 flags (1 ends a batch, 2 has all records) │ u32 number of deletions │ a piece of snapshot-codec.ts, which has the deletions first
 */

import { type DecodedValueOf, json } from '../../peers/json-shapes.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { byteCopyingCodec, declarePeerRequest } from '../../peers/typed-requests.ts';
import { decodeSnapshotPiece, encodeSnapshotPiece } from './snapshot-codec.ts';

export const replicaCopyStreamPeerRequest = declarePeerRequest('replicaCopyStream', {
  request: json.object({
    name: json.string,
    incarnation: json.string,
    /** Leaves out all records but those of local documents. */
    only: json.oneOf('local').optional(),
    /** Chosen by the reader. Piece 0 begins the session. */
    session: json.string,
    piece: json.number,
  }),
  response: byteCopyingCodec,
  timeoutMs: 30_000,
});

export type ReplicaCopyStreamRequest = DecodedValueOf<typeof replicaCopyStreamPeerRequest.request>;
export type ReplicaCopyStreamSelector = Omit<ReplicaCopyStreamRequest, 'session' | 'piece'>;

export interface ReplicaCopyStreamRecord {
  readonly suffix: Uint8Array;
  /** Undefined: the record is deleted. */
  readonly value: Uint8Array | undefined;
}

export interface ReplicaCopyStreamPiece {
  /** No two have the same key. */
  readonly records: readonly ReplicaCopyStreamRecord[];
  /** False: the next piece has the rest of a batch. */
  readonly endsBatch: boolean;
  /** Whether the reader has all records now. */
  readonly hasAllRecords: boolean;
  /** False: the reader has everything that was committed before it asked for this piece. */
  readonly hasMore: boolean;
}

const headerBytes = 5;
const [endsBatchFlag, allRecordsFlag] = [1, 2];
const noBytes = new Uint8Array(0);

export const replicaCopyStreamEndedResponse = noBytes;

export function encodeReplicaCopyStreamPiece(piece: ReplicaCopyStreamPiece): Uint8Array {
  const { endsBatch, hasMore, hasAllRecords, records } = piece;
  const deleted = records.filter(({ value }) => value === undefined);
  const ordered = [...deleted, ...records.filter(({ value }) => value !== undefined)];
  const flags = (endsBatch ? endsBatchFlag : 0) | (hasAllRecords ? allRecordsFlag : 0);
  return Buffer.concat([
    new ByteWriter(headerBytes).u8(flags).u32(deleted.length).written(),
    encodeSnapshotPiece({
      isLast: !hasMore,
      records: ordered.map(({ suffix, value = noBytes }) => ({ reference: 0, suffix, value })),
    }),
  ]);
}

/** Undefined: the session is over. The records are views of `bytes`. @throws MalformedMessageError */
export function decodeReplicaCopyStreamPiece(bytes: Uint8Array): ReplicaCopyStreamPiece | undefined {
  if (bytes.length === 0) return undefined;
  const header = new ByteReader(bytes);
  const [flags, deletions] = [header.u8(), header.u32()];
  const { isLast, records } = decodeSnapshotPiece(bytes.subarray(headerBytes));
  return {
    records: records.map((record, at) => (at < deletions ? { suffix: record.suffix, value: undefined } : record)),
    endsBatch: (flags & endsBatchFlag) !== 0,
    hasAllRecords: (flags & allRecordsFlag) !== 0,
    hasMore: !isLast,
  };
}
