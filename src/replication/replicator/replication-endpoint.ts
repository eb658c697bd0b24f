/** The interface and errors of a replication's source or target, local or remote, as `ReplicationJob` uses it. */

import { limits } from '../../core/config/config.ts';
import type { RevisionPath } from '../../core/document/document.ts';
import type { RevisionId } from '../../core/document/graph/revision.ts';
import type { HlcStamp } from '../../core/document/hlc-stamp.ts';
import { TercetError } from '../../core/errors/errors.ts';
import type { BlobContent, CopiedBlob } from '../../storage/database/storage/blobs.ts';
import type { RevisionOrigin } from '../../storage/database/writing/foreign-origin.ts';
import type { ReplicationCheckpoint } from './core/checkpoint.ts';

export interface RevisionInTransit {
  readonly id: string;
  readonly revision: RevisionId;
  readonly path: RevisionPath;
  readonly deleted: boolean;
  /** A canonical JSON object without underscore fields, in UTF-8. */
  readonly body: Uint8Array;
  readonly attachments: readonly AttachmentInTransit[];
  /** The time and the author of the revision, if the source reports them. */
  readonly stamp?: HlcStamp | undefined;
  /** All parents of a merge, if the source reports them; `path` names only one. */
  readonly parents?: readonly RevisionId[] | undefined;
  /** The field versions, under their key in messages. Only a replica of this cluster reports them. */
  readonly marks?: string | undefined;
  /** The stamp and the field versions for another database. Only a source that merges by field reports them. */
  readonly origin?: RevisionOrigin | undefined;
}

/** The settings of a Tercet database that decide how it resolves conflicts. */
export interface MergeSettings {
  readonly resolver: string;
  readonly fields: object | undefined;
}

/** An attachment whose content has not been read yet. */
export interface AttachmentInTransit {
  readonly name: string;
  readonly contentType: string;
  /** The length of the content in bytes; undefined when the source knows only the compressed length. */
  readonly length: number | undefined;
  /** As the source reports it. CouchDB computes it from the compressed bytes if it stores the content compressed. */
  readonly digest: string;
  readonly revpos: number;
  /** Streams the content from the source. Throws a {@link AttachmentReadError} when only this content cannot be read. */
  readonly open: AttachmentStreamOpener;
  /** Only a source in this cluster has this. A target in this cluster then shares its objects in the bucket. */
  readonly copy?: (() => Promise<CopiedBlob>) | undefined;
  /** The compressed content, if a client of CouchDB sent it so. CouchDB keeps that form, and `digest` is of it. */
  readonly gzip?: { readonly length: number; readonly open: AttachmentStreamOpener };
}

export type AttachmentStreamOpener = (signal: AbortSignal) => AsyncIterable<Uint8Array>;

export interface SourceChangeRow {
  readonly id: string;
  readonly revisions: readonly string[];
}

export interface SourceChangesPage {
  readonly rows: readonly SourceChangeRow[];
  readonly lastSequence: string;
  /** The number of changes after these, before filtering, if the source reports it. */
  readonly pending: number | undefined;
  /** Revisions with malformed names, which no node could be asked for. */
  readonly refused: readonly RevisionSkippedByReplication[];
}

export interface SourceChangesRequest {
  readonly since: string;
  readonly limit: number;
  /** Whether to answer only when there is a change, or with an empty page after a while. */
  readonly wait: boolean;
  /** Only the changes of these documents are needed. The page may have others, too. */
  readonly ids?: readonly string[] | undefined;
}

/** Selects the wanted changes of the source. At most one field is given. */
export interface ReplicationFilterOptions {
  readonly documentIds?: readonly string[];
  readonly selector?: Readonly<Record<string, unknown>>;
  readonly filter?: { readonly name: string; readonly parameters: Readonly<Record<string, string>> };
  readonly winningRevisionsOnly?: boolean;
}

/** A feed takes one filter. So it can leave out the changes that a request does not need only if the replication has none. */
export function narrowReplicationFilter(
  selection: ReplicationFilterOptions,
  { ids }: SourceChangesRequest,
): ReplicationFilterOptions {
  if (ids === undefined || selection.selector !== undefined || selection.filter !== undefined) return selection;
  // A source may ignore such an id in a filter, and the document would count as gone.
  if (ids.some((id) => Buffer.byteLength(id) > limits.documentIdBytesMax)) return selection;
  return { ...selection, documentIds: selection.documentIds?.filter((id) => ids.includes(id)) ?? ids };
}

/** A revision that one endpoint cannot read or the other does not accept, with a reason for people. */
export interface RevisionSkippedByReplication {
  readonly id: string;
  readonly revision: string;
  readonly reason: string;
  /** Known only for a revision that was read. */
  readonly deleted?: true;
}

export interface ReplicationTargetWriteReport {
  readonly written: number;
  /** Refused for good by a validation rule or a limit, so trying again would not help. */
  readonly refused: readonly RevisionSkippedByReplication[];
  /** Revisions that could not be written although others could. Trying again may help. */
  readonly failed: readonly RevisionSkippedByReplication[];
}

export interface FetchedRevisionsChunk {
  readonly documents: readonly RevisionInTransit[];
  /** Revisions that break a rule or limit for documents of this node, and can never be stored. */
  readonly refused: readonly RevisionSkippedByReplication[];
  /** Revisions that could not be read although others could. Trying again may help. */
  readonly failed: readonly RevisionSkippedByReplication[];
}

export type RevisionsByDocumentId = ReadonlyMap<string, readonly string[]>;

/**
 * Every method rejects with a {@link ReplicationEndpointError}, or with a TercetError of the local database. A method
 * that takes a signal ends soon after it aborts, with or without a result.
 */
export interface ReplicationEndpoint {
  /** A name for people: a database name, or a URL without credentials. */
  readonly displayName: string;
  /** A name for the replication id. It stays the same after a restart. */
  readonly identity: string;
  /** Rejects with a fatal fault when the database does not exist and should not be created. */
  open(signal: AbortSignal): Promise<void>;
  /** The present ones. Undefined: this is not a Tercet database. */
  readMergeSettings(signal: AbortSignal): Promise<MergeSettings | undefined>;
  readCheckpoint(id: string, signal: AbortSignal): Promise<ReplicationCheckpoint | undefined>;
  /**
   * Replaces the checkpoint that this endpoint last read or wrote. Rejects with {@link checkpointChangedError} when
   * there is another one, or none: then the database has been replaced, and a checkpoint in it would make false claims
   * about its content.
   */
  writeCheckpoint(id: string, checkpoint: ReplicationCheckpoint, signal: AbortSignal): Promise<void>;
  /** Rejects with {@link checkpointChangedError} under the same conditions as writing. */
  verifyCheckpoint(id: string, signal: AbortSignal): Promise<void>;
  /** The sequence of the newest change, if this endpoint reports it. */
  newestSequence(signal: AbortSignal): Promise<string | undefined>;
  /** The design document `_design/{name}` as a JSON value; undefined when this endpoint does not show one. */
  readDesign(name: string, signal: AbortSignal): Promise<unknown>;
  readChanges(request: SourceChangesRequest, signal: AbortSignal): Promise<SourceChangesPage>;
  /** The given revisions that this endpoint lacks. Documents that lack none are left out. */
  missingRevisions(named: RevisionsByDocumentId, signal: AbortSignal): Promise<RevisionsByDocumentId>;
  /** Gives the documents in chunks of bounded size. Revisions that this endpoint has lost since are left out. */
  fetchDocuments(wanted: RevisionsByDocumentId, signal: AbortSignal): AsyncIterable<FetchedRevisionsChunk>;
  writeDocuments(documents: readonly RevisionInTransit[], signal: AbortSignal): Promise<ReplicationTargetWriteReport>;
  ensureFullCommit(signal: AbortSignal): Promise<void>;
  close(): void;
}

export type ReplicationCheckpointStore = Pick<
  ReplicationEndpoint,
  'readCheckpoint' | 'writeCheckpoint' | 'verifyCheckpoint'
>;

/** A fault of one endpoint. `fatal`: the same request cannot succeed until somebody changes something. */
export class ReplicationEndpointError extends Error {
  readonly fault: 'fatal' | 'transient';
  /** CouchDB's name for the fault, as clients see it. */
  readonly error:
    | 'db_not_found'
    | 'unauthorized'
    | 'forbidden'
    | 'bad_request'
    | 'unreachable'
    | 'bad_reply'
    | 'checkpoint_changed'
    | 'failed';

  constructor(fault: 'fatal' | 'transient', error: ReplicationEndpointError['error'], reason: string) {
    super(reason);
    this.name = 'ReplicationEndpointError';
    this.fault = fault;
    this.error = error;
  }
}

/** The database was created again or restored, or another replicator uses the same checkpoint: compare again. */
export function checkpointChangedError(displayName: string): ReplicationEndpointError {
  return new ReplicationEndpointError(
    'transient',
    'checkpoint_changed',
    `the checkpoint in ${displayName} has changed since this replication wrote it`,
  );
}

/** A proxy or a restart may cause a malformed reply, so the fault is transient. */
export function malformedResponseError(reason: string): ReplicationEndpointError {
  return new ReplicationEndpointError('transient', 'bad_reply', reason);
}

export function missingReplicationFilterError(displayName: string, filter: string): ReplicationEndpointError {
  return new ReplicationEndpointError('fatal', 'bad_request', `${displayName} has no filter ${filter}`);
}

/** A request fails because of a document in it, although its server works otherwise. */
export class DocumentTransferError extends Error {}

/** The content of one attachment cannot be read, although its source works otherwise. */
export class AttachmentReadError extends DocumentTransferError {}

/** Without the check, a source that ends early would leave a shorter attachment. */
export async function* readAttachmentCheckingLength(
  { name, length, open }: Pick<AttachmentInTransit, 'name' | 'length' | 'open'>,
  signal: AbortSignal,
): AsyncIterable<Uint8Array> {
  let bytes = 0;
  for await (const chunk of open(signal)) {
    bytes += chunk.byteLength;
    if (length !== undefined && bytes > length) break;
    yield chunk;
  }
  if (length !== undefined && bytes !== length)
    throw new AttachmentReadError(`the length of attachment ${name} differs from that in its stub`);
}

/** The content for a database of this node. */
export async function openAttachmentForReplica(one: AttachmentInTransit, signal: AbortSignal): Promise<BlobContent> {
  if (one.copy === undefined) return readAttachmentCheckingLength(one, signal);
  const copied = await one.copy();
  const length = copied.reference.length - (copied.bucket?.length ?? 0);
  return { ...copied, rest: readAttachmentCheckingLength({ name: one.name, length, open: () => copied.rest }, signal) };
}

const permanentDocumentErrors: ReadonlySet<string> = new Set([
  'forbidden',
  'unauthorized',
  'doc_validation',
  'document_too_large',
  'illegal_docid',
  'bad_request',
  'missing_stub',
  'too_large',
]);

/** Whether a target's error for one document means that it will never accept the document. */
export function isPermanentDocumentError(error: string): boolean {
  return permanentDocumentErrors.has(error);
}

const functionErrors: ReadonlySet<string> = new Set(['compilation_error', 'function_failed', 'unknown_error']);

/** Whether the error means that a function could not decide on the document. It is then not refused. */
export function isDesignFunctionError(error: string): boolean {
  return functionErrors.has(error);
}

const endpointWideErrors: ReadonlySet<string> = new Set([
  'disk_failure',
  'insufficient_storage',
  'no_db_file',
  'no_leader',
  'not_found',
  'not_leader',
  'removed_from_cluster',
  'request_timeout',
  'service_unavailable',
  'timeout',
  'too_many_requests',
  'write_outcome_unknown',
]);

/** Whether an error for one document is caused by a problem of the whole endpoint, not of the document. */
export function isReplicationEndpointWideError(error: string): boolean {
  return endpointWideErrors.has(error);
}

/** `isDefect`: the error is a mistake of this program. */
export interface ClassifiedReplicationError {
  readonly fault: 'fatal' | 'transient';
  readonly error: string;
  readonly reason: string;
  readonly isDefect: boolean;
}

export function classifyReplicationError(error: unknown): ClassifiedReplicationError {
  if (error instanceof ReplicationEndpointError) {
    return { fault: error.fault, error: error.error, reason: error.message, isDefect: false };
  }
  if (error instanceof TercetError) {
    const isFatal = error.status < 500 && error.status !== 409 && error.status !== 429;
    return { fault: isFatal ? 'fatal' : 'transient', error: error.error, reason: error.reason, isDefect: false };
  }
  return { fault: 'fatal', error: 'internal_server_error', reason: 'An internal error occurred.', isDefect: true };
}
