/** HTTP handlers (routes.ts) that write one document: PUT (as JSON or multipart), POST, DELETE and COPY. */

import { limits } from '../../../core/config/config.ts';
import { checkDocumentId, type ParsedDocument } from '../../../core/document/document.ts';
import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { HlcStamp } from '../../../core/document/hlc-stamp.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { EditOutcome } from '../../../storage/database/model.ts';
import { deleteSides } from '../documents/deleting-sides.ts';
import { validateDesignDocument } from '../documents/design-document.ts';
import {
  buildDocumentEdit,
  buildImplicitIncomingDocument,
  buildReplicatedRevision,
  checkDocumentWrite,
  copyAttachmentReference,
  type IncomingDocument,
  isNewEditsFalseRequest,
  type MultipartAttachmentBlobs,
  mayOtherReplicaHaveRevision,
  needsAsyncWriteCheck,
  parseIncomingDocument,
  parseRevisionParameter,
  refuseLoneSurrogates,
  refuseStaleEditEarly,
  requestedBaseRevision,
  storeIncomingAttachments,
  toSkippableDocumentError,
  writtenRevisionOrThrow,
} from '../documents/document-input.ts';
import { readDocumentOrThrow, requireDocumentReadAccess } from '../documents/document-response.ts';
import { writeEditsIdempotently } from '../documents/idempotent-writes.ts';
import { canonicalizeLargeDocument } from '../documents/large-documents.ts';
import { readPostedDocuments } from '../documents/posted-documents.ts';
import { storeAttachmentsOfEdit } from '../documents/undone-deletions.ts';
import { withDocumentsFromRequestBody } from '../exchange/attachment-spooler.ts';
import { decodeHeaderValue, type HttpExchange } from '../exchange/exchange.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { booleanQueryParameter, decodeFormUrlEncoding, parseQueryString } from '../input/query-parameters.ts';
import { requireJsonObject } from '../input/request-json.ts';
import { authorizeReplicatedWrite } from '../request/access-control.ts';
import { proxyPathPrefixOf } from '../request/browser-guard.ts';
import { idempotencyKeyOf } from '../request/idempotency.ts';
import type { DocumentOrAttachmentPath } from '../request/router.ts';
import {
  authorizeAndWriteLocalDocument,
  handleDeleteLocalDocument,
  handlePutLocalDocument,
  parseLocalDocumentWrite,
} from './local-documents.ts';
import { readMultipartDocument } from './multipart-document.ts';

/** Node's HTTP clients, and so a node that forwards, drop an answer whose head has more than 16 KiB. */
const locationLengthMax = 15_000;

export function handlePutDocument(
  exchange: HttpExchange,
  database: Database,
  target: DocumentOrAttachmentPath,
): Promise<void> {
  const { id } = target;
  if (id === '_local' || id === '_local/') throw failure('bad_request', 'Invalid _local document id.');
  if (id.startsWith('_local/')) return handlePutLocalDocument(exchange, database, target);
  const isRelated = exchange.header('content-type')?.toLowerCase().startsWith('multipart/related');
  if (isRelated) return putMultipart(exchange, database, id);
  return withDocumentsFromRequestBody(exchange, database, 'document', async (value) => {
    const object = requireJsonObject(value, 'Document must be a JSON object');
    await write(exchange, database, await admitPut(exchange, database, id, object));
  });
}

async function putMultipart(exchange: HttpExchange, database: Database, id: string): Promise<void> {
  const { admitted, contents } = await readMultipartDocument(exchange, database, (object) =>
    admitPut(exchange, database, id, object),
  );
  await write(exchange, database, admitted, contents);
}

async function admitPut(
  exchange: HttpExchange,
  database: Database,
  id: string,
  object: JsonObject,
): Promise<AdmittedWrite> {
  // The id in the path wins over an `_id` in the body.
  const isNamedOtherwise = Object.hasOwn(object, '_id') && object._id !== id;
  // The object belongs to this request, and a copy of a million fields would take a second.
  const value = isNamedOtherwise ? Object.assign(object, { _id: id }) : object;
  const canonicalizing = canonicalizeLargeDocument(exchange, value);
  const canonicalBody = canonicalizing && (await canonicalizing);
  let parsed: ParsedDocument;
  try {
    parsed = parseIncomingDocument(exchange, value, canonicalBody);
    checkDocumentId(id, limits.documentIdBytesMax);
  } catch (error) {
    throw isNewEditsFalseRequest(exchange) ? toSkippableDocumentError(error) : error;
  }
  return await admitWrite(exchange, database, { id, parsed }, value);
}

export async function handlePostDocument(exchange: HttpExchange, database: Database): Promise<void> {
  await readPostedDocuments(exchange, database, 'document', (body) => create(exchange, database, body));
}

async function create(exchange: HttpExchange, database: Database, value: JsonObject): Promise<void> {
  const named = Object.hasOwn(value, '_id') ? value._id : undefined;
  const canonicalBody = await canonicalizeLargeDocument(exchange, value);
  if (typeof named === 'string' && named.startsWith('_local/')) {
    const local = parseLocalDocumentWrite(exchange, value, canonicalBody);
    const rev = await authorizeAndWriteLocalDocument(exchange, database, local);
    return sendJsonResponse(exchange, 201, { ok: true, id: named, rev });
  }
  const parsed = parseIncomingDocument(exchange, value, canonicalBody);
  const id = parsed.id ?? idempotencyKeyOf(exchange) ?? exchange.shared.newId();
  await write(exchange, database, await admitWrite(exchange, database, { id, parsed }, value));
}

/** A write that passed all hooks and access checks, before any content of its attachments is stored. */
interface AdmittedWrite {
  readonly incoming: IncomingDocument;
  readonly isReplicated: boolean;
  readonly base: RevisionId | undefined;
}

async function admitWrite(
  exchange: HttpExchange,
  database: Database,
  incoming: IncomingDocument,
  value: JsonObject,
): Promise<AdmittedWrite> {
  const isReplicated = isNewEditsFalseRequest(exchange);
  if (isReplicated) authorizeReplicatedWrite(exchange, database);
  const base = requestedBaseRevision(exchange, incoming.parsed.revision);
  const named = withRevision(incoming, base);
  const admitted = needsAsyncWriteCheck(exchange, database, incoming.id)
    ? await checkDocumentWrite(exchange, database, named, value)
    : named;
  if (!isReplicated) {
    const checking = validateDesignDocument(exchange, admitted);
    if (checking !== undefined) await checking;
    refuseLoneSurrogates(admitted);
    if (admitted.parsed.attachments.length > 0) await refuseStaleEditEarly(exchange, database, admitted, base);
  }
  return { incoming: admitted, isReplicated, base };
}

async function write(
  exchange: HttpExchange,
  database: Database,
  { incoming, isReplicated, base }: AdmittedWrite,
  contents?: MultipartAttachmentBlobs,
): Promise<void> {
  const { id, parsed } = incoming;
  if (!isReplicated && base !== undefined && booleanQueryParameter(exchange.query, 'if_changed')) {
    await database.readable(id);
    if (isUnchanged(exchange, database, incoming))
      return sendDocumentWriteResponse(exchange, database, { id, revision: base });
  }
  const store = isReplicated ? storeIncomingAttachments : storeAttachmentsOfEdit;
  const attachments = parsed.attachments.length === 0 ? [] : await store(exchange, database, incoming, contents);
  if (!isReplicated) {
    const edit = buildDocumentEdit(exchange, incoming, base, attachments);
    const [outcome] = await writeEditsIdempotently(exchange, database, [edit]);
    const revision = writtenRevisionOrThrow(outcome);
    const stamp = stampForClient(exchange, database, id, revision);
    sendDocumentWriteResponse(exchange, database, { id, revision, deleted: parsed.deleted, stamp });
    return;
  }
  const replicated = buildReplicatedRevision(exchange, incoming, attachments);
  const [failed] = await database.insert([replicated], exchange.writeOptions);
  if (failed?.kind === 'failed') throw toSkippableDocumentError(failed.error);
  sendDocumentWriteResponse(exchange, database, { id, revision: replicated.revision, deleted: parsed.deleted });
}

/** Whether the write names the winner and repeats it. */
function isUnchanged(exchange: HttpExchange, database: Database, { id, parsed }: IncomingDocument): boolean {
  const found = database.read(id);
  if (found.kind !== 'found' || found.document.revision !== parsed.revision || parsed.deleted) return false;
  requireDocumentReadAccess(exchange, database, found.document);
  const { attachments, body } = found.document;
  const names = new Set(attachments.map(({ name }) => name));
  return (
    Buffer.compare(body, parsed.body) === 0 &&
    parsed.attachments.length === names.size &&
    parsed.attachments.every(({ kind, name }) => kind === 'stub' && names.has(name))
  );
}

/** A client that coordinates gets the new revision's time, which it sends to the other replicas with the revision. */
function stampForClient(
  { writeOptions }: HttpExchange,
  database: Database,
  id: string,
  revision: RevisionId,
): HlcStamp | undefined {
  if (writeOptions.coordinator !== 'client') return undefined;
  const outcome = database.read(id, { revision });
  return outcome.kind === 'found' ? outcome.document.stamp : undefined;
}

/** Puts a revision from `?rev` or `If-Match` into the parsed document, where later steps look for it. */
function withRevision(incoming: IncomingDocument, base: RevisionId | undefined): IncomingDocument {
  if (base === incoming.parsed.revision) return incoming;
  return { id: incoming.id, parsed: { ...incoming.parsed, revision: base ?? incoming.parsed.revision } };
}

export async function handleDeleteDocument(
  exchange: HttpExchange,
  database: Database,
  target: DocumentOrAttachmentPath,
): Promise<void> {
  const { id } = target;
  if (id.startsWith('_local/')) return handleDeleteLocalDocument(exchange, database, target);
  const base = requestedBaseRevision(exchange, undefined);
  if (base === undefined) {
    await database.readable(id);
    const outcome = database.read(id);
    if (outcome.kind === 'found') requireDocumentReadAccess(exchange, database, outcome.document);
    throw outcome.kind === 'found' ? failure('conflict') : failure('not_found', outcome.kind);
  }
  await requireAlive(exchange, database, id, base);
  const deletion = buildImplicitIncomingDocument(id, { revision: base, deleted: true });
  const admitted = await checkDocumentWrite(exchange, database, deletion, {});
  const [edit, sides] = [buildDocumentEdit(exchange, admitted, base, []), exchange.query.get('sides')];
  const { isComplete, outcome } =
    sides === undefined
      ? { isComplete: false, outcome: (await writeEditsIdempotently(exchange, database, [edit]))[0] }
      : await deleteSides(exchange, database, { ...edit, base }, sides);
  const revision = await deletedRevision(database, id, outcome);
  const answer = { ok: true, id, rev: revision, ...(isComplete && { sides }) };
  sendJsonResponse(exchange, 200, answer, ['ETag', `"${revision}"`]);
}

/**
 * Refuses to delete a tombstone, since otherwise each repeated deletion would add a revision. A repetition with an idempotency
 * key passes: the edit finds its own revision. @throws TercetError `not_found`
 */
async function requireAlive(exchange: HttpExchange, database: Database, id: string, base: RevisionId): Promise<void> {
  if (idempotencyKeyOf(exchange) !== undefined || database.read(id).kind !== 'deleted') return;
  if (mayOtherReplicaHaveRevision(database, id, base)) return;
  await database.readable(id);
  if (database.read(id).kind === 'deleted') throw failure('not_found', 'deleted');
}

/** A deletion of a document that is missing or already deleted is answered with 404, not 409. */
async function deletedRevision(database: Database, id: string, outcome: EditOutcome | undefined): Promise<RevisionId> {
  if (outcome?.kind === 'failed' && outcome.error.code === 'conflict') {
    await database.readable(id);
    const { kind } = database.read(id);
    if (kind !== 'found') throw failure('not_found', kind);
  }
  return writtenRevisionOrThrow(outcome);
}

export async function handleCopyDocument(
  exchange: HttpExchange,
  database: Database,
  target: DocumentOrAttachmentPath,
): Promise<void> {
  const { id, rev: replaced } = parseDestination(exchange.header('destination'));
  const named = exchange.query.get('rev');
  await database.readable(target.id);
  const options = named === undefined ? {} : { revision: parseRevisionParameter(named) };
  const { body, attachments } = readDocumentOrThrow(database, target.id, options);
  if (id.startsWith('_local/')) {
    const local = parseLocalDocumentWrite(exchange, { _id: id, _rev: replaced }, body);
    const rev = await authorizeAndWriteLocalDocument(exchange, database, local);
    return sendJsonResponse(exchange, 201, { ok: true, id, rev }, ['ETag', `"${rev}"`]);
  }
  const base = replaced === undefined ? undefined : parseRevisionParameter(replaced);
  const parsed: ParsedDocument = { ...parseIncomingDocument(exchange, { _id: id }), revision: base, body };
  const admitted = await checkDocumentWrite(exchange, database, { id, parsed });
  await validateDesignDocument(exchange, admitted);
  const edit = buildDocumentEdit(exchange, admitted, base, attachments.map(copyAttachmentReference));
  const [outcome] = await writeEditsIdempotently(exchange, database, [edit]);
  sendDocumentWriteResponse(exchange, database, { id, revision: writtenRevisionOrThrow(outcome) });
}

/** `Destination: id?rev=1-a`, the id encoded as in a path, or plain text in UTF-8. */
function parseDestination(raw: string | undefined): { readonly id: string; readonly rev: string | undefined } {
  if (raw === undefined || raw === '') throw failure('bad_request', 'Destination header is mandatory for COPY.');
  const header = decodeHeaderValue(raw);
  if (/^https?:\/\//i.test(header)) throw failure('bad_request', 'Destination URL must be relative.');
  const queryStart = header.indexOf('?');
  const id = decodeFormUrlEncoding(queryStart < 0 ? header : header.slice(0, queryStart));
  const rev = queryStart < 0 ? undefined : parseQueryString(header.slice(queryStart + 1)).get('rev');
  return { id, rev };
}

interface WrittenDocument {
  readonly id: string;
  readonly revision: RevisionId;
  readonly deleted?: boolean;
  readonly stamp?: HlcStamp | undefined;
}

export function sendDocumentWriteResponse(
  exchange: HttpExchange,
  database: Database,
  { deleted = false, id, revision, stamp }: WrittenDocument,
): void {
  const headers = ['ETag', `"${revision}"`, ...documentLocationHeader(exchange, database, id)];
  const written = { ok: true, id, rev: revision };
  // A PUT that deletes creates nothing, so its status is not 201.
  const status = deleted && exchange.method === 'PUT' ? 200 : 201;
  sendJsonResponse(exchange, status, stamp === undefined ? written : { ...written, stamp }, headers);
}

export function documentLocationHeader(
  exchange: HttpExchange,
  { name }: Database,
  id: string,
  attachment?: string,
): readonly string[] {
  const path = id.startsWith('_design/') ? `_design/${encodeURIComponent(id.slice(8))}` : encodeURIComponent(id);
  const below = attachment === undefined ? '' : `/${encodeURIComponent(attachment)}`;
  const location = `${proxyPathPrefixOf(exchange) ?? ''}/${encodeURIComponent(name)}/${path}${below}`;
  return location.length <= locationLengthMax ? ['Location', location] : [];
}
