/**
 * Writes revisions to a remote target with `new_edits: false`. Many go into one `_bulk_docs`. A document with large
 * attachments gets a PUT of its own with a streamed body, so that memory does not grow with the attachments.
 */

import { randomUUID } from 'node:crypto';
import { isJsonObject } from '../document/json/json-values.ts';
import {
  badReply,
  checkedContent,
  isRefusal,
  type TransferAttachment,
  type TransferDocument,
  type WriteReport,
} from './endpoint.ts';
import { type HttpClient, whatWasSaid } from './http-client.ts';
import { encodeDocumentId } from './http-fetch.ts';
import { writeTransferDocument } from './transfer-document.ts';
import { WriteTally } from './write-tally.ts';

/** A document whose attachments have at most this many bytes together is sent with others, its attachments as base64. */
const inlineBytesMax = 262_144;
/** The approximate size of one `_bulk_docs` request in bytes. */
const bulkBytesMax = 4_000_000;

export class HttpPusher {
  /** PouchDB's server crashes on a multipart body, so it gets large attachments inline. */
  takesMultipart = true;
  readonly #client: HttpClient;

  constructor(client: HttpClient) {
    this.#client = client;
  }

  async push(documents: readonly TransferDocument[], signal: AbortSignal): Promise<WriteReport> {
    const tally = new WriteTally();
    let waiting: BulkRow[] = [];
    let bytes = 0;
    for (const document of documents) {
      const attached = document.attachments.reduce((sum, one) => sum + sentLength(one), 0);
      // Inline, a content that a client of CouchDB sent compressed would lose its encoding and its digest.
      const isEncoded = this.takesMultipart && document.attachments.some((one) => one.gzip !== undefined);
      if (attached > inlineBytesMax || isEncoded) {
        await this.#pushAlone(inObjectOrder(document), tally, signal);
        continue;
      }
      const json = await tally.unlessUnreadable(document, () => writeInline(document, signal));
      if (json === undefined) continue;
      waiting.push({ document, json });
      bytes += json.byteLength;
      if (bytes < bulkBytesMax) continue;
      await this.#pushBulk(waiting, tally, signal);
      waiting = [];
      bytes = 0;
    }
    if (waiting.length > 0) await this.#pushBulk(waiting, tally, signal);
    return tally.report(documents.length);
  }

  /** Halves a request that is refused as a whole, until the refused document is alone. */
  async #pushBulk(rows: readonly BulkRow[], tally: WriteTally, signal: AbortSignal): Promise<void> {
    const body = bulkBody(rows.map((row) => row.json));
    const reply = await this.#client.json({ method: 'POST', path: '/_bulk_docs', body, signal });
    if (!refusesContent.has(reply.status) || (reply.status !== 413 && (await this.#refusesAll(signal)))) {
      this.#client.requireSuccess(reply, 'writing documents');
      readRows(reply.body, rows, tally);
    } else if (rows.length === 1) {
      tally.refuse(rows[0]!.document, whatWasSaid(reply, writingOne));
    } else {
      const half = rows.length >> 1;
      await this.#pushBulk(rows.slice(0, half), tally, signal);
      await this.#pushBulk(rows.slice(half), tally, signal);
    }
  }

  /** A target that refuses even an empty list of documents does not refuse because of their content. */
  async #refusesAll(signal: AbortSignal): Promise<boolean> {
    const body = bulkBody([]);
    const reply = await this.#client.json({ method: 'POST', path: '/_bulk_docs', body, signal });
    return refusesContent.has(reply.status);
  }

  async #pushAlone(document: TransferDocument, tally: WriteTally, signal: AbortSignal): Promise<void> {
    const boundary = randomUUID();
    const isMultipart = this.takesMultipart;
    const reply = await tally.unlessUnreadable(document, () =>
      this.#client.json({
        method: 'PUT',
        path: `/${encodeDocumentId(document.id)}?new_edits=false`,
        body: isMultipart ? multipartBody(document, boundary, signal) : inlineBody(document, signal),
        headers: isMultipart ? multipartHeaders(document, boundary) : {},
        signal,
      }),
    );
    if (reply === undefined) return;
    const error = isJsonObject(reply.body) ? reply.body.error : undefined;
    const wasRefused = reply.status !== 401 && typeof error === 'string' && isRefusal(error);
    if (refusesContent.has(reply.status) || wasRefused) tally.refuse(document, whatWasSaid(reply, writingOne));
    else if (reply.status === 500) tally.fail(document, whatWasSaid(reply, writingOne));
    else this.#client.requireSuccess(reply, 'writing a document');
  }
}

interface BulkRow {
  readonly document: TransferDocument;
  readonly json: Buffer;
}

const writingOne = 'writing the document';

/** Statuses by which a target refuses a request because of its content. */
const refusesContent: ReadonlySet<number> = new Set([400, 413, 422]);

/** A target that reads JSON into objects sees names such as `10` first, and expects the parts in that order. */
function inObjectOrder(document: TransferDocument): TransferDocument {
  const byName = Object.fromEntries(document.attachments.map((one) => [one.name, one]));
  return { ...document, attachments: Object.values(byName) };
}

function bulkBody(documents: readonly Buffer[]): Buffer {
  const parts: Buffer[] = [Buffer.from('{"new_edits":false,"docs":[')];
  for (const [index, document] of documents.entries()) {
    if (index > 0) parts.push(Buffer.from(','));
    parts.push(document);
  }
  parts.push(Buffer.from(']}'));
  return Buffer.concat(parts);
}

function readRows(body: unknown, sent: readonly BulkRow[], tally: WriteTally): void {
  if (!Array.isArray(body)) throw badReply('_bulk_docs is not answered by an array');
  for (const row of body) {
    if (!isJsonObject(row) || row.error === undefined || row.error === null) continue;
    const error = String(row.error);
    const reason = `${error}: ${String(row.reason)}`.slice(0, 500);
    // A row need not name its revision. Then it means all sent revisions of the document.
    const meant = sent.filter(
      ({ document }) => document.id === row.id && (row.rev === undefined || row.rev === document.revision),
    );
    if (meant.length === 0) throw badReply(`_bulk_docs could not write something: ${reason}`);
    for (const { document } of meant) tally.rowFailed(document, error, reason);
  }
  tally.requireSomeSuccess(sent.length);
}

async function writeInline(document: TransferDocument, signal: AbortSignal): Promise<Buffer> {
  const contents = new Map<string, string>();
  for (const attachment of document.attachments) {
    const chunks: Uint8Array[] = [];
    for await (const chunk of checkedContent(attachment, signal)) chunks.push(chunk);
    contents.set(attachment.name, Buffer.concat(chunks).toString('base64'));
  }
  return writeTransferDocument(document, (one) => ({
    content_type: one.contentType,
    revpos: one.revpos,
    data: contents.get(one.name),
  }));
}

/** A JSON document whose attachments are encoded as base64 while they are sent. */
async function* inlineBody(document: TransferDocument, signal: AbortSignal): AsyncIterable<Uint8Array> {
  const marker = randomUUID();
  const json = writeTransferDocument(document, (one) => ({
    content_type: one.contentType,
    revpos: one.revpos,
    data: `${marker}${document.attachments.indexOf(one)}`,
  })).toString('utf8');
  let place = 0;
  for (const [index, attachment] of document.attachments.entries()) {
    const at = json.indexOf(`"${marker}${index}"`) + 1;
    yield Buffer.from(json.slice(place, at));
    yield* base64Chunks(checkedContent(attachment, signal));
    place = at + marker.length + String(index).length;
  }
  yield Buffer.from(json.slice(place));
}

async function* base64Chunks(content: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  let rest = Buffer.alloc(0);
  for await (const chunk of content) {
    const bytes = Buffer.concat([rest, chunk]);
    // Three bytes become four characters. A cut anywhere else would put padding into the middle.
    const whole = bytes.byteLength - (bytes.byteLength % 3);
    yield Buffer.from(bytes.subarray(0, whole).toString('base64'), 'latin1');
    rest = bytes.subarray(whole);
  }
  yield Buffer.from(rest.toString('base64'), 'latin1');
}

function multipartHead(document: TransferDocument, boundary: string): Buffer {
  const json = writeTransferDocument(document, (one) => ({
    content_type: one.contentType,
    revpos: one.revpos,
    follows: true,
    ...(one.gzip === undefined
      ? { length: one.length }
      : { encoding: 'gzip', encoded_length: one.gzip.length, digest: one.digest }),
  }));
  return Buffer.concat([Buffer.from(`--${boundary}\r\nContent-Type: application/json\r\n\r\n`), json]);
}

function partHead(boundary: string): Buffer {
  return Buffer.from(`\r\n--${boundary}\r\n\r\n`);
}

function multipartHeaders(document: TransferDocument, boundary: string): Readonly<Record<string, string>> {
  return {
    'content-type': `multipart/related;boundary="${boundary}"`,
    'content-length': String(multipartLength(document, boundary)),
  };
}

function multipartLength(document: TransferDocument, boundary: string): number {
  const parts = document.attachments.reduce((sum, one) => sum + partHead(boundary).byteLength + sentLength(one), 0);
  return multipartHead(document, boundary).byteLength + parts + `\r\n--${boundary}--`.length;
}

/** The document first, then the content of each attachment in the order of `_attachments`. */
async function* multipartBody(
  document: TransferDocument,
  boundary: string,
  signal: AbortSignal,
): AsyncIterable<Uint8Array> {
  yield multipartHead(document, boundary);
  for (const attachment of document.attachments) {
    yield partHead(boundary);
    const { gzip, name } = attachment;
    yield* checkedContent(gzip === undefined ? attachment : { name, ...gzip }, signal);
  }
  yield Buffer.from(`\r\n--${boundary}--`);
}

function sentLength({ gzip, length = 0 }: TransferAttachment): number {
  return gzip?.length ?? length;
}
