/** HTTP handler (routes.ts) of `_bulk_get`, by which replicators fetch many revisions, as JSON or as multipart. */

import { limits } from '../../../core/config/config.ts';
import { generationOf, parseRevision } from '../../../core/document/graph/revision.ts';
import { looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import { withoutDeletedCounts } from '../../../core/document/merge/deleted-counts.ts';
import { failure, TercetError } from '../../../core/errors/errors.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { OpenRevsReadOutcome } from '../../../storage/database/model.ts';
import type { OpenRevisionsOptions } from '../../../storage/database/reading/reads.ts';
import { type RevisionOrigin, readRevisionOrigin } from '../../../storage/database/writing/foreign-origin.ts';
import { isDamagedDataError } from '../../../storage/store/damaged-values.ts';
import {
  documentAccessHooksOf,
  documentExistenceRefusal,
  documentReadRefusal,
} from '../../operations/document-access.ts';
import { checkRequestParameterSize, ownJsonField, requireJsonObject } from '../../operations/json-arguments.ts';
import { fetchMissingRevisions } from '../../operations/roaming.ts';
import { type DocumentResponseOptions, streamDocumentToResponse } from '../documents/document-response.ts';
import {
  MultipartWriter,
  multipartContentType,
  newMultipartBoundary,
  writeMultipartError,
  writeMultipartRevision,
} from '../documents/multipart-writer.ts';
import { acceptsMediaType } from '../exchange/accepted-types.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readJsonObjectBody, tooManyDocumentsError } from '../exchange/request-body.ts';
import { toErrorJson } from '../exchange/respond.ts';
import { type StreamedResponse, startStreamedResponse } from '../exchange/streamed-response.ts';
import { booleanQueryParameter } from '../input/query-parameters.ts';
import { parseDocumentResponseOptions } from './document-reading.ts';

interface RequestedRow {
  readonly id: string;
  /** Undefined: every leaf. */
  readonly revision: string | undefined;
  readonly view: DocumentResponseOptions;
}

interface BulkGetContext {
  readonly exchange: HttpExchange;
  readonly database: Database;
  readonly latest: boolean;
  readonly withOrigins: boolean;
  readonly last?: OpenRevisionsOptions['last'];
}

type LookupResult =
  | {
      readonly kind: 'revisions';
      readonly revisions: readonly OpenRevsReadOutcome[];
      readonly origins?: readonly (RevisionOrigin | undefined)[];
    }
  | { readonly kind: 'refused'; readonly error: TercetError };

interface Row {
  readonly wanted: RequestedRow;
  readonly found: LookupResult;
}

/** Rows that are looked up together, and asked of other nodes in one request. */
const groupRowsMax = 250;
/** Kept small, because a client that reads slowly keeps a group in memory for a long time. */
const groupBytesMax = 65_536;

export async function handleBulkGet(exchange: HttpExchange, database: Database): Promise<void> {
  const documents = ownJsonField(await readJsonObjectBody(exchange), 'docs');
  if (!Array.isArray(documents)) throw failure('bad_request', 'Missing JSON list of `docs`.');
  if (documents.length > limits.bulkDocumentsMax) throw tooManyDocumentsError();
  // Field versions name the fields that a hook may hide.
  const withOrigins =
    booleanQueryParameter(exchange.query, 'origins') && documentAccessHooksOf(exchange, database) === undefined;
  const context = { exchange, database, latest: booleanQueryParameter(exchange.query, 'latest'), withOrigins };
  const wanted: RequestedRow[] = [];
  for (const item of documents) {
    wanted.push(parseRequestedRow(exchange, item));
    const pause = exchange.yieldWhileConnected();
    if (pause !== undefined) await pause;
  }
  const kind = partsKind(exchange);
  if (kind !== undefined) await sendParts(context, wanted, kind);
  else await sendRows(context, wanted);
}

/** Undefined for a client that takes JSON. */
function partsKind(exchange: HttpExchange): 'mixed' | 'related' | undefined {
  if (acceptsMediaType(exchange, 'application/json')) return undefined;
  if (acceptsMediaType(exchange, 'multipart/mixed')) return 'mixed';
  return acceptsMediaType(exchange, 'multipart/related') ? 'related' : undefined;
}

function parseRequestedRow(exchange: HttpExchange, item: unknown): RequestedRow {
  const object = requireJsonObject(item, 'Each of `docs` must be a JSON object.');
  const id = checkRequestParameterSize(ownJsonField(object, 'id'));
  const revision = checkRequestParameterSize(ownJsonField(object, 'rev'));
  const since = ownJsonField(object, 'atts_since');
  if (typeof id !== 'string') throw failure('bad_request', 'Each of `docs` needs an `id`, a string.');
  if (revision !== undefined && typeof revision !== 'string') throw failure('bad_request', '`rev` must be a string.');
  const view = parseDocumentResponseOptions(exchange.query, undefined);
  if (!Array.isArray(since)) return { id, revision, view };
  if (since.length > limits.clusterRevisionsMax) throw failure('bad_request', '`atts_since` has too many items.');
  const known = since
    .map((text) => (typeof text === 'string' ? parseRevision(text) : undefined))
    .filter((rev) => rev !== undefined);
  return { id, revision, view: { ...view, since: known } };
}

/** Rows in the order of the request. Missing revisions are fetched from other nodes first. */
async function* lookUpRows(context: BulkGetContext, wanted: readonly RequestedRow[]): AsyncGenerator<Row> {
  let group: Row[] = [];
  let bytes = 0;
  /** Serves the rows that are read without a pause between them. */
  let sliceContext: BulkGetContext | undefined;
  const { response, shared } = context.exchange;
  for (const [index, one] of wanted.entries()) {
    const pause = shared.responseMemory.throttle(response) ?? context.exchange.yieldWhileConnected();
    if (pause !== undefined) {
      sliceContext = undefined;
      await pause;
    }
    sliceContext ??= { ...context, last: {} };
    const found = find(sliceContext, one);
    group.push({ wanted: one, found });
    const foundBytes = bytesOf(found);
    shared.responseMemory.countRead(foundBytes);
    bytes += foundBytes;
    if (group.length < groupRowsMax && bytes < groupBytesMax && index < wanted.length - 1) continue;
    sliceContext = undefined;
    const missing = namedAndMissing(group);
    await fetchMissingRevisions(context.exchange, context.database, missing);
    for (const row of group) yield missing.has(row.wanted.id) ? { ...row, found: findAgain(context, row.wanted) } : row;
    group = [];
    bytes = 0;
  }
}

function bytesOf(found: LookupResult): number {
  if (found.kind === 'refused') return 0;
  const originBytes = found.origins?.reduce((sum, origin) => sum + (origin?.marks?.length ?? 0), 0) ?? 0;
  return found.revisions.reduce((sum, one) => sum + (one.kind === 'found' ? one.document.body.length : 0), originBytes);
}

function isMissing(found: LookupResult): boolean {
  if (found.kind === 'refused') return isDamagedDataError(found.error);
  return found.revisions.some(({ kind }) => kind === 'missing');
}

function namedAndMissing(rows: readonly Row[]): ReadonlyMap<string, readonly string[]> {
  const named = new Map<string, string[]>();
  for (const { found, wanted } of rows) {
    const { id, revision } = wanted;
    if (revision === undefined || parseRevision(revision) === undefined || !isMissing(found)) continue;
    const ofOne = named.get(id);
    if (ofOne === undefined) named.set(id, [revision]);
    else ofOne.push(revision);
  }
  return named;
}

/** Finds one row. A tombstone counts as found, and a missing revision does not end the client's batch. */
function find(context: BulkGetContext, wanted: RequestedRow): LookupResult {
  try {
    const found = lookUp(context, wanted);
    if (!context.withOrigins || found.kind === 'refused') return found;
    const { database, exchange } = context;
    const originOf = (one: OpenRevsReadOutcome) => {
      const origin = one.kind === 'found' ? readRevisionOrigin(database, one.document) : undefined;
      // The counts of a tombstone are deleted data.
      return origin && !exchange.principal.isAdmin ? { ...origin, marks: withoutDeletedCounts(origin.marks) } : origin;
    };
    return { ...found, origins: found.revisions.map(originOf) };
  } catch (error) {
    // A damaged document fails alone, so that a replicator still gets the others.
    if (error instanceof TercetError && isDamagedDataError(error)) return { kind: 'refused', error };
    throw error;
  }
}

/**
 * A busy document may forget a merged branch (old-branches.ts) after a replicator has listed its end, and PouchDB gives up its whole pull at
 * a missing revision. The latest form of such a branch is the winner.
 */
function findAgain(context: BulkGetContext, wanted: RequestedRow): LookupResult {
  const found = find(context, wanted);
  const revision = parseRevision(wanted.revision ?? '');
  const isEnd = context.latest && revision !== undefined && looksLikeDerivedTombstone(revision);
  if (!isEnd || found.kind === 'refused' || !isMissing(found)) return found;
  const [best] = context.database.openRevisions(wanted.id, 'all');
  const winner = best?.kind === 'found' ? best.document.revision : revision;
  return generationOf(winner) > generationOf(revision) ? find(context, { ...wanted, revision: winner }) : found;
}

function lookUp(context: BulkGetContext, wanted: RequestedRow): LookupResult {
  const { exchange, database, last, latest } = context;
  const { id, revision, view } = wanted;
  const refusal = documentExistenceRefusal(exchange, database, id);
  if (refusal !== undefined) return { kind: 'refused', error: refusal };
  const path = view.path || view.since !== undefined;
  if (revision === undefined) {
    const revisions = database.readOpenRevisions(id, 'all', { path });
    return revisions.length === 0 ? { kind: 'refused', error: missing() } : { kind: 'revisions', revisions };
  }
  if (parseRevision(revision) === undefined) {
    return { kind: 'refused', error: failure('bad_request', 'Invalid rev format') };
  }
  return { kind: 'revisions', revisions: database.readOpenRevisions(id, [revision], { last, latest, path }) };
}

async function sendRows(context: BulkGetContext, wanted: readonly RequestedRow[]): Promise<void> {
  const stream = startStreamedResponse(context.exchange);
  if (stream === undefined) return;
  let separator = '{"results":[\n';
  for await (const { found, wanted: item } of lookUpRows(context, wanted)) {
    stream.text(`${separator}{"id":${JSON.stringify(item.id)},"docs":[`);
    separator = ',\n';
    const revisions = found.kind === 'revisions' ? found.revisions : [];
    if (revisions.length === 0) stream.text(errorItem(item, found.kind === 'refused' ? found.error : missing()));
    for (const [index, revision] of revisions.entries()) {
      if (index > 0) stream.text(',');
      const origin = found.kind === 'revisions' ? found.origins?.[index] : undefined;
      const pending = writeItem(context, stream, { wanted: item, revision, origin });
      if (pending !== undefined) await pending;
    }
    stream.text(']}');
    if (stream.isFull) await stream.flush();
    const pause = context.exchange.yieldWhileConnected();
    if (pause !== undefined) await pause;
  }
  stream.text(wanted.length === 0 ? '{"results":[]}\n' : '\n]}\n');
  stream.end();
}

function writeItem(
  { exchange, database }: BulkGetContext,
  stream: StreamedResponse,
  {
    wanted,
    revision,
    origin,
  }: {
    readonly wanted: RequestedRow;
    readonly revision: OpenRevsReadOutcome;
    readonly origin: RevisionOrigin | undefined;
  },
): Promise<void> | undefined {
  if (revision.kind === 'missing') {
    stream.text(errorItem({ ...wanted, revision: revision.revision }, missing()));
    return undefined;
  }
  const refusal = documentReadRefusal(exchange, database, revision.document);
  if (refusal !== undefined) {
    stream.text(errorItem(wanted, refusal));
    return undefined;
  }
  stream.text(origin === undefined ? '{"ok":' : `{"origin":${JSON.stringify(origin)},"ok":`);
  const pending = streamDocumentToResponse(exchange, database, stream, revision.document, wanted.view);
  if (pending !== undefined) return pending.then(() => stream.text('}'));
  stream.text('}');
  return undefined;
}

/** Parts always carry the contents of attachments, whatever the request says, as with `open_revs`. */
async function sendParts(
  context: BulkGetContext,
  wanted: readonly RequestedRow[],
  kind: 'mixed' | 'related',
): Promise<void> {
  const { database, exchange } = context;
  const boundary = newMultipartBoundary();
  const stream = startStreamedResponse(exchange, { contentType: multipartContentType(kind, boundary) });
  if (stream === undefined) return;
  const parts = new MultipartWriter(stream, boundary);
  for await (const { found, wanted: item } of lookUpRows(context, wanted)) {
    const revisions = found.kind === 'revisions' ? found.revisions : [];
    if (found.kind === 'refused') writeMultipartError(parts, errorBody(item, found.error));
    for (const revision of revisions) {
      const refusal =
        revision.kind === 'found' ? documentReadRefusal(exchange, database, revision.document) : missing();
      if (refusal !== undefined) writeMultipartError(parts, errorBody(item, refusal));
      else await writeMultipartRevision({ exchange, database, parts }, revision, { ...item.view, content: 'all' });
      if (stream.isFull) await stream.flush();
    }
  }
  parts.end();
  stream.end();
}

function missing(): TercetError {
  return failure('not_found', 'missing');
}

function errorBody(wanted: RequestedRow, error: TercetError): object {
  return { id: wanted.id, rev: wanted.revision ?? 'undefined', ...toErrorJson(error) };
}

function errorItem(wanted: RequestedRow, error: TercetError): string {
  return JSON.stringify({ error: errorBody(wanted, error) });
}
