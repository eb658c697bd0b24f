/**
 * Documents in a JSON body that carry attachments as base64, as PouchDB sends documents that were written offline. Large
 * contents go to the disk while the body arrives. A mark takes their place in the text, so only the text stays in memory:
 *
 *   … "data":"/9j/4AAQ… 4 MB …"}  ──►  … "data":"<mark>"}  ──► the ordinary reader ──► the attachment's input
 *                      └──► chunks on the disk, without a name ◄── kept when the document is written ──┘
 *
 * Contents that no document keeps are deleted before the request is answered, whether it succeeds or fails.
 */

import { randomBytes } from 'node:crypto';
import { isDatabaseReader, onlyReads } from '../../access/database-security.ts';
import type { Database } from '../../database/database.ts';
import type { ArrivingContent } from '../../database/storage/blobs.ts';
import { type ErrorCode, TercetError } from '../../errors/errors.ts';
import { SideBySide } from '../../runtime/side-by-side.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import { Base64Reader } from '../input/base64-reader.ts';
import { type BodyShape, ContentScanner, type ScannedPart } from '../input/content-scanner.ts';
import type { BodyShare } from '../memory/body-memory.ts';
import {
  arrivingShare,
  documentsDepthMax,
  hasBody,
  Pieces,
  parseBody,
  readJson,
  streamBody,
  tooLarge,
} from './body.ts';
import type { Exchange } from './exchange.ts';
import { roomOf } from './user-room.ts';

/** Smaller contents stay in the text, as do all contents of a body that is no larger than this. */
const textualBytesMax = 65_536;
/** Most bytes of contents that are still being written while the next ones arrive. */
const endingBytesMax = 8_000_000;
/** Most bytes that one of them holds: a few chunks. */
const endingBytes = 1_000_000;
const refusalsOfOne: readonly ErrorCode[] = ['too_large', 'quota_exceeded'];
const attachmentsName = Buffer.from('"_attachments"');
/** Not valid base64, so the ordinary reader refuses the attachment and names it. */
const brokenMark = Buffer.from('!');

/** Reads a body's JSON and passes it to the handler. @throws as readJson */
export async function withDocuments(
  exchange: Exchange,
  database: Database,
  shape: BodyShape,
  use: (value: unknown) => Promise<void>,
): Promise<void> {
  if (!mayHaveLargeContents(exchange)) {
    await use(await readJson(exchange, documentsDepthMax));
    return;
  }
  const contents = new LargeContents(exchange, database);
  exchange.contents = contents;
  try {
    await use(await contents.read(shape));
  } finally {
    await contents.settle();
  }
}

function mayHaveLargeContents({ heldBody, request }: Exchange): boolean {
  if (heldBody !== undefined || !hasBody(request)) return false;
  const length = request.headers['content-length'];
  return length === undefined || Number(length) > textualBytesMax || 'content-encoding' in request.headers;
}

interface Arrived {
  readonly content: ArrivingContent;
  /** The error if the content could not be stored; it concerns this document alone. */
  refusal?: TercetError;
}

/** The content that is arriving. */
interface Current extends Arrived {
  readonly reader: Base64Reader;
  isBroken: boolean;
}

export class LargeContents {
  readonly #exchange: Exchange;
  readonly #database: Database;
  readonly #contents: ArrivingContent[] = [];
  readonly #marked = new Map<string, Arrived>();
  readonly #ending = new SideBySide(endingBytesMax);
  /** The text for the ordinary reader. */
  #text = new Pieces();
  /** The end of the previous piece. */
  #lastBytes: Buffer = Buffer.alloc(0);
  /** The beginning of a content, kept in memory until it is clear that it is a large one. */
  #begun = new Pieces();
  #current: Current | undefined;

  constructor(exchange: Exchange, database: Database) {
    this.#exchange = exchange;
    this.#database = database;
  }

  async read(shape: BodyShape): Promise<unknown> {
    const share = arrivingShare(this.#exchange);
    await this.#receive(shape, share);
    share.complete();
    await this.#ending.allDone();
    const text = this.#takeText();
    const contentType = this.#exchange.header('content-type');
    return parseBody(this.#exchange, text, { depthMin: documentsDepthMax, contentType });
  }

  async #receive(shape: BodyShape, share: Pick<BodyShare, 'holds'>): Promise<void> {
    const { attachedBodyBytesMax, requestBodyBytesMax } = this.#exchange.services.http.limits;
    const bytesMax = Math.max(attachedBodyBytesMax, requestBodyBytesMax);
    const tooLong = () => tooLarge('attachedBodyBytesMax', bytesMax);
    let scanner: ContentScanner | undefined;
    for await (const chunk of streamBody(this.#exchange, bytesMax, tooLong)) {
      const bytes = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
      if (scanner !== undefined) await this.#take(scanner, bytes);
      else {
        this.#text.add(bytes);
        // Most bodies have no attachments, and the search for the name is cheap.
        if (this.#namesAttachments(bytes)) {
          scanner = new ContentScanner(shape);
          const before = this.#takeText();
          for (let at = 0; at < before.length; at += textualBytesMax)
            await this.#take(scanner, before.subarray(at, at + textualBytesMax));
        }
      }
      if (this.#text.length > requestBodyBytesMax) throw tooLarge('requestBodyBytesMax', requestBodyBytesMax);
      share.holds(this.#text.length);
    }
  }

  /** The name may be split between two pieces. */
  #namesAttachments(bytes: Buffer): boolean {
    const { length } = attachmentsName;
    const seam = Buffer.concat([this.#lastBytes, bytes.subarray(0, length)]);
    this.#lastBytes = Buffer.concat([this.#lastBytes, bytes.subarray(-length)]).subarray(-length);
    return bytes.includes(attachmentsName) || seam.includes(attachmentsName);
  }

  /** The content that a mark stands for. @throws TercetError if it could not be stored */
  marked(data: string): ArrivingContent | undefined {
    const arrived = this.#marked.get(data);
    if (arrived?.refusal !== undefined) throw arrived.refusal;
    return arrived?.content;
  }

  lengthOf(data: string): number | undefined {
    return this.#marked.get(data)?.content.length;
  }

  /** To be called when the request will write nothing more. */
  async settle(): Promise<void> {
    await this.#ending.allDone().catch(() => undefined);
    await Promise.all(this.#contents.map((content) => content.settle()));
  }

  async #take(scanner: ContentScanner, bytes: Buffer): Promise<void> {
    await yieldIfDue(this.#exchange.tenant);
    for (const part of scanner.scan(bytes)) {
      if (part.kind === 'text') this.#text.add(part.bytes);
      else await this.#takeContent(part);
    }
  }

  async #takeContent({ bytes, isLast }: Extract<ScannedPart, { kind: 'content' }>): Promise<void> {
    if (this.#current === undefined) {
      this.#begun.add(bytes);
      if (this.#begun.length <= textualBytesMax && !isLast) return;
      const begun = this.#begun.joined();
      this.#begun = new Pieces();
      if (begun.length <= textualBytesMax) {
        this.#text.add(begun);
        return;
      }
      this.#current = this.#begin();
      await this.#store(this.#current, begun, isLast);
    } else await this.#store(this.#current, bytes, isLast);
    if (isLast) await this.#end(this.#current);
  }

  #begin(): Current {
    const { attachmentBytesMax } = this.#exchange.contentLimits;
    const content = this.#database.blobs.arriving(attachmentBytesMax, roomOf(this.#exchange, this.#database));
    this.#contents.push(content);
    const isRefused = isDatabaseReader(this.#exchange.principal, this.#database.security());
    return {
      content,
      reader: new Base64Reader(),
      isBroken: false,
      ...(isRefused && { refusal: onlyReads() }),
    };
  }

  async #store(current: Current, bytes: Uint8Array, isLast: boolean): Promise<void> {
    if (current.isBroken || current.refusal !== undefined) return;
    const decoded = current.reader.read(bytes, isLast);
    if (decoded === undefined) {
      current.isBroken = true;
      return;
    }
    try {
      await current.content.write(decoded);
    } catch (cause) {
      if (!(cause instanceof TercetError) || !refusalsOfOne.includes(cause.code)) throw cause;
      current.refusal = cause;
    }
  }

  async #end(current: Current): Promise<void> {
    this.#current = undefined;
    if (current.isBroken) {
      this.#text.add(brokenMark);
      return;
    }
    const mark = randomBytes(24).toString('base64');
    this.#marked.set(mark, current);
    this.#text.add(Buffer.from(mark));
    if (current.refusal === undefined) await this.#ending.begin(endingBytes, () => current.content.end());
  }

  #takeText(): Buffer {
    const text = this.#text.joined();
    this.#text = new Pieces();
    return text;
  }
}
