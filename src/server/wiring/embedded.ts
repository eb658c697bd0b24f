/**
 * The public types of `node.databases`, by which a program that embeds a node reads and writes without HTTP. The
 * objects behind them are the engine's own, but a new method of the engine does not appear here. The deprecated ones
 * are the rest of the engine that released programs can reach, so they have to keep working.
 */

import type { RevisionId } from '../../core/document/graph/revision.ts';
import type { Database as EngineDatabase } from '../../storage/database/database.ts';
import type { Databases as EngineDatabases } from '../../storage/database/databases.ts';
import type { ReplicaChangesFeed as EngineFeed } from '../../storage/database/feed/replica-feed.ts';
import type {
  AllDocumentsQuery,
  AllDocumentsRow,
  ChangesBatch,
  ChangesQuery,
  DatabaseInfo,
  DocumentReadOptions,
  DocumentReadOutcome,
  EditOutcome,
  KeepAttachmentEdit,
} from '../../storage/database/model.ts';

/** The databases on this node's disk. No rights are checked. An error has a `code` from the table in docs/reference/http-api.md. */
export interface Databases extends DeprecatedOfDatabases {
  /** In byte order. */
  names(): readonly string[];
  /** Also true while the node has only a part of the database, when `get` still throws. */
  has(name: string): boolean;
  /** @throws `not_found`; `service_unavailable` while the node has only a part of the database */
  get(name: string): Database;
  /** Makes a multi-leader database that belongs to this node alone. @throws `illegal_database_name`, `file_exists` */
  create(name: string): Promise<Database>;
  /** @deprecated The options are the engine's. `connect(node).createDatabase` chooses a strategy. */
  create(name: string, options?: Parameters<EngineDatabases['create']>[1]): Promise<Database>;
  /** Deletes a database that belongs to this node alone. @throws `not_found`, also for a database of the cluster */
  delete(name: string): Promise<void>;
  /** Calls back for every created, changed or deleted database. The returned function stops that. An error of the listener goes to the log. */
  onUpdate(listener: (update: DatabaseUpdate) => void): () => void;
}

/** This node's replica of a database. Reads ask no other node, so they may lack writes that are already acknowledged. */
export interface Database extends DeprecatedOfDatabase {
  readonly name: string;
  /** The counts and sizes of this replica. */
  info(): Promise<DatabaseInfo>;
  /** Gives the document at once, or says that it is `missing` or `deleted`. The bytes of its body belong to the node: do not change them. */
  read(id: string, options?: DocumentReadOptions): DocumentReadOutcome;
  /** Rows in the order of their ids, in chunks, from one snapshot. */
  allDocuments(query: AllDocumentsQuery): AsyncIterable<readonly AllDocumentsRow[]>;
  /** The changes feed, in batches. @throws `bad_request` for a `since` that is no token */
  changes(query: ChangesQuery): AsyncIterable<ChangesBatch>;
  /** Resolves once the edits are durable, with outcomes in their order. @throws `not_leader` at a follower; `bad_request` for a body that is no JSON object */
  edit(edits: readonly Edit[]): Promise<EditOutcome[]>;
  /** @deprecated The options, and the other fields of an edit, are the engine's. `connect(node)` has options for writes. */
  edit(...all: Parameters<EngineDatabase['edit']>): Promise<EditOutcome[]>;
}

interface DatabaseUpdate {
  readonly name: string;
  readonly kind: 'created' | 'updated' | 'deleted';
}

interface Edit {
  /** The node does not check it. */
  readonly id: string;
  /** The revision that the edit replaces. Undefined for a new or deleted document. */
  readonly base: RevisionId | undefined;
  readonly deleted: boolean;
  /** A JSON object in UTF-8. The node sorts its names, drops `_id` and `_rev`, and refuses other names that begin with an underscore. */
  readonly body: Uint8Array;
  /** The attachments of `base` that the new revision keeps. */
  readonly attachments: readonly KeepAttachmentEdit[];
}

/** Calls of the engine that stay for released programs. New programs use the other calls of `Databases`, or `connect(node)`. */
interface DeprecatedOfDatabases {
  /** @deprecated */ close: EngineDatabases['close'];
  /** @deprecated */ configure: EngineDatabases['configure'];
  /** @deprecated */ readonly count: EngineDatabases['count'];
  /** @deprecated */ drop: EngineDatabases['drop'];
  /** @deprecated */ exchange: EngineDatabases['exchange'];
  /** @deprecated */ exchanged: EngineDatabases['exchanged'];
  /** @deprecated */ follow: EngineDatabases['follow'];
  /** @deprecated */ readonly isExchanging: EngineDatabases['isExchanging'];
  /** @deprecated */ limitSizes: EngineDatabases['limitSizes'];
  /** @deprecated */ load: EngineDatabases['load'];
  /** @deprecated */ nameOf: EngineDatabases['nameOf'];
  /** @deprecated */ numberOf: EngineDatabases['numberOf'];
  /** @deprecated */ onCommit: EngineDatabases['onCommit'];
  /** @deprecated */ open: EngineDatabases['open'];
  /** @deprecated */ replication: EngineDatabases['replication'];
  /** @deprecated */ reserve: EngineDatabases['reserve'];
  /** @deprecated */ setAside: EngineDatabases['setAside'];
  /** @deprecated */ sweepLater: EngineDatabases['sweepLater'];
}

/** Calls of the engine that stay for released programs. New programs use the other calls of `Database`, or `connect(node)`. */
interface DeprecatedOfDatabase {
  /** @deprecated */ allDocumentsByIds: EngineDatabase['allDocumentsByIds'];
  /** @deprecated */ applySettings: EngineDatabase['applySettings'];
  /** @deprecated */ readonly blobs: EngineDatabase['blobs'];
  /** @deprecated */ readonly bytesMax: EngineDatabase['bytesMax'];
  /** @deprecated */ changesAfter: EngineFeed['changesAfter'];
  /** @deprecated */ compact: EngineDatabase['compact'];
  /** @deprecated */ compactAll: EngineDatabase['compactAll'];
  /** @deprecated */ conflicts: EngineDatabase['conflicts'];
  /** @deprecated */ conflictsSettled: EngineDatabase['whenConflictsResolved'];
  /** @deprecated */ countRevisions: EngineDatabase['countRevisions'];
  /** @deprecated */ currentSequence: EngineDatabase['currentSequence'];
  /** @deprecated */ deleteLocal: EngineDatabase['deleteLocal'];
  /** @deprecated */ readonly designChanges: EngineDatabase['designChanges'];
  /** @deprecated */ documentCount: EngineDatabase['documentCount'];
  /** @deprecated */ ensureFullCommit: EngineDatabase['ensureFullCommit'];
  /** @deprecated */ explainConflict: EngineDatabase['explainConflict'];
  /** @deprecated */ hasAll: EngineFeed['hasAll'];
  /** @deprecated */ hasCaughtUpWith: EngineFeed['hasCaughtUpWith'];
  /** @deprecated */ readonly hasConflictList: EngineDatabase['hasConflictList'];
  /** @deprecated */ hasReached: EngineFeed['hasReached'];
  /** @deprecated */ readonly hasValidation: EngineDatabase['hasValidation'];
  /** @deprecated */ history: EngineDatabase['history'];
  /** @deprecated */ holdCompaction: EngineDatabase['holdCompaction'];
  /** @deprecated */ readonly inTurn: EngineDatabase['batchContext'];
  /** @deprecated */ readonly incarnation: EngineDatabase['incarnation'];
  /** @deprecated */ indexFeed: EngineFeed['indexFeed'];
  /** @deprecated */ indexedNow: EngineFeed['indexedNow'];
  /** @deprecated */ insert: EngineDatabase['insert'];
  /** @deprecated */ readonly lastEntry: EngineDatabase['lastEntry'];
  /** @deprecated */ readonly leaderless: EngineDatabase['leaderless'];
  /** @deprecated */ localDocuments: EngineDatabase['localDocuments'];
  /** @deprecated */ mayHaveChangedSince: EngineFeed['mayHaveChangedSince'];
  /** @deprecated */ readonly mending: EngineDatabase['repairer'];
  /** @deprecated */ openConflicts: EngineDatabase['openConflicts'];
  /** @deprecated */ openRevisions: EngineDatabase['openRevisions'];
  /** @deprecated */ readonly place: EngineDatabase['place'];
  /** @deprecated */ preview: EngineDatabase['preview'];
  /** @deprecated */ purge: EngineDatabase['purge'];
  /** @deprecated */ purgeRecords: EngineDatabase['purgeRecords'];
  /** @deprecated */ purgedInfosLimit: EngineDatabase['purgedInfosLimit'];
  /** @deprecated */ readBlob: EngineDatabase['readBlob'];
  /** @deprecated */ readLocal: EngineDatabase['readLocal'];
  /** @deprecated */ readOpenRevisions: EngineDatabase['readOpenRevisions'];
  /** @deprecated */ readSynced: EngineDatabase['readSynced'];
  /** @deprecated */ readThrough: EngineFeed['readThrough'];
  /** @deprecated */ readable: EngineDatabase['readable'];
  /** @deprecated */ refusalOf: EngineDatabase['refusalOf'];
  /** @deprecated */ replaceLocal: EngineDatabase['replaceLocal'];
  /** @deprecated */ resolver: EngineDatabase['resolver'];
  /** @deprecated */ retire: EngineDatabase['retire'];
  /** @deprecated */ revisionsDifference: EngineDatabase['revisionsDifference'];
  /** @deprecated */ revisionsLimit: EngineDatabase['revisionsLimit'];
  /** @deprecated */ security: EngineDatabase['security'];
  /** @deprecated */ setPurgedInfosLimit: EngineDatabase['setPurgedInfosLimit'];
  /** @deprecated */ setResolver(resolver: Parameters<EngineDatabase['setResolver']>[0]): Promise<void>;
  /** @deprecated */ setRevisionsLimit: EngineDatabase['setRevisionsLimit'];
  /** @deprecated */ setSecurity: EngineDatabase['setSecurity'];
  /** @deprecated */ settleConflicts: EngineDatabase['resolveConflicts'];
  /** @deprecated */ showConflict: EngineDatabase['showConflict'];
  /** @deprecated */ snapshot: EngineDatabase['snapshot'];
  /** @deprecated */ storeBlob: EngineDatabase['storeBlob'];
  /** @deprecated */ submit: EngineDatabase['submit'];
  /** @deprecated */ tombstoneCount: EngineDatabase['tombstoneCount'];
  /** @deprecated */ transact: EngineDatabase['transact'];
  /** @deprecated */ visibleMark: EngineFeed['visiblePosition'];
  /** @deprecated */ writeLocal: EngineDatabase['writeLocal'];
}
