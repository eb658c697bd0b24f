/** Chooses the replicas that a node can give to a backup, and takes their state, for `GET /_backup` and for the changes since a point. */

import { failure, TercetError } from '../../../core/errors/errors.ts';
import { readCheckRecord } from '../../../storage/database/check-record.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { ReplicatedPurge } from '../../../storage/database/model.ts';
import type { DatabaseSnapshotReader } from '../../../storage/database/reading/snapshot.ts';
import { BucketUnavailableError } from '../../../storage/database/storage/content-bucket.ts';
import { isDbLockedByRestore, listUnfinishedRestores } from '../../../storage/database/unfinished-restores.ts';
import { isDamagedDataError } from '../../../storage/store/damaged-values.ts';
import type { StoreReader } from '../../../storage/store/store.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { databaseReplicationSettingsToJson } from './database.ts';

export const unconfirmedCatalogGap = 'the last changes of databases and rights: no leader confirms them';

export function unmadeDatabaseGap(database: string): object {
  return { lacks: `the database ${database}, whose restore has not ended`, database };
}

/** @throws TercetError `service_unavailable` */
export function refuseBackupAtWitness({ services }: HttpExchange): void {
  if (services.cluster?.hasDocuments() === false)
    throw failure('service_unavailable', 'This node is a witness, which keeps no documents: ask another node.');
}

/** The databases whose restore has not ended. If that cannot be read, `behind` gets the reason. */
export function unfinishedRestoresOrBehind({ services }: HttpExchange, behind: string[]): Promise<ReadonlySet<string>> {
  return listUnfinishedRestores(services.databases).catch((error: unknown) => {
    if (!(error instanceof TercetError)) throw error;
    behind.push(`the rest of a restore, whose note cannot be read: ${error.reason}`);
    return new Set<string>();
  });
}

/** Undefined unless this node has a caught-up replica that it can read now. */
export function readableReplicaOf({ services }: HttpExchange, name: string): Database | undefined {
  const { databases, leaderless, readiness } = services;
  if (!databases.has(name) || leaderless?.placementOf(name)?.isCaughtUp === false) return undefined;
  const database = databases.get(name);
  return database.isRetired || database.needsBootstrap || readiness?.wouldWait(name, 'read') ? undefined : database;
}

/** The nodes to ask for a database. This node may be among them, because its replica may have been exchanged a moment ago. */
export function databaseHoldersOf(
  { services: { cluster, databases, leaderless, node } }: HttpExchange,
  name: string,
): readonly string[] {
  if (cluster === undefined || databases.replication(name).reference === undefined) return [node.name];
  const members = cluster.status().members.filter(({ kind }) => kind !== 'witness');
  return leaderless?.placementOf(name)?.owners ?? members.map((each) => each.name);
}

export interface BackupSnapshot {
  readonly database: Database;
  readonly settings: object;
  readonly snapshot: DatabaseSnapshotReader;
  readonly purgePages: Iterable<readonly ReplicatedPurge[]>;
  /** Describes the missing data. It has each value that the disk has damaged, as far as the snapshot has been read. */
  readonly lacks: string[];
}

/** Must be called in the tick of the event loop in which the snapshot of the store was taken. */
export function takeBackupSnapshot(
  exchange: HttpExchange,
  database: Database,
  store: StoreReader,
  unfinishedRestores: ReadonlySet<string>,
): BackupSnapshot {
  const isUnfinished = unfinishedRestores.has(database.name) || isDbLockedByRestore(database.security());
  const lacks = isUnfinished ? [`the rest of ${database.name}, whose restore has not ended`] : [];
  if (oddReplicasOf(exchange).has(database.name))
    lacks.push(
      `the right copies of some documents of ${database.name}, in which "tercet check" has found ${exchange.services.node.name} to differ`,
    );
  if (database.hasLostData) lacks.push(`the earlier documents of ${database.name}: all its copies were lost`);
  const snapshot = database.readSnapshot(store, recordLoss(lacks, `data of ${database.name}`));
  return { database, settings: settingsOf(exchange, database), snapshot, purgePages: database.allPurges(store), lacks };
}

/** A backup asks for each database, and the record of checks may name many. */
const oddReplicasByRequest = new WeakMap<HttpExchange, ReadonlySet<string>>();

function oddReplicasOf(exchange: HttpExchange): ReadonlySet<string> {
  const { databases, node } = exchange.services;
  const odd =
    oddReplicasByRequest.get(exchange) ??
    new Set(
      readCheckRecord(databases).differing.flatMap(({ database, nodes }) =>
        nodes.includes(node.name) ? database : [],
      ),
    );
  oddReplicasByRequest.set(exchange, odd);
  return odd;
}

/** Returns a handler that records damage and a failing bucket, and throws any other error again. */
export function recordLoss(lacks: string[], what: string): (error: unknown) => void {
  return (error) => {
    if (!isDamagedDataError(error) && !(error instanceof BucketUnavailableError)) throw error;
    lacks.push(`${what}: ${(error as TercetError).reason}`);
  };
}

function settingsOf(exchange: HttpExchange, database: Database): object {
  return {
    database: database.name,
    documents: database.documentCount(),
    replication: databaseReplicationSettingsToJson(exchange, database),
    n_wanted: exchange.services.databases.replication(database.name).settings?.nWanted,
    security: database.security(),
    revs_limit: database.revisionsLimit(),
    purged_infos_limit: database.purgedInfosLimit(),
  };
}
