/**
 * A database of any Tercet, CouchDB or PouchDB server, over HTTP. Replies come from another system, so the
 * form of each one is checked.
 */

import { limits } from '../config/config.ts';
import { parseRevision } from '../document/graph/revision.ts';
import { canonicalJson } from '../document/json/canonical-json.ts';
import { isJsonObject } from '../document/json/json-values.ts';
import { type Checkpoint, parseCheckpoint } from './core/checkpoint.ts';
import {
  badReply,
  type ChangesPage,
  type ChangesRequest,
  type ChangesSelection,
  checkpointChanged,
  EndpointFault,
  type FetchedChunk,
  filterMissing,
  type Refusal,
  type ReplicationEndpoint,
  type TransferChange,
  type TransferDocument,
  type WantedRevisions,
  type WriteReport,
} from './endpoint.ts';
import { HttpClient, type HttpClientOptions, type JsonReply, type RemoteAddress } from './http-client.ts';
import { HttpFetcher } from './http-fetch.ts';
import { HttpPusher } from './http-push.ts';

/** Changes feeds send heartbeats three times within `idleMs`. */
export interface HttpEndpointOptions extends HttpClientOptions {
  readonly address: RemoteAddress;
  /** A stable name for the replication id. Default: the URL. */
  readonly identity?: string;
  readonly selection: ChangesSelection;
  /** Whether to create the database when it does not exist. */
  readonly create: boolean;
}

export class HttpEndpoint implements ReplicationEndpoint {
  readonly shownName: string;
  readonly identity: string;
  readonly #options: HttpEndpointOptions;
  readonly #client: HttpClient;
  readonly #fetcher: HttpFetcher;
  readonly #pusher: HttpPusher;
  /** The last known checkpoints in the `_local` documents; undefined when there is none. */
  readonly #known = new Map<string, KnownCheckpoint | undefined>();

  constructor(options: HttpEndpointOptions) {
    const { url } = options.address;
    this.shownName = `${url}/`;
    this.identity = options.identity ?? url;
    this.#options = options;
    this.#client = new HttpClient(options.address, options);
    this.#fetcher = new HttpFetcher(this.#client);
    this.#pusher = new HttpPusher(this.#client);
  }

  async open(signal: AbortSignal): Promise<void> {
    const { url } = this.#options.address;
    if (this.#options.create) {
      const created = await this.#client.json({ method: 'PUT', path: '', signal });
      if (created.status !== 412) this.#client.requireSuccess(created, 'creating the database');
    }
    const found = await this.#client.json({ method: 'GET', path: '', signal });
    if (found.status === 404) throw new EndpointFault('fatal', 'db_not_found', `could not open ${url}`);
    this.#client.requireSuccess(found, 'opening the database');
    if (!isJsonObject(found.body)) throw badReply(`${url} is not a database`);
    // Only pouchdb-server reports the adapter that stores a database.
    const isPouch = found.body.adapter !== undefined || found.body.backend_adapter !== undefined;
    this.#pusher.takesMultipart = !isPouch;
  }

  async readCheckpoint(id: string, signal: AbortSignal): Promise<Checkpoint | undefined> {
    const body = await this.#readLocal(id, signal);
    this.#known.set(id, knownCheckpoint(body));
    return parseCheckpoint(body);
  }

  async #readLocal(id: string, signal: AbortSignal): Promise<unknown> {
    const path = `/_local/${encodeURIComponent(id)}`;
    const reply = await this.#client.json({ method: 'GET', path, signal });
    if (reply.status === 404) return undefined;
    this.#client.requireSuccess(reply, 'reading the checkpoint');
    return reply.body;
  }

  async writeCheckpoint(id: string, checkpoint: Checkpoint, signal: AbortSignal): Promise<void> {
    // CouchDB's local documents have no conflicts. So it must be read again to see whether it is still the same.
    await this.verifyCheckpoint(id, signal);
    const _rev = this.#known.get(id)?.revision;
    const body = { _id: `_local/${id}`, ...(_rev === undefined ? {} : { _rev }), ...checkpoint };
    const reply = await this.#client.json({
      method: 'PUT',
      path: `/_local/${encodeURIComponent(id)}`,
      body: Buffer.from(JSON.stringify(body)),
      signal,
    });
    if (reply.status === 409) throw checkpointChanged(this.shownName);
    this.#client.requireSuccess(reply, 'writing the checkpoint');
    const revision = isJsonObject(reply.body) ? reply.body.rev : undefined;
    this.#known.set(id, knownCheckpoint({ ...body, _rev: revision }));
  }

  async verifyCheckpoint(id: string, signal: AbortSignal): Promise<void> {
    const known = this.#known.get(id);
    const found = knownCheckpoint(await this.#readLocal(id, signal));
    const isCurrent = this.#known.get(id) === known;
    if (isCurrent && found?.text !== known?.text) throw checkpointChanged(this.shownName);
  }

  async newestSequence(signal: AbortSignal): Promise<string | undefined> {
    const reply = await this.#client.json({ method: 'GET', path: '', signal });
    this.#client.requireSuccess(reply, 'reading the newest sequence');
    const sequence = isJsonObject(reply.body) ? reply.body.update_seq : undefined;
    return sequence === undefined ? undefined : readSequence(sequence);
  }

  async readDesign(name: string, signal: AbortSignal): Promise<unknown> {
    const reply = await this.#client.json({
      method: 'GET',
      path: `/_design/${encodeURIComponent(name)}`,
      signal,
    });
    // A gateway may offer a filter and hide its code. Reading the changes shows whether the filter exists.
    if ([401, 403, 404].includes(reply.status)) return undefined;
    this.#client.requireSuccess(reply, 'reading the filter');
    return reply.body;
  }

  async readChanges(request: ChangesRequest, signal: AbortSignal): Promise<ChangesPage> {
    const { selection, address } = this.#options;
    const { path, body } = changesRequest(this.#options, request);
    const reply = await this.#client.json(
      body === undefined
        ? { method: 'GET', path, signal }
        : { method: 'POST', path, body: Buffer.from(JSON.stringify(body)), signal },
    );
    if (reply.status === 404 && selection.filter !== undefined) {
      throw filterMissing(address.url, selection.filter.name);
    }
    this.#client.requireSuccess(reply, 'reading changes');
    return readChangesPage(reply.body, request.limit);
  }

  async missingRevisions(named: WantedRevisions, signal: AbortSignal): Promise<WantedRevisions> {
    // Built member by member, because JavaScript is slow to build and write an object with a thousand different names.
    const members = [...named].map(([id, revisions]) => `${JSON.stringify(id)}:${JSON.stringify(revisions)}`);
    const body = Buffer.from(`{${members.join(',')}}`);
    const reply = await this.#client.json({ method: 'POST', path: '/_revs_diff', body, signal });
    if (reply.status === 400 && named.size > 0) return this.#missingOfHalves(named, reply, signal);
    this.#client.requireSuccess(reply, 'comparing revisions');
    return readDifference(reply.body, named);
  }

  /**
   * Finds the document whose name the target refuses. It counts as missing, so that the later write refuses it by name.
   */
  async #missingOfHalves(named: WantedRevisions, refusal: JsonReply, signal: AbortSignal): Promise<WantedRevisions> {
    // A target that also refuses an empty question does not refuse because of the names.
    const probe = { method: 'POST', path: '/_revs_diff', body: Buffer.from('{}'), signal } as const;
    if ((await this.#client.json(probe)).status === refusal.status)
      this.#client.requireSuccess(refusal, 'comparing revisions');
    if (named.size === 1) return named;
    const all = [...named];
    const half = all.length >> 1;
    const first = await this.missingRevisions(new Map(all.slice(0, half)), signal);
    const second = await this.missingRevisions(new Map(all.slice(half)), signal);
    return new Map([...first, ...second]);
  }

  fetchDocuments(wanted: WantedRevisions, signal: AbortSignal): AsyncIterable<FetchedChunk> {
    return this.#fetcher.fetch(wanted, signal);
  }

  writeDocuments(documents: readonly TransferDocument[], signal: AbortSignal): Promise<WriteReport> {
    return this.#pusher.push(documents, signal);
  }

  async ensureFullCommit(signal: AbortSignal): Promise<void> {
    const body = Buffer.from('{}');
    const reply = await this.#client.json({ method: 'POST', path: '/_ensure_full_commit', body, signal });
    // A target without this endpoint is durable when it answers a write, or never.
    if (reply.status === 405 || reply.status === 501) return;
    this.#client.requireSuccess(reply, 'committing');
  }

  close(): void {
    this.#client.close();
  }
}

interface KnownCheckpoint {
  readonly revision: string | undefined;
  /** The checkpoint's content as canonical JSON. */
  readonly text: string;
}

function knownCheckpoint(body: unknown): KnownCheckpoint | undefined {
  if (!isJsonObject(body)) return undefined;
  const members = Object.entries(body).filter(([name]) => !name.startsWith('_'));
  const text = canonicalJson(Object.fromEntries(members), limits.jsonDepthMax);
  return { revision: typeof body._rev === 'string' ? body._rev : undefined, text };
}

function changesRequest(
  options: HttpEndpointOptions,
  request: ChangesRequest,
): { readonly path: string; readonly body: object | undefined } {
  const { selection } = options;
  const query = new URLSearchParams({
    feed: request.wait ? 'longpoll' : 'normal',
    style: selection.winningRevisionsOnly === true ? 'main_only' : 'all_docs',
    since: request.since,
    limit: String(request.limit),
    heartbeat: String(Math.max(1_000, Math.floor(options.idleMs / 3))),
  });
  if (selection.documentIds !== undefined) {
    query.set('filter', '_doc_ids');
    return { path: `/_changes?${query}`, body: { doc_ids: selection.documentIds } };
  }
  if (selection.selector !== undefined) {
    query.set('filter', '_selector');
    return { path: `/_changes?${query}`, body: { selector: selection.selector } };
  }
  if (selection.filter !== undefined) {
    query.set('filter', selection.filter.name);
    // A filter's parameter called `since` or `limit` must not steer the feed, which reads names in any case.
    const reserved = new Set([...query.keys(), 'descending', 'last-event-id']);
    for (const [name, value] of Object.entries(selection.filter.parameters)) {
      if (!reserved.has(name.toLowerCase())) query.set(name, value);
    }
  }
  return { path: `/_changes?${query}`, body: undefined };
}

function readChangesPage(body: unknown, limit: number): ChangesPage {
  if (!isJsonObject(body) || !Array.isArray(body.results)) throw badReply('_changes is answered without results');
  if (body.results.length > limit) throw badReply('_changes is answered by more rows than asked for');
  const refused: Refusal[] = [];
  const rows = body.results.map((row) => readRow(row, refused));
  const { pending } = body;
  return {
    rows,
    refused,
    lastSequence: readSequence(body.last_seq),
    pending: Number.isSafeInteger(pending) && (pending as number) >= 0 ? (pending as number) : undefined,
  };
}

/**
 * Revisions whose names are out of range go to `refused`. A text that does not look like a revision makes the whole page
 * invalid.
 */
function readRow(row: unknown, refused: Refusal[]): TransferChange {
  if (!isJsonObject(row) || typeof row.id !== 'string' || !Array.isArray(row.changes))
    throw badReply('a row is malformed');
  const revisions: string[] = [];
  for (const change of row.changes) {
    const text: unknown = isJsonObject(change) ? change.rev : undefined;
    if (typeof text !== 'string' || !/^\d+-/.test(text)) throw badReply('a row names a malformed revision');
    if (parseRevision(text) !== undefined) revisions.push(text);
    else
      refused.push({
        id: row.id,
        revision: text.slice(0, 200),
        reason: 'no node accepts a revision with this name',
      });
  }
  return { id: row.id, revisions };
}

/** Sequences are numbers in CouchDB 1 and PouchDB, strings in CouchDB 2 and later, and arrays in some clusters. */
function readSequence(value: unknown): string {
  if (typeof value === 'string') return value;
  if (typeof value === 'number') return String(value);
  if (Array.isArray(value)) return JSON.stringify(value);
  throw badReply('the source does not report its sequence');
}

function readDifference(body: unknown, named: WantedRevisions): WantedRevisions {
  if (!isJsonObject(body)) throw badReply('_revs_diff is not answered by an object');
  const missing = new Map<string, readonly string[]>();
  for (const [id, difference] of Object.entries(body)) {
    const revisions = isJsonObject(difference) ? difference.missing : undefined;
    const asked = named.get(id);
    if (asked === undefined || !Array.isArray(revisions)) throw badReply('_revs_diff is answered by a malformed row');
    // Only revisions of the question count, so that the source is never asked for revisions that its own feed did not name.
    missing.set(
      id,
      asked.filter((revision) => revisions.includes(revision)),
    );
  }
  return missing;
}
