/**
 * `GET /_backup`: databases at one moment, as lines of JSON that `tercet restore` puts back (docs/operating/backup.md). `?database=`
 * names one; the default is all.
 *
 *     {"tercet_backup":1,"made_at":…,"databases":["_users","calendar"],…}
 *     {"database":"calendar","documents":2,"replication":…,"security":…}
 *     {"attachments":[{"name":"a.txt",…}],"origin":{"stamp":…}}        of the next leaf, where it has either
 *     {"doc":{"_id":"a","_rev":"1-…","_revisions":…}}                  each leaf
 *     {"data":"aGVsbG8="}                                              the contents, one after the other
 *     {"local":{"_id":"_local/x",…}}
 *     {"end":5,"sha256":…}                                             how many lines there were, and their digest
 *
 * A file without the last line is not a complete backup.
 */

import { createHash } from 'node:crypto';
import type { Database } from '../../database/database.ts';
import type { DocumentRevision } from '../../database/model.ts';
import type { DatabaseSnapshot } from '../../database/reading/snapshot.ts';
import { renderDocument } from '../../document/document.ts';
import { failure, noDatabase } from '../../errors.ts';
import type { Strategy } from '../../services/strategy.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { type StreamedAnswer, startStream } from '../exchange/streamed-answer.ts';
import { shownReplication } from './database.ts';

const backupFormat = 1;
/** Bytes of a content in one line, before base64: a multiple of three, so that each line can be decoded by itself. */
const dataBytes = 196_608;

export async function backUp(exchange: Exchange): Promise<void> {
  const { databases, node } = exchange.services;
  await exchange.services.wholeness?.admitAll('contents');
  const { elsewhere, names } = wanted(exchange);
  const answer = startStream(exchange, { contentType: 'application/x-ndjson' });
  if (answer === undefined) return;
  const lines = new Lines(answer);
  const behind = await catchUp(exchange, names);
  const isThere = (database: Database) =>
    databases.has(database.name) && databases.get(database.name) === database;
  const present = names.filter((name) => databases.has(name)).map((name) => databases.get(name));
  const held = await Promise.all(
    present.map(async (database) => ({ database, release: await database.holdCompaction() })),
  );
  // All snapshots are taken in one turn of the event loop, so they show the same moment. Databases deleted before it are left
  // out.
  const snapshots = held
    .filter(({ database }) => isThere(database))
    .map(({ database, release }) => ({ database, snapshot: database.snapshot(release) }));
  const madeAt = new Date().toISOString();
  try {
    lines.json({
      tercet_backup: backupFormat,
      made_at: madeAt,
      version: node.version,
      node: node.name,
      cluster: node.clusterUuid,
      elsewhere,
      behind,
      databases: snapshots.map(({ database }) => database.name),
    });
    for (const { database, snapshot } of snapshots) {
      // Among thousands of databases one may well be deleted before its turn. The others are still worth a backup.
      if (isThere(database)) await writeDatabase(lines, exchange, database, snapshot);
      await lines.flushIfFull();
    }
    lines.end();
    if (!exchange.query.has('database')) {
      exchange.response.once('finish', () => {
        exchange.shared.counters.backupAtMs = Date.parse(madeAt);
      });
    }
    answer.end();
  } finally {
    await Promise.all(snapshots.map(({ snapshot }) => snapshot.close()));
  }
}

interface Wanted {
  readonly names: readonly string[];
  /** Leaderless databases of which this node has no whole copy, with the nodes that have one. */
  readonly elsewhere: Readonly<Record<string, readonly string[]>>;
}

/** @throws TercetError `not_found` */
function wanted({ query, services: { cluster, databases, leaderless } }: Exchange): Wanted {
  if (cluster?.hasDocuments() === false) {
    throw failure(
      'service_unavailable',
      'This node is a witness, which keeps no documents: ask another node.',
    );
  }
  const one = query.get('database');
  if (one !== undefined && !databases.has(one)) throw noDatabase();
  const all = one === undefined ? databases.names() : [one];
  const away = all.flatMap((name) => {
    const place = leaderless?.place(name);
    return place === undefined || place.isWhole ? [] : [[name, place.owners] as const];
  });
  const elsewhere = Object.fromEntries(away);
  return { names: all.filter((name) => !Object.hasOwn(elsewhere, name)), elsewhere };
}

/** Fetches all writes that any node acknowledged before this request. Resolves with descriptions of those that may be missing. */
async function catchUp({ services }: Exchange, names: readonly string[]): Promise<readonly string[]> {
  const { databases, strategies } = services;
  const behind: string[] = [];
  for (const [name, strategy] of Object.entries<Strategy>(strategies ?? {})) {
    const own = names.filter((each) => databases.replication(each).strategy === name);
    if (own.length > 0) behind.push(...(await strategy.catchUp(own)));
  }
  return behind;
}

async function writeDatabase(
  lines: Lines,
  exchange: Exchange,
  database: Database,
  snapshot: DatabaseSnapshot,
): Promise<void> {
  const { name } = database;
  lines.json({
    database: name,
    documents: database.documentCount(),
    replication: shownReplication(exchange, database),
    n_wanted: exchange.services.databases.replication(name).settings?.nWanted,
    security: database.security(),
    revs_limit: database.revisionsLimit(),
    purged_infos_limit: database.purgedInfosLimit(),
  });
  for await (const document of snapshot.documents) {
    await writeLeaf(lines, database, document);
    await lines.flushIfFull();
  }
  for await (const documents of database.localDocuments({})) {
    for (const { body, id } of documents) {
      if (!isCheckpoint(body)) lines.wrapped('local', Buffer.from(localText(id, body)));
    }
    await lines.flushIfFull();
  }
}

async function writeLeaf(lines: Lines, database: Database, document: DocumentRevision): Promise<void> {
  const attachments = document.attachments.map(({ contentType, digest, length, name, revpos }) => ({
    name,
    content_type: contentType,
    revpos,
    digest,
    length,
  }));
  const origin = { stamp: document.stamp, parents: document.parents, marks: database.marksOf(document) };
  // Earlier releases refuse a line of a new kind, but skip a new member. So they can restore this backup too.
  if (Object.values(origin).some((value) => value !== undefined)) lines.json({ attachments, origin });
  else if (attachments.length > 0) lines.json({ attachments });
  lines.wrapped('doc', renderDocument({ ...document, attachments: [] }));
  for (const { blob } of document.attachments) {
    let rest = Buffer.alloc(0);
    for await (const bytes of database.readBlob(blob)) {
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
 * restored. Applications keep local documents of their own, so a single member in common with a checkpoint does not make one.
 */
function isCheckpoint(body: Uint8Array): boolean {
  const value = JSON.parse(Buffer.from(body).toString()) as object;
  return 'session_id' in value && ('last_seq' in value || 'source_last_seq' in value);
}

function localText(id: string, body: Uint8Array): string {
  const rest = Buffer.from(body).toString().slice(1);
  return `{"_id":${JSON.stringify(id)}${rest === '}' ? '' : ','}${rest}`;
}

/** Writes the lines, and keeps their number and their digest. */
class Lines {
  readonly #answer: StreamedAnswer;
  readonly #digest = createHash('sha256');
  #count = 0;

  constructor(answer: StreamedAnswer) {
    this.#answer = answer;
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
    if (this.#answer.isFull) await this.#answer.flush();
  }

  #add(line: Uint8Array): void {
    this.#digest.update(line);
    this.#count += 1;
    this.#answer.bytes(line);
  }
}
