/** HTTP handler (routes.ts) of GET and HEAD of one document: its winner, named revisions, and their attachments. */

import { failure } from '../../../core/errors/errors.ts';
import { cachePolicies } from '../../../core/runtime/cache-control.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { DocumentReadOptions, DocumentRevision, OpenRevsReadOutcome } from '../../../storage/database/model.ts';
import type { DocumentReader } from '../../../storage/database/reading/overlay-reads.ts';
import { renderDocumentForReader } from '../../operations/document-access.ts';
import { parseRevisionParameter } from '../../operations/incoming-document.ts';
import { readDocumentForCaller } from '../../operations/read.ts';
import { fetchMissingRevisions } from '../../operations/roaming.ts';
import {
  attachmentsToSend,
  type DocumentResponseOptions,
  historyRenderOptions,
  omitUnrequestedRevHistory,
  streamDocumentToResponse,
  streamDocumentWithAttachmentStubs,
} from '../documents/document-response.ts';
import {
  MultipartWriter,
  multipartContentType,
  newMultipartBoundary,
  writeMultipartDocument,
  writeMultipartRevision,
} from '../documents/multipart-writer.ts';
import { acceptsMediaType } from '../exchange/accepted-types.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { sendBytesResponse, sendIfNotModified, sendJsonResponse } from '../exchange/respond.ts';
import { StreamedResponse, startStreamedResponse } from '../exchange/streamed-response.ts';
import { booleanQueryParameter, jsonQueryParameter, type QueryParameters } from '../input/query-parameters.ts';
import type { DocumentOrAttachmentPath } from '../input/request-url.ts';
import { handleExplainConflict } from './conflicts.ts';
import { handleGetLocalDocument } from './local-documents.ts';
import { handleGetRevisionGraph } from './revision-history.ts';

const noOptions: DocumentReadOptions = {};
const documentType = 'application/json';
/** Larger bodies are sent from the buffer into which they were read, without a copy. */
const largeBytes = 65_536;

export function handleGetDocument(
  exchange: HttpExchange,
  database: Database,
  target: DocumentOrAttachmentPath,
): void | Promise<void> {
  const { query } = exchange;
  // A local document has no revisions to list, and no document has such an id.
  if (target.id.startsWith('_local/') && !query.has('open_revs')) {
    return handleGetLocalDocument(exchange, database, target);
  }
  if (query.has('open_revs')) return readOpenRevisions(exchange, database, target.id);
  if (booleanQueryParameter(query, 'explain_conflicts')) return handleExplainConflict(exchange, database, target.id);
  if (query.get('revisions') === 'graph') return handleGetRevisionGraph(exchange, database, target.id);
  const view = parseDocumentResponseOptions(query, query.get('atts_since'));
  const send = (document: DocumentRevision) =>
    attachmentsToSend(document, view).length > 0
      ? sendWithContent(exchange, database, document, view)
      : sendDocument(exchange, database, omitUnrequestedRevHistory(document, view), hasStableResponse(query));
  const read = readDocumentForCaller(exchange, database, target.id, readOptions(query, view));
  return read instanceof Promise ? read.then(send) : send(read);
}

function sendDocument(exchange: HttpExchange, database: Database, document: DocumentRevision, isStable: boolean): void {
  const etag = `"${document.revision}"`;
  // No browser may keep the answer, because a revision does not determine it: hooks show it differently to each reader, and
  // after a purge or in a recreated database it may have other contents.
  if (isStable && sendIfNotModified(exchange, etag, cachePolicies.unstored)) return;
  const headers = isStable ? ['ETag', etag, ...cachePolicies.unstored] : [];
  if (document.body.length < largeBytes || exchange.method === 'HEAD') {
    const options = historyRenderOptions(exchange, database, document);
    sendBytesResponse(
      exchange,
      200,
      documentType,
      renderDocumentForReader(exchange, database, document, options),
      headers,
    );
    return;
  }
  const stream = new StreamedResponse(exchange, { headers });
  streamDocumentWithAttachmentStubs(exchange, database, stream, document);
  stream.end();
}

/** Whether the revision alone determines the answer. Otherwise the answer gets no entity tag. */
function hasStableResponse(query: QueryParameters): boolean {
  return !['conflicts', 'deleted_conflicts', 'meta', 'revs_info', 'local_seq'].some((name) => query.has(name));
}

function readOptions(query: QueryParameters, view: DocumentResponseOptions): DocumentReadOptions {
  if (query.size === 0) return noOptions;
  const revision = query.get('rev');
  const isMeta = booleanQueryParameter(query, 'meta');
  return {
    ...(revision === undefined ? {} : { revision: parseRevisionParameter(revision) }),
    latest: booleanQueryParameter(query, 'latest'),
    path: view.path || view.since !== undefined,
    revisionsInfo: isMeta || booleanQueryParameter(query, 'revs_info'),
    conflicts: isMeta || booleanQueryParameter(query, 'conflicts'),
    deletedConflicts: isMeta || booleanQueryParameter(query, 'deleted_conflicts'),
    localSequence: booleanQueryParameter(query, 'local_seq'),
  };
}

/** Which attachments the answer carries. `attsSince` is the parameter `atts_since`, JSON text. */
export function parseDocumentResponseOptions(
  query: QueryParameters,
  attsSince: string | undefined,
): DocumentResponseOptions {
  const path = booleanQueryParameter(query, 'revs');
  if (attsSince === undefined) {
    return { content: booleanQueryParameter(query, 'attachments') ? 'all' : 'stubs', since: undefined, path };
  }
  const since = jsonQueryParameter(query, 'atts_since');
  if (!Array.isArray(since)) throw failure('query_parse_error', '`atts_since` must be a JSON list of revisions');
  return { content: 'all', since: since.map((revision) => parseRevisionParameter(String(revision))), path };
}

async function sendWithContent(
  exchange: HttpExchange,
  database: Database,
  document: DocumentRevision,
  view: DocumentResponseOptions,
): Promise<void> {
  const blobs = attachmentsToSend(document, view).map(({ blob }) => blob);
  for (const blob of blobs) database.blobs.requireContent(blob);
  // The contents before it may begin the answer, which a failing bucket could then only break.
  const inBucket = blobs.find((blob) => database.blobs.bucketPartOf(blob) !== undefined);
  if (inBucket !== undefined && exchange.method !== 'HEAD')
    await database.blobs.read(inBucket, { start: 0, end: 1 }).next();
  const wantsParts = acceptsMediaType(exchange, 'multipart/related');
  const boundary = newMultipartBoundary();
  const contentType = wantsParts ? multipartContentType('related', boundary) : documentType;
  const stream = startStreamedResponse(exchange, { contentType, headers: ['ETag', `"${document.revision}"`] });
  if (stream === undefined) return;
  if (wantsParts) {
    await writeMultipartDocument({ exchange, database, parts: new MultipartWriter(stream, boundary) }, document, view);
  } else {
    await streamDocumentToResponse(exchange, database, stream, document, view);
  }
  stream.end();
}

async function readOpenRevisions(exchange: HttpExchange, database: Database, id: string): Promise<void> {
  const { query } = exchange;
  const wanted = parseOpenRevs(query);
  const view = parseDocumentResponseOptions(query, query.get('atts_since'));
  const options = { latest: booleanQueryParameter(query, 'latest'), path: view.path || view.since !== undefined };
  if (wanted !== 'all') await fetchMissingRevisions(exchange, database, new Map([[id, wanted]]));
  const reader = exchange.documents ?? database;
  if (wanted === 'all' && isUnknown(reader, id)) return sendGrave(exchange, database, id);
  const revisions = reader.openRevisions(id, wanted, options);
  if (acceptsMediaType(exchange, 'multipart/mixed')) await sendMixed(exchange, database, revisions, view);
  else await sendList(exchange, database, revisions, view);
}

function isUnknown(reader: DocumentReader, id: string): boolean {
  for (const _leaf of reader.openRevisions(id, 'all')) return false;
  return true;
}

/** Tells a client that coordinates that this replica has forgotten the document: that differs from never having had it. */
function sendGrave(exchange: HttpExchange, { leaderless }: Database, id: string): void {
  const isForClient = exchange.query.get('coordinator') === 'client';
  const tombstones = isForClient ? leaderless?.grave(id)?.leaves : undefined;
  if (tombstones === undefined) throw failure('not_found', 'missing');
  sendJsonResponse(exchange, 200, [{ grave: tombstones.map(({ revision }) => revision) }]);
}

function parseOpenRevs(query: QueryParameters): 'all' | readonly string[] {
  if (query.get('open_revs') === 'all') return 'all';
  const list = jsonQueryParameter(query, 'open_revs');
  if (list === 'all') return 'all';
  if (!Array.isArray(list)) throw failure('bad_request', '`open_revs` must be `all` or a JSON list of revisions');
  return list.map((revision) => parseRevisionParameter(String(revision)));
}

async function sendList(
  exchange: HttpExchange,
  database: Database,
  revisions: Iterable<OpenRevsReadOutcome>,
  view: DocumentResponseOptions,
): Promise<void> {
  const stream = startStreamedResponse(exchange);
  if (stream === undefined) return;
  let separator = '[';
  for (const revision of revisions) {
    if (revision.kind === 'missing') {
      stream.text(`${separator}${JSON.stringify({ missing: revision.revision })}`);
    } else {
      stream.text(`${separator}{"ok":`);
      await streamDocumentToResponse(exchange, database, stream, revision.document, view);
      stream.text('}');
    }
    separator = ',';
    if (stream.isFull) await stream.flush();
  }
  stream.text(separator === '[' ? '[]\n' : ']\n');
  stream.end();
}

/** Parts always carry the contents of attachments, whatever the request says: CouchDB's replicator relies on that. */
async function sendMixed(
  exchange: HttpExchange,
  database: Database,
  revisions: Iterable<OpenRevsReadOutcome>,
  view: DocumentResponseOptions,
): Promise<void> {
  const boundary = newMultipartBoundary();
  const stream = startStreamedResponse(exchange, { contentType: multipartContentType('mixed', boundary) });
  if (stream === undefined) return;
  const parts = new MultipartWriter(stream, boundary);
  for (const revision of revisions) {
    await writeMultipartRevision({ exchange, database, parts }, revision, { ...view, content: 'all' });
    if (stream.isFull) await stream.flush();
  }
  parts.end();
  stream.end();
}
