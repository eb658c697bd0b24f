/** A database of this node as the source or target of a `ReplicationJob`, by direct calls instead of HTTP. */

import { setImmediate as nextTick } from 'node:timers/promises';
import { limits } from '../../core/config/config.ts';
import { type RevisionPath, renderDocument } from '../../core/document/document.ts';
import { generationOf, type RevisionId, revisionDigestOf } from '../../core/document/graph/revision.ts';
import { encodeHlcStampAuthor, type HlcStamp, parseHlcStampAuthor } from '../../core/document/hlc-stamp.ts';
import { parseLosslessJson } from '../../core/document/json/lossless-json.ts';
import { TercetError } from '../../core/errors/errors.ts';
import { BoundedTaskGroup } from '../../core/runtime/bounded-concurrency.ts';
import { TimeLimitedSelector } from '../../core/selectors/time-limited-selector.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { buildFilterFunctionRequest } from '../../storage/database/feed/filter-request.ts';
import type {
  AttachmentEdit,
  BlobReference,
  ChangesFilter,
  DocumentRevision,
  ReplicatedRevision,
  WriteUserContext,
} from '../../storage/database/model.ts';
import type { RevsDiffOptions } from '../../storage/database/reading/reads.ts';
import { readRevisionOrigin, withForeignOrigin } from '../../storage/database/writing/foreign-origin.ts';
import { isDamagedDataError, readUnlessDamaged } from '../../storage/store/damaged-values.ts';
import { type DesignFunctionService, parseChangesFilterName } from '../services/design-functions.ts';
import { parseReplicationCheckpoint, type ReplicationCheckpoint } from './core/checkpoint.ts';
import {
  type AttachmentInTransit,
  AttachmentReadError,
  checkpointChangedError,
  type FetchedRevisionsChunk,
  isDesignFunctionError,
  type MergeSettings,
  missingReplicationFilterError,
  narrowReplicationFilter,
  openAttachmentForReplica,
  type ReplicationEndpoint,
  ReplicationEndpointError,
  type ReplicationFilterOptions,
  type ReplicationTargetWriteReport,
  type RevisionInTransit,
  type RevisionsByDocumentId,
  type SourceChangeRow,
  type SourceChangesPage,
  type SourceChangesRequest,
} from './replication-endpoint.ts';
import { ReplicationWriteFailureCollector } from './write-result-collector.ts';

/** After this many documents, other work of the node may run. */
const chunkDocuments = 100;
const chunkBytesMax = 4_000_000;
/** The bytes of attachment contents that are read at once; each counts for at least {@link contentBytesMin}. */
const readTogetherBytes = 8_000_000;
const contentBytesMin = 500_000;

/** Replications act as an admin, because only admins can set them up. */
const replicationsAuthor: WriteUserContext = { name: undefined, roles: ['_admin'], isAdmin: true };

export interface LocalReplicationEndpointOptions {
  readonly databases: Databases;
  readonly name: string;
  readonly identity: string;
  readonly selection: ReplicationFilterOptions;
  readonly functions: DesignFunctionService;
  /** Creates the database when it is missing. Undefined: it must exist. */
  readonly createDatabase: ((name: string) => Promise<void>) | undefined;
  /** See DatabaseWriteOptions. */
  readonly isMoved?: true | undefined;
}

export class LocalReplicationEndpoint implements ReplicationEndpoint {
  readonly displayName: string;
  readonly identity: string;
  readonly #options: LocalReplicationEndpointOptions;
  /** The revisions of the checkpoints that this end knows. */
  readonly #checkpointRevisions = new Map<string, string | undefined>();

  constructor(options: LocalReplicationEndpointOptions) {
    this.displayName = options.name;
    this.identity = options.identity;
    this.#options = options;
  }

  async open(): Promise<void> {
    const { databases, name, createDatabase } = this.#options;
    if (!databases.has(name) && createDatabase !== undefined) await ignoreAlreadyExists(createDatabase(name));
    // A write may be acknowledged a moment before it can be read, and checkpoints are such writes.
    await this.#database().ensureFullCommit();
  }

  async readMergeSettings(): Promise<MergeSettings> {
    const database = this.#database();
    return { resolver: database.resolver(), fields: database.fieldRules() };
  }

  async readCheckpoint(id: string): Promise<ReplicationCheckpoint | undefined> {
    // When the disk has lost the checkpoint, everything is compared again, and a new one is written.
    const found = readUnlessDamaged(() => this.#database().readLocal(`_local/${id}`));
    this.#checkpointRevisions.set(id, found?.revision);
    return parseLocal(found?.body);
  }

  async writeCheckpoint(id: string, checkpoint: ReplicationCheckpoint): Promise<void> {
    const body = Buffer.from(JSON.stringify(checkpoint));
    try {
      const { revision } = await this.#database().writeLocal(`_local/${id}`, this.#checkpointRevisions.get(id), body);
      this.#checkpointRevisions.set(id, revision);
    } catch (error) {
      const isConflict = error instanceof TercetError && error.code === 'conflict';
      throw isConflict ? checkpointChangedError(this.displayName) : error;
    }
  }

  async verifyCheckpoint(id: string): Promise<void> {
    // A leader acknowledges a write a moment before it can be read.
    await this.#database().readable(`_local/${id}`);
    if (this.#database().readLocal(`_local/${id}`)?.revision !== this.#checkpointRevisions.get(id))
      throw checkpointChangedError(this.displayName);
  }

  async newestSequence(): Promise<string> {
    return this.#database().currentSequence();
  }

  async readDesign(name: string): Promise<unknown> {
    const outcome = this.#database().read(`_design/${name}`);
    return outcome.kind === 'found' ? parseLosslessJson(outcome.document.body) : undefined;
  }

  async readChanges(request: SourceChangesRequest, signal: AbortSignal): Promise<SourceChangesPage> {
    const rows: SourceChangeRow[] = [];
    let lastSequence = request.since;
    let pending: number | undefined;
    const database = this.#database();
    const selection = narrowReplicationFilter(this.#options.selection, request);
    const filter = await localFilter(database, { ...this.#options, selection });
    const batches = database.changes({
      since: request.since,
      style: selection.winningRevisionsOnly === true ? 'main_only' : 'all_docs',
      limit: request.limit,
      live: request.wait,
      signal,
      ...(filter === undefined ? {} : { filter }),
    });
    for await (const batch of batches) {
      for (const row of batch.rows) rows.push({ id: row.id, revisions: row.revisions });
      lastSequence = batch.lastSequence;
      pending = batch.pending;
      if (request.wait && rows.length > 0 && pending !== undefined) break;
    }
    signal.throwIfAborted();
    return { rows, lastSequence, pending, refused: [] };
  }

  async missingRevisions(named: RevisionsByDocumentId): Promise<RevisionsByDocumentId> {
    return revisionsMissingInReplica(this.#database(), named, { includesUnknownTombstones: true });
  }

  async *fetchDocuments(wanted: RevisionsByDocumentId, signal: AbortSignal): AsyncIterable<FetchedRevisionsChunk> {
    const source = this.#database();
    let documents: RevisionInTransit[] = [];
    let bytes = 0;
    for (const [id, revisions] of wanted) {
      for (const found of source.readOpenRevisions(id, revisions, { latest: true, path: true })) {
        if (found.kind === 'missing') continue;
        documents.push(toRevisionInTransit(source, found.document));
        bytes += found.document.body.byteLength;
      }
      if (documents.length < chunkDocuments && bytes < chunkBytesMax) continue;
      yield { documents, refused: [], failed: [] };
      documents = [];
      bytes = 0;
      await nextTick();
      signal.throwIfAborted();
    }
    if (documents.length > 0) yield { documents, refused: [], failed: [] };
  }

  async writeDocuments(
    documents: readonly RevisionInTransit[],
    signal: AbortSignal,
  ): Promise<ReplicationTargetWriteReport> {
    const target = this.#database();
    const { isMoved } = this.#options;
    // Under `fields`, the field versions of another database count only as a part of an origin.
    const takesVersions = target.keepsFieldVersions && (isMoved || target.fieldRules() === undefined);
    const taken = takesVersions ? documents : documents.map(withoutFieldVersions);
    return writeRevisionsToReplica(target, taken, { author: replicationsAuthor, isMoved, signal });
  }

  async ensureFullCommit(): Promise<void> {
    await this.#database().ensureFullCommit();
  }

  close(): void {
    // There is nothing to close. Each call looks the database up, because it may be deleted and created again.
  }

  #database(): Database {
    const { databases, name } = this.#options;
    if (!databases.has(name)) throw new ReplicationEndpointError('fatal', 'db_not_found', `could not open ${name}`);
    return databases.get(name);
  }
}

function withoutFieldVersions(document: RevisionInTransit): RevisionInTransit {
  return document.marks === undefined ? document : { ...document, marks: undefined };
}

export function revisionsMissingInReplica(
  database: Database,
  wanted: RevisionsByDocumentId,
  options?: RevsDiffOptions,
): RevisionsByDocumentId {
  const differences = database.revisionsDifference(wanted, options);
  return new Map([...differences].map(([id, { missing }]) => [id, missing]));
}

async function ignoreAlreadyExists(creation: Promise<void>): Promise<void> {
  try {
    await creation;
  } catch (error) {
    // Another request created the database in the meantime, which is just as good.
    if (!(error instanceof TercetError && error.code === 'file_exists')) throw error;
  }
}

function parseLocal(body: Uint8Array | undefined): ReplicationCheckpoint | undefined {
  if (body === undefined) return undefined;
  return parseReplicationCheckpoint(JSON.parse(Buffer.from(body).toString('utf8')));
}

async function localFilter(
  database: Database,
  { functions, name, selection }: LocalReplicationEndpointOptions,
): Promise<ChangesFilter | undefined> {
  const { documentIds, selector, filter } = selection;
  if (documentIds !== undefined) return { kind: 'ids', ids: new Set(documentIds) };
  if (selector !== undefined) return selectorFilter(database, selector);
  if (filter === undefined) return undefined;
  if (filter.name === '_design') return { kind: 'design' };
  const query = new Map([...Object.entries(filter.parameters), ['filter', filter.name]]);
  const path = [name, '_changes'];
  const request = await buildFilterFunctionRequest(database, {
    author: replicationsAuthor,
    method: 'GET',
    path,
    rawPath: `/${path.join('/')}?${new URLSearchParams([...query])}`,
    query,
    headers: {},
    body: undefined,
    peer: '',
  });
  try {
    return functions.filter(database, parseChangesFilterName(filter.name, query.get('view')), request);
  } catch (error) {
    const isMissing = error instanceof TercetError && error.code === 'not_found';
    throw isMissing ? missingReplicationFilterError(name, filter.name) : error;
  }
}

/** A selector may use underscore fields too, so it gets the document as clients see it. */
async function selectorFilter({ name }: Database, selector: object): Promise<ChangesFilter> {
  const shared = await TimeLimitedSelector.compile(`database:${name}`, selector);
  return { kind: 'matcher', matches: (document) => shared.matches(renderDocument(document)) };
}

function toRevisionInTransit(source: Database, document: DocumentRevision): RevisionInTransit {
  if (document.path === undefined) throw new Error('a path was asked for');
  return {
    id: document.id,
    revision: document.revision,
    path: document.path,
    deleted: document.deleted,
    body: document.body,
    stamp: document.stamp,
    parents: document.parents,
    marks: source.fieldVersionsOf(document),
    origin: readRevisionOrigin(source, document),
    attachments: document.attachments.map((stub) => ({
      name: stub.name,
      contentType: stub.contentType,
      length: stub.length,
      digest: stub.digest,
      revpos: stub.revpos,
      open: () => contentOf(source, stub),
      copy: copierOf(source, stub),
    })),
  };
}

interface InsertOptions {
  /** The author that functions see. Undefined for copies from another node, where functions have decided already. */
  readonly author: WriteUserContext | undefined;
  /** See DatabaseWriteOptions. */
  readonly isGathered?: true | undefined;
  readonly isMoved?: true | undefined;
  readonly results: ReplicationWriteFailureCollector;
  readonly signal: AbortSignal;
  /** Whether to reuse contents that leaves of the document already have here, instead of reading them again. */
  readonly reuse: boolean;
  /** The blobs that have been stored for the documents. */
  readonly stored: Set<string>;
}

/** Joins revisions into a replica, with their attachments. The multi-leader stream writes through this too. */
export async function writeRevisionsToReplica(
  target: Database,
  documents: readonly RevisionInTransit[],
  options: Pick<InsertOptions, 'author' | 'isGathered' | 'isMoved' | 'signal'>,
): Promise<ReplicationTargetWriteReport> {
  const results = new ReplicationWriteFailureCollector();
  const stored = new Set<string>();
  const unpin = documents.some(({ attachments }) => attachments.length > 0) ? target.blobs.pin(stored) : undefined;
  try {
    const missing = await insertAll(target, documents, { ...options, results, stored, reuse: true });
    // Attachments that should have been reused were replaced and compacted in the meantime.
    if (missing.length > 0) await insertAll(target, missing, { ...options, results, stored, reuse: false });
  } finally {
    unpin?.();
  }
  return results.report(documents.length);
}

/** Returns the documents whose attachments could not be reused. */
async function insertAll(
  target: Database,
  documents: readonly RevisionInTransit[],
  options: InsertOptions,
): Promise<readonly RevisionInTransit[]> {
  const { author, isGathered, isMoved, results, reuse } = options;
  const found: (ReplicatedRevision | undefined)[] = new Array(documents.length);
  const reading = new BoundedTaskGroup(readTogetherBytes);
  try {
    for (const [index, document] of documents.entries()) {
      if (document.attachments.length === 0) {
        found[index] = revisionOf(target, document, [], options);
        continue;
      }
      await reading.begin(attachedBytes(document), async () => {
        found[index] = await toRevision(target, document, options);
      });
    }
  } finally {
    await reading.allDone();
  }
  const revisions = found.flatMap((revision, at) => (revision && !results.holdsBack(documents[at]!) ? [revision] : []));
  if (revisions.length === 0) return [];
  const missing: RevisionInTransit[] = [];
  for (const outcome of await target.insert(revisions, { isCopy: author === undefined, isGathered, isMoved })) {
    if (outcome.kind !== 'failed') continue;
    const { error, id, revision } = outcome;
    const matching = documents.filter((each) => each.id === id && each.revision === (revision ?? each.revision));
    if (isDamagedDataError(error) || isDesignFunctionError(error.code)) {
      // Another node is about to restore this document, or its function must be corrected first. The other documents can
      // be written.
      for (const document of matching) results.fail(document, error.message);
      continue;
    }
    if (error.status >= 500) throw error;
    if (reuse && error.code === 'missing_stub') missing.push(...matching);
    else for (const document of matching) results.refuse(document, error.message);
  }
  return missing;
}

/** Stores the attachments first. Undefined, with an entry in `results`, when one cannot be read or is refused. */
async function toRevision(
  target: Database,
  document: RevisionInTransit,
  options: InsertOptions,
): Promise<ReplicatedRevision | undefined> {
  try {
    const attachments = await options.results.unlessUnreadable(document, () =>
      storeAttachments(target, document, options),
    );
    return attachments && revisionOf(target, document, attachments, options);
  } catch (error) {
    if (!(error instanceof TercetError && error.code === 'too_large')) throw error;
    options.results.refuse(document, error.message);
    return undefined;
  }
}

function revisionOf(
  target: Database,
  { body, deleted, id, marks: fieldVersions, origin, parents, path, revision, stamp: sent }: RevisionInTransit,
  attachments: readonly AttachmentEdit[],
  { author, isMoved }: InsertOptions,
): ReplicatedRevision {
  const isOfOtherDatabase = author !== undefined && !isMoved;
  const stamp = sent && deleted && isOfOtherDatabase && target.leaderless ? stampOfCopiedDeletion(target, sent) : sent;
  const made = { id, revision, path, deleted, body, parents, stamp, marks: fieldVersions, attachments, author };
  return isMoved ? made : withForeignOrigin(target, made, origin);
}

/**
 * A leaderless database would forget an old tombstone at once, although a live side of its document may still be on the way. So
 * the age of the tombstone counts from its arrival. Only a stamp of `last-write-wins` can hold that time, and only that rule needs
 * the time of a deletion. Any other tombstone gets no stamp, as over HTTP, and stays.
 */
function stampOfCopiedDeletion(target: Database, stamp: HlcStamp): HlcStamp | undefined {
  const author = parseHlcStampAuthor(stamp);
  const arrivedMs = target.arrivalStamp(undefined).ms;
  return author.deletes && { ...stamp, node: encodeHlcStampAuthor({ ...author, arrivedMs }) };
}

/**
 * Reads the contents that are not here, and stores them. A content that a leaf has under the same name is named by its
 * digest, not by its blob: the blob might be compacted away before the write, and the write itself looks for the digest.
 */
async function storeAttachments(
  target: Database,
  document: RevisionInTransit,
  { signal, reuse, stored }: InsertOptions,
): Promise<readonly AttachmentEdit[]> {
  const leaves = (reuse && readUnlessDamaged(() => target.readOpenRevisions(document.id, 'all'))) || [];
  const known = leaves.flatMap((leaf) => {
    if (leaf.kind === 'missing') return [];
    const isAncestor = isOnPath(document.path, leaf.document.revision);
    return leaf.document.attachments.map((stub) => ({ ...stub, isAncestor }));
  });
  const edits: AttachmentEdit[] = new Array(document.attachments.length);
  const wanted: { readonly one: AttachmentInTransit; readonly index: number }[] = [];
  const storing = new BoundedTaskGroup(readTogetherBytes);
  const store = async (one: AttachmentInTransit, index: number): Promise<void> => {
    const { name, contentType, revpos } = one;
    const blob = await target.storeBlob(await openAttachmentForReplica(one, signal), limits.attachmentBytesMax);
    stored.add(blob.blob);
    edits[index] = { kind: 'stored', name, contentType, revpos, blob };
  };
  for (const [index, one] of document.attachments.entries()) {
    const { name, contentType, digest, revpos } = one;
    // The digest of a CouchDB source may be that of compressed text. The content is still the same when the same
    // ancestor wrote it.
    const isHere = known.some(
      (stub) =>
        stub.name === name &&
        (stub.digest === digest || stub.isAncestor) &&
        stub.contentType === contentType &&
        stub.length === (one.length ?? stub.length) &&
        stub.revpos === revpos,
    );
    if (isHere) edits[index] = { kind: 'keep', name, digest, revpos, statedType: contentType };
    else wanted.push({ one, index });
  }
  try {
    for (const { one, index } of wanted) await storing.begin(heldBytes(one), () => store(one, index));
  } finally {
    await storing.allDone();
  }
  return edits;
}

/** Even a small content needs a request of its own. */
function heldBytes({ gzip, length = 0 }: AttachmentInTransit): number {
  return Math.max(gzip?.length ?? length, contentBytesMin);
}

function attachedBytes({ attachments }: RevisionInTransit): number {
  return attachments.reduce((sum, one) => sum + heldBytes(one), 0);
}

function isOnPath({ start, ids }: RevisionPath, revision: RevisionId): boolean {
  return ids[start - generationOf(revision)] === revisionDigestOf(revision);
}

/** Undefined for a content on the disk. The target takes that like a new upload. */
function copierOf(source: Database, reference: BlobReference): AttachmentInTransit['copy'] {
  const bucket = source.blobs.bucketPartOf(reference.blob);
  return bucket && (async () => ({ reference, bucket, rest: contentOf(source, reference, bucket.length) }));
}

/** The content is read after its leaf. In the meantime it may have been replaced and compacted. */
async function* contentOf(source: Database, { blob, length }: BlobReference, start = 0): AsyncIterable<Uint8Array> {
  try {
    yield* source.readBlob(blob, { start, end: length });
  } catch (error) {
    // No replica repairs an object in the bucket, so the other documents must not wait for that.
    const isLostInBucket = isDamagedDataError(error) && source.blobs.bucketPartOf(blob) !== undefined;
    if (!(error instanceof TercetError && (error.code === 'not_found' || isLostInBucket))) throw error;
    throw new AttachmentReadError(error.reason);
  }
}
