/**
 * Sends attachment contents between leaderless replicas, in the chunks in which the sender stores them. The revision
 * sender and the request router call it, because a receiver stores a revision only when it has the contents.
 *
 *   u8 0: a chunk   utf8 identity │ utf8 chunk set │ u32 index │ bytes
 *   u8 1: the end   utf8 identity │ utf8 chunk set │ utf8 blob │ utf8 digest │ f64 length │ [utf8 name │ utf8 key │ f64 length]
 *
 * The last three describe the part of the content that is in the bucket, whose chunks are not sent.
 */

import { TercetError } from '../../../core/errors/errors.ts';
import { BoundedTaskGroup } from '../../../core/runtime/bounded-concurrency.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { RevisionWithHistory } from '../../../storage/database/reading/full-revisions.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { peerMessageRegistry } from '../../peers/messages.ts';
import { PeerRequestRefusal } from '../../peers/peer-acceptor.ts';
import { MalformedMessageError } from '../../peers/peer-frames.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';

const chunkTimeoutMs = 10_000;
/** Most bytes on their way to one receiver for one write. */
const inFlightBytesMax = 1_000_000;
/** A record is tiny, but the transport limits the number of open requests. */
const bucketRecordCostBytes = 16_000;
const chunkPart = 0;
const endPart = 1;
const nothing = new Uint8Array(0);

interface Source {
  readonly identity: string;
  readonly database: Database;
}

export class PeerAttachmentSender {
  readonly #transport: Pick<PeerTransport, 'request'>;
  readonly #onDefect: (error: unknown) => void;

  constructor(transport: Pick<PeerTransport, 'request'>, onDefect: (error: unknown) => void) {
    this.#transport = transport;
    this.#onDefect = onDefect;
  }

  /** Calls `then` when the contents are there, or when sending them failed: the receiver's next answer tells which. */
  send(to: string, source: Source, blobs: readonly string[], then: () => void): void {
    if (blobs.length === 0) then();
    else void this.#sendAll(to, source, blobs).then(then);
  }

  async #sendAll(to: string, source: Source, blobs: readonly string[]): Promise<void> {
    const sending = new BoundedTaskGroup(inFlightBytesMax);
    try {
      for (const blob of new Set(blobs)) {
        const { bucket, length } = source.database.blobs.chunksOf(blob);
        await sending.begin(length - (bucket === undefined ? 0 : bucket.length - bucketRecordCostBytes), () =>
          this.#sendBlob(to, source, blob),
        );
      }
      await sending.allDone();
    } catch (error) {
      // The content was deleted there, or arrived here meanwhile.
      if (!(error instanceof PeerRequestError || error instanceof TercetError)) this.#onDefect(error);
    }
  }

  async #sendBlob(to: string, { identity, database }: Source, blob: string): Promise<void> {
    const { bucket, chunkSet, count, digest, first, length } = database.blobs.chunksOf(blob);
    for (let index = first; index < count; index += 1) {
      const bytes = database.blobs.chunk(chunkSet, index);
      const frame = new ByteWriter(16 + 3 * (identity.length + chunkSet.length) + bytes.length);
      frame.u8(chunkPart).utf8(identity).utf8(chunkSet).u32(index).bytes(bytes);
      await this.#transport.request(to, peerMessageRegistry.replicaContent.kind, frame.written(), {
        timeoutMs: chunkTimeoutMs,
      });
    }
    const texts = [identity, chunkSet, blob, digest];
    const end = new ByteWriter(256 + texts.reduce((sum, text) => sum + 3 * text.length, 0));
    end.u8(endPart);
    for (const text of texts) end.utf8(text);
    end.f64(length);
    if (bucket !== undefined) end.utf8(bucket.name).utf8(bucket.key).f64(bucket.length);
    await this.#transport.request(to, peerMessageRegistry.replicaContent.kind, end.written(), {
      timeoutMs: chunkTimeoutMs,
    });
  }
}

/**
 * The contents that came with these revisions, and that a receiver needs although it has equal ones. Somebody may have uploaded
 * such a content again because its objects in the bucket are lost, and the receiver's record may still name those.
 */
export function blobsThatReplaceRecords({ blobs }: Database, revisions: readonly RevisionWithHistory[]): string[] {
  return revisions.flatMap(({ attachments, path }) =>
    attachments.flatMap(({ blob, revpos }) =>
      revpos === path.start && blobs.mayReplaceRecords(blob.length) ? blob.blob : [],
    ),
  );
}

/** Stores one part of a content, durably. @throws MalformedMessageError, PeerRequestRefusal */
export async function receiveAttachmentChunk(
  bytes: Uint8Array,
  databaseOf: (identity: string) => Database | undefined,
): Promise<Uint8Array> {
  const reader = new ByteReader(bytes);
  const part = reader.u8();
  const database = databaseOf(reader.utf8());
  if (database === undefined) throw new PeerRequestRefusal('the database is not here');
  const chunkSet = reader.utf8();
  if (part === chunkPart) {
    const index = reader.u32();
    // The chunk is copied: it outlives the received frame until it is written.
    await database.blobs.installChunk(chunkSet, index, reader.rest().slice());
  } else if (part === endPart) {
    const [blob, digest, length] = [reader.utf8(), reader.utf8(), reader.f64()];
    const bucket = reader.isAtEnd ? undefined : { name: reader.utf8(), key: reader.utf8(), length: reader.f64() };
    await database.blobs.offerRecord({ blob, digest, length, bucket }, chunkSet);
  } else throw new MalformedMessageError(`part ${part} of a content`);
  return nothing;
}
