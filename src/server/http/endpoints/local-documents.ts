/**
 * Reads and writes `_local/{id}` documents for the HTTP handlers of documents. Local documents are never replicated,
 * and have no history: their revision is `0-1`, `0-2` ...
 *
 * As in CouchDB the last write wins, whatever revision it names, and `_attachments` are left out. CouchDB's
 * replicator keeps its checkpoints here and sends `"_revisions":{"start":0,"ids":["1"]}` along.
 */

import { limits } from '../../../core/config/config.ts';
import { renderDocument } from '../../../core/document/document.ts';
import { type JsonObject, keysInSourceOrder } from '../../../core/document/json/json-values.ts';
import { failure } from '../../../core/errors/errors.ts';
import { cachePolicies } from '../../../core/runtime/cache-control.ts';
import type { Database } from '../../../storage/database/database.ts';
import { patchReceiptIdPrefix } from '../../../storage/database/writing/patch-attempts.ts';
import { retryFenceIdPrefix } from '../../../storage/database/writing/retry-fence.ts';
import { isReadOnlyUser } from '../../operations/document-access.ts';
import { parseIncomingDocument } from '../../operations/incoming-document.ts';
import { ownJsonField, requireJsonObject } from '../../operations/json-arguments.ts';
import { type CanonicalJsonBodyOrError, canonicalizeLargeDocument } from '../../operations/large-documents.ts';
import { parseEntityTag } from '../exchange/entity-tag.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readJsonBody } from '../exchange/request-body.ts';
import { sendBytesResponse, sendIfNotModified, sendJsonResponse } from '../exchange/respond.ts';
import { booleanQueryParameter } from '../input/query-parameters.ts';
import type { DocumentOrAttachmentPath } from '../input/request-url.ts';
import { requireLocalDocumentAccess } from '../request/access-control.ts';
import { isOfMovingReplica } from '../request/moving-replica.ts';

const noBody = new Uint8Array(0);
const localRevisionPattern = /^0-\d{1,15}$/;
/** Revisions of ordinary documents have this form too. CouchDB answers `not_found` to them, and refuses any other text. */
const revisionPattern = /^\d+-/;

export interface LocalDocumentWriteRequest {
  readonly id: string;
  /** The revision that the client named. */
  readonly named: string | undefined;
  readonly deleted: boolean;
  readonly body: Uint8Array;
}

export async function handleGetLocalDocument(
  exchange: HttpExchange,
  database: Database,
  { id }: DocumentOrAttachmentPath,
): Promise<void> {
  requireLocalDocumentAccess(exchange, database);
  const named = booleanQueryParameter(exchange.query, 'latest') ? undefined : exchange.query.get('rev');
  if (named !== undefined && !revisionPattern.test(named)) throw failure('bad_request', 'Invalid rev format');
  await roamingClients(exchange)?.catchUp(database, id);
  const local = database.readLocal(id);
  if (local === undefined || (named !== undefined && named !== local.revision)) {
    throw failure('not_found', 'missing');
  }
  const etag = `"${local.revision}"`;
  // These revisions only count writes. Another node, or a document that was deleted and made again, has other content under them.
  if (sendIfNotModified(exchange, etag, cachePolicies.unstored)) return;
  sendBytesResponse(exchange, 200, 'application/json', renderLocalDocument(id, local), ['ETag', etag]);
}

export function renderLocalDocument(
  id: string,
  local: { readonly revision: string; readonly body: Uint8Array },
): Uint8Array {
  return renderDocument({ id, revision: local.revision, deleted: false, body: local.body, attachments: [] });
}

export async function handlePutLocalDocument(
  exchange: HttpExchange,
  database: Database,
  { id }: DocumentOrAttachmentPath,
): Promise<void> {
  requireLocalDocumentAccess(exchange, database);
  const object = requireJsonObject(await readJsonBody(exchange), 'Document must be a JSON object');
  const write = parseLocalDocumentWrite(exchange, object, await canonicalizeLargeDocument(exchange, object), id);
  const named = namedRevision(exchange) ?? write.named;
  const revision = await authorizeAndWriteLocalDocument(exchange, database, { ...write, named });
  sendJsonResponse(exchange, 201, { ok: true, id, rev: revision }, ['ETag', `"${revision}"`]);
}

export async function handleDeleteLocalDocument(
  exchange: HttpExchange,
  database: Database,
  { id }: DocumentOrAttachmentPath,
): Promise<void> {
  requireLocalDocumentAccess(exchange, database);
  const named = namedRevision(exchange);
  await authorizeAndWriteLocalDocument(exchange, database, { id, named, deleted: true, body: noBody });
  sendJsonResponse(exchange, 200, { ok: true, id, rev: '0-0' });
}

/** @throws TercetError `bad_request`, `illegal_docid`, `doc_validation` */
export function parseLocalDocumentWrite(
  exchange: HttpExchange,
  object: JsonObject,
  canonicalBody?: CanonicalJsonBodyOrError,
  id = ownJsonField(object, '_id'),
): LocalDocumentWriteRequest {
  const named = localRevision(ownJsonField(object, '_rev'));
  // A local revision does not belong to a revision graph, so the parser of documents must not see it.
  const { _rev, _revisions, _attachments, ...rest } = canonicalBody === undefined ? object : underscoreFields(object);
  const parsed = parseIncomingDocument(exchange, { ...rest, _id: id }, canonicalBody);
  return { id: parsed.id as string, named, deleted: parsed.deleted, body: parsed.body };
}

/** A long document may have a million other fields, and copying them takes a second. */
function underscoreFields(object: JsonObject): JsonObject {
  const names = keysInSourceOrder(object).filter((name) => name.startsWith('_'));
  return Object.fromEntries(names.map((name) => [name, object[name]]));
}

/** Gives the new revision. @throws TercetError `not_found`, `unauthorized`, `forbidden` */
export async function authorizeAndWriteLocalDocument(
  exchange: HttpExchange,
  database: Database,
  write: LocalDocumentWriteRequest,
): Promise<string> {
  requireLocalDocumentAccess(exchange, database);
  const { deleted, id, named } = write;
  const limit = 'readerLocalBytesMax';
  const isOfReader = isReadOnlyUser(exchange, database);
  if (isOfReader && (id.startsWith(retryFenceIdPrefix) || id.startsWith(patchReceiptIdPrefix)))
    throw failure('forbidden', 'This local document decides whether a write happens, so a reader may not change it.');
  if (write.body.length > limits[limit] && isOfReader)
    throw failure('too_large', `A reader's local document has at most ${limits[limit]} bytes (${limit}).`, { limit });
  const checkpoints = roamingClients(exchange);
  // A later version on another node would outlive the deletion, and the next read would bring it back.
  if (deleted) await checkpoints?.catchUp(database, id);
  const replaced = database.readLocal(id)?.revision;
  const body = deleted ? undefined : write.body;
  const options = { ...exchange.writeOptions, author: exchange.principal, isOfReader };
  const replaces = isOfMovingReplica(exchange) ? 'older' : 'anything';
  const revision = await database.replaceLocal({ id, named, body, replaces }, options);
  await checkpoints?.broadcastLocal(database, id, replaced);
  return revision;
}

function namedRevision(exchange: HttpExchange): string | undefined {
  const tag = exchange.header('if-match');
  return localRevision(exchange.query.get('rev') ?? (tag && parseEntityTag(tag)));
}

/** A checkpoint of another node's replicator is useful on this node only, so it is not copied to others. */
function roamingClients({ principal, services }: HttpExchange) {
  return principal.isPeer ? undefined : services.roamingClients;
}

/** @throws TercetError `bad_request` */
function localRevision(named: unknown): string | undefined {
  if (named === undefined) return undefined;
  if (typeof named !== 'string' || !localRevisionPattern.test(named))
    throw failure('bad_request', 'Invalid rev format');
  return named;
}
