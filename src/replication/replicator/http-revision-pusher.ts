/**
 * Writes revisions to the remote target of a replication, for `HttpReplicationEndpoint`. Many go into one `_bulk_docs` with
 * `new_edits: false`. A document with large attachments gets a streamed request of its own, so that memory stays bounded.
 */

import { randomUUID } from 'node:crypto';
import { limits } from '../../core/config/config.ts';
import { isJsonObject } from '../../core/document/json/json-values.ts';
import { groupWithTombstonesLast } from '../../storage/database/admission/ends-of-sides.ts';
import {
  describeErrorResponse,
  isFirewallRefusal,
  isProxyWithoutRoute,
  type RemoteJsonResponse,
} from './error-responses.ts';
import type { RemoteDatabaseRequest, ReplicatorHttpClient } from './http-client.ts';
import { encodeDocumentIdForUrl } from './http-revision-fetcher.ts';
import {
  type AttachmentInTransit,
  DocumentTransferError,
  isPermanentDocumentError,
  isReplicationEndpointWideError,
  malformedResponseError,
  type ReplicationTargetWriteReport,
  type RevisionInTransit,
  readAttachmentCheckingLength,
} from './replication-endpoint.ts';
import { serializeRevisionInTransit } from './revision-json.ts';
import { ReplicationWriteFailureCollector } from './write-result-collector.ts';

/** A document whose attachments have at most this many bytes together is sent with others, its attachments as base64. */
const inlineBytesMax = 262_144;
/** The approximate size of one `_bulk_docs` request in bytes. */
const bulkBytesMax = 4_000_000;
/** As base64, larger attachments do not fit into a `_bulk_docs`. Their revision goes without its origin. */
const streamedBulkBytesMax = 0.7 * limits.attachedBodyBytesMax;

export class HttpRevisionPusher {
  /** PouchDB's server crashes on a multipart body, so it gets large attachments inline. */
  takesMultipart = true;
  /** Whether the target merges by field; see database/writing/foreign-origin.ts. */
  takesOrigins = false;
  /** CouchDB takes the tombstone of a side although it refuses the other side, so it gets such tombstones in a later request. */
  guardsTombstones = false;
  readonly #client: ReplicatorHttpClient;

  constructor(client: ReplicatorHttpClient) {
    this.#client = client;
  }

  async push(documents: readonly RevisionInTransit[], signal: AbortSignal): Promise<ReplicationTargetWriteReport> {
    const results = new ReplicationWriteFailureCollector();
    const rounds: RevisionInTransit[][] = [[], []];
    for (const group of groupWithTombstonesLast(documents))
      for (const document of group) {
        const waits = !this.guardsTombstones && document.deleted && !group[0]!.deleted;
        rounds[waits ? 1 : 0]!.push(document);
      }
    for (const round of rounds) await this.#pushRound(round, results, signal);
    return results.report(documents.length);
  }

  async #pushRound(
    documents: readonly RevisionInTransit[],
    results: ReplicationWriteFailureCollector,
    signal: AbortSignal,
  ): Promise<void> {
    const waiting: BulkRow[] = [];
    let bytes = 0;
    const flush = () => {
      bytes = 0;
      return this.#pushBulk(waiting.splice(0), results, signal);
    };
    for (const document of documents) {
      const attached = document.attachments.reduce((sum, one) => sum + sentLength(one), 0);
      // Inline, a content that a client of CouchDB sent compressed would lose its encoding and its digest.
      const isEncoded = this.takesMultipart && document.attachments.some((one) => one.gzip !== undefined);
      if (attached > inlineBytesMax || isEncoded) {
        // A tombstone may rely on a revision that waits.
        if (document.deleted) await flush();
        if (results.holdsBack(document)) continue;
        const needsBulk = this.takesOrigins && document.origin !== undefined && attached <= streamedBulkBytesMax;
        if (needsBulk) await this.#pushAloneWithOrigin(document, results, signal);
        else await this.#pushAlone(inObjectOrder(document), results, signal);
        continue;
      }
      const json = await results.unlessUnreadable(document, () => writeInline(document, signal));
      if (json === undefined) continue;
      waiting.push({ document, json });
      bytes += json.byteLength + (document.origin?.marks?.length ?? 0);
      if (bytes >= bulkBytesMax) await flush();
    }
    await flush();
  }

  /** Halves a request that is refused or fails as a whole, until the refused document is alone. */
  async #pushBulk(
    waiting: readonly BulkRow[],
    results: ReplicationWriteFailureCollector,
    signal: AbortSignal,
  ): Promise<void> {
    const rows = waiting.filter(({ document }) => !results.holdsBack(document));
    if (rows.length === 0) return;
    const body = bulkBody(rows, this.takesOrigins);
    const carries = body.byteLength > inlineBytesMax ? 'large' : undefined;
    const { document } = rows[0]!;
    try {
      const response = await this.#postBulk({ body, carries, signal });
      if (!isContentRefusal(response) || (response.status !== 413 && (await this.#refusesAll(signal)))) {
        this.#client.requireSuccess(response, 'writing documents');
        return readRows(response.body, rows, results);
      }
      if (rows.length === 1) return results.refuse(document, describeErrorResponse(response, writeAction));
    } catch (error) {
      if (!(error instanceof DocumentTransferError)) throw error;
      if (rows.length === 1) return results.fail(document, error.message);
    }
    const half = rows.length >> 1;
    await this.#pushBulk(rows.slice(0, half), results, signal);
    await this.#pushBulk(rows.slice(half), results, signal);
  }

  #postBulk(request: Pick<RemoteDatabaseRequest, 'body' | 'carries' | 'signal'>): Promise<RemoteJsonResponse> {
    return this.#client.json({ ...request, method: 'POST', path: '/_bulk_docs', findPassingRowError });
  }

  /** A target that refuses even an empty list of documents does not refuse because of their content. */
  async #refusesAll(signal: AbortSignal): Promise<boolean> {
    const response = await this.#postBulk({ body: bulkBody([], false), signal });
    return isContentRefusal(response);
  }

  /** A PUT has no place for an origin that earlier releases would ignore. */
  async #pushAloneWithOrigin(
    document: RevisionInTransit,
    results: ReplicationWriteFailureCollector,
    signal: AbortSignal,
  ): Promise<void> {
    async function* body(): AsyncIterable<Uint8Array> {
      yield bulkHead([{ document }], true);
      yield* inlineBody(document, signal);
      yield Buffer.from(']}');
    }
    const response = await results.unlessUnreadable(document, () => this.#postBulk({ body, carries: 'large', signal }));
    if (response === undefined) return;
    if (isContentRefusal(response)) return results.refuse(document, describeErrorResponse(response, writeAction));
    this.#client.requireSuccess(response, 'writing a document');
    readRows(response.body, [{ document }], results);
  }

  async #pushAlone(
    document: RevisionInTransit,
    results: ReplicationWriteFailureCollector,
    signal: AbortSignal,
  ): Promise<void> {
    const boundary = randomUUID();
    const isMultipart = this.takesMultipart;
    const response = await results.unlessUnreadable(document, () =>
      this.#client.json({
        method: 'PUT',
        path: `/${encodeDocumentIdForUrl(document.id)}?new_edits=false`,
        body: () => (isMultipart ? multipartBody(document, boundary, signal) : inlineBody(document, signal)),
        carries: 'large',
        headers: isMultipart ? multipartHeaders(document, boundary) : {},
        signal,
      }),
    );
    if (response === undefined) return;
    const error = isJsonObject(response.body) ? response.body.error : undefined;
    const wasRefused = response.status !== 401 && typeof error === 'string' && isPermanentDocumentError(error);
    if (isContentRefusal(response) || wasRefused)
      results.refuse(document, describeErrorResponse(response, writeAction));
    else if (isProxyWithoutRoute(response)) results.fail(document, describeErrorResponse(response, writeAction));
    else this.#client.requireSuccess(response, 'writing a document');
  }
}

interface BulkRow {
  readonly document: RevisionInTransit;
  readonly json: Buffer;
}

const writeAction = 'writing the document';

/** Whether a target refuses a request because of its content. */
function isContentRefusal(response: RemoteJsonResponse): boolean {
  return [400, 413, 422].includes(response.status) || isFirewallRefusal(response);
}

/** A target that reads JSON into objects sees names such as `10` first, and expects the parts in that order. */
function inObjectOrder(document: RevisionInTransit): RevisionInTransit {
  const byName = Object.fromEntries(document.attachments.map((one) => [one.name, one]));
  return { ...document, attachments: Object.values(byName) };
}

function bulkHead(rows: readonly Pick<BulkRow, 'document'>[], withOrigins: boolean): Buffer {
  const origins = withOrigins ? `"origins":${JSON.stringify(rows.map(({ document }) => document.origin))},` : '';
  return Buffer.from(`{"new_edits":false,${origins}"docs":[`);
}

function bulkBody(rows: readonly BulkRow[], withOrigins: boolean): Buffer {
  const parts = [bulkHead(rows, withOrigins)];
  for (const [index, { json }] of rows.entries()) {
    if (index > 0) parts.push(Buffer.from(','));
    parts.push(json);
  }
  parts.push(Buffer.from(']}'));
  return Buffer.concat(parts);
}

function findPassingRowError(body: unknown): unknown {
  if (!Array.isArray(body)) return undefined;
  return body.find((row) => isJsonObject(row) && isReplicationEndpointWideError(String(row.error)));
}

function readRows(
  body: unknown,
  sent: readonly Pick<BulkRow, 'document'>[],
  results: ReplicationWriteFailureCollector,
): void {
  if (!Array.isArray(body)) throw malformedResponseError('_bulk_docs is not answered by an array');
  for (const row of body) {
    if (!isJsonObject(row) || row.error === undefined || row.error === null) continue;
    const error = String(row.error);
    const reason = `${error}: ${String(row.reason)}`.slice(0, 500);
    // A row need not name its revision. Then it means all sent revisions of the document.
    const matching = sent.filter(
      ({ document }) => document.id === row.id && (row.rev === undefined || row.rev === document.revision),
    );
    if (matching.length === 0) throw malformedResponseError(`_bulk_docs could not write something: ${reason}`);
    for (const { document } of matching) results.rowFailed(document, error, reason);
  }
  results.requireSomeSuccess(sent.map(({ document }) => document));
}

async function writeInline(document: RevisionInTransit, signal: AbortSignal): Promise<Buffer> {
  const contents = new Map<string, string>();
  for (const attachment of document.attachments) {
    const chunks: Uint8Array[] = [];
    for await (const chunk of readAttachmentCheckingLength(attachment, signal)) chunks.push(chunk);
    contents.set(attachment.name, Buffer.concat(chunks).toString('base64'));
  }
  return serializeRevisionInTransit(document, (one) => ({
    content_type: one.contentType,
    revpos: one.revpos,
    data: contents.get(one.name),
  }));
}

/** A JSON document whose attachments are encoded as base64 while they are sent. */
async function* inlineBody(document: RevisionInTransit, signal: AbortSignal): AsyncIterable<Uint8Array> {
  const marker = randomUUID();
  const json = serializeRevisionInTransit(document, (one) => ({
    content_type: one.contentType,
    revpos: one.revpos,
    data: `${marker}${document.attachments.indexOf(one)}`,
  })).toString('utf8');
  let offset = 0;
  for (const [index, attachment] of document.attachments.entries()) {
    const at = json.indexOf(`"${marker}${index}"`) + 1;
    yield Buffer.from(json.slice(offset, at));
    yield* base64Chunks(readAttachmentCheckingLength(attachment, signal));
    offset = at + marker.length + String(index).length;
  }
  yield Buffer.from(json.slice(offset));
}

async function* base64Chunks(content: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  let rest = Buffer.alloc(0);
  for await (const chunk of content) {
    const bytes = Buffer.concat([rest, chunk]);
    // Three bytes become four characters. A cut anywhere else would put padding into the middle.
    const alignedLength = bytes.byteLength - (bytes.byteLength % 3);
    yield Buffer.from(bytes.subarray(0, alignedLength).toString('base64'), 'latin1');
    rest = bytes.subarray(alignedLength);
  }
  yield Buffer.from(rest.toString('base64'), 'latin1');
}

function multipartHead(document: RevisionInTransit, boundary: string): Buffer {
  const json = serializeRevisionInTransit(document, (one) => ({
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

function multipartHeaders(document: RevisionInTransit, boundary: string): Readonly<Record<string, string>> {
  return {
    'content-type': `multipart/related;boundary="${boundary}"`,
    'content-length': String(multipartLength(document, boundary)),
  };
}

function multipartLength(document: RevisionInTransit, boundary: string): number {
  const parts = document.attachments.reduce((sum, one) => sum + partHead(boundary).byteLength + sentLength(one), 0);
  return multipartHead(document, boundary).byteLength + parts + `\r\n--${boundary}--`.length;
}

/** The document first, then the content of each attachment in the order of `_attachments`. */
async function* multipartBody(
  document: RevisionInTransit,
  boundary: string,
  signal: AbortSignal,
): AsyncIterable<Uint8Array> {
  yield multipartHead(document, boundary);
  for (const attachment of document.attachments) {
    yield partHead(boundary);
    const { gzip, name } = attachment;
    yield* readAttachmentCheckingLength(gzip === undefined ? attachment : { name, ...gzip }, signal);
  }
  yield Buffer.from(`\r\n--${boundary}--`);
}

function sentLength({ gzip, length = 0 }: AttachmentInTransit): number {
  return gzip?.length ?? length;
}
