/** The steps that all writes of documents share: parse, check rights, build edits. */

import { limits } from '../../core/config/config.ts';
import type { AttachmentStub, ParsedDocument } from '../../core/document/document.ts';
import { parseDocument } from '../../core/document/document.ts';
import type { RevisionId } from '../../core/document/graph/revision.ts';
import { generationOf, parseRevision, revisionDigestOf } from '../../core/document/graph/revision.ts';
import type { JsonObject } from '../../core/document/json/json-values.ts';
import { isJsonObject } from '../../core/document/json/json-values.ts';
import type { ClaimedUpgrade } from '../../core/document/merge/claimed-upgrade.ts';
import { failure, TercetError } from '../../core/errors/errors.ts';
import { checkRevisionAndAttachmentCounts } from '../../storage/database/admission/document-limits.ts';
import type { Database } from '../../storage/database/database.ts';
import type { AttachmentEdit, DocumentEdit, EditOutcome, ReplicatedRevision } from '../../storage/database/model.ts';
import type { Caller } from './caller.ts';
import { authorizeDocumentWrite, documentAccessHooksOf } from './document-access.ts';
import { idempotencyKeyOf } from './idempotency.ts';
import { requireJsonObject } from './json-arguments.ts';
import type { CanonicalJsonBodyOrError } from './large-documents.ts';
import { canonicalizeLargeDocument } from './large-documents.ts';
import { checkUserRecordSize, limitSystemDocumentSize } from './system-document-size.ts';

export interface IncomingDocument {
  readonly id: string;
  readonly parsed: ParsedDocument;
}

/** Stores the contents that came with a document, and names all its attachments. Only the transport knows where the contents are. */
export type AttachmentStorer = (incoming: IncomingDocument) => Promise<readonly AttachmentEdit[]>;

const emptyBody = Buffer.from('{}');

/**
 * @param canonicalBody of a long document (large-documents.ts)
 * @throws TercetError `bad_request`, `doc_validation`, `illegal_docid`, `document_too_large`
 */
export function parseIncomingDocument(
  caller: Caller,
  value: unknown,
  canonicalBody?: CanonicalJsonBodyOrError,
): ParsedDocument {
  const { jsonDepthMax } = caller.services.http.limits;
  const documentLimits = {
    depthMax: jsonDepthMax,
    documentIdBytesMax: limits.documentIdBytesMax,
    attachmentNameBytesMax: limits.attachmentNameBytesMax,
    takesStamps: caller.writeOptions.coordinator === 'client',
  };
  if (!caller.principal.isAdmin && isJsonObject(value)) checkRevisionAndAttachmentCounts(value);
  if (canonicalBody instanceof TercetError) throw canonicalBody;
  const parsed = parseDocument(value, documentLimits, canonicalBody);
  if (parsed.body.length > caller.contentLimits.documentBytesMax)
    throw failure('document_too_large', parsed.id, { limit: 'documentBytesMax' });
  return parsed;
}

/**
 * Runs all checks of a write before anything is stored: design documents need a database admin, and a database's hook may
 * refuse or change a document.
 * @param sent the document as JSON, if the request had it
 */
export async function checkDocumentWrite(
  caller: Caller,
  database: Database,
  incoming: IncomingDocument,
  sent?: unknown,
): Promise<IncomingDocument> {
  authorizeDocumentWrite(caller, database, incoming.id);
  const { id, parsed } = incoming;
  if (!needsAsyncWriteCheck(caller, database, id)) return incoming;
  const value = requireJsonObject(sent ?? (await caller.parseDocuments(Buffer.from(parsed.body))));
  limitSystemDocumentSize(caller, value);
  const hooks = documentAccessHooksOf(caller, database);
  if (hooks === undefined) return incoming;
  // A hook may look at the previous version of the document.
  await database.readable(id);
  const current = database.read(id);
  const before = current.kind === 'found' ? current.document.body.length : 0;
  checkUserRecordSize(caller, database, { before, bytes: parsed.body.length });
  const edit: JsonObject = {
    ...value,
    _id: id,
    ...(parsed.revision === undefined ? {} : { _rev: parsed.revision }),
    ...(parsed.deleted ? { _deleted: true } : {}),
  };
  // The hook allows a user to change the present document. An edit of any other base could follow a deletion that comes meanwhile.
  const mayUndoDeletion =
    !caller.principal.isAdmin &&
    (parsed.revision === undefined || database.revisionsDifference(new Map([[id, [parsed.revision]]])).size > 0);
  const edited = await hooks.beforeEdit(edit, caller.principal);
  if (mayUndoDeletion) throw failure('conflict');
  return { id, parsed: parseIncomingDocument(caller, edited, await canonicalizeLargeDocument(caller, edited)) };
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
export function needsAsyncWriteCheck(caller: Caller, database: Database, id: string): boolean {
  return id.startsWith('_design/') || documentAccessHooksOf(caller, database) !== undefined;
}

/** Contents without a revision stay on the disk for a while, so this precedes storing them. @throws `conflict` */
export async function refuseStaleEditEarly(
  caller: Caller,
  database: Database,
  { id, parsed }: IncomingDocument,
  base: RevisionId | undefined,
): Promise<void> {
  if (parsed.attachments.every((input) => input.kind === 'stub')) return;
  if (mayOtherReplicaHaveRevision(database, id, base)) return;
  // The request may be a repetition of one that succeeded.
  if (idempotencyKeyOf(caller) !== undefined) return;
  await database.readable(id);
  const known = database.read(id, base === undefined ? {} : { revision: base, latest: true });
  const leaf = known.kind === 'found' ? known.document.revision : undefined;
  if (leaf !== base) throw failure('conflict');
}

export function mayOtherReplicaHaveRevision(database: Database, id: string, base: RevisionId | undefined): boolean {
  if (database.leaderless === undefined || base === undefined) return false;
  return database.revisionsDifference(new Map([[id, [base]]])).size > 0;
}

/**
 * @param index the position of the document, if the request has several
 * @throws TercetError `bad_request`
 */
export function buildDocumentEdit(
  caller: Caller,
  { id, parsed }: IncomingDocument,
  base: RevisionId | undefined,
  attachments: readonly AttachmentEdit[],
  row?: Pick<DocumentEdit, 'requestKey'> & { readonly index: number },
  upgrade?: ClaimedUpgrade,
): DocumentEdit {
  const { body, deleted } = parsed;
  const contents = attachments.map(dropRevpos);
  const idempotencyKey = idempotencyKeyOf(caller, row?.index);
  const requestKey = row?.requestKey;
  const { firstAttemptMs, principal: author } = caller;
  return {
    id,
    base,
    deleted,
    body,
    attachments: contents,
    user: author.name,
    idempotencyKey,
    requestKey,
    firstAttemptMs,
    upgrade: deleted ? undefined : upgrade,
    isOutsideApp: !upgrade && !caller.namesApp,
    author,
  };
}

/** The edit decides in which generation a new content was written, whatever `revpos` the client sends. */
function dropRevpos(attachment: AttachmentEdit): AttachmentEdit {
  if (attachment.kind === 'keep' || attachment.revpos === undefined) return attachment;
  const { kind, name, contentType, blob } = attachment;
  return { kind, name, contentType, blob };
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
  { principal }: Caller,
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
