/** A remote Tercet, CouchDB or PouchDB database as the source or target of a `ReplicationJob`, over HTTP. */

import { parseRevision } from '../../core/document/graph/revision.ts';
import { isJsonObject } from '../../core/document/json/json-values.ts';
import type { RandomSource } from '../../core/runtime/ports.ts';
import { exchangesOrigins } from '../../storage/database/writing/foreign-origin.ts';
import type { ReplicationCheckpoint } from './core/checkpoint.ts';
import { isFirewallRefusal, isProxyWithoutRoute, type RemoteJsonResponse } from './error-responses.ts';
import { HttpCheckpoints } from './http-checkpoints.ts';
import { type RemoteDatabaseAddress, ReplicatorHttpClient, type ReplicatorHttpClientOptions } from './http-client.ts';
import { HttpRevisionFetcher } from './http-revision-fetcher.ts';
import { HttpRevisionPusher } from './http-revision-pusher.ts';
import { parseMergeSettings } from './merge-settings.ts';
import {
  type FetchedRevisionsChunk,
  type MergeSettings,
  malformedResponseError,
  missingReplicationFilterError,
  narrowReplicationFilter,
  type ReplicationEndpoint,
  ReplicationEndpointError,
  type ReplicationFilterOptions,
  type ReplicationTargetWriteReport,
  type RevisionInTransit,
  type RevisionSkippedByReplication,
  type RevisionsByDocumentId,
  type SourceChangeRow,
  type SourceChangesPage,
  type SourceChangesRequest,
} from './replication-endpoint.ts';

/** Changes feeds send heartbeats three times within `idleMs`. */
export interface HttpReplicationEndpointOptions extends ReplicatorHttpClientOptions {
  readonly address: RemoteDatabaseAddress;
  /** A stable name for the replication id. */
  readonly identity: string;
  readonly selection: ReplicationFilterOptions;
  /** Whether to create the database when it does not exist. */
  readonly create: boolean;
  readonly random: RandomSource;
}

export class HttpReplicationEndpoint implements ReplicationEndpoint {
  readonly displayName: string;
  readonly identity: string;
  readonly #options: HttpReplicationEndpointOptions;
  readonly #client: ReplicatorHttpClient;
  readonly #fetcher: HttpRevisionFetcher;
  readonly #pusher: HttpRevisionPusher;
  readonly #checkpoints: HttpCheckpoints;
  #isTercet = false;

  constructor(options: HttpReplicationEndpointOptions) {
    this.displayName = `${options.address.url}/`;
    this.identity = options.identity;
    this.#options = options;
    this.#client = new ReplicatorHttpClient(options.address, options);
    this.#fetcher = new HttpRevisionFetcher(this.#client);
    this.#pusher = new HttpRevisionPusher(this.#client);
    this.#checkpoints = new HttpCheckpoints(this.#client, this.displayName, options.random);
  }

  async open(signal: AbortSignal): Promise<void> {
    if (this.#options.create) {
      const created = await this.#client.json({ method: 'PUT', path: '', signal });
      if (created.status !== 412) this.#client.requireSuccess(created, 'creating the database');
    }
    await this.#readInformation(signal);
  }

  async readMergeSettings(signal: AbortSignal): Promise<MergeSettings | undefined> {
    return this.#isTercet ? this.#readInformation(signal) : undefined;
  }

  /** Learns which forms the other end understands and needs. */
  async #readInformation(signal: AbortSignal): Promise<MergeSettings | undefined> {
    const { url } = this.#options.address;
    const found = await this.#client.json({ method: 'GET', path: '', signal });
    if (found.status === 404 && !isProxyWithoutRoute(found))
      throw new ReplicationEndpointError('fatal', 'db_not_found', `could not open ${url}`);
    this.#client.requireSuccess(found, 'opening the database');
    if (!isJsonObject(found.body)) throw malformedResponseError(`${url} is not a database`);
    // Only pouchdb-server reports the adapter that stores a database.
    const isPouch = found.body.adapter !== undefined || found.body.backend_adapter !== undefined;
    const settings = parseMergeSettings(found.body);
    this.#isTercet = settings !== undefined;
    this.#pusher.takesMultipart = !isPouch;
    this.#pusher.guardsTombstones = this.#isTercet;
    this.#pusher.takesOrigins = exchangesOrigins(settings?.resolver);
    this.#fetcher.givesOrigins = exchangesOrigins(settings?.resolver);
    return settings;
  }

  readCheckpoint(id: string, signal: AbortSignal): Promise<ReplicationCheckpoint | undefined> {
    return this.#checkpoints.read(id, signal);
  }

  writeCheckpoint(id: string, checkpoint: ReplicationCheckpoint, signal: AbortSignal): Promise<void> {
    return this.#checkpoints.write(id, checkpoint, signal);
  }

  verifyCheckpoint(id: string, signal: AbortSignal): Promise<void> {
    return this.#checkpoints.verify(id, signal);
  }

  async newestSequence(signal: AbortSignal): Promise<string | undefined> {
    const response = await this.#client.json({ method: 'GET', path: '', signal });
    this.#client.requireSuccess(response, 'reading the newest sequence');
    const sequence = isJsonObject(response.body) ? response.body.update_seq : undefined;
    return sequence === undefined ? undefined : readSequence(sequence);
  }

  async readDesign(name: string, signal: AbortSignal): Promise<unknown> {
    const response = await this.#client.json({ method: 'GET', path: `/_design/${encodeURIComponent(name)}`, signal });
    // A gateway may offer a filter and hide its code. Reading the changes shows whether the filter exists.
    if ([401, 403, 404].includes(response.status)) return undefined;
    this.#client.requireSuccess(response, 'reading the filter');
    return response.body;
  }

  async readChanges(request: SourceChangesRequest, signal: AbortSignal): Promise<SourceChangesPage> {
    const { selection, address } = this.#options;
    const { path, body } = changesRequest(this.#options, request);
    const response = await this.#client.json({
      ...(body === undefined ? { method: 'GET' } : { method: 'POST', body: Buffer.from(JSON.stringify(body)) }),
      path,
      pathWithoutWaiting: request.wait ? changesRequest(this.#options, { ...request, wait: false }).path : undefined,
      signal,
    });
    if (request.ids !== undefined && isRefusedForNames(response))
      return this.readChanges({ ...request, ids: undefined }, signal);
    if (response.status === 404 && selection.filter !== undefined && !isProxyWithoutRoute(response)) {
      throw missingReplicationFilterError(address.url, selection.filter.name);
    }
    this.#client.requireSuccess(response, 'reading changes');
    return readChangesPage(response.body, request.limit);
  }

  async missingRevisions(named: RevisionsByDocumentId, signal: AbortSignal): Promise<RevisionsByDocumentId> {
    // Built field by field, because JavaScript is slow to build and write an object with a thousand different names.
    const fields = [...named].map(([id, revisions]) => `${JSON.stringify(id)}:${JSON.stringify(revisions)}`);
    const body = Buffer.from(`{${fields.join(',')}}`);
    const response = await this.#client.json({ method: 'POST', path: '/_revs_diff', body, signal });
    if (isRefusedForNames(response) && named.size > 0) return this.#findMissingByBisection(named, response, signal);
    this.#client.requireSuccess(response, 'comparing revisions');
    return readRevsDiff(response.body, named);
  }

  /** Halves a request that is too large, or has a name that the target refuses. That document counts as missing, so that the later write refuses it. */
  async #findMissingByBisection(
    named: RevisionsByDocumentId,
    refusal: RemoteJsonResponse,
    signal: AbortSignal,
  ): Promise<RevisionsByDocumentId> {
    // A target that also refuses an empty request does not refuse because of the names.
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

  fetchDocuments(wanted: RevisionsByDocumentId, signal: AbortSignal): AsyncIterable<FetchedRevisionsChunk> {
    return this.#fetcher.fetch(wanted, signal);
  }

  writeDocuments(documents: readonly RevisionInTransit[], signal: AbortSignal): Promise<ReplicationTargetWriteReport> {
    return this.#pusher.push(documents, signal);
  }

  async ensureFullCommit(signal: AbortSignal): Promise<void> {
    const body = Buffer.from('{}');
    const response = await this.#client.json({ method: 'POST', path: '/_ensure_full_commit', body, signal });
    // A target without this endpoint is durable when it answers a write, or never.
    if (response.status === 405 || response.status === 501) return;
    this.#client.requireSuccess(response, 'committing');
  }

  close(): void {
    this.#client.close();
  }
}

/** Whether a request may have been refused because it names too many documents, or a certain one. */
function isRefusedForNames(response: RemoteJsonResponse): boolean {
  return response.status === 400 || response.status === 413 || isFirewallRefusal(response);
}

function changesRequest(
  options: HttpReplicationEndpointOptions,
  request: SourceChangesRequest,
): { readonly path: string; readonly body: object | undefined } {
  const selection = narrowReplicationFilter(options.selection, request);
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

function readChangesPage(body: unknown, limit: number): SourceChangesPage {
  if (!isJsonObject(body) || !Array.isArray(body.results))
    throw malformedResponseError('_changes is answered without results');
  if (body.results.length > limit) throw malformedResponseError('_changes is answered by more rows than asked for');
  const refused: RevisionSkippedByReplication[] = [];
  const rows = body.results.map((row) => readRow(row, refused));
  const { pending } = body;
  return {
    rows,
    refused,
    lastSequence: readSequence(body.last_seq),
    pending: Number.isSafeInteger(pending) && (pending as number) >= 0 ? (pending as number) : undefined,
  };
}

/** Revisions whose names are out of range go to `refused`. A text that is no revision makes the page invalid. */
function readRow(row: unknown, refused: RevisionSkippedByReplication[]): SourceChangeRow {
  if (!isJsonObject(row) || typeof row.id !== 'string' || !Array.isArray(row.changes))
    throw malformedResponseError('a row is malformed');
  const revisions: string[] = [];
  for (const change of row.changes) {
    const text: unknown = isJsonObject(change) ? change.rev : undefined;
    if (typeof text !== 'string' || !/^\d+-/.test(text))
      throw malformedResponseError('a row names a malformed revision');
    if (parseRevision(text) !== undefined) revisions.push(text);
    else
      refused.push({ id: row.id, revision: text.slice(0, 200), reason: 'no node accepts a revision with this name' });
  }
  return { id: row.id, revisions };
}

/** Sequences are numbers in CouchDB 1 and PouchDB, strings in CouchDB 2 and later, and arrays in some clusters. */
function readSequence(value: unknown): string {
  if (typeof value === 'string') return value;
  if (typeof value === 'number') return String(value);
  if (Array.isArray(value)) return JSON.stringify(value);
  throw malformedResponseError('the source does not report its sequence');
}

function readRevsDiff(body: unknown, named: RevisionsByDocumentId): RevisionsByDocumentId {
  if (!isJsonObject(body)) throw malformedResponseError('_revs_diff is not answered by an object');
  const missing = new Map<string, readonly string[]>();
  for (const [id, difference] of Object.entries(body)) {
    const revisions = isJsonObject(difference) ? difference.missing : undefined;
    const requested = named.get(id);
    if (requested === undefined || !Array.isArray(revisions))
      throw malformedResponseError('_revs_diff is answered by a malformed row');
    // Only revisions of the request count, so that the source is never asked for revisions that its own feed did not name.
    const confirmed = requested.filter((revision) => revisions.includes(revision));
    missing.set(id, confirmed);
  }
  return missing;
}
