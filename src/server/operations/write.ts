/**
 * The operation that writes one document. It has two steps, because the contents of a multipart body arrive between them:
 * {@link admitDocumentWrite} makes all checks, and {@link storeDocumentWrite} makes the revision.
 */

import { limits } from '../../core/config/config.ts';
import type { ParsedDocument } from '../../core/document/document.ts';
import { checkDocumentId } from '../../core/document/document.ts';
import type { RevisionId } from '../../core/document/graph/revision.ts';
import type { HlcStamp } from '../../core/document/hlc-stamp.ts';
import type { JsonObject } from '../../core/document/json/json-values.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Caller } from './caller.ts';
import { parseClaimedUpgrade } from './claimed-upgrades.ts';
import { validateDesignDocument } from './design-document.ts';
import { authorizeReplicatedWrite, requireDocumentReadAccess } from './document-access.ts';
import { idempotencyKeyOf } from './idempotency.ts';
import { writeEditsIdempotently } from './idempotent-writes.ts';
import type { AttachmentStorer, IncomingDocument } from './incoming-document.ts';
import {
  buildDocumentEdit,
  buildReplicatedRevision,
  checkDocumentWrite,
  needsAsyncWriteCheck,
  parseIncomingDocument,
  refuseLoneSurrogates,
  refuseStaleEditEarly,
  toSkippableDocumentError,
  writtenRevisionOrThrow,
} from './incoming-document.ts';
import { canonicalizeLargeDocument } from './large-documents.ts';

export interface DocumentWriteArguments {
  /** It wins over an `_id` in the document. A document with neither gets a new id. */
  readonly id: string | undefined;
  readonly document: JsonObject;
  /** The revision was made elsewhere, and keeps its id. */
  readonly isReplicated?: boolean;
  /** Chooses the base revision, for a caller who may also name it outside of the document. */
  readonly baseOf?: (inDocument: RevisionId | undefined) => RevisionId | undefined;
}

/** A write that passed all hooks and access checks, before any content of its attachments is stored. */
export interface AdmittedDocumentWrite {
  readonly incoming: IncomingDocument;
  readonly isReplicated: boolean;
  readonly base: RevisionId | undefined;
}

export interface WrittenDocument {
  readonly id: string;
  readonly revision: RevisionId;
  readonly deleted?: boolean;
  readonly stamp?: HlcStamp | undefined;
}

export async function admitDocumentWrite(
  caller: Caller,
  database: Database,
  { baseOf, document, id: givenId, isReplicated = false }: DocumentWriteArguments,
): Promise<AdmittedDocumentWrite> {
  // The object belongs to this call, and a copy of a million fields would take a second.
  if (givenId !== undefined && Object.hasOwn(document, '_id')) Object.assign(document, { _id: givenId });
  const canonicalizing = canonicalizeLargeDocument(caller, document);
  const canonicalBody = canonicalizing && (await canonicalizing);
  let parsed: ParsedDocument;
  try {
    parsed = parseIncomingDocument(caller, document, canonicalBody);
    if (givenId !== undefined) checkDocumentId(givenId, limits.documentIdBytesMax);
  } catch (error) {
    throw isReplicated && givenId !== undefined ? toSkippableDocumentError(error) : error;
  }
  const id = givenId ?? parsed.id ?? idempotencyKeyOf(caller) ?? caller.newId();
  if (isReplicated) authorizeReplicatedWrite(caller, database);
  const base = baseOf?.(parsed.revision) ?? parsed.revision;
  const named = { id, parsed: base === parsed.revision ? parsed : { ...parsed, revision: base } };
  const incoming = needsAsyncWriteCheck(caller, database, id)
    ? await checkDocumentWrite(caller, database, named, document)
    : named;
  if (!isReplicated) {
    const checking = validateDesignDocument(caller, incoming);
    if (checking !== undefined) await checking;
    refuseLoneSurrogates(incoming);
    if (incoming.parsed.attachments.length > 0) await refuseStaleEditEarly(caller, database, incoming, base);
  }
  return { incoming, isReplicated, base };
}

/** With `ifChanged`, an edit that repeats the winner makes no revision. */
export async function storeDocumentWrite(
  caller: Caller,
  database: Database,
  { base, incoming, isReplicated }: AdmittedDocumentWrite,
  { ifChanged, storeAttachments }: { readonly ifChanged: boolean; readonly storeAttachments: AttachmentStorer },
): Promise<WrittenDocument> {
  const { id, parsed } = incoming;
  if (ifChanged && base !== undefined) {
    await database.readable(id);
    if (isUnchanged(caller, database, incoming)) return { id, revision: base };
  }
  const attachments = parsed.attachments.length === 0 ? [] : await storeAttachments(incoming);
  if (isReplicated) {
    const replicated = buildReplicatedRevision(caller, incoming, attachments);
    const [failed] = await database.insert([replicated], caller.writeOptions);
    if (failed?.kind === 'failed') throw toSkippableDocumentError(failed.error);
    return { id, revision: replicated.revision, deleted: parsed.deleted };
  }
  const edit = buildDocumentEdit(caller, incoming, base, attachments, undefined, parseClaimedUpgrade(caller.upgrades));
  const [outcome] = await writeEditsIdempotently(caller, database, [edit]);
  const revision = writtenRevisionOrThrow(outcome);
  return { id, revision, deleted: parsed.deleted, stamp: stampForClient(caller, database, id, revision) };
}

/** Whether the write names the winner and repeats it. */
function isUnchanged(caller: Caller, database: Database, { id, parsed }: IncomingDocument): boolean {
  const found = database.read(id);
  if (found.kind !== 'found' || found.document.revision !== parsed.revision || parsed.deleted) return false;
  requireDocumentReadAccess(caller, database, found.document);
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
  { writeOptions }: Caller,
  database: Database,
  id: string,
  revision: RevisionId,
): HlcStamp | undefined {
  if (writeOptions.coordinator !== 'client') return undefined;
  const outcome = database.read(id, { revision });
  return outcome.kind === 'found' ? outcome.document.stamp : undefined;
}
