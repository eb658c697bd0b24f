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

import { createHash } from 'node:crypto';
import type { Database } from '../../database/database.ts';
import type { DocumentRevision, ReplicatedPurge } from '../../database/model.ts';
import type { DatabaseSnapshotReader } from '../../database/reading/snapshot.ts';
import {
  isDbLockedByRestore,
  listUnfinishedRestores,
  unfinishedRestoreIdPrefix,
} from '../../database/unfinished-restores.ts';
import { renderDocument } from '../../document/document.ts';
import { databaseNotFoundError, failure, TercetError } from '../../errors/errors.ts';
import type { ReplicationStrategy } from '../../services/strategy.ts';
import { isDamagedDataError } from '../../store/damaged-values.ts';
import type { StoreReader } from '../../store/store.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readJsonObjectBody } from '../exchange/request-body.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { type StreamedResponse, startStreamedResponse } from '../exchange/streamed-response.ts';
import { ownJsonField } from '../input/request-json.ts';
import { databaseReplicationSettingsToJson } from './database.ts';
import { tryClusterReadBarrier } from './leader-requests.ts';

const backupFormat = 1;
/** Bytes of a content in one line, before base64: a multiple of three, so that each line can be decoded by itself. */
const dataBytes = 196_608;

export async function handleGetBackup(exchange: HttpExchange): Promise<void> {
  const { query, services } = exchange;
  await services.readiness?.admitAll('contents');
  const { isCurrent, names } = await selectDatabases(exchange);
  const stream = startStreamedResponse(exchange, { contentType: 'application/x-ndjson' });
  if (stream === undefined) return;
  const lines = new BackupLineWriter(stream);
  const readable = names.flatMap((name) => readableHere(exchange, name) ?? []);
  const behind = isCurrent ? [] : ['the last changes of databases and rights: no leader confirms them'];
  behind.push(...(await catchUpDatabases(exchange, readable)));
  const unfinishedRestores = await listUnfinishedRestores(services.databases).catch((error: unknown) => {
    if (!(error instanceof TercetError)) throw error;
    behind.push(`the rest of a restore, whose note cannot be read: ${error.reason}`);
    return new Set<string>();
  });
  const store = services.databases.store.snapshot();
  try {
    // The settings come from memory, so they are taken in the same tick of the event loop.
    const snapshots = readable
      .filter((database) => readableHere(exchange, database.name) === database)
      .map((database) => takeSnapshot(exchange, database, store, unfinishedRestores));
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
      elsewhere: Object.fromEntries(away.map((name) => [name, holdersOf(exchange, name)])),
      behind,
      databases: [...here],
    });
    for (const database of unmade)
      lines.json({ lacks: `the database ${database}, whose restore has not ended`, database });
    for (const each of snapshots) await writeDatabase(lines, each);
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
  const { cluster, databases } = exchange.services;
  if (cluster?.hasDocuments() === false) {
    throw failure('service_unavailable', 'This node is a witness, which keeps no documents: ask another node.');
  }
  const isCurrent = await tryClusterReadBarrier(exchange);
  while (databases.isExchanging) await databases.exchanged();
  const one = exchange.query.get('database');
  if (one === undefined || databases.has(one))
    return { isCurrent, names: one === undefined ? databases.names() : [one] };
  if (isCurrent) throw databaseNotFoundError();
  throw failure('service_unavailable', 'This node does not know the database, and no leader says whether it exists.');
}

/** Undefined unless this node has a caught-up replica that it can read now. */
function readableHere({ services }: HttpExchange, name: string): Database | undefined {
  const { databases, leaderless, readiness } = services;
  if (!databases.has(name) || leaderless?.placementOf(name)?.isCaughtUp === false) return undefined;
  const database = databases.get(name);
  return database.isRetired || database.needsBootstrap || readiness?.wouldWait(name, 'read') ? undefined : database;
}

/** The nodes to ask for a database. This node may be among them, because its replica may have been exchanged a moment ago. */
function holdersOf(
  { services: { cluster, databases, leaderless, node } }: HttpExchange,
  name: string,
): readonly string[] {
  if (cluster === undefined || databases.replication(name).reference === undefined) return [node.name];
  const members = cluster.status().members.filter(({ kind }) => kind !== 'witness');
  return leaderless?.placementOf(name)?.owners ?? members.map((each) => each.name);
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

interface BackupSnapshot {
  readonly database: Database;
  readonly settings: object;
  readonly snapshot: DatabaseSnapshotReader;
  readonly purgePages: Iterable<readonly ReplicatedPurge[]>;
  /** Describes the missing data. It has each value that the disk has damaged, as far as the snapshot has been read. */
  readonly lacks: string[];
}

function takeSnapshot(
  exchange: HttpExchange,
  database: Database,
  store: StoreReader,
  unfinishedRestores: ReadonlySet<string>,
): BackupSnapshot {
  const isUnfinished = unfinishedRestores.has(database.name) || isDbLockedByRestore(database.security());
  const lacks = isUnfinished ? [`the rest of ${database.name}, whose restore has not ended`] : [];
  if (database.hasLostData) lacks.push(`the earlier documents of ${database.name}: all its copies were lost`);
  const snapshot = database.readSnapshot(store, recordLoss(lacks, `data of ${database.name}`));
  return { database, settings: settingsOf(exchange, database), snapshot, purgePages: database.allPurges(store), lacks };
}

/** Returns a handler that records damage, and throws any other error again. */
function recordLoss(lacks: string[], what: string): (error: unknown) => void {
  return (error) => {
    if (!isDamagedDataError(error)) throw error;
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

async function writeDatabase(
  lines: BackupLineWriter,
  { database, lacks, purgePages, settings, snapshot }: BackupSnapshot,
): Promise<void> {
  const { name } = database;
  lines.json(settings);
  try {
    for (const purges of purgePages) {
      // Earlier releases refuse a line of a new kind, and take this one for a leaf without attachments.
      lines.json({ attachments: [], purges });
      await lines.flushIfFull();
    }
    for await (const document of snapshot.documents) {
      await writeLeaf(lines, snapshot, document).catch((error: unknown) =>
        recordLoss(lacks, `the document ${JSON.stringify(document.id)} of ${name}`)(error),
      );
      await lines.flushIfFull();
    }
    for await (const documents of snapshot.localDocuments) {
      for (const { body, id } of documents) {
        const isRestoreMarker = name === '_users' && id.startsWith(unfinishedRestoreIdPrefix);
        if (!isRestoreMarker && !isCheckpoint(body)) lines.wrapped('local', Buffer.from(localText(id, body)));
      }
      await lines.flushIfFull();
    }
  } catch (error) {
    recordLoss(lacks, `the rest of ${name}`)(error);
  }
  for (const what of lacks) lines.json({ lacks: what, database: name });
  await lines.flushIfFull();
}

async function writeLeaf(
  lines: BackupLineWriter,
  snapshot: DatabaseSnapshotReader,
  document: DocumentRevision,
): Promise<void> {
  const attachments = document.attachments.map(({ contentType, digest, length, name, revpos }) => ({
    name,
    content_type: contentType,
    revpos,
    digest,
    length,
  }));
  const origin = { stamp: document.stamp, parents: document.parents, marks: snapshot.fieldVersionsOf(document) };
  // Earlier releases refuse a line of a new kind, but skip a new field. So they can restore this backup too.
  if (Object.values(origin).some((value) => value !== undefined)) lines.json({ attachments, origin });
  else if (attachments.length > 0) lines.json({ attachments });
  lines.wrapped('doc', renderDocument({ ...document, attachments: [] }));
  for (const { blob } of document.attachments) {
    let rest = Buffer.alloc(0);
    for (const bytes of snapshot.readBlob(blob)) {
      rest = Buffer.concat([rest, bytes]);
      while (rest.length >= dataBytes) {
        lines.json({ data: rest.toString('base64', 0, dataBytes) });
        rest = rest.subarray(dataBytes);
        await lines.flushIfFull();
      }
    }
    if (rest.length > 0) lines.json({ data: rest.toString('base64') });
  }
}

/**
 * Whether a local document is a checkpoint of a replication with this replica: its sequences mean nothing where the backup is
 * restored. Applications keep local documents of their own, so a single field in common with a checkpoint does not make one.
 */
function isCheckpoint(body: Uint8Array): boolean {
  const value = JSON.parse(Buffer.from(body).toString()) as object;
  return 'session_id' in value && ('last_seq' in value || 'source_last_seq' in value);
}

function localText(id: string, body: Uint8Array): string {
  const rest = Buffer.from(body).toString().slice(1);
  return `{"_id":${JSON.stringify(id)}${rest === '}' ? '' : ','}${rest}`;
}

class BackupLineWriter {
  readonly #stream: StreamedResponse;
  readonly #digest = createHash('sha256');
  #count = 0;

  constructor(stream: StreamedResponse) {
    this.#stream = stream;
  }

  json(value: object): void {
    this.#add(Buffer.from(`${JSON.stringify(value)}\n`));
  }

  /** Adds a line with JSON that is already in bytes. */
  wrapped(name: string, json: Uint8Array): void {
    this.#add(Buffer.concat([Buffer.from(`{"${name}":`), json, Buffer.from('}\n')]));
  }

  end(): void {
    this.json({ end: this.#count, sha256: this.#digest.copy().digest('hex') });
  }

  async flushIfFull(): Promise<void> {
    if (this.#stream.isFull) await this.#stream.flush();
  }

  #add(line: Uint8Array): void {
    this.#digest.update(line);
    this.#count += 1;
    this.#stream.bytes(line);
  }
}
