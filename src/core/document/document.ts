/**
 * Parses and validates the JSON document of a write, and renders a stored revision as JSON for a read. The HTTP
 * endpoints, the database and the replicator call it. Parsing separates CouchDB's underscore fields from the body:
 *
 *     {"_id":"a","_rev":"1-…","n":1}   ⇄   id a, revision 1-…, body {"n":1}
 *
 * After that the body stays bytes: rendering copies it behind the underscore fields without parsing it again.
 */

import { failure } from '../errors/errors.ts';
import { parseAttachments } from './attachment-input.ts';
import { formatRevisionId, parseRevision, type RevisionId } from './graph/revision.ts';
import { type HlcStamp, parseHlcStamp } from './hlc-stamp.ts';
import { restoreMangoIndexFieldOrder } from './index-field-order.ts';
import { canonicalJson, canonicalJsonOfFields } from './json/canonical-json.ts';
import { isJsonObject, type JsonObject, keysInSourceOrder, utf8Length } from './json/json-values.ts';

/** The description of one attachment in a stored revision. The content is stored once for each database, under `blob`. */
export interface AttachmentStub {
  readonly name: string;
  readonly contentType: string;
  readonly length: number;
  /** `md5-<base64>`, the form that CouchDB's clients use. */
  readonly digest: string;
  /** The generation in which the attachment was written. */
  readonly revpos: number;
  /** The SHA-256 of the content in lowercase hex, under which it is stored. */
  readonly blob: string;
}

interface AttachmentWithContent {
  readonly name: string;
  readonly contentType: string;
  readonly encoding?: 'gzip';
  readonly revpos?: number;
}

/** An attachment as it arrives in a document's `_attachments`. */
export type AttachmentInput =
  | {
      readonly kind: 'stub';
      readonly name: string;
      readonly digest?: string;
      readonly revpos?: number;
      readonly statedType?: string;
    }
  /** `data` is Base64 text, not yet decoded. */
  | (AttachmentWithContent & { readonly kind: 'inline'; readonly data: string })
  /** The content comes in a later part of the same multipart body. */
  | (AttachmentWithContent & {
      readonly kind: 'follows';
      readonly length?: number;
      /** The length of the part on the wire in bytes, when `encoding` is given. */
      readonly encodedLength?: number;
      readonly digest?: string;
    });

/** `_revisions`: the path from a revision back to its oldest known ancestor, newest first. */
export interface RevisionPath {
  /** Generation of the first id. */
  readonly start: number;
  /** Digests, newest first. */
  readonly ids: readonly string[];
}

/** A client's document after {@link parseDocument}: checked, but not yet compared with the stored one. */
export interface ParsedDocument {
  readonly id: string | undefined;
  readonly revision: RevisionId | undefined;
  readonly deleted: boolean;
  readonly path: RevisionPath | undefined;
  readonly stamp: HlcStamp | undefined;
  /** Canonical JSON of the object without its underscore fields, as UTF-8; `{}` when empty. */
  readonly body: Uint8Array;
  readonly attachments: readonly AttachmentInput[];
}

export interface DocumentLimits {
  /** How many arrays and objects may be nested, including the document itself. */
  readonly depthMax: number;
  readonly documentIdBytesMax: number;
  readonly attachmentNameBytesMax: number;
  /** Whether `_stamp` is accepted. Coordinating clients carry stamps from replica to replica. */
  readonly takesStamps?: boolean | undefined;
}

/** Fields that responses contain and clients send back. They do not change the write. */
export const ignoredUnderscoreFields = new Set(['_revs_info', '_conflicts', '_deleted_conflicts', '_local_seq']);
/** Fields that CouchDB's replicator writes into `_replicator` documents. They belong to the body in spite of their names. */
const bodyFields = new Set([
  '_replication_id',
  '_replication_state',
  '_replication_state_reason',
  '_replication_state_time',
  '_replication_stats',
]);
const underscore = 95;
const encoder = new TextEncoder();

export function bodyFieldNamesOf(document: JsonObject): string[] {
  return keysInSourceOrder(document).filter(isOfBody);
}

function isOfBody(name: string): boolean {
  return name.charCodeAt(0) !== underscore || bodyFields.has(name);
}

/**
 * Applies CouchDB's rules for fields that start with an underscore.
 * @param madeBody the canonical body, if it was made already
 * @throws TercetError `bad_request`, `doc_validation`, `illegal_docid`
 */
export function parseDocument(value: unknown, limits: DocumentLimits, madeBody?: Uint8Array): ParsedDocument {
  if (!isJsonObject(value)) throw failure('bad_request', 'Document must be a JSON object');
  // A long document may have a million names, which its reader has listed already.
  const names = madeBody === undefined ? Object.keys(value) : keysInSourceOrder(value);
  const special = names.filter((name) => !isOfBody(name));
  let id: string | undefined;
  let deleted = false;
  let namedRevision: RevisionId | undefined;
  let path: RevisionPath | undefined;
  let stamp: HlcStamp | undefined;
  let attachments: readonly AttachmentInput[] = [];
  for (const name of special) {
    const field = value[name];
    if (name === '_id') id = checkDocumentId(field, limits.documentIdBytesMax);
    else if (name === '_rev') namedRevision = parseRevField(field);
    else if (name === '_deleted' && typeof field === 'boolean') deleted = field;
    else if (name === '_revisions') path = parseRevisionsField(field);
    else if (name === '_attachments') attachments = parseAttachments(field, limits.attachmentNameBytesMax);
    else if (name === '_stamp' && limits.takesStamps === true) stamp = parseStampField(field);
    else if (!ignoredUnderscoreFields.has(name)) {
      throw failure('doc_validation', `Bad special document member: ${name}`);
    }
  }
  // As in CouchDB, `_revisions` counts when it names another revision than `_rev`.
  const revision = path === undefined ? namedRevision : formatRevisionId(path.start, path.ids[0]!);
  const body =
    madeBody ??
    encoder.encode(
      special.length === 0
        ? canonicalJson(value, limits.depthMax)
        : canonicalJsonOfFields(value, names.filter(isOfBody), limits.depthMax),
    );
  return { id, revision, deleted, path, stamp, body, attachments };
}

/** @throws TercetError `illegal_docid` */
export function checkDocumentId(id: unknown, bytesMax: number): string {
  if (typeof id !== 'string') throw failure('illegal_docid', 'Document id must be a string');
  if (id === '') throw failure('illegal_docid', 'Document id must not be empty');
  if (id.charCodeAt(0) === underscore && !isReservedId(id)) {
    throw failure('illegal_docid', 'Only reserved document ids may start with underscore.');
  }
  // A lone surrogate has no UTF-8. All of them would become the same replacement character, and so different ids would
  // become one.
  if (!id.isWellFormed()) throw failure('illegal_docid', 'Document id must be well-formed Unicode');
  if (id.length > bytesMax || utf8Length(id) > bytesMax) throw failure('illegal_docid', 'Document id is too long');
  return id;
}

function isReservedId(id: string): boolean {
  return (id.startsWith('_design/') && id.length > 8) || (id.startsWith('_local/') && id.length > 7);
}

function parseRevField(field: unknown): RevisionId {
  const revision = typeof field === 'string' ? parseRevision(field) : undefined;
  if (revision === undefined) throw failure('bad_request', 'Invalid rev format');
  return revision;
}

/** Undefined for `{"start":0,"ids":[]}`, by which CouchDB says that there is no history. */
function parseRevisionsField(field: unknown): RevisionPath | undefined {
  const { start, ids } = isJsonObject(field) ? field : { start: undefined, ids: undefined };
  if (typeof start !== 'number' || !Number.isSafeInteger(start)) {
    throw failure('doc_validation', "_revisions.start isn't an integer.");
  }
  if (!Array.isArray(ids)) throw failure('doc_validation', "_revisions.ids isn't a array.");
  if (start === 0 && ids.length === 0) return undefined;
  if (ids.length === 0 || start < ids.length) {
    throw failure('doc_validation', '_revisions.start must be the generation of the first of _revisions.ids.');
  }
  for (let i = 0; i < ids.length; i++) {
    const digest: unknown = ids[i];
    if (typeof digest !== 'string') throw failure('doc_validation', "RevId isn't a string");
    if (parseRevision(`${start - i}-${digest}`) === undefined) throw failure('bad_request', 'Invalid rev format');
  }
  return { start, ids };
}

function parseStampField(field: unknown): HlcStamp {
  const stamp = parseHlcStamp(field);
  if (stamp !== undefined) return stamp;
  throw failure('doc_validation', '_stamp must be {"ms": …, "counter": …, "node": …}, as a replica tells it.');
}

export interface RenderableDocument {
  readonly id: string;
  /** Undefined when the revision is not written yet. */
  readonly revision: RevisionId | string | undefined;
  readonly deleted: boolean;
  /** A canonical JSON object without underscore fields, UTF-8. */
  readonly body: Uint8Array;
  readonly attachments: readonly AttachmentStub[];
  readonly path?: RevisionPath | undefined;
  readonly revisionsInfo?: readonly { readonly revision: RevisionId; readonly status: string }[] | undefined;
  readonly conflicts?: readonly RevisionId[] | undefined;
  readonly deletedConflicts?: readonly RevisionId[] | undefined;
  readonly localSequence?: number | undefined;
  readonly stamp?: HlcStamp | undefined;
  readonly parents?: readonly RevisionId[] | undefined;
}

export interface DocumentRenderOptions {
  /** The base64 content of the attachments to show inline, by name; the others are shown as stubs. */
  readonly attachmentData?: ReadonlyMap<string, string>;
  /** Names of the attachments whose content follows in the same multipart body. */
  readonly following?: ReadonlySet<string>;
  /** Whether to show `_stamp`, if the revision has one. */
  readonly stamp?: boolean;
  /** Whether to show `_parents`, if the revision is a merge. */
  readonly parents?: boolean;
  /** The greatest number of revisions in `_revisions` and `_revs_info`. */
  readonly revisionsMax?: number;
}

/** A document as clients read it, in two parts: the underscore fields, and the rest of the body, which is not copied. */
export interface DocumentJsonHeadAndBody {
  readonly head: string;
  readonly rest: Uint8Array;
}

/** The document as clients read it, as JSON in UTF-8. */
export function renderDocument(document: RenderableDocument, options: DocumentRenderOptions = {}): Uint8Array {
  return concatParts(renderDocumentParts(document, options));
}

export function renderDocumentParts(
  document: RenderableDocument,
  options: DocumentRenderOptions = {},
): DocumentJsonHeadAndBody {
  let head = `{"_id":${JSON.stringify(document.id)}`;
  if (document.revision !== undefined) head += `,"_rev":"${document.revision}"`;
  if (document.deleted) head += ',"_deleted":true';
  if (document.attachments.length > 0) {
    head += `,"_attachments":{${document.attachments.map((stub) => renderAttachment(stub, options)).join(',')}}`;
  }
  if (document.path !== undefined) {
    const { ids, start } = document.path;
    head += `,"_revisions":${JSON.stringify({ start, ids: ids.slice(0, options.revisionsMax) })}`;
  }
  if (document.revisionsInfo !== undefined) {
    const rows = document.revisionsInfo
      .slice(0, options.revisionsMax)
      .map(({ revision, status }) => ({ rev: revision, status }));
    head += `,"_revs_info":${JSON.stringify(rows)}`;
  }
  if (document.conflicts !== undefined) head += `,"_conflicts":${JSON.stringify(document.conflicts)}`;
  if (document.deletedConflicts !== undefined) {
    head += `,"_deleted_conflicts":${JSON.stringify(document.deletedConflicts)}`;
  }
  if (options.stamp === true && document.stamp !== undefined) head += `,"_stamp":${JSON.stringify(document.stamp)}`;
  if (options.parents === true && document.parents !== undefined)
    head += `,"_parents":${JSON.stringify(document.parents)}`;
  if (document.localSequence !== undefined) head += `,"_local_seq":${document.localSequence}`;
  // `head` is an object that is still open, and the body adds its fields: `{"a":1` and `{"b":2}` give `{"a":1,"b":2}`.
  const body = document.id.startsWith('_design/') ? restoreMangoIndexFieldOrder(document.body) : document.body;
  return { head: body.length > 2 ? `${head},` : head, rest: body.subarray(1) };
}

function renderAttachment(stub: AttachmentStub, options: DocumentRenderOptions): string {
  const data = options.attachmentData?.get(stub.name);
  const common = { content_type: stub.contentType, revpos: stub.revpos, digest: stub.digest };
  const rest =
    data !== undefined
      ? { data }
      : options.following?.has(stub.name)
        ? { length: stub.length, follows: true }
        : { length: stub.length, stub: true };
  return `${JSON.stringify(stub.name)}:${JSON.stringify({ ...common, ...rest })}`;
}

function concatParts({ head, rest }: DocumentJsonHeadAndBody): Uint8Array {
  const bytes = new Uint8Array(head.length + rest.length);
  // The head is nearly always ASCII, which needs as many bytes as characters. Otherwise it is encoded separately.
  const { read, written } = encoder.encodeInto(head, bytes);
  if (read === head.length && written === head.length) {
    bytes.set(rest, head.length);
    return bytes;
  }
  const encoded = encoder.encode(head);
  const longer = new Uint8Array(encoded.length + rest.length);
  longer.set(encoded);
  longer.set(rest, encoded.length);
  return longer;
}
