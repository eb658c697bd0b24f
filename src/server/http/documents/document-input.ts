/** The steps that the HTTP handlers of document writes share: parse, check rights, store attachments, build edits. */

import { limits } from '../../../core/config/config.ts';
import {
  type AttachmentInput,
  type AttachmentStub,
  type ParsedDocument,
  parseDocument,
} from '../../../core/document/document.ts';
import {
  generationOf,
  parseRevision,
  type RevisionId,
  revisionDigestOf,
} from '../../../core/document/graph/revision.ts';
import { isJsonObject, type JsonObject } from '../../../core/document/json/json-values.ts';
import { failure, TercetError } from '../../../core/errors/errors.ts';
import { BoundedTaskGroup } from '../../../core/runtime/bounded-concurrency.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { checkRevisionAndAttachmentCounts } from '../../../storage/database/admission/document-limits.ts';
import type { Database } from '../../../storage/database/database.ts';
import type {
  AttachmentEdit,
  BlobReference,
  DocumentEdit,
  EditOutcome,
  ReplicatedRevision,
} from '../../../storage/database/model.ts';
import type { BlobContent } from '../../../storage/database/storage/blobs.ts';
import { parseEntityTag } from '../exchange/entity-tag.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import {
  documentBodyDepthMax,
  gunzipAttachment,
  gunzipMemoryBytes,
  parseJsonBody,
  singleChunkStream,
} from '../exchange/request-body.ts';
import { checkUserRecordSize, reserveStorageQuota } from '../exchange/storage-quota.ts';
import { booleanQueryParameterDefaultTrue } from '../input/query-parameters.ts';
import { requireJsonObject } from '../input/request-json.ts';
import { authorizeDocumentWrite, documentAccessHooksOf } from '../request/access-control.ts';
import { idempotencyKeyOf } from '../request/idempotency.ts';
import { type CanonicalJsonBodyOrError, canonicalizeLargeDocument } from './large-documents.ts';
import { limitSystemDocumentSize } from './system-document-size.ts';

export interface IncomingDocument {
  readonly id: string;
  readonly parsed: ParsedDocument;
}

/** Contents that came as parts of a multipart body, by attachment name. */
export type MultipartAttachmentBlobs = ReadonlyMap<string, BlobReference>;

/** Most bytes of one request's attachments that are stored at the same time. */
export const concurrentAttachmentBytesMax = 8_000_000;

const emptyBody = Buffer.from('{}');

/**
 * @param canonicalBody of a long document (large-documents.ts)
 * @throws TercetError `bad_request`, `doc_validation`, `illegal_docid`, `document_too_large`
 */
export function parseIncomingDocument(
  exchange: HttpExchange,
  value: unknown,
  canonicalBody?: CanonicalJsonBodyOrError,
): ParsedDocument {
  const { jsonDepthMax } = exchange.services.http.limits;
  const documentLimits = {
    depthMax: jsonDepthMax,
    documentIdBytesMax: limits.documentIdBytesMax,
    attachmentNameBytesMax: limits.attachmentNameBytesMax,
    takesStamps: exchange.writeOptions.coordinator === 'client',
  };
  if (!exchange.principal.isAdmin && isJsonObject(value)) checkRevisionAndAttachmentCounts(value);
  if (canonicalBody instanceof TercetError) throw canonicalBody;
  const parsed = parseDocument(value, documentLimits, canonicalBody);
  if (parsed.body.length > exchange.contentLimits.documentBytesMax)
    throw failure('document_too_large', parsed.id, { limit: 'documentBytesMax' });
  return parsed;
}

/**
 * Runs all checks of a write before anything is stored: design documents need a database admin, and a database's hook may
 * refuse or change a document.
 * @param sent the document as JSON, if the request had it
 */
export async function checkDocumentWrite(
  exchange: HttpExchange,
  database: Database,
  incoming: IncomingDocument,
  sent?: unknown,
): Promise<IncomingDocument> {
  authorizeDocumentWrite(exchange, database, incoming.id);
  const { id, parsed } = incoming;
  if (!needsAsyncWriteCheck(exchange, database, id)) return incoming;
  const value = requireJsonObject(
    sent ?? (await parseJsonBody(exchange, Buffer.from(parsed.body), { depthMin: documentBodyDepthMax })),
  );
  limitSystemDocumentSize(exchange, value);
  const hooks = documentAccessHooksOf(exchange, database);
  if (hooks === undefined) return incoming;
  // A hook may look at the previous version of the document.
  await database.readable(id);
  const current = database.read(id);
  const before = current.kind === 'found' ? current.document.body.length : 0;
  checkUserRecordSize(exchange, database, { before, bytes: parsed.body.length });
  const edit: JsonObject = {
    ...value,
    _id: id,
    ...(parsed.revision === undefined ? {} : { _rev: parsed.revision }),
    ...(parsed.deleted ? { _deleted: true } : {}),
  };
  // The hook allows a user to change the present document. An edit of any other base could follow a deletion that comes meanwhile.
  const mayUndoDeletion =
    !exchange.principal.isAdmin &&
    (parsed.revision === undefined || database.revisionsDifference(new Map([[id, [parsed.revision]]])).size > 0);
  const edited = await hooks.beforeEdit(edit, exchange.principal);
  if (mayUndoDeletion) throw failure('conflict');
  return { id, parsed: parseIncomingDocument(exchange, edited, await canonicalizeLargeDocument(exchange, edited)) };
}

const loneSurrogatePattern = /(?:^|[^\\])(?:\\\\)*(\\ud[89a-f][0-9a-f]{2})/;
const excerptLengthMax = 20;
const backslash = 0x5c;

/**
 * Refuses texts with half of a surrogate pair, as when a text is cut in the middle of an emoji. JavaScript can read them, but
 * CouchDB and most other systems cannot: one such document would stop every replication there. A replicated document with such
 * a text is accepted, since its source has no other version.
 * @throws TercetError `bad_request`
 */
export function refuseLoneSurrogates({ parsed }: IncomingDocument): void {
  // Most documents have no escape at all, and searching bytes is much faster than searching text.
  if (!parsed.body.includes(backslash)) return;
  const bytes = Buffer.from(parsed.body.buffer, parsed.body.byteOffset, parsed.body.byteLength);
  if (!bytes.includes('\\ud')) return;
  const text = bytes.toString('utf8');
  const found = loneSurrogatePattern.exec(text);
  if (found === null) return;
  const end = found.index + found[0].length;
  const excerpt = text.slice(
    Math.max(text.lastIndexOf('"', end - 1) + 1, end - found[1]!.length - excerptLengthMax),
    end,
  );
  throw failure('bad_request', `invalid UTF-8 JSON: "${excerpt}" ends with half of a character.`);
}

/** Whether the document needs an asynchronous check before it can be written. */
export function needsAsyncWriteCheck(exchange: HttpExchange, database: Database, id: string): boolean {
  return id.startsWith('_design/') || documentAccessHooksOf(exchange, database) !== undefined;
}

/** Contents without a revision stay on the disk for a while, so this precedes storing them. @throws `conflict` */
export async function refuseStaleEditEarly(
  exchange: HttpExchange,
  database: Database,
  { id, parsed }: IncomingDocument,
  base: RevisionId | undefined,
): Promise<void> {
  if (parsed.attachments.every((input) => input.kind === 'stub')) return;
  if (mayOtherReplicaHaveRevision(database, id, base)) return;
  // The request may be a repetition of one that succeeded.
  if (idempotencyKeyOf(exchange) !== undefined) return;
  await database.readable(id);
  const known = database.read(id, base === undefined ? {} : { revision: base, latest: true });
  const leaf = known.kind === 'found' ? known.document.revision : undefined;
  if (leaf !== base) throw failure('conflict');
}

export function mayOtherReplicaHaveRevision(database: Database, id: string, base: RevisionId | undefined): boolean {
  if (database.leaderless === undefined || base === undefined) return false;
  return database.revisionsDifference(new Map([[id, [base]]])).size > 0;
}

/** Refuses a document that does not fit as a whole, before any of its contents is kept. @throws TercetError `quota_exceeded`, ... */
export function reserveAttachmentQuota(
  exchange: HttpExchange,
  database: Database,
  { id, parsed }: IncomingDocument,
): Promise<void> | undefined {
  if (parsed.attachments.every(({ kind }) => kind === 'stub')) return undefined;
  let bytes = 0;
  for (const input of parsed.attachments) {
    if (input.kind === 'follows') bytes += input.length ?? 0;
    // A large content was counted while it arrived.
    else if (input.kind === 'inline' && exchange.attachmentSpooler?.contentOf(input.data) === undefined)
      bytes += Buffer.byteLength(input.data, 'base64');
  }
  return reserveStorageQuota(exchange, database)?.reserve({ ...parsed, id }, bytes);
}

/**
 * Stores inline contents, so that an edit only names blobs.
 * @param contents of a multipart body, whose reader has reserved the quota
 * @throws TercetError `too_large`, `bad_request`, `quota_exceeded`
 */
export async function storeIncomingAttachments(
  exchange: HttpExchange,
  database: Database,
  incoming: IncomingDocument,
  contents?: MultipartAttachmentBlobs,
): Promise<readonly AttachmentEdit[]> {
  const inputs = incoming.parsed.attachments;
  const reserving = contents === undefined ? reserveAttachmentQuota(exchange, database, incoming) : undefined;
  if (reserving !== undefined) await reserving;
  const edits: AttachmentEdit[] = new Array(inputs.length);
  const storing = new BoundedTaskGroup(concurrentAttachmentBytesMax);
  try {
    for (const [index, input] of inputs.entries()) {
      const full = storing.begin(inlineAttachmentMemoryBytes(exchange, input), async () => {
        edits[index] = await storeAttachment(exchange, database, input, contents);
      });
      const pause = full ?? yieldIfTimeSliceOver(exchange.tenant);
      if (pause !== undefined) await pause;
    }
  } finally {
    await storing.allDone();
  }
  return edits;
}

/** Bytes that an inline attachment needs while it is stored. */
export function inlineAttachmentMemoryBytes({ attachmentSpooler }: HttpExchange, input: AttachmentInput): number {
  if (input.kind !== 'inline') return 0;
  return input.encoding === 'gzip' ? gunzipMemoryBytes : (attachmentSpooler?.lengthOf(input.data) ?? input.data.length);
}

async function storeAttachment(
  exchange: HttpExchange,
  database: Database,
  input: AttachmentInput,
  contents: MultipartAttachmentBlobs | undefined,
): Promise<AttachmentEdit> {
  const { name } = input;
  const revpos = input.revpos === undefined ? {} : { revpos: input.revpos };
  if (input.kind === 'stub') {
    return { kind: 'keep', name, ...revpos, ...(input.digest === undefined ? {} : { digest: input.digest }) };
  }
  const { contentType } = input;
  if (input.kind === 'inline') {
    const spooled = exchange.attachmentSpooler?.contentOf(input.data);
    const bytes = spooled?.read() ?? singleChunkStream(Buffer.from(input.data, 'base64'));
    const content = input.encoding === 'gzip' ? gunzipAttachment(exchange, bytes) : (spooled ?? bytes);
    const blob = await storeAttachmentBlob(exchange, database, content);
    return { kind: 'stored', name, contentType, blob, ...revpos };
  }
  const blob = contents?.get(name);
  if (blob === undefined)
    throw failure('bad_request', `The content of attachment ${JSON.stringify(name)} does not follow.`);
  return { kind: 'stored', name, contentType, blob, ...revpos };
}

const storedBlobsByExchange = new WeakMap<HttpExchange, Set<string>>();

/** The content stays until the request is over. @throws TercetError `too_large`, `quota_exceeded` */
export async function storeAttachmentBlob(
  exchange: HttpExchange,
  database: Database,
  content: BlobContent,
): Promise<BlobReference> {
  const quota = reserveStorageQuota(exchange, database);
  const { contentLimits, writeOptions } = exchange;
  const stored = storedBlobsByExchange.get(exchange) ?? new Set();
  if (!storedBlobsByExchange.has(exchange)) {
    storedBlobsByExchange.set(exchange, stored);
    exchange.whenOver(database.blobs.pin(stored));
  }
  const reference = await database.storeBlob(content, contentLimits.attachmentBytesMax, { ...writeOptions, quota });
  stored.add(reference.blob);
  return reference;
}

/**
 * @param index the position of the document, if the request has several
 * @throws TercetError `bad_request`
 */
export function buildDocumentEdit(
  exchange: HttpExchange,
  { id, parsed }: IncomingDocument,
  base: RevisionId | undefined,
  attachments: readonly AttachmentEdit[],
  row?: Pick<DocumentEdit, 'requestKey'> & { readonly index: number },
): DocumentEdit {
  const { body, deleted } = parsed;
  const contents = attachments.map(dropRevpos);
  const idempotencyKey = idempotencyKeyOf(exchange, row?.index);
  const requestKey = row?.requestKey;
  const author = exchange.principal;
  return { id, base, deleted, body, attachments: contents, user: author.name, idempotencyKey, requestKey, author };
}

/** The edit decides in which generation a new content was written, whatever `revpos` the client sends. */
function dropRevpos(attachment: AttachmentEdit): AttachmentEdit {
  if (attachment.kind === 'keep' || attachment.revpos === undefined) return attachment;
  const { kind, name, contentType, blob } = attachment;
  return { kind, name, contentType, blob };
}

/** Whether a request brings revisions that were made elsewhere. */
export function isNewEditsFalseRequest({ query }: HttpExchange): boolean {
  return !booleanQueryParameterDefaultTrue(query, 'new_edits');
}

/**
 * The answer for a replicated document that breaks a rule of this node. CouchDB's replicator skips a document that is
 * `forbidden`; any other refusal ends the replication of the whole database.
 */
export function toSkippableDocumentError(error: unknown): unknown {
  const isOfDocument = error instanceof TercetError && error.status === 400;
  return isOfDocument ? failure('forbidden', error.reason) : error;
}

/** @throws TercetError `bad_request` when the document does not say which revision it is */
export function buildReplicatedRevision(
  { principal }: HttpExchange,
  { id, parsed }: IncomingDocument,
  attachments: readonly AttachmentEdit[],
): ReplicatedRevision {
  const { revision, deleted, body, stamp } = parsed;
  if (revision === undefined) throw missingRevError();
  const path = parsed.path ?? { start: generationOf(revision), ids: [revisionDigestOf(revision)] };
  const from = principal.isPeer ? undefined : { user: principal.name, madeMs: stamp?.ms };
  const contents = attachments.map((attachment) => clampRevpos(attachment, generationOf(revision)));
  return { id, revision, path, deleted, body, attachments: contents, stamp, from, author: principal };
}

export function missingRevError(): TercetError {
  return failure('bad_request', 'With new_edits=false a document needs its _rev.');
}

/** Corrects a content that claims to be newer than its revision: `atts_since` would send it again and again. */
function clampRevpos(attachment: AttachmentEdit, generation: number): AttachmentEdit {
  if (attachment.kind === 'keep' || attachment.revpos === undefined) return attachment;
  return { ...attachment, revpos: Math.min(Math.max(attachment.revpos, 1), generation) };
}

/** @throws the error of a failed write */
export function writtenRevisionOrThrow(outcome: EditOutcome | undefined): RevisionId {
  if (outcome === undefined) throw new Error('invariant broken: every edit has an outcome');
  if (outcome.kind === 'failed') throw outcome.error;
  return outcome.revision;
}

/** The revision that `?rev` and `If-Match` name. They must agree with each other and with the revision in the body. */
export function requestedBaseRevision(exchange: HttpExchange, inBody: RevisionId | undefined): RevisionId | undefined {
  const inQuery = exchange.query.get('rev');
  const tag = exchange.header('if-match');
  const inHeader = tag && parseEntityTag(tag);
  if (inQuery === undefined && inHeader === undefined) return inBody;
  const fromQuery = inQuery === undefined ? undefined : parseRevisionParameter(inQuery);
  const fromHeader = inHeader === undefined ? undefined : parseRevisionParameter(inHeader);
  if (fromQuery !== undefined && inBody !== undefined && fromQuery !== inBody) {
    throw failure('bad_request', 'Document rev from request body and query string have different values');
  }
  const named = fromQuery ?? inBody;
  if (fromHeader !== undefined && named !== undefined && fromHeader !== named) {
    throw failure('bad_request', 'Document rev and etag have different values');
  }
  return named ?? fromHeader;
}

/** @throws TercetError `bad_request` */
export function parseRevisionParameter(text: string): RevisionId {
  const revision = parseRevision(text);
  if (revision === undefined) throw failure('bad_request', 'Invalid rev format');
  return revision;
}

/** A document that a request changes without sending it. */
export function buildImplicitIncomingDocument(
  id: string,
  { body = emptyBody, deleted = false, revision }: Partial<ParsedDocument>,
): IncomingDocument {
  return { id, parsed: { id, revision, deleted, path: undefined, stamp: undefined, body, attachments: [] } };
}

/** A stored attachment, for another revision or document. The content is not stored again. */
export function copyAttachmentReference({ blob, contentType, digest, length, name }: AttachmentStub): AttachmentEdit {
  return { kind: 'stored', name, contentType, blob: { blob, digest, length } };
}
