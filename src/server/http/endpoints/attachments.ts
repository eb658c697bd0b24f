/** HTTP handlers (routes.ts) that download, upload and delete one attachment of a document, streamed, with ranges. */

import { limits } from '../../../core/config/config.ts';
import { checkAttachmentName, checkContentType, isValidContentType } from '../../../core/document/attachment-input.ts';
import { type AttachmentStub, checkDocumentId } from '../../../core/document/document.ts';
import { failure } from '../../../core/errors/errors.ts';
import { cachePolicies } from '../../../core/runtime/cache-control.ts';
import { Md5AndLengthStream } from '../../../core/runtime/gzip-content.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { AttachmentEdit, BlobReference, DocumentEdit, DocumentRevision } from '../../../storage/database/model.ts';
import { authorizeDocumentWrite, requireDocumentReadAccess } from '../../operations/document-access.ts';
import { idempotencyKeyOf } from '../../operations/idempotency.ts';
import { waitForBaseRevision, writeEditsIdempotently } from '../../operations/idempotent-writes.ts';
import {
  buildDocumentEdit,
  buildImplicitIncomingDocument,
  checkDocumentWrite,
  parseRevisionParameter,
  writtenRevisionOrThrow,
} from '../../operations/incoming-document.ts';
import { readDocumentOrThrow } from '../../operations/read.ts';
import { contentTypeValidatorHeader, hasCachedOtherContentType } from '../documents/content-type-validator.ts';
import { requestedBaseRevision, storeAttachmentBlob } from '../documents/document-input.ts';
import { readAttachmentChunks } from '../documents/document-response.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { gunzipAttachment, isBodyGzipped, streamRawBody } from '../exchange/request-body.ts';
import { sendErrorResponse, sendIfNotModified, sendJsonResponse, writeResponseHead } from '../exchange/respond.ts';
import { StreamedResponse } from '../exchange/streamed-response.ts';
import { parseRangeHeader } from '../input/byte-range.ts';
import type { DocumentOrAttachmentPath } from '../input/request-url.ts';
import { documentLocationHeader } from './document-writing.ts';

const contentTypeDefault = 'application/octet-stream';

export async function handleGetAttachment(
  exchange: HttpExchange,
  database: Database,
  target: DocumentOrAttachmentPath,
): Promise<void> {
  refuseLocal(target);
  const named = exchange.query.get('rev');
  const options = named === undefined ? {} : { revision: parseRevisionParameter(named) };
  const document = readDocumentOrThrow(exchange.handling.documents ?? database, target.id, options);
  // A reader who may not see the document may not see its attachments either.
  requireDocumentReadAccess(exchange, database, document);
  const attachment = document.attachments.find((stub) => stub.name === target.attachment);
  if (attachment === undefined) throw failure('not_found', 'Document is missing attachment');
  await sendContent(exchange, database, attachment);
}

async function sendContent(exchange: HttpExchange, database: Database, attachment: AttachmentStub): Promise<void> {
  const digest = attachment.digest.replace(/^md5-/, '');
  const etag = `"${digest}"`;
  const isRetyped = hasCachedOtherContentType(exchange, attachment.contentType);
  if (!isRetyped && sendIfNotModified(exchange, etag, cachePolicies.revalidated)) return;
  database.blobs.requireContent(attachment.blob);
  // New content types are checked on arrival, but older data may have one that no header can carry.
  const contentType = isValidContentType(attachment.contentType) ? attachment.contentType : contentTypeDefault;
  const headers = Object.entries({
    'Content-Type': contentType,
    ETag: etag,
    'Accept-Ranges': 'bytes',
    // Users store arbitrary files as attachments: a browser must not run them with the node's own rights.
    'Content-Security-Policy': 'sandbox',
  }).flat();
  headers.push(...cachePolicies.revalidated, ...contentTypeValidatorHeader(exchange, attachment.contentType));
  const { length } = attachment;
  const condition = exchange.header('if-range');
  const range = condition === undefined || condition === etag ? exchange.header('range') : undefined;
  const parsedRange = parseRangeHeader(range, length);
  if (parsedRange.kind === 'unsatisfiable') {
    sendErrorResponse(exchange, failure('requested_range_not_satisfiable'), ['Content-Range', `bytes */${length}`]);
    return;
  }
  const { start, end } = parsedRange.kind === 'piece' ? parsedRange : { start: 0, end: length };
  headers.push('Content-Length', String(end - start));
  if (parsedRange.kind === 'piece') headers.push('Content-Range', `bytes ${start}-${end - 1}/${length}`);
  else headers.push('Content-MD5', digest);
  const status = parsedRange.kind === 'piece' ? 206 : 200;
  if (exchange.method === 'HEAD' || start === end) {
    writeResponseHead(exchange, status, headers);
    exchange.response.end();
    return;
  }
  const stream = new StreamedResponse(exchange, {});
  for await (const chunk of readAttachmentChunks(exchange, database, stream, attachment, { start, end })) {
    // The head waits for the first chunk, so that a bucket that fails gives an error and no broken answer.
    if (!exchange.response.headersSent) writeResponseHead(exchange, status, headers);
    stream.bytes(chunk);
    if (stream.isFull) await stream.flush();
  }
  stream.end();
}

export async function handlePutAttachment(
  exchange: HttpExchange,
  database: Database,
  target: DocumentOrAttachmentPath,
): Promise<void> {
  refuseLocal(target);
  const name = target.attachment ?? '';
  checkDocumentId(target.id, limits.documentIdBytesMax);
  checkAttachmentName(name, limits.attachmentNameBytesMax);
  const contentType = exchange.header('content-type') ?? contentTypeDefault;
  checkContentType(name, contentType);
  const base = requestedBaseRevision(exchange, undefined);
  await waitForBaseRevision(exchange, database, { id: target.id, base });
  const document = documentToChange(exchange, database, { id: target.id, base });
  // The body does not change, so a hook may refuse a change but not alter it.
  const changed = buildImplicitIncomingDocument(target.id, {
    revision: base,
    ...(document && { body: document.body }),
  });
  await checkDocumentWrite(exchange, database, changed);
  const blob = await storeContent(exchange, database);
  const kept = otherAttachments(document, name);
  const edit = buildDocumentEdit(exchange, changed, base, [...kept, { kind: 'stored', name, contentType, blob }]);
  await saveChange(exchange, database, edit, 201, documentLocationHeader(exchange, database, target.id, name));
}

/** `Content-MD5` of a compressed body may be that of the bytes sent, as HTTP defines it, or that of the content. */
async function storeContent(exchange: HttpExchange, database: Database): Promise<BlobReference> {
  const { attachmentBytesMax } = exchange.contentLimits;
  const isCompressed = isBodyGzipped(exchange);
  const sent = streamRawBody(exchange, attachmentBytesMax);
  const compressed = isCompressed ? new Md5AndLengthStream(sent) : undefined;
  const content = compressed === undefined ? sent : gunzipAttachment(exchange, compressed);
  const blob = await storeAttachmentBlob(exchange, database, content);
  const md5 = exchange.header('content-md5');
  if (md5 === undefined || [blob.digest, compressed?.digest()].includes(`md5-${md5}`)) return blob;
  throw failure('bad_request', 'The content does not have the digest that Content-MD5 says.');
}

export async function handleDeleteAttachment(
  exchange: HttpExchange,
  database: Database,
  target: DocumentOrAttachmentPath,
): Promise<void> {
  refuseLocal(target);
  const base = requestedBaseRevision(exchange, undefined);
  await waitForBaseRevision(exchange, database, { id: target.id, base });
  const document = documentToChange(exchange, database, { id: target.id, base });
  if (document === undefined) throw failure('not_found', 'missing');
  if (!document.attachments.some((stub) => stub.name === target.attachment)) {
    throw failure('not_found', 'Document is missing attachment');
  }
  const changed = buildImplicitIncomingDocument(target.id, { revision: base, body: document.body });
  await checkDocumentWrite(exchange, database, changed);
  const attachments = otherAttachments(document, target.attachment ?? '');
  await saveChange(exchange, database, buildDocumentEdit(exchange, changed, base, attachments), 200);
}

/** Refuses a hopeless change before its content is sent. @throws TercetError `conflict`, `forbidden`, `unauthorized` */
function documentToChange(
  exchange: HttpExchange,
  database: Database,
  { id, base }: Pick<DocumentEdit, 'base' | 'id'>,
): DocumentRevision | undefined {
  authorizeDocumentWrite(exchange, database, id);
  const outcome = database.read(id, base === undefined ? {} : { revision: base });
  if (outcome.kind === 'found') requireDocumentReadAccess(exchange, database, outcome.document);
  // If this request is a repetition, its revision may be there already; the edit itself finds that out.
  const mayBeDone = exchange.method === 'PUT' && idempotencyKeyOf(exchange) !== undefined;
  if (base === undefined && (outcome.kind !== 'found' || mayBeDone)) return undefined;
  if (base === undefined || outcome.kind !== 'found') throw failure('conflict');
  return outcome.document;
}

async function saveChange(
  exchange: HttpExchange,
  database: Database,
  edit: DocumentEdit,
  status: 200 | 201,
  headers: readonly string[] = [],
): Promise<void> {
  const [outcome] = await writeEditsIdempotently(exchange, database, [edit]);
  const revision = writtenRevisionOrThrow(outcome);
  sendJsonResponse(exchange, status, { ok: true, id: edit.id, rev: revision }, ['ETag', `"${revision}"`, ...headers]);
}

function otherAttachments(document: DocumentRevision | undefined, name: string): AttachmentEdit[] {
  const others = document?.attachments.filter((stub) => stub.name !== name) ?? [];
  return others.map((stub) => ({ kind: 'keep', name: stub.name, digest: stub.digest, revpos: stub.revpos }));
}

function refuseLocal({ id }: DocumentOrAttachmentPath): void {
  if (id.startsWith('_local/')) throw failure('bad_request', '_local documents do not accept attachments.');
}
