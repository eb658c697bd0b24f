/**
 * The server side of the RPCs between leaderless replicas, behind the request router: it stores the revisions that
 * coordinators send, and answers their reads of documents and digests.
 *
 * The revisions of one frame go into as few write batches as their cost allows. The answer leaves when these are
 * durable.
 */

import { formatRevisionId } from '../../../core/document/graph/revision.ts';
import { findRevisionGraphNode } from '../../../core/document/graph/revision-graph.ts';
import { TercetError } from '../../../core/errors/errors.ts';
import {
  takeRevisionsUntilWriteBatchFull,
  withDeferredSiblingResolution,
} from '../../../storage/database/conflicts/in-batch-resolution.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { RevisionWithHistory } from '../../../storage/database/reading/full-revisions.ts';
import { applyReplicatedRevision } from '../../../storage/database/writing/apply-writes.ts';
import type { WriteBatch } from '../../../storage/database/writing/write-batch.ts';
import { processInWriteBatches } from '../../../storage/database/writing/write-batch-cost.ts';
import { isDamagedDataError, readUnlessDamaged } from '../../../storage/store/damaged-values.ts';
import { decodeLeafBatchRequest, encodeLeafBatchResponse } from './document-parts.ts';
import { readLocalReplicaDocument, readReplicaLeafBatch, replicaDocumentDigest } from './local-replica-reads.ts';
import {
  type DigestReadResponse,
  decodeQualifiedDocumentIds,
  encodeDigestReadResponses,
  encodeReplicaInsertResults,
  type QualifiedDocumentId,
  type ReplicaInsertResult,
} from './response-codec.ts';
import {
  decodeReplicaInserts,
  encodeReplicaDocumentResponses,
  type ReceivedReplicaInsert,
  type ReplicaDocumentResponse,
  type WireReplicaDocumentResponse,
} from './revision-codec.ts';
import { estimateRevisionEncodingCost } from './revision-sender.ts';

export interface ReplicaRpcServerContext {
  /** This node's replica of a database. Undefined: the node does not know the database, or has dropped it. */
  readonly databaseOf: (identity: string) => Database | undefined;
  readonly waitForNewDatabases: () => Promise<void>;
  readonly mayRead: (identity: string, node: string) => boolean;
  readonly isOwner: (identity: string, node: string) => boolean;
  /** Stores revisions durably for an absent owner. `refused`: there is no space. */
  readonly storeFallbackHints: (arrivals: readonly ReceivedReplicaInsert[]) => Promise<'stored' | 'refused'>;
}

/** Most bytes in one answer. The caller asks again for documents that do not fit, and fetches larger ones in parts. */
const responseBytesMax = 8_000_000;

const kept: ReplicaInsertResult = { kind: 'kept' };
const lacksPath: ReplicaInsertResult = { kind: 'lacks_path' };
const hintsFull: ReplicaInsertResult = { kind: 'refused', reason: 'there is no more room for hints', mayBeKept: true };
const noOwner: ReplicaInsertResult = { kind: 'refused', reason: 'its sender is no owner', mayBeKept: true };
const nothingHeld: ReplicaDocumentResponse = { revisions: [], grave: [] };
const noDatabase: ReplicaInsertResult = { kind: 'refused', reason: 'the database is not here', mayBeKept: false };

export class ReplicaRpcServer {
  readonly #context: ReplicaRpcServerContext;

  constructor(context: ReplicaRpcServerContext) {
    this.#context = context;
  }

  /** Writes count only when an owner coordinates them. Any node may bring a revision that names the owner it is for. */
  async insert(from: string, bytes: Uint8Array): Promise<Uint8Array> {
    const arrivals = decodeReplicaInserts(bytes);
    const results: ReplicaInsertResult[] = new Array(arrivals.length).fill(noDatabase);
    const indexesByDatabase = new Map<string, number[]>();
    for (const [at, { identity }] of arrivals.entries()) {
      const of = indexesByDatabase.get(identity);
      if (of === undefined) indexesByDatabase.set(identity, [at]);
      else of.push(at);
    }
    const joining = [...indexesByDatabase].map(async ([identity, its]) => {
      if (!this.#hasDatabase({ identity })) await this.#context.waitForNewDatabases();
      const database = this.#context.databaseOf(identity);
      if (database === undefined) return;
      const applied = await this.#join(
        database,
        its.map((at) => arrivals[at]!),
      );
      // This is checked after the write is durable: another node may have taken the sender's place meanwhile.
      const isOwner = this.#context.isOwner(identity, from);
      for (const [index, at] of its.entries()) {
        const mayCount = isOwner || arrivals[at]!.owner !== undefined;
        results[at] = mayCount ? applied[index]! : noOwner;
      }
    });
    await Promise.all(joining);
    return encodeReplicaInsertResults(results);
  }

  digests(from: string, bytes: Uint8Array): Uint8Array | Promise<Uint8Array> {
    return this.#whenDatabasesKnown(bytes, (names) =>
      encodeDigestReadResponses(names.map((name) => this.#digestOf(from, name))),
    );
  }

  /** Answers with documents for a read, if this replica may count for it. */
  read(from: string, bytes: Uint8Array, isOldest: boolean): Uint8Array | Promise<Uint8Array> {
    return this.#whenDatabasesKnown(bytes, (names) =>
      encodeReplicaDocumentResponses(
        this.#documents(names, (identity) => this.#readableDatabase(from, identity), 'no_database'),
        isOldest,
      ),
    );
  }

  /** Answers at once, unless the request names a database that may be new. */
  #whenDatabasesKnown(
    bytes: Uint8Array,
    respond: (names: readonly QualifiedDocumentId[]) => Uint8Array,
  ): Uint8Array | Promise<Uint8Array> {
    const names = decodeQualifiedDocumentIds(bytes);
    return names.every(this.#hasDatabase)
      ? respond(names)
      : this.#context.waitForNewDatabases().then(() => respond(names));
  }

  readonly #hasDatabase = ({ identity }: Pick<QualifiedDocumentId, 'identity'>) =>
    this.#context.databaseOf(identity) !== undefined;

  /** Answers with the documents that are here, even if this replica may not count for a read. */
  documents(bytes: Uint8Array, isOldest: boolean): Uint8Array {
    return encodeReplicaDocumentResponses(
      this.#documents(decodeQualifiedDocumentIds(bytes), this.#context.databaseOf, nothingHeld),
      isOldest,
    );
  }

  #readableDatabase(from: string, identity: string): Database | undefined {
    return this.#context.mayRead(identity, from) ? this.#context.databaseOf(identity) : undefined;
  }

  /** @param lost the answer for a document that the disk damaged; the other documents are answered all the same */
  #documents(
    names: readonly QualifiedDocumentId[],
    databaseOf: ReplicaRpcServerContext['databaseOf'],
    lost: ReplicaDocumentResponse,
  ): WireReplicaDocumentResponse[] {
    let left = responseBytesMax;
    return names.map(({ identity, id }): WireReplicaDocumentResponse => {
      if (left <= 0) return 'not_now';
      const database = databaseOf(identity);
      if (database === undefined) return 'no_database';
      const first = readUnlessDamaged(() => readLocalReplicaDocument(database, id).next());
      if (first === undefined) return lost;
      if (first.done !== true) return 'in_parts';
      const held = first.value;
      const size = estimateRevisionEncodingCost(held.revisions);
      if (size > left && left < responseBytesMax) return 'not_now';
      left -= size;
      return held;
    });
  }

  part(from: string, bytes: Uint8Array, isOldest: boolean): Uint8Array {
    const { id, identity, isRead, known } = decodeLeafBatchRequest(bytes);
    const database = isRead ? this.#readableDatabase(from, identity) : this.#context.databaseOf(identity);
    const part = database === undefined ? 'no_database' : readReplicaLeafBatch(database, id, new Set(known));
    return encodeLeafBatchResponse(part, isOldest);
  }

  #digestOf(from: string, { identity, id }: QualifiedDocumentId): DigestReadResponse {
    const database = this.#readableDatabase(from, identity);
    if (database === undefined) return { kind: 'no_database' };
    const found = readUnlessDamaged(() => ({ digest: replicaDocumentDigest(database, id) }));
    if (found === undefined) return { kind: 'no_database' };
    return found.digest === undefined ? { kind: 'no_document' } : { kind: 'digest', digest: found.digest };
  }

  async #join(database: Database, arrivals: readonly ReceivedReplicaInsert[]): Promise<readonly ReplicaInsertResult[]> {
    try {
      const settings = database.applySettings();
      const results = await processInWriteBatches(arrivals, (rest) =>
        database.submit((batch) => {
          const some = takeRevisionsUntilWriteBatchFull(batch, rest, ({ revision }) => revision.id);
          return withDeferredSiblingResolution(batch, settings, () =>
            Array.from(some, (arrival) => joinRevision(batch, arrival, settings)),
          );
        }),
      );
      const forAbsentOwners = arrivals.filter(({ owner }, at) => owner !== undefined && results[at]?.kind === 'kept');
      if (forAbsentOwners.length === 0 || (await this.#context.storeFallbackHints(forAbsentOwners)) === 'stored')
        return results;
      // The revision is stored here, but without a hint no node would bring it to its owner.
      return arrivals.map(({ owner }, at) => (owner === undefined ? results[at]! : hintsFull));
    } catch (error) {
      if (!(error instanceof TercetError)) throw error;
      const mayBeKept = error.writeOutcome === 'unknown';
      return arrivals.map(() => ({ kind: 'refused', reason: error.reason, mayBeKept }));
    }
  }
}

function joinRevision(
  batch: WriteBatch,
  { hasFullPath, revision }: ReceivedReplicaInsert,
  settings: Parameters<typeof applyReplicatedRevision>[2],
): ReplicaInsertResult {
  if (!hasFullPath && !knowsPath(batch, revision)) return lacksPath;
  const blobs = missingBlobs(batch, revision);
  if (blobs.length > 0) return { kind: 'lacks_contents', blobs };
  const outcome = applyReplicatedRevision(batch, revision, settings);
  if (outcome.kind === 'written') return kept;
  // The damaged document is about to be restored.
  if (isDamagedDataError(outcome.error)) return { kind: 'refused', reason: outcome.error.reason, mayBeKept: false };
  return { kind: 'rejected', reason: outcome.error.reason };
}

/** Whether this replica knows the oldest revision of a shortened path, so that the path joins its graph. */
function knowsPath(batch: WriteBatch, { id, path }: RevisionWithHistory): boolean {
  const graph = readUnlessDamaged(() => batch.head(id))?.graph;
  const last = path.ids.length - 1;
  return (
    graph !== undefined &&
    findRevisionGraphNode(graph, formatRevisionId(path.start - last, path.ids[last]!)) !== undefined
  );
}

function missingBlobs(batch: WriteBatch, { attachments }: RevisionWithHistory): readonly string[] {
  if (attachments.length === 0) return [];
  const missing = attachments.filter(({ blob }) => !batch.willNameBlob(blob.blob));
  return [...new Set(missing.map(({ blob }) => blob.blob))];
}
