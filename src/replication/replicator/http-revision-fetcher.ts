/**
 * Fetches revisions from the remote source of a replication, for `HttpReplicationEndpoint`: by `_bulk_get`, in chunks
 * that adapt to the size of the documents, or by one GET for each document when the source has no `_bulk_get`.
 */

import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import { toRevisionsByDocument } from './document-retries.ts';
import {
  describeErrorResponse,
  isDatabaseErrorBody,
  isFirewallRefusal,
  isProxyWithoutRoute,
  type RemoteJsonResponse,
} from './error-responses.ts';
import { type ReplicatorHttpClient, ResponseTooLargeError } from './http-client.ts';
import {
  AttachmentReadError,
  DocumentTransferError,
  type FetchedRevisionsChunk,
  isPermanentDocumentError,
  isReplicationEndpointWideError,
  malformedResponseError,
  type RevisionInTransit,
  type RevisionSkippedByReplication,
  type RevisionsByDocumentId,
} from './replication-endpoint.ts';
import { parseFetchedRevisions, type SourceAttachmentStreamOpener } from './revision-json.ts';

/** The size that one chunk should have, in bytes of documents. */
const chunkBytesWanted = 2_000_000;
const chunkRevisionsFirst = 200;
const chunkRevisionsMax = 2_000;
/** The number of GETs at the same time to a source without `_bulk_get`. */
const getsAtOnceMax = 8;
/** A source that can read none of more revisions has a problem itself. A few may be just the bad ones that a target still lacks. */
const unreadableRevisionsMax = 100;

const bulkGetUnsupportedStatuses: ReadonlySet<number> = new Set([404, 405, 400, 501]);

type WantedRevision = { readonly id: string; readonly rev: string };

export class HttpRevisionFetcher {
  /** Whether the source merges by field; see database/writing/foreign-origin.ts. */
  givesOrigins = false;
  readonly #client: ReplicatorHttpClient;
  #revisionsPerChunk = chunkRevisionsFirst;
  #hasBulkGet = true;

  constructor(client: ReplicatorHttpClient) {
    this.#client = client;
  }

  async *fetch(wanted: RevisionsByDocumentId, signal: AbortSignal): AsyncIterable<FetchedRevisionsChunk> {
    const pairs = [...wanted].flatMap(([id, revisions]) => revisions.map((rev) => ({ id, rev })));
    let offset = 0;
    while (offset < pairs.length) {
      const chunk = pairs.slice(offset, offset + this.#revisionsPerChunk);
      const fetched = await this.#fetchChunk(chunk, signal);
      if (fetched === 'too_large') {
        this.#revisionsPerChunk = Math.max(1, Math.floor(chunk.length / 4));
        continue;
      }
      if (hasOnlyFailures(fetched) && fetched.failed.length > unreadableRevisionsMax)
        throw malformedResponseError(fetched.failed[0]!.reason);
      offset += chunk.length;
      this.#revisionsPerChunk = nextChunkSize(fetched.documents, this.#revisionsPerChunk);
      yield fetched;
    }
  }

  async #fetchChunk(
    chunk: readonly WantedRevision[],
    signal: AbortSignal,
  ): Promise<FetchedRevisionsChunk | 'too_large'> {
    if (!this.#hasBulkGet) return this.#getEach(chunk, signal);
    try {
      const fetched = await this.#bulkGet(chunk, signal);
      if (fetched !== undefined) return fetched;
    } catch (error) {
      // One document may have caused the failure, so the documents are then read one by one.
      if (error instanceof DocumentTransferError) return this.#getEach(chunk, signal);
      if (!(error instanceof ResponseTooLargeError)) throw error;
      return chunk.length > 1 ? 'too_large' : { ...emptyChunk, refused: chunk.map(skippedBecause(error.message)) };
    }
    return this.#getEach(chunk, signal);
  }

  async #bulkGet(
    chunk: readonly WantedRevision[],
    signal: AbortSignal,
  ): Promise<FetchedRevisionsChunk | 'too_large' | undefined> {
    const response = await this.#client.json({
      method: 'POST',
      path: `/_bulk_get?revs=true&latest=true&attachments=false&att_encoding_info=true${this.givesOrigins ? '&origins=true' : ''}`,
      body: Buffer.from(JSON.stringify({ docs: chunk })),
      signal,
      // A GET would bring the revisions without their origins.
      carries: this.givesOrigins ? undefined : 'documents',
      findPassingRowError,
    });
    if (response.status === 413 && chunk.length > 1) return 'too_large';
    this.#hasBulkGet = this.givesOrigins || !bulkGetUnsupportedStatuses.has(response.status);
    if (!this.#hasBulkGet || (isFirewallRefusal(response) && !this.givesOrigins)) return undefined;
    this.#client.requireSuccess(response, 'reading documents');
    const fetched = readBulkGet(response.body, this.#openAttachment);
    // CouchDB fails all rows of a request over one document that it cannot read.
    return hasOnlyFailures(fetched) && !this.givesOrigins ? undefined : fetched;
  }

  async #getEach(chunk: readonly WantedRevision[], signal: AbortSignal): Promise<FetchedRevisionsChunk> {
    const chunks: FetchedRevisionsChunk[] = [];
    const groups = [...toRevisionsByDocument(chunk.map(({ id, rev }) => ({ id, revision: rev })))];
    for (let at = 0; at < groups.length; at += getsAtOnceMax) {
      const some = groups.slice(at, at + getsAtOnceMax);
      chunks.push(...(await Promise.all(some.map(([id, revs]) => this.#openRevisions(id, revs, signal)))));
    }
    const fetched = {
      documents: chunks.flatMap((one) => one.documents),
      refused: chunks.flatMap((one) => one.refused),
      failed: chunks.flatMap((one) => one.failed),
    };
    if (hasOnlyFailures(fetched))
      this.#client.requireSuccess(await this.#client.json({ method: 'GET', path: '', signal }), 'opening the database');
    return fetched;
  }

  async #openRevisions(id: string, revisions: readonly string[], signal: AbortSignal): Promise<FetchedRevisionsChunk> {
    const path = openRevisionsPath(id, revisions);
    const wanted = revisions.map((rev) => ({ id, rev }));
    let response: RemoteJsonResponse;
    try {
      response = await this.#client.json({ method: 'GET', path, signal, carries: 'documents' });
    } catch (error) {
      if (!(error instanceof DocumentTransferError)) throw error;
      return { ...emptyChunk, failed: wanted.map(skippedBecause(error.message)) };
    }
    if (isGone(response)) return emptyChunk;
    const skipped = () => wanted.map(skippedBecause(describeErrorResponse(response, 'reading the document')));
    if (isDocumentRefusal(response)) return { ...emptyChunk, refused: skipped() };
    if (isProxyWithoutRoute(response)) return { ...emptyChunk, failed: skipped() };
    this.#client.requireSuccess(response, 'reading a document');
    if (!Array.isArray(response.body)) throw malformedResponseError('open_revs is not answered by an array');
    const found = response.body.filter((row) => isJsonObject(row) && row.ok !== undefined);
    return parseFetchedRevisions(found, this.#openAttachment);
  }

  readonly #openAttachment: SourceAttachmentStreamOpener = ({ id, revision, name, form }, signal) => {
    const path = `/${encodeDocumentIdForUrl(id)}/${name.split('/').map(encodeSegment).join('/')}?rev=${revision}`;
    const request = { method: 'GET', path, signal, carries: 'large' } as const;
    const encoding = form === 'gzip' ? form : 'identity';
    return this.#client.stream(request, { encoding, refuse: (response) => this.#refuse(name, response) });
  };

  #refuse(name: string, response: RemoteJsonResponse): never {
    const action = `reading attachment ${name}`;
    if (!isGone(response) && !isDocumentRefusal(response) && !isProxyWithoutRoute(response))
      this.#client.requireSuccess(response, action);
    throw new AttachmentReadError(describeErrorResponse(response, action));
  }
}

/** The 404 of a proxy says nothing about a document. */
function isGone({ status, body }: RemoteJsonResponse): boolean {
  return (status === 404 || status === 410) && isDatabaseErrorBody(body);
}

/** Whether a source refuses a request because of the document that it names. */
function isDocumentRefusal(response: RemoteJsonResponse): boolean {
  return [400, 406, 413, 414, 416, 422].includes(response.status) || isFirewallRefusal(response);
}

const emptyChunk: FetchedRevisionsChunk = { documents: [], refused: [], failed: [] };

function skippedBecause(reason: string): (wanted: WantedRevision) => RevisionSkippedByReplication {
  return ({ id, rev }) => ({ id, revision: rev, reason });
}

function openRevisionsPath(id: string, revisions: readonly string[]): string {
  const openRevs = encodeURIComponent(JSON.stringify(revisions));
  return `/${encodeDocumentIdForUrl(id)}?open_revs=${openRevs}&revs=true&latest=true&att_encoding_info=true`;
}

function hasOnlyFailures({ documents, failed }: FetchedRevisionsChunk): boolean {
  return documents.length === 0 && failed.length > 1;
}

/** A document's id as a path segment. The slash of `_design/` and `_local/` stays. */
export function encodeDocumentIdForUrl(id: string): string {
  const special = /^_(design|local)\//.exec(id)?.[0] ?? '';
  return special + encodeSegment(id.slice(special.length));
}

/** Encodes dots in a name of dots alone, because a proxy could take `..` for the parent path. */
function encodeSegment(text: string): string {
  return /^\.+$/.test(text) ? text.replaceAll('.', '%2E') : encodeURIComponent(text);
}

/** The size doubles at most, so that after a batch of small documents a thousand large ones are not requested at once. */
function nextChunkSize(documents: readonly RevisionInTransit[], current: number): number {
  if (documents.length === 0) return current;
  const bytes = documents.reduce(
    (sum, { body, origin, path }) => sum + body.byteLength + (origin?.marks?.length ?? 0) + path.ids.length * 34 + 200,
    0,
  );
  const fitting = Math.floor(chunkBytesWanted / (bytes / documents.length));
  return Math.max(1, Math.min(fitting, current * 2, chunkRevisionsMax));
}

function findPassingRowError(body: unknown): unknown {
  const results = isJsonObject(body) && Array.isArray(body.results) ? body.results : [];
  return results
    .flatMap((result) => (isJsonObject(result) && Array.isArray(result.docs) ? result.docs : []))
    .map((row) => (isJsonObject(row) ? row.error : undefined))
    .find((row) => isJsonObject(row) && row.error !== 'not_found' && isReplicationEndpointWideError(String(row.error)));
}

function readBulkGet(body: unknown, openAttachment: SourceAttachmentStreamOpener): FetchedRevisionsChunk {
  if (!isJsonObject(body) || !Array.isArray(body.results))
    throw malformedResponseError('_bulk_get is answered without results');
  const found: JsonObject[] = [];
  const refused: RevisionSkippedByReplication[] = [];
  const failed: RevisionSkippedByReplication[] = [];
  for (const result of body.results) {
    if (!isJsonObject(result) || !Array.isArray(result.docs))
      throw malformedResponseError('_bulk_get is answered by a malformed result');
    for (const row of result.docs) {
      if (!isJsonObject(row)) throw malformedResponseError('_bulk_get is answered by a malformed row');
      if (row.ok !== undefined) found.push(row);
      else readErrorRow(result.id, row.error, { refused, failed });
    }
  }
  const read = parseFetchedRevisions(found, openAttachment);
  return { ...read, refused: [...read.refused, ...refused], failed };
}

/** Sorts an error of `_bulk_get` into the lists. A revision that is gone since the feed named it goes into neither. */
function readErrorRow(
  id: unknown,
  error: unknown,
  lists: { readonly refused: RevisionSkippedByReplication[]; readonly failed: RevisionSkippedByReplication[] },
): void {
  const { error: code, rev, reason } = isJsonObject(error) ? error : {};
  if (code === 'not_found' || code === 'missing' || code === undefined) return;
  const message = `reading the document was answered ${String(code)}, ${String(reason)}`.slice(0, 500);
  const isNamed = typeof id === 'string' && typeof rev === 'string';
  if (!isNamed || typeof code !== 'string') throw malformedResponseError(message);
  (isPermanentDocumentError(code) ? lists.refused : lists.failed).push({ id, revision: rev, reason: message });
}
