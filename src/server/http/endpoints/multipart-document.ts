/**
 * Reads a `multipart/related` upload for the HTTP handlers of `PUT /{db}/{doc}` and `_restore`: the document's JSON,
 * then the content of every attachment that it says `follows`, each streamed into the blob store. A part names its
 * attachment in Content-Disposition, or comes in the document's order.
 *
 * Contents that CouchDB has compressed arrive compressed, as do those that its clients uploaded with `Content-Encoding: gzip`.
 * They are stored decompressed; lengths and digests in the document describe the bytes as sent.
 */

import type { AttachmentInput } from '../../../core/document/document.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { failure } from '../../../core/errors/errors.ts';
import { BoundedTaskGroup } from '../../../core/runtime/bounded-concurrency.ts';
import { Md5AndLengthStream } from '../../../core/runtime/gzip-content.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { BlobReference } from '../../../storage/database/model.ts';
import type { IncomingDocument } from '../../operations/incoming-document.ts';
import { requireJsonObject } from '../../operations/json-arguments.ts';
import {
  concurrentAttachmentBytesMax,
  isNewEditsFalseRequest,
  type MultipartAttachmentBlobs,
  reserveAttachmentQuota,
  storeAttachmentBlob,
} from '../documents/document-input.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { documentBodyDepthMax, parseJsonBody } from '../exchange/json-body.ts';
import {
  bodyTooLargeError,
  collectBodyChunks,
  GrowingBuffer,
  gunzipAttachment,
  gunzipMemoryBytes,
  streamRequestBody,
} from '../exchange/request-body.ts';
import { type MultipartPart, parseMultipartBoundary, readMultipart } from '../input/multipart-reader.ts';

/** A whole body may be as long as this many attachments of the largest size. */
const largestAttachmentsPerBody = 4;
/** A larger part goes to the disk as it arrives. */
const readAheadBytesMax = 262_144;

type FollowingAttachment = Extract<AttachmentInput, { kind: 'follows' }>;

/**
 * @param admit parses the document and decides whether it may be written, before any content is stored
 * @throws TercetError `bad_request`, `too_large` and what `admit` throws
 */
export async function readMultipartDocument<Admitted extends { readonly incoming: IncomingDocument }>(
  exchange: HttpExchange,
  database: Database,
  admit: (value: JsonObject) => Promise<Admitted>,
): Promise<{ readonly admitted: Admitted; readonly contents: MultipartAttachmentBlobs }> {
  const { attachmentBytesMax } = exchange.contentLimits;
  const boundary = parseMultipartBoundary(exchange.header('content-type') ?? '');
  const body = streamRequestBody(exchange, attachmentBytesMax * largestAttachmentsPerBody)[Symbol.asyncIterator]();
  const contents = new Map<string, BlobReference>();
  let admitted: Admitted | undefined;
  let waiting: FollowingAttachment[] = [];
  const storing = new BoundedTaskGroup(concurrentAttachmentBytesMax);
  try {
    for await (const part of readMultipart(keptOpen(body), boundary)) {
      if (admitted === undefined) {
        admitted = await admit(await readDocumentPart(exchange, part));
        await reserveAttachmentQuota(exchange, database, admitted.incoming);
        waiting = admitted.incoming.parsed.attachments.filter((input) => input.kind === 'follows');
        continue;
      }
      const input = takeFollowing(waiting, part);
      if (input === undefined) throw failure('bad_request', 'The multipart body has a part that no attachment names.');
      const store = async (content: AsyncIterable<Uint8Array>) => {
        contents.set(input.name, await storePart(exchange, database, { ...part, content }, input));
      };
      const { bytes, content, isComplete } = await readAhead(part.content);
      if (isComplete) await storing.begin(isGzip(part, input) ? gunzipMemoryBytes : bytes, () => store(content));
      else await store(content);
    }
    await storing.allDone();
  } catch (refusal) {
    if (isNewEditsFalseRequest(exchange)) await skipRest(body);
    throw refusal;
  } finally {
    await body.return?.();
    await storing.allDone();
  }
  if (admitted === undefined) throw failure('bad_request', 'The multipart body has no document.');
  return { admitted, contents };
}

/** An iterable that leaves the body open, so that its rest can still be read after the parts. */
function keptOpen(body: AsyncIterator<Uint8Array>): AsyncIterable<Uint8Array> {
  return { [Symbol.asyncIterator]: () => ({ next: () => body.next() }) };
}

/**
 * Reads the rest of a refused body. CouchDB's replicator reads an answer only after it has sent everything. If it were cut off
 * earlier, it would not learn of the refusal, and would send the document again and again.
 */
async function skipRest(body: AsyncIterator<Uint8Array>): Promise<void> {
  try {
    while ((await body.next()).done !== true);
  } catch {
    // The refusal is sent even if the rest of the body cannot be read.
  }
}

async function readDocumentPart(exchange: HttpExchange, part: MultipartPart): Promise<JsonObject> {
  const { requestBodyBytesMax } = exchange.services.http.limits;
  const tooLong = () => bodyTooLargeError('requestBodyBytesMax', requestBodyBytesMax);
  const bytes = await collectBodyChunks(exchange, part.content, requestBodyBytesMax, tooLong);
  const value = await parseJsonBody(exchange, bytes, { depthMin: documentBodyDepthMax });
  return requireJsonObject(value, 'Document must be a JSON object');
}

interface ReadAhead {
  readonly content: AsyncIterable<Uint8Array>;
  /** Bytes of the part that are in memory. */
  readonly bytes: number;
  /** Whether the part was read to its end. */
  readonly isComplete: boolean;
}

/** Reads a small part into memory, so that it is stored while the next parts arrive. */
async function readAhead(part: AsyncIterable<Uint8Array>): Promise<ReadAhead> {
  const rest = part[Symbol.asyncIterator]();
  const buffered = new GrowingBuffer();
  while (buffered.length <= readAheadBytesMax) {
    const next = await rest.next();
    if (next.done === true) return { content: concatContent(buffered), bytes: buffered.length, isComplete: true };
    buffered.add(Buffer.from(next.value));
  }
  return {
    content: concatContent(buffered, { [Symbol.asyncIterator]: () => rest }),
    bytes: buffered.length,
    isComplete: false,
  };
}

async function* concatContent(buffered: GrowingBuffer, rest?: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  if (buffered.length > 0) yield buffered.toBuffer();
  if (rest !== undefined) yield* rest;
}

/** Finds the attachment that a part belongs to, and removes it from the list. */
function takeFollowing(waiting: FollowingAttachment[], part: MultipartPart): FollowingAttachment | undefined {
  for (const name of possibleNames(part.headers.get('content-disposition'))) {
    const index = waiting.findIndex((input) => input.name === name);
    if (index >= 0) return waiting.splice(index, 1)[0];
  }
  return waiting.shift();
}

/** CouchDB writes names between quotes without escapes, even quotes and backslashes. Other clients escape or encode them. */
function* possibleNames(disposition = ''): Iterable<string> {
  const asWritten = /;\s*filename="(.*)"/is.exec(disposition)?.[1];
  if (asWritten !== undefined) yield asWritten;
  const match = /;\s*filename=(?:"((?:[^"\\]|\\.)*)"|([^\s;]+))/i.exec(disposition);
  const name = match?.[1]?.replace(/\\(.)/g, '$1') ?? match?.[2];
  if (name === undefined) return;
  yield name;
  yield decodedName(name);
}

function decodedName(name: string): string {
  try {
    return decodeURIComponent(name);
  } catch {
    return name; // Its percent signs are those of the name itself.
  }
}

function isGzip({ headers }: MultipartPart, { encoding }: FollowingAttachment): boolean {
  return encoding === 'gzip' || headers.get('content-encoding') === 'gzip';
}

async function storePart(
  exchange: HttpExchange,
  database: Database,
  part: MultipartPart,
  input: FollowingAttachment,
): Promise<BlobReference> {
  const compressed = isGzip(part, input) ? new Md5AndLengthStream(part.content) : undefined;
  const content = compressed === undefined ? part.content : gunzipAttachment(exchange, compressed);
  const blob = await storeAttachmentBlob(exchange, database, content);
  const name = JSON.stringify(input.name);
  // For content that a client compressed, CouchDB knows only the length of the compressed bytes.
  if (input.length !== undefined && ![blob.length, compressed?.length].includes(input.length)) {
    throw failure('bad_request', `Attachment ${name} is not as long as its document says.`);
  }
  if (input.digest?.startsWith('md5-') && ![blob.digest, compressed?.digest()].includes(input.digest)) {
    throw failure('bad_request', `Attachment ${name} does not have the digest its document says.`);
  }
  return blob;
}
