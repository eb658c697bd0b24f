/** One end of a replication: a database of this node or of another server. The job treats both in the same way. */

import type { RevisionPath } from '../document/document.ts';
import type { Revision } from '../document/graph/revision.ts';
import type { Stamp } from '../document/stamp.ts';
import { TercetError } from '../errors/errors.ts';
import type { Checkpoint } from './core/checkpoint.ts';

/** A revision on its way from a source to a target. */
export interface TransferDocument {
  readonly id: string;
  readonly revision: Revision;
  readonly path: RevisionPath;
  readonly deleted: boolean;
  /** A canonical JSON object without underscore members, in UTF-8. */
  readonly body: Uint8Array;
  readonly attachments: readonly TransferAttachment[];
  /** The time and the author of the revision, if the source reports them. */
  readonly stamp?: Stamp | undefined;
  /** All parents of a merge, if the source reports them; `path` names only one. */
  readonly parents?: readonly Revision[] | undefined;
  /** Only a replica of this cluster reports them; see database/storage/stored-marks.ts. */
  readonly marks?: string | undefined;
}

/** An attachment whose content has not been read yet. */
export interface TransferAttachment {
  readonly name: string;
  readonly contentType: string;
  /** The length of the content in bytes; undefined when the source knows only the compressed length. */
  readonly length: number | undefined;
  /**
   * The digest as the source reports it. CouchDB computes it from the compressed bytes if it stores the content
   * compressed.
   */
  readonly digest: string;
  readonly revpos: number;
  /** Streams the content from the source. Throws a {@link ContentFault} when only this content cannot be read. */
  readonly open: OpenContent;
  /**
   * The compressed content, if a client of CouchDB sent it compressed. CouchDB keeps that form, and its digest is that
   * of these bytes.
   */
  readonly gzip?: { readonly length: number; readonly open: OpenContent };
}

export type OpenContent = (signal: AbortSignal) => AsyncIterable<Uint8Array>;

export interface TransferChange {
  readonly id: string;
  readonly revisions: readonly string[];
}

export interface ChangesPage {
  readonly rows: readonly TransferChange[];
  readonly lastSequence: string;
  /** The number of changes after these, before filtering, if the source reports it. */
  readonly pending: number | undefined;
  /** Revisions with malformed names, which no node could be asked for. */
  readonly refused: readonly Refusal[];
}

export interface ChangesRequest {
  readonly since: string;
  /** The greatest number of rows. */
  readonly limit: number;
  /** Whether to answer only when there is a change, or with an empty page after a while. */
  readonly wait: boolean;
}

/** Selects the wanted changes of the source. At most one member is given. */
export interface ChangesSelection {
  readonly documentIds?: readonly string[];
  readonly selector?: Readonly<Record<string, unknown>>;
  readonly filter?: { readonly name: string; readonly parameters: Readonly<Record<string, string>> };
  readonly winningRevisionsOnly?: boolean;
}

/** A revision that one end cannot read or the other does not accept, with a reason for people. */
export interface Refusal {
  readonly id: string;
  readonly revision: string;
  readonly reason: string;
}

export interface WriteReport {
  readonly written: number;
  /** Refused for good by a validation rule or a limit, so trying again would not help. */
  readonly refused: readonly Refusal[];
  /** Revisions that could not be written although others could. Trying again may help. */
  readonly failed: readonly Refusal[];
}

/** Some of the requested revisions. */
export interface FetchedChunk {
  readonly documents: readonly TransferDocument[];
  /** Revisions that break a rule or limit for documents of this node, and can never be stored. */
  readonly refused: readonly Refusal[];
  /** Revisions that could not be read although others could. Trying again may help. */
  readonly failed: readonly Refusal[];
}

/** Missing revisions, by document id. */
export type WantedRevisions = ReadonlyMap<string, readonly string[]>;

/**
 * Every method rejects with an {@link EndpointFault}, or with a TercetError of the local database. A method that takes a
 * signal ends soon after it aborts, with or without a result.
 */
export interface ReplicationEndpoint {
  /** A name for people: a database name, or a URL without credentials. */
  readonly shownName: string;
  /** A name for the replication id. It stays the same after a restart. */
  readonly identity: string;
  /** Rejects with a fatal fault when the database does not exist and should not be created. */
  open(signal: AbortSignal): Promise<void>;
  readCheckpoint(id: string, signal: AbortSignal): Promise<Checkpoint | undefined>;
  /**
   * Replaces the checkpoint that this end last read or wrote. Rejects with {@link checkpointChanged} when there is
   * another one, or none: then the database has been replaced, and a checkpoint in it would make false claims about its
   * content.
   */
  writeCheckpoint(id: string, checkpoint: Checkpoint, signal: AbortSignal): Promise<void>;
  /** Rejects with {@link checkpointChanged} under the same conditions as writing. */
  verifyCheckpoint(id: string, signal: AbortSignal): Promise<void>;
  /** The sequence of the newest change, if this end reports it. */
  newestSequence(signal: AbortSignal): Promise<string | undefined>;
  /** The design document `_design/{name}` as a JSON value; undefined when this end does not show one. */
  readDesign(name: string, signal: AbortSignal): Promise<unknown>;
  readChanges(request: ChangesRequest, signal: AbortSignal): Promise<ChangesPage>;
  /** The given revisions that this end lacks. Documents that lack none are left out. */
  missingRevisions(named: WantedRevisions, signal: AbortSignal): Promise<WantedRevisions>;
  /** Gives the documents in chunks of bounded size. Revisions that this end has lost since are left out. */
  fetchDocuments(wanted: WantedRevisions, signal: AbortSignal): AsyncIterable<FetchedChunk>;
  writeDocuments(documents: readonly TransferDocument[], signal: AbortSignal): Promise<WriteReport>;
  ensureFullCommit(signal: AbortSignal): Promise<void>;
  close(): void;
}

export type Checkpoints = Pick<ReplicationEndpoint, 'readCheckpoint' | 'writeCheckpoint' | 'verifyCheckpoint'>;

/** A fault of one end. `fatal`: the same request cannot succeed until somebody changes something. */
export class EndpointFault extends Error {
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

  constructor(fault: 'fatal' | 'transient', error: EndpointFault['error'], reason: string) {
    super(reason);
    this.name = 'EndpointFault';
    this.fault = fault;
    this.error = error;
  }
}

/**
 * The database was created again or restored, or another replicator uses the same checkpoint. So the histories must be
 * compared again.
 */
export function checkpointChanged(shownName: string): EndpointFault {
  return new EndpointFault(
    'transient',
    'checkpoint_changed',
    `the checkpoint in ${shownName} has changed since this replication wrote it`,
  );
}

/** A proxy or a restart may cause a malformed reply, so the fault is transient. */
export function badReply(reason: string): EndpointFault {
  return new EndpointFault('transient', 'bad_reply', reason);
}

/** The source does not have the filter function that the replication names. */
export function filterMissing(shownName: string, filter: string): EndpointFault {
  return new EndpointFault('fatal', 'bad_request', `${shownName} has no filter ${filter}`);
}

/** The content of one attachment cannot be read, although its source works otherwise. */
export class ContentFault extends Error {}

/**
 * Checks that a content has exactly the announced length. Otherwise a source that ends early would leave a shorter
 * attachment.
 */
export async function* checkedContent(
  { name, length, open }: { readonly name: string; readonly length: number | undefined; readonly open: OpenContent },
  signal: AbortSignal,
): AsyncIterable<Uint8Array> {
  let bytes = 0;
  for await (const chunk of open(signal)) {
    bytes += chunk.byteLength;
    if (length !== undefined && bytes > length) break;
    yield chunk;
  }
  if (length !== undefined && bytes !== length)
    throw new ContentFault(`the length of attachment ${name} differs from that in its stub`);
}

const refusals: ReadonlySet<string> = new Set([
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
export function isRefusal(error: string): boolean {
  return refusals.has(error);
}

const functionErrors: ReadonlySet<string> = new Set(['compilation_error', 'function_failed', 'unknown_error']);

/** Whether the error means that a function could not decide on the document. It is then not refused. */
export function isOfFunction(error: string): boolean {
  return functionErrors.has(error);
}

const troubles: ReadonlySet<string> = new Set([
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

/** Whether an error for one document is caused by a problem of the whole end, not of the document. */
export function isTroubleOfTheEnd(error: string): boolean {
  return troubles.has(error);
}

/** An error of an end, in the form that the job uses. `isDefect`: the error is a mistake of this program. */
export interface Fault {
  readonly fault: 'fatal' | 'transient';
  readonly error: string;
  readonly reason: string;
  readonly isDefect: boolean;
}

export function classify(error: unknown): Fault {
  if (error instanceof EndpointFault) {
    return { fault: error.fault, error: error.error, reason: error.message, isDefect: false };
  }
  if (error instanceof TercetError) {
    const isFatal = error.status < 500 && error.status !== 409 && error.status !== 429;
    return {
      fault: isFatal ? 'fatal' : 'transient',
      error: error.error,
      reason: error.reason,
      isDefect: false,
    };
  }
  return {
    fault: 'fatal',
    error: 'internal_server_error',
    reason: 'An internal error occurred.',
    isDefect: true,
  };
}
