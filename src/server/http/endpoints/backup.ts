/**
 * HTTP handlers (routes.ts) of `/_backup`. GET streams a snapshot of the databases to `tercet backup`, as lines of JSON
 * that `tercet restore` puts back (docs/operating/backup.md). `?database=` names one; the default is all.
 *
 *     {"tercet_backup":1,"made_at":…,"databases":["_users","calendar"],…}
 *     {"database":"calendar","documents":2,"replication":…,"security":…}
 *     {"attachments":[{"name":"a.txt",…}],"origin":{"stamp":…}}        of the next leaf, where it has either
 *     {"doc":{"_id":"a","_rev":"1-…","_revisions":…}}                  each leaf
 *     {"data":"aGVsbG8="}                                              the contents, one after the other
 *     {"local":{"_id":"_local/x",…}}
 *     {"lacks":"data of calendar: …","database":"calendar"}            for each value that the disk has damaged
 *     {"end":5,"sha256":…}                                             how many lines there were, and their digest
 *
 * A file without the last line is not a complete backup.
 *
 * 1. Each database is in `databases` or in `elsewhere`. One in `databases` is written as it was at `made_at`, even if it is switched,
 *    replaced or deleted before it is written.
 * 2. The metric counts only a backup of all databases that lacks nothing.
 */

import { databaseNotFoundError, failure } from '../../../core/errors/errors.ts';
import type { ReplicationStrategy } from '../../../replication/services/strategy.ts';
import type { Database } from '../../../storage/database/database.ts';
import { ownJsonField } from '../../operations/json-arguments.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readJsonObjectBody } from '../exchange/request-body.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { startStreamedResponse } from '../exchange/streamed-response.ts';
import { BackupLineWriter, writeBackupDatabase } from './backup-lines.ts';
import {
  databaseHoldersOf,
  readableReplicaOf,
  refuseBackupAtWitness,
  takeBackupSnapshot,
  unconfirmedCatalogGap,
  unfinishedRestoresOrBehind,
  unmadeDatabaseGap,
} from './backup-snapshots.ts';
import { tryClusterReadBarrier } from './leader-requests.ts';

const backupFormat = 1;

export async function handleGetBackup(exchange: HttpExchange): Promise<void> {
  const { query, services } = exchange;
  await services.readiness?.admitAll('contents');
  const { isCurrent, names } = await selectDatabases(exchange);
  const stream = startStreamedResponse(exchange, { contentType: 'application/x-ndjson' });
  if (stream === undefined) return;
  const lines = new BackupLineWriter(stream);
  const readable = names.flatMap((name) => readableReplicaOf(exchange, name) ?? []);
  const behind = isCurrent ? [] : [unconfirmedCatalogGap];
  behind.push(...(await catchUpDatabases(exchange, readable)));
  const unfinishedRestores = await unfinishedRestoresOrBehind(exchange, behind);
  const store = services.databases.store.snapshot();
  try {
    // The settings come from memory, so they are taken in the same tick of the event loop.
    const snapshots = readable
      .filter((database) => readableReplicaOf(exchange, database.name) === database)
      .map((database) => takeBackupSnapshot(exchange, database, store, unfinishedRestores));
    const madeAt = new Date(services.clock.now());
    const here = new Set(snapshots.map(({ database }) => database.name));
    const away = names.filter((name) => !here.has(name) && services.databases.has(name));
    const elsewhere = new Set(away);
    const unmade = query.has('database')
      ? []
      : [...unfinishedRestores].filter((name) => !here.has(name) && !elsewhere.has(name));
    lines.json({
      tercet_backup: backupFormat,
      made_at: madeAt.toISOString(),
      version: services.node.version,
      node: services.node.name,
      cluster: services.node.clusterUuid,
      elsewhere: Object.fromEntries(away.map((name) => [name, databaseHoldersOf(exchange, name)])),
      behind,
      databases: [...here],
    });
    for (const database of unmade) lines.json(unmadeDatabaseGap(database));
    for (const each of snapshots) await writeBackupDatabase(lines, each);
    lines.end();
    const isComplete =
      !query.has('database') &&
      away.length + behind.length + unmade.length === 0 &&
      snapshots.every(({ lacks }) => lacks.length === 0);
    if (isComplete && query.get('confirm') !== 'later')
      exchange.response.once('finish', () => recordBackupTime(exchange, madeAt.getTime()));
    stream.end();
  } finally {
    await store.close();
  }
}

/** `POST /_backup`: a client has stored a whole backup, which it may have gathered from several nodes. */
export async function handleConfirmBackup(exchange: HttpExchange): Promise<void> {
  const madeAt = ownJsonField(await readJsonObjectBody(exchange), 'made_at');
  const atMs = typeof madeAt === 'string' ? Date.parse(madeAt) : Number.NaN;
  // A moment in the future would silence the alert.
  if (!(atMs <= exchange.services.clock.now()))
    throw failure('bad_request', '`made_at` must be that of a backup of this node.');
  recordBackupTime(exchange, atMs);
  sendJsonResponse(exchange, 200, { ok: true });
}

function recordBackupTime({ shared: { counters } }: HttpExchange, atMs: number): void {
  counters.backupAtMs = Math.max(atMs, counters.backupAtMs ?? 0);
}

/** The names of the databases, and whether the leader has confirmed them. @throws TercetError `not_found` */
async function selectDatabases(exchange: HttpExchange) {
  const { databases } = exchange.services;
  refuseBackupAtWitness(exchange);
  const isCurrent = await tryClusterReadBarrier(exchange);
  while (databases.isExchanging) await databases.exchanged();
  const one = exchange.query.get('database');
  if (one === undefined || databases.has(one))
    return { isCurrent, names: one === undefined ? databases.names() : [one] };
  if (isCurrent) throw databaseNotFoundError();
  throw failure('service_unavailable', 'This node does not know the database, and no leader says whether it exists.');
}

/** Fetches all writes that any node acknowledged before this request. Resolves with descriptions of those that may be missing. */
async function catchUpDatabases({ services }: HttpExchange, selected: readonly Database[]): Promise<readonly string[]> {
  const { databases, strategies } = services;
  const behind: string[] = [];
  for (const [name, strategy] of Object.entries<ReplicationStrategy>(strategies ?? {})) {
    const own = selected.filter((each) => !each.isRetired && databases.replication(each.name).strategy === name);
    if (own.length > 0) behind.push(...(await strategy.catchUp(own.map((each) => each.name))));
  }
  return behind;
}
