/**
 * Streams large base64 attachments out of a JSON request body to the disk while it arrives, for the HTTP endpoints that
 * write documents. PouchDB sends such bodies. A placeholder stands for each content, so only the text stays in memory:
 *
 *   … "data":"/9j/4AAQ… 4 MB …"}  ──►  … "data":"<id>"  }  ──► the ordinary reader ──► the attachment's input
 *                      └──► chunks on the disk, without a name ◄── kept when the document is written ──┘
 *
 * Contents that no document keeps are deleted when the request ends, whether it succeeds or fails. Its answer may leave earlier.
 */

import { randomBytes } from 'node:crypto';
import { type ErrorCode, TercetError } from '../../../core/errors/errors.ts';
import { BoundedTaskGroup } from '../../../core/runtime/bounded-concurrency.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { IncomingBlob } from '../../../storage/database/storage/blobs.ts';
import { hasReadOnlyDatabaseRight, readOnlyAccessError } from '../../access/database-security.ts';
import {
  type AttachmentScanSegment,
  InlineAttachmentScanner,
  type RequestBodyDocumentShape,
} from '../input/attachment-scanner.ts';
import { StreamingBase64Decoder } from '../input/base64-decoder.ts';
import type { BodyMemoryReservation } from '../memory/body-memory.ts';
import type { HttpExchange } from './exchange.ts';
import { documentBodyDepthMax, parseJsonBody } from './json-body.ts';
import {
  bodyTooLargeError,
  GrowingBuffer,
  hasRequestBody,
  readJsonBody,
  reserveBodyMemory,
  streamRequestBody,
} from './request-body.ts';
import { reserveStorageQuota } from './storage-quota.ts';
import { httpLimitsInForce } from './stored-http-settings.ts';

/** Smaller contents stay in the text, as do all contents of a body that is no larger than this. */
const inlineBytesMax = 65_536;
/** Most bytes of contents that are still being written while the next ones arrive. */
const pendingBytesMax = 8_000_000;
/** Most bytes that one of them holds: a few chunks. */
const pendingBytesEach = 1_000_000;
const perDocumentErrorCodes: readonly ErrorCode[] = ['too_large', 'quota_exceeded'];
const attachmentsName = Buffer.from('"_attachments"');
/** Not valid base64, so the ordinary reader refuses the attachment and names it. */
const invalidPlaceholder = Buffer.from('!');

/** Reads a body's JSON and passes it to the handler. @throws as readJsonBody */
export async function withDocumentsFromRequestBody(
  exchange: HttpExchange,
  database: Database,
  shape: RequestBodyDocumentShape,
  use: (value: unknown) => Promise<void>,
): Promise<void> {
  if (!mayHaveLargeAttachments(exchange)) {
    await use(await readJsonBody(exchange, documentBodyDepthMax));
    return;
  }
  const spooler = new AttachmentSpooler(exchange, database);
  exchange.attachmentSpooler = spooler;
  try {
    await use(await spooler.read(shape));
  } finally {
    await spooler.discardUnused();
  }
}

function mayHaveLargeAttachments({ bufferedBody, request }: HttpExchange): boolean {
  if (bufferedBody !== undefined || !hasRequestBody(request)) return false;
  const length = request.headers['content-length'];
  return length === undefined || Number(length) > inlineBytesMax || 'content-encoding' in request.headers;
}

interface SpooledAttachment {
  readonly content: IncomingBlob;
  /** The error if the content could not be stored; it concerns this document alone. */
  refusal?: TercetError;
}

interface ArrivingAttachment extends SpooledAttachment {
  readonly decoder: StreamingBase64Decoder;
  isBroken: boolean;
}

export class AttachmentSpooler {
  readonly #exchange: HttpExchange;
  readonly #database: Database;
  readonly #contents: IncomingBlob[] = [];
  readonly #byPlaceholder = new Map<string, SpooledAttachment>();
  readonly #pendingWrites = new BoundedTaskGroup(pendingBytesMax);
  /** The text for the ordinary reader. */
  #text = new GrowingBuffer();
  /** The end of the previous piece. */
  #lastBytes: Buffer = Buffer.alloc(0);
  /** The beginning of a content, kept in memory until it is clear that it is a large one. */
  #begun = new GrowingBuffer();
  #current: ArrivingAttachment | undefined;

  constructor(exchange: HttpExchange, database: Database) {
    this.#exchange = exchange;
    this.#database = database;
  }

  async read(shape: RequestBodyDocumentShape): Promise<unknown> {
    const reservation = reserveBodyMemory(this.#exchange);
    await this.#receive(shape, reservation);
    reservation.complete();
    await this.#pendingWrites.allDone();
    const text = this.#takeText();
    const contentType = this.#exchange.header('content-type');
    return parseJsonBody(this.#exchange, text, { depthMin: documentBodyDepthMax, contentType });
  }

  async #receive(shape: RequestBodyDocumentShape, reservation: Pick<BodyMemoryReservation, 'resize'>): Promise<void> {
    const { services } = this.#exchange;
    const { attachedBodyBytesMax, requestBodyBytesMax } = httpLimitsInForce(services, services.http.limits);
    const bytesMax = Math.max(attachedBodyBytesMax, requestBodyBytesMax);
    const tooLong = () => bodyTooLargeError('attachedBodyBytesMax', bytesMax);
    let scanner: InlineAttachmentScanner | undefined;
    for await (const chunk of streamRequestBody(this.#exchange, bytesMax, tooLong)) {
      const bytes = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
      if (scanner !== undefined) await this.#take(scanner, bytes);
      else {
        this.#text.add(bytes);
        // Most bodies have no attachments, and the search for the name is cheap.
        if (this.#namesAttachments(bytes)) {
          scanner = new InlineAttachmentScanner(shape);
          const before = this.#takeText();
          for (let at = 0; at < before.length; at += inlineBytesMax)
            await this.#take(scanner, before.subarray(at, at + inlineBytesMax));
        }
      }
      if (this.#text.length > requestBodyBytesMax) throw bodyTooLargeError('requestBodyBytesMax', requestBodyBytesMax);
      reservation.resize(this.#text.length);
    }
  }

  /** The name may be split between two pieces. */
  #namesAttachments(bytes: Buffer): boolean {
    const { length } = attachmentsName;
    const seam = Buffer.concat([this.#lastBytes, bytes.subarray(0, length)]);
    this.#lastBytes = Buffer.concat([this.#lastBytes, bytes.subarray(-length)]).subarray(-length);
    return bytes.includes(attachmentsName) || seam.includes(attachmentsName);
  }

  /** The content that a placeholder stands for. @throws TercetError if it could not be stored */
  contentOf(data: string): IncomingBlob | undefined {
    const spooled = this.#byPlaceholder.get(data);
    if (spooled?.refusal !== undefined) throw spooled.refusal;
    return spooled?.content;
  }

  lengthOf(data: string): number | undefined {
    return this.#byPlaceholder.get(data)?.content.length;
  }

  /** To be called when the request will write nothing more. */
  async discardUnused(): Promise<void> {
    await this.#pendingWrites.allDone().catch(() => undefined);
    await Promise.all(this.#contents.map((content) => content.close()));
  }

  async #take(scanner: InlineAttachmentScanner, bytes: Buffer): Promise<void> {
    await yieldIfTimeSliceOver(this.#exchange.tenant);
    for (const part of scanner.scan(bytes)) {
      if (part.kind === 'text') this.#text.add(part.bytes);
      else await this.#takeContent(part);
    }
  }

  async #takeContent({ bytes, isLast }: Extract<AttachmentScanSegment, { kind: 'content' }>): Promise<void> {
    if (this.#current === undefined) {
      this.#begun.add(bytes);
      if (this.#begun.length <= inlineBytesMax && !isLast) return;
      const begun = this.#begun.toBuffer();
      this.#begun = new GrowingBuffer();
      if (begun.length <= inlineBytesMax) {
        this.#text.add(begun);
        return;
      }
      this.#current = this.#begin();
      await this.#store(this.#current, begun, isLast);
    } else await this.#store(this.#current, bytes, isLast);
    if (isLast) await this.#end(this.#current);
  }

  #begin(): ArrivingAttachment {
    const { attachmentBytesMax } = this.#exchange.contentLimits;
    const quota = reserveStorageQuota(this.#exchange, this.#database);
    const content = this.#database.blobs.arriving(attachmentBytesMax, quota);
    this.#contents.push(content);
    const isRefused = hasReadOnlyDatabaseRight(this.#exchange.principal, this.#database.security());
    return {
      content,
      decoder: new StreamingBase64Decoder(),
      isBroken: false,
      ...(isRefused && { refusal: readOnlyAccessError() }),
    };
  }

  async #store(current: ArrivingAttachment, bytes: Uint8Array, isLast: boolean): Promise<void> {
    if (current.isBroken || current.refusal !== undefined) return;
    const decoded = current.decoder.read(bytes, isLast);
    if (decoded === undefined) {
      current.isBroken = true;
      return;
    }
    try {
      await current.content.write(decoded);
    } catch (cause) {
      if (!(cause instanceof TercetError) || !perDocumentErrorCodes.includes(cause.code)) throw cause;
      current.refusal = cause;
    }
  }

  async #end(current: ArrivingAttachment): Promise<void> {
    this.#current = undefined;
    if (current.isBroken) {
      this.#text.add(invalidPlaceholder);
      return;
    }
    const placeholder = randomBytes(24).toString('base64');
    this.#byPlaceholder.set(placeholder, current);
    this.#text.add(Buffer.from(placeholder));
    if (current.refusal === undefined) await this.#pendingWrites.begin(pendingBytesEach, () => current.content.end());
  }

  #takeText(): Buffer {
    const text = this.#text.toBuffer();
    this.#text = new GrowingBuffer();
    return text;
  }
}
