/** HTTP handlers (routes.ts) that write one document: PUT (as JSON or multipart), POST, DELETE and COPY. */

import type { ParsedDocument } from '../../../core/document/document.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { Database } from '../../../storage/database/database.ts';
import { deleteDocumentForCaller } from '../../operations/delete.ts';
import { validateDesignDocument } from '../../operations/design-document.ts';
import { writeEditsIdempotently } from '../../operations/idempotent-writes.ts';
import {
  buildDocumentEdit,
  checkDocumentWrite,
  copyAttachmentReference,
  parseIncomingDocument,
  parseRevisionParameter,
  writtenRevisionOrThrow,
} from '../../operations/incoming-document.ts';
import { requireJsonObject } from '../../operations/json-arguments.ts';
import { canonicalizeLargeDocument } from '../../operations/large-documents.ts';
import { readDocumentOrThrow } from '../../operations/read.ts';
import type { AdmittedDocumentWrite, WrittenDocument } from '../../operations/write.ts';
import { admitDocumentWrite, storeDocumentWrite } from '../../operations/write.ts';
import {
  isNewEditsFalseRequest,
  type MultipartAttachmentBlobs,
  requestedBaseRevision,
  storeIncomingAttachments,
} from '../documents/document-input.ts';
import { readPostedDocuments } from '../documents/posted-documents.ts';
import { storeAttachmentsOfEdit } from '../documents/undone-deletions.ts';
import { withDocumentsFromRequestBody } from '../exchange/attachment-spooler.ts';
import { decodeHeaderValue, type HttpExchange } from '../exchange/exchange.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { booleanQueryParameter, decodeFormUrlEncoding, parseQueryString } from '../input/query-parameters.ts';
import type { DocumentOrAttachmentPath } from '../input/request-url.ts';
import { proxyPathPrefixOf } from '../request/browser-guard.ts';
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
    await write(exchange, database, await admit(exchange, database, id, object));
  });
}

async function putMultipart(exchange: HttpExchange, database: Database, id: string): Promise<void> {
  const { admitted, contents } = await readMultipartDocument(exchange, database, (object) =>
    admit(exchange, database, id, object),
  );
  await write(exchange, database, admitted, contents);
}

export async function handlePostDocument(exchange: HttpExchange, database: Database): Promise<void> {
  await readPostedDocuments(exchange, database, 'document', (body) => create(exchange, database, body));
}

async function create(exchange: HttpExchange, database: Database, value: JsonObject): Promise<void> {
  const named = Object.hasOwn(value, '_id') ? value._id : undefined;
  if (typeof named === 'string' && named.startsWith('_local/')) {
    const local = parseLocalDocumentWrite(exchange, value, await canonicalizeLargeDocument(exchange, value));
    const rev = await authorizeAndWriteLocalDocument(exchange, database, local);
    return sendJsonResponse(exchange, 201, { ok: true, id: named, rev });
  }
  await write(exchange, database, await admit(exchange, database, undefined, value));
}

function admit(
  exchange: HttpExchange,
  database: Database,
  id: string | undefined,
  document: JsonObject,
): Promise<AdmittedDocumentWrite> {
  return admitDocumentWrite(exchange, database, {
    id,
    document,
    isReplicated: isNewEditsFalseRequest(exchange),
    baseOf: (inDocument) => requestedBaseRevision(exchange, inDocument),
  });
}

async function write(
  exchange: HttpExchange,
  database: Database,
  admitted: AdmittedDocumentWrite,
  contents?: MultipartAttachmentBlobs,
): Promise<void> {
  const { base, isReplicated } = admitted;
  const store = isReplicated ? storeIncomingAttachments : storeAttachmentsOfEdit;
  const written = await storeDocumentWrite(exchange, database, admitted, {
    ifChanged: !isReplicated && base !== undefined && booleanQueryParameter(exchange.query, 'if_changed'),
    storeAttachments: (incoming) => store(exchange, database, incoming, contents),
  });
  sendDocumentWriteResponse(exchange, database, written);
}

export async function handleDeleteDocument(
  exchange: HttpExchange,
  database: Database,
  target: DocumentOrAttachmentPath,
): Promise<void> {
  const { id } = target;
  if (id.startsWith('_local/')) return handleDeleteLocalDocument(exchange, database, target);
  const base = requestedBaseRevision(exchange, undefined);
  const { revision, sides } = await deleteDocumentForCaller(exchange, database, {
    id,
    base,
    sides: exchange.query.get('sides'),
  });
  sendJsonResponse(exchange, 200, { ok: true, id, rev: revision, sides }, ['ETag', `"${revision}"`]);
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
