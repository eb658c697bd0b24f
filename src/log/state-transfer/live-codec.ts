/**
 * The messages between live-source.ts and its readers. A request is JSON. An answer is empty if the session is over, otherwise
 *
 *   u8 flags (1 ends a batch, 2 whole) │ u32 number of deletions │ a piece of codec.ts, which has the deletions first
 */

import { json, type ValueOf } from '../../peers/json-shapes.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { copiedBytes, declareRequest } from '../../peers/typed-requests.ts';
import { decodePiece, encodePiece } from './codec.ts';

export const liveRecordsMessage = declareRequest('liveRecords', {
  request: json.object({
    name: json.string,
    incarnation: json.string,
    /** Leaves out all records but those of local documents. */
    only: json.oneOf('local').optional(),
    /** Chosen by the reader. Piece 0 begins the session. */
    session: json.string,
    piece: json.number,
  }),
  response: copiedBytes,
  timeoutMs: 30_000,
});

export type LiveRequest = ValueOf<typeof liveRecordsMessage.request>;
export type LiveReplica = Omit<LiveRequest, 'session' | 'piece'>;

export interface LiveRecord {
  readonly suffix: Uint8Array;
  /** Undefined: the record is deleted. */
  readonly value: Uint8Array | undefined;
}

export interface LivePiece {
  /** No two have the same key. */
  readonly records: readonly LiveRecord[];
  /** False: the next piece has the rest of a batch. */
  readonly endsBatch: boolean;
  /** Whether the reader has all records now. */
  readonly isWhole: boolean;
  /** False: the reader has everything that was committed before it asked for this piece. */
  readonly hasMore: boolean;
}

const headerBytes = 5;
const [endsBatchFlag, wholeFlag] = [1, 2];
const noBytes = new Uint8Array(0);

export const noSession = noBytes;

export function encodeLivePiece({ endsBatch, hasMore, isWhole, records }: LivePiece): Uint8Array {
  const deleted = records.filter(({ value }) => value === undefined);
  const ordered = [...deleted, ...records.filter(({ value }) => value !== undefined)];
  const flags = (endsBatch ? endsBatchFlag : 0) | (isWhole ? wholeFlag : 0);
  return Buffer.concat([
    new ByteWriter(headerBytes).u8(flags).u32(deleted.length).written(),
    encodePiece({
      isLast: !hasMore,
      records: ordered.map(({ suffix, value = noBytes }) => ({ reference: 0, suffix, value })),
    }),
  ]);
}

/** Undefined: the session is over. The records are views of `bytes`. @throws GarbageError */
export function decodeLivePiece(bytes: Uint8Array): LivePiece | undefined {
  if (bytes.length === 0) return undefined;
  const header = new ByteReader(bytes);
  const [flags, deletions] = [header.u8(), header.u32()];
  const { isLast, records } = decodePiece(bytes.subarray(headerBytes));
  return {
    records: records.map((record, at) => (at < deletions ? { suffix: record.suffix, value: undefined } : record)),
    endsBatch: (flags & endsBatchFlag) !== 0,
    isWhole: (flags & wholeFlag) !== 0,
    hasMore: !isLast,
  };
}
