/** Parses and writes revisions as CouchDB's JSON, for the replicator's fetches from and pushes to remote servers. */

import { limits } from '../../core/config/config.ts';
import { checkContentType } from '../../core/document/attachment-input.ts';
import { parseDocument } from '../../core/document/document.ts';
import { generationOf, type RevisionId } from '../../core/document/graph/revision.ts';
import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import { failure, TercetError } from '../../core/errors/errors.ts';
import { parseRevisionOrigin } from '../../storage/database/writing/foreign-origin.ts';
import {
  type AttachmentInTransit,
  type FetchedRevisionsChunk,
  malformedResponseError,
  type RevisionInTransit,
  type RevisionSkippedByReplication,
} from './replication-endpoint.ts';

const documentLimits = {
  depthMax: limits.jsonDepthMax,
  documentIdBytesMax: limits.documentIdBytesMax,
  attachmentNameBytesMax: limits.attachmentNameBytesMax,
  takesStamps: true,
};

/** The number of characters that messages show of another system's name. */
const quotedCharactersMax = 200;

/** Opens the content of one attachment of a revision at the source, or the compressed bytes that the source stores. */
export type SourceAttachmentStreamOpener = (
  of: { readonly id: string; readonly revision: string; readonly name: string; readonly form: 'content' | 'gzip' },
  signal: AbortSignal,
) => AsyncIterable<Uint8Array>;

export type AttachmentJsonFormatter = (attachment: AttachmentInTransit) => Readonly<Record<string, unknown>>;

/**
 * Reads a row of a reply to `_bulk_get?revs=true`.
 * @throws TercetError when it breaks a rule for documents
 * @throws ReplicationEndpointError when it lacks fields that replication needs
 */
function parseRevisionInTransit(
  { ok: value, origin }: JsonObject,
  openAttachment: SourceAttachmentStreamOpener,
): RevisionInTransit {
  const parsed = parseDocument(value, documentLimits);
  const { id, revision, path } = parsed;
  if (id === undefined || revision === undefined || path === undefined)
    throw malformedResponseError('the source sent a document without _id, _rev or _revisions');
  if (id.startsWith('_local/')) throw failure('illegal_docid', 'Local documents are not replicated.');
  return {
    id,
    revision,
    path,
    deleted: parsed.deleted,
    body: parsed.body,
    stamp: parsed.stamp,
    origin: parseRevisionOrigin(origin),
    attachments: readStubs(value, id, revision, openAttachment),
  };
}

function readStubs(
  value: unknown,
  id: string,
  revision: RevisionId,
  openAttachment: SourceAttachmentStreamOpener,
): readonly AttachmentInTransit[] {
  const stubs = (value as { readonly _attachments?: unknown })._attachments;
  if (stubs === undefined) return [];
  if (!isJsonObject(stubs)) throw failure('doc_validation', '_attachments is not an object');
  return Object.entries(stubs).map(([name, stub]) => {
    if (!isJsonObject(stub) || !Number.isSafeInteger(stub.length) || typeof stub.digest !== 'string')
      throw failure('doc_validation', `the source sent a malformed stub of attachment ${name}`);
    const contentType = typeof stub.content_type === 'string' ? stub.content_type : 'application/octet-stream';
    checkContentType(name, contentType);
    const revpos = Number.isSafeInteger(stub.revpos) ? (stub.revpos as number) : 1;
    const length = stub.length as number;
    const attachment = {
      name,
      contentType,
      digest: stub.digest,
      revpos: Math.min(Math.max(revpos, 1), generationOf(revision)),
      open: (signal: AbortSignal) => openAttachment({ id, revision, name, form: 'content' }, signal),
    };
    if (!wasSentCompressed(stub)) return { ...attachment, length };
    const open = (signal: AbortSignal) => openAttachment({ id, revision, name, form: 'gzip' }, signal);
    return { ...attachment, length: undefined, gzip: { length, open } };
  });
}

/**
 * For a content that its client sent compressed, CouchDB reports the compressed length in both fields. For text that it
 * compressed itself, the two lengths differ.
 */
function wasSentCompressed(stub: Readonly<Record<string, unknown>>): boolean {
  return stub.encoding === 'gzip' && stub.encoded_length === stub.length;
}

/** The JSON of a document with `_revisions`. Its body is copied without being parsed. */
export function serializeRevisionInTransit(
  document: RevisionInTransit,
  formatAttachment: AttachmentJsonFormatter,
): Buffer {
  const fields = [`"_id":${JSON.stringify(document.id)},"_rev":"${document.revision}"`];
  fields.push(`"_revisions":{"start":${document.path.start},"ids":${JSON.stringify(document.path.ids)}}`);
  if (document.deleted) fields.push('"_deleted":true');
  if (document.attachments.length > 0) {
    const forms = document.attachments.map(
      (one) => `${JSON.stringify(one.name)}:${JSON.stringify(formatAttachment(one))}`,
    );
    fields.push(`"_attachments":{${forms.join(',')}}`);
  }
  const isEmpty = document.body.byteLength <= 2;
  const head = Buffer.from(`{${fields.join(',')}${isEmpty ? '}' : ','}`);
  return isEmpty ? head : Buffer.concat([head, document.body.subarray(1)]);
}

/**
 * Reads the documents of a reply. Each revision is given once, because with `latest` two requested revisions may have
 * become the same leaf. A document that breaks a rule is refused, and does not stop the others.
 */
export function parseFetchedRevisions(
  rows: readonly JsonObject[],
  openAttachment: SourceAttachmentStreamOpener,
): FetchedRevisionsChunk {
  const documents = new Map<string, RevisionInTransit>();
  const refused: RevisionSkippedByReplication[] = [];
  for (const row of rows) {
    try {
      const document = parseRevisionInTransit(row, openAttachment);
      documents.set(`${document.revision}/${document.id}`, document);
    } catch (error) {
      if (!(error instanceof TercetError)) throw error;
      refused.push({ ...namesIn(row.ok), reason: error.message });
    }
  }
  return { documents: [...documents.values()], refused, failed: [] };
}

/** The id and revision that an invalid document claims to have. The id stays whole, because a retry looks for it. */
function namesIn(value: unknown): { readonly id: string; readonly revision: string } {
  const { _id, _rev } = isJsonObject(value) ? value : {};
  return { id: String(_id), revision: String(_rev).slice(0, quotedCharactersMax) };
}
