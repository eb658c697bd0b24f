/**
 * Fetches revisions from a remote source: by `_bulk_get`, in chunks that adapt to the size of the documents, or by one
 * GET for each document when the source has no `_bulk_get`.
 */

import { isJsonObject } from '../document/json/json-values.ts';
import {
  badReply,
  ContentFault,
  type FetchedChunk,
  isRefusal,
  isTroubleOfTheEnd,
  type Refusal,
  type TransferDocument,
  type WantedRevisions,
} from './endpoint.ts';
import { type HttpClient, type JsonReply, ReplyTooLarge, whatWasSaid } from './http-client.ts';
import { type OpenAttachment, readTransferDocuments } from './transfer-document.ts';

/** The size that one chunk should have, in bytes of documents. */
const chunkBytesWanted = 2_000_000;
const chunkRevisionsFirst = 200;
const chunkRevisionsMax = 2_000;
/** The number of GETs at the same time to a source without `_bulk_get`. */
const getsAtOnceMax = 8;

/** Statuses of sources that do not know `_bulk_get`. */
const bulkGetMissing: ReadonlySet<number> = new Set([404, 405, 400, 501]);

type Wanted = { readonly id: string; readonly rev: string };

export class HttpFetcher {
  readonly #client: HttpClient;
  #revisionsPerChunk = chunkRevisionsFirst;
  #hasBulkGet = true;

  constructor(client: HttpClient) {
    this.#client = client;
  }

  async *fetch(wanted: WantedRevisions, signal: AbortSignal): AsyncIterable<FetchedChunk> {
    const pairs = [...wanted].flatMap(([id, revisions]) => revisions.map((rev) => ({ id, rev })));
    let place = 0;
    while (place < pairs.length) {
      const chunk = pairs.slice(place, place + this.#revisionsPerChunk);
      const fetched = await this.#fetchChunk(chunk, signal);
      if (fetched === 'too_large') {
        this.#revisionsPerChunk = Math.max(1, Math.floor(chunk.length / 4));
        continue;
      }
      place += chunk.length;
      this.#revisionsPerChunk = nextChunkSize(fetched.documents, this.#revisionsPerChunk);
      yield fetched;
    }
  }

  async #fetchChunk(chunk: readonly Wanted[], signal: AbortSignal): Promise<FetchedChunk | 'too_large'> {
    if (!this.#hasBulkGet) return this.#getEach(chunk, signal);
    try {
      const fetched = await this.#bulkGet(chunk, signal);
      if (fetched !== undefined) return fetched;
    } catch (error) {
      if (!(error instanceof ReplyTooLarge)) throw error;
      return chunk.length > 1 ? 'too_large' : { ...nothing, refused: chunk.map(refusal(error.message)) };
    }
    return this.#getEach(chunk, signal);
  }

  async #bulkGet(chunk: readonly Wanted[], signal: AbortSignal): Promise<FetchedChunk | undefined> {
    const reply = await this.#client.json({
      method: 'POST',
      path: '/_bulk_get?revs=true&latest=true&attachments=false&att_encoding_info=true',
      body: Buffer.from(JSON.stringify({ docs: chunk })),
      signal,
    });
    if (bulkGetMissing.has(reply.status)) this.#hasBulkGet = false;
    // One document may have caused the status 500, so the documents are then read one by one.
    if (!this.#hasBulkGet || reply.status === 500) return undefined;
    this.#client.requireSuccess(reply, 'reading documents');
    return readBulkGet(reply.body, this.#openAttachment);
  }

  async #getEach(chunk: readonly Wanted[], signal: AbortSignal): Promise<FetchedChunk> {
    const chunks: FetchedChunk[] = [];
    const groups = [...groupById(chunk)];
    for (let at = 0; at < groups.length; at += getsAtOnceMax) {
      const some = groups.slice(at, at + getsAtOnceMax);
      chunks.push(...(await Promise.all(some.map(([id, revs]) => this.#openRevisions(id, revs, signal)))));
    }
    return mostlyRead({
      documents: chunks.flatMap((one) => one.documents),
      refused: chunks.flatMap((one) => one.refused),
      failed: chunks.flatMap((one) => one.failed),
    });
  }

  async #openRevisions(id: string, revisions: readonly string[], signal: AbortSignal): Promise<FetchedChunk> {
    const path = openRevisionsPath(id, revisions);
    const reply = await this.#client.json({ method: 'GET', path, signal });
    if (reply.status === 404) return nothing;
    const wanted = revisions.map((rev) => ({ id, rev }));
    const said = refusal(`reading the document was answered ${reply.status}`);
    if (refusedAlone.has(reply.status)) return { ...nothing, refused: wanted.map(said) };
    if (reply.status === 500) return { ...nothing, failed: wanted.map(said) };
    this.#client.requireSuccess(reply, 'reading a document');
    if (!Array.isArray(reply.body)) throw badReply('open_revs is not answered by an array');
    const found = reply.body.filter((row) => isJsonObject(row) && row.ok !== undefined);
    const values = found.map((row) => row.ok);
    return readTransferDocuments(values, this.#openAttachment);
  }

  readonly #openAttachment: OpenAttachment = ({ id, revision, name, form }, signal) => {
    const path = `/${encodeDocumentId(id)}/${name.split('/').map(encodeSegment).join('/')}?rev=${revision}`;
    const request = { method: 'GET', path, signal } as const;
    const encoding = form === 'gzip' ? form : 'identity';
    return this.#client.stream(request, (reply) => this.#refuse(name, reply), encoding);
  };

  /** Only a 404 with a JSON body is about the attachment. One without comes from a proxy in between. */
  #refuse(name: string, { status, body }: JsonReply): never {
    const isGone = (status === 404 || status === 410) && isJsonObject(body);
    if (!isGone && status !== 500 && !refusedAlone.has(status))
      this.#client.requireSuccess({ status, body }, `reading attachment ${name}`);
    throw new ContentFault(whatWasSaid({ status, body }, `reading attachment ${name}`));
  }
}

/** Statuses by which a source refuses a request because of its content. */
const refusedAlone: ReadonlySet<number> = new Set([400, 406, 413, 414, 416, 422]);

const nothing: FetchedChunk = { documents: [], refused: [], failed: [] };

function refusal(reason: string): (wanted: Wanted) => Refusal {
  return ({ id, rev }) => ({ id, revision: rev, reason });
}

function openRevisionsPath(id: string, revisions: readonly string[]): string {
  const openRevs = encodeURIComponent(JSON.stringify(revisions));
  return `/${encodeDocumentId(id)}?open_revs=${openRevs}&revs=true&latest=true&att_encoding_info=true`;
}

/** When a source can read none of several requested documents, the source itself has a problem. */
function mostlyRead(chunk: FetchedChunk): FetchedChunk {
  const { documents, failed } = chunk;
  if (documents.length === 0 && failed.length > 1) throw badReply(failed[0]!.reason);
  return chunk;
}

/** A document's id as a path segment. The slash of `_design/` and `_local/` stays. */
export function encodeDocumentId(id: string): string {
  const special = /^_(design|local)\//.exec(id)?.[0] ?? '';
  return special + encodeSegment(id.slice(special.length));
}

/** Encodes dots in a name of dots alone, because a proxy could take `..` for the parent path. */
function encodeSegment(text: string): string {
  return /^\.+$/.test(text) ? text.replaceAll('.', '%2E') : encodeURIComponent(text);
}

/** The size doubles at most, so that after a batch of small documents a thousand large ones are not requested at once. */
function nextChunkSize(documents: readonly TransferDocument[], current: number): number {
  if (documents.length === 0) return current;
  const bytes = documents.reduce((sum, one) => sum + one.body.byteLength + one.path.ids.length * 34 + 200, 0);
  const fitting = Math.floor(chunkBytesWanted / (bytes / documents.length));
  return Math.max(1, Math.min(fitting, current * 2, chunkRevisionsMax));
}

function readBulkGet(body: unknown, openAttachment: OpenAttachment): FetchedChunk {
  if (!isJsonObject(body) || !Array.isArray(body.results)) throw badReply('_bulk_get is answered without results');
  const found: unknown[] = [];
  const refused: Refusal[] = [];
  const failed: Refusal[] = [];
  for (const result of body.results) {
    if (!isJsonObject(result) || !Array.isArray(result.docs))
      throw badReply('_bulk_get is answered by a malformed result');
    for (const row of result.docs) {
      if (!isJsonObject(row)) throw badReply('_bulk_get is answered by a malformed row');
      if (row.ok !== undefined) found.push(row.ok);
      else readErrorRow(result.id, row.error, { refused, failed });
    }
  }
  const read = readTransferDocuments(found, openAttachment);
  return mostlyRead({ ...read, refused: [...read.refused, ...refused], failed });
}

/**
 * Sorts an error of a `_bulk_get` reply into the lists. A revision that is gone since the changes feed named it goes
 * into neither.
 */
function readErrorRow(
  id: unknown,
  error: unknown,
  lists: { readonly refused: Refusal[]; readonly failed: Refusal[] },
): void {
  const { error: word, rev, reason } = isJsonObject(error) ? error : {};
  if (word === 'not_found' || word === 'missing' || word === undefined) return;
  const said = `reading the document was answered ${String(word)}, ${String(reason)}`.slice(0, 500);
  const isNamed = typeof id === 'string' && typeof rev === 'string';
  if (!isNamed || typeof word !== 'string' || isTroubleOfTheEnd(word)) throw badReply(said);
  (isRefusal(word) ? lists.refused : lists.failed).push({ id, revision: rev, reason: said });
}

function groupById(pairs: readonly Wanted[]): Map<string, string[]> {
  const groups = new Map<string, string[]>();
  for (const { id, rev } of pairs) {
    const group = groups.get(id);
    if (group === undefined) groups.set(id, [rev]);
    else group.push(rev);
  }
  return groups;
}
