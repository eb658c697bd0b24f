/**
 * The wire format of the replication stream between multi-leader nodes, for its client and server. A request is JSON. A
 * response is JSON, too, followed by the binary parts that it refers to:
 *
 *   response u32 length │ JSON │ parts: u32 length │ bytes
 *   rows     leaves: u8 0 │ utf8 id │ utf8 revision      the leaf is only named
 *                    u8 1 │ revision                     the leaf comes with its body; see cluster/revision-codec.ts
 */

import type { RevisionWithHistory } from '../../../storage/database/reading/full-revisions.ts';
import { feedPositionFieldSchemas } from '../../cluster/feed-position-fields.ts';
import { purgePageFieldShapes } from '../../cluster/purge-codec.ts';
import {
  decodeWireRevision,
  encodeWireRevision,
  prepareRevisionForPeerMessage,
  type SizedRevisionForPeer,
} from '../../cluster/revision-codec.ts';
import { type DecodedValueOf, type JsonShape, json, type MessageCodec } from '../../peers/json-shapes.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { declarePeerRequest } from '../../peers/typed-requests.ts';
import type { ChangeFeedBatch, DatabaseFeedUpdate } from '../core/stream-model.ts';

/** The changes of a batch, in parts that are written one by one. All leaves of a document are in one part. */
export type EncodedChangeRows = readonly Uint8Array[];

export type LeafRevisionRef = readonly [id: string, revision: string];

/** The most bytes of an answer with revisions or with a content, unless one document has more. */
export const revisionFetchResponseBytesMax = 1_048_576;

const [database, end] = [json.string, json.object(feedPositionFieldSchemas)];
const namedLeaves = json.array(json.tuple(json.string, json.string));
const position = json.object({ run: json.string, after: json.number, through: json.number });
const purges = json.string.optional();
const reach = json.object({ place: json.number, sequence: json.string, end, entry: json.number.optional(), purges });
/** In the JSON of an answer, the rows of a batch are the number of its parts. */
const batchShape = json.objectOf<ChangeFeedBatch<number>>({
  after: json.number,
  reach,
  rows: json.number,
  rowCount: json.number,
  pending: json.number,
  functions: namedLeaves.optional(),
});
const batch = batchShape.optional();
const databases = json.array(json.objectOf<DatabaseFeedUpdate<number>>({ database, end, purges, batch }));
const failed = json.object({ id: json.string, revision: json.string, reason: json.string });
const bucketPart = json.object({ name: json.string, key: json.string, length: json.number });
/** The transport notices a silent peer within seconds. This time only has to let all answers pass a slow line. */
const timeoutMs = 300_000;

export const multiLeaderStreamPeerRequests = {
  streamUpdates: declarePeerRequest('streamUpdates', {
    request: json.object({
      position: position.optional(),
      mayWait: json.boolean,
      /** Nodes whose writes reach the reader on another way, so that their bodies need not come along. */
      heardElsewhere: json.strings,
      /** The reader knows of no region of the source. A node before release 0.5.0 neither sends nor reads this. */
      expectsNoRegion: json.boolean.optional(),
    }),
    response: withParts(json.object({ position, databases, hasMore: json.boolean, hasBodies: json.boolean })),
    timeoutMs,
  }),
  streamBatch: declarePeerRequest('streamBatch', {
    request: json.object({
      database,
      since: reach.optional(),
      size: json.oneOf('short', 'long'),
      wantsBodies: json.boolean,
      /** Only the leaves of these documents are wanted. A node of release 0.3.0 ignores that, and gives its whole feed. */
      ids: json.strings.optional(),
    }),
    response: withParts(json.object({ batch })),
    timeoutMs,
  }),
  streamRevisions: declarePeerRequest('streamRevisions', {
    /** `end`: that of the feed which named the leaves. */
    request: json.object({ database, end, leaves: namedLeaves }),
    /** The parts have the first `answered` leaves, or those that came from them. */
    response: withParts(json.object({ answered: json.number, failed: json.array(failed) })),
    timeoutMs,
  }),
  streamPurges: declarePeerRequest('streamPurges', {
    request: json.object({ database, after: purges }),
    /** `leaves`: those that the purged documents still have. */
    response: json.object({
      ...purgePageFieldShapes,
      hasGap: json.boolean.optional(),
      leaves: json.array(json.tuple(json.string, json.strings)),
    }),
    timeoutMs,
  }),
  streamContent: declarePeerRequest('streamContent', {
    request: json.object({ database, blob: json.string, start: json.number }),
    /** `fault`: why this content cannot be read. `bucket`: the piece is in this part of the content, so no bytes come. */
    response: withParts(json.object({ fault: json.string.optional(), bucket: bucketPart.optional() })),
    timeoutMs,
  }),
};

type Messages = typeof multiLeaderStreamPeerRequests;
export type MultiLeaderStreamRequests = {
  readonly [Name in keyof Messages]: DecodedValueOf<Messages[Name]['request']>;
};
export type MultiLeaderStreamResponse<Name extends keyof Messages> = DecodedValueOf<Messages[Name]['response']>;

/** The decoded parts are views of the bytes. */
function withParts<Json>(
  shape: JsonShape<Json>,
): MessageCodec<{ readonly json: Json; readonly parts: EncodedChangeRows }> {
  return {
    encode(response) {
      const all = [shape.encode(response.json), ...response.parts];
      const writer = new ByteWriter(all.reduce((sum, { length }) => sum + 4 + length, 0));
      for (const part of all) writer.u32(part.length).bytes(part);
      return writer.written();
    },
    decode(bytes) {
      const reader = new ByteReader(bytes);
      const head = shape.decode(reader.bytes(reader.u32()));
      const parts: Uint8Array[] = [];
      while (!reader.isAtEnd) parts.push(reader.bytes(reader.u32()));
      return { json: head, parts };
    },
  };
}

const [referenceTag, revisionTag] = [0, 1];

export class ChangeRowsEncoder {
  hasBodies = false;
  readonly #isOldest: boolean;
  readonly #parts: Uint8Array[] = [];
  #leaves: (LeafRevisionRef | SizedRevisionForPeer)[] = [];
  #bytesInParts = 0;
  #bytesMaxOfLeaves = 0;

  /** @param isOldest see cluster/revision-codec.ts */
  constructor(isOldest = false) {
    this.#isOldest = isOldest;
  }

  /** At least the size of all leaves so far. */
  get bytes(): number {
    return this.#bytesInParts + this.#bytesMaxOfLeaves;
  }

  addReference(leaf: LeafRevisionRef): void {
    this.#leaves.push(leaf);
    this.#bytesMaxOfLeaves += 5 + 3 * (leaf[0].length + leaf[1].length);
  }

  addRevision(revision: RevisionWithHistory): void {
    const prepared = prepareRevisionForPeerMessage(revision, revision.path.ids, this.#isOldest);
    this.#leaves.push(prepared);
    this.#bytesMaxOfLeaves += 1 + prepared.bytesMax;
    this.hasBodies = true;
  }

  /** Ends the present part, and returns all parts. */
  endPart(): EncodedChangeRows {
    if (this.#leaves.length === 0) return this.#parts;
    const writer = new ByteWriter(this.#bytesMaxOfLeaves);
    for (const leaf of this.#leaves) {
      if ('revision' in leaf) encodeWireRevision(writer.u8(revisionTag), leaf);
      else writer.u8(referenceTag).utf8(leaf[0]).utf8(leaf[1]);
    }
    const part = writer.written();
    this.#parts.push(part);
    this.#bytesInParts += part.length;
    this.#leaves = [];
    this.#bytesMaxOfLeaves = 0;
    return this.#parts;
  }
}

export interface DecodedLeafRevisions {
  /** The leaves of each document, also the carried ones. */
  readonly all: ReadonlyMap<string, readonly string[]>;
  readonly carried: readonly RevisionWithHistory[];
}

/** @throws MalformedMessageError */
export function decodeLeafRevisions(part: Uint8Array): DecodedLeafRevisions {
  const reader = new ByteReader(part);
  const all = new Map<string, string[]>();
  const carried: RevisionWithHistory[] = [];
  while (!reader.isAtEnd) {
    const leaf = reader.u8() === revisionTag ? decodeWireRevision(reader).revision : undefined;
    const { id, revision } = leaf ?? { id: reader.utf8(), revision: reader.utf8() };
    if (leaf !== undefined) carried.push(leaf);
    const others = all.get(id);
    if (others === undefined) all.set(id, [revision]);
    else others.push(revision);
  }
  return { all, carried };
}
