/**
 * HTTP handler of `POST /_backup/changes`, which gives `tercet backup` the pieces of one point: what has changed since the
 * positions of the request, from one snapshot of the store. backup/capture/README.md describes the request and the lines.
 *
 * 1. Each due database is unchanged, or it is named as a piece, as deleted or as elsewhere.
 * 2. A database counts as deleted only if a leader has confirmed the catalog, or if no other node ever had it.
 */

import { failure } from '../../../core/errors/errors.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import { Ticker } from '../../../core/runtime/ticker.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import {
  CaptureSession,
  type DueDatabase,
  IdleCaptureSessions,
} from '../../../storage/database/backup/capture-sessions.ts';
import {
  type BackupChangesEntry,
  type BackupChangesHeader,
  type BackupChangesRequest,
  backupChangesHeartbeatMs,
  captureScopes,
} from '../../../storage/database/backup/changes-protocol.ts';
import { isReplicaBeforePosition } from '../../../storage/database/backup/piece-plan.ts';
import { type PiecePosition, parsePiecePosition } from '../../../storage/database/backup/piece-position.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import { forwardedByNodeHeader, type HttpExchange } from '../exchange/exchange.ts';
import { readJsonObjectBody } from '../exchange/request-body.ts';
import { StreamedResponse } from '../exchange/streamed-response.ts';
import { BackupLineWriter } from './backup-lines.ts';
import { type PieceSource, takePieceSource, writePieceUnlessUnchanged } from './backup-pieces.ts';
import {
  databaseHoldersOf,
  readableReplicaOf,
  refuseBackupAtWitness,
  unconfirmedCatalogGap,
  unfinishedRestoresOrBehind,
  unmadeDatabaseGap,
} from './backup-snapshots.ts';
import { tryClusterReadBarrier } from './leader-requests.ts';

/** The other node may wait for a leader before its first heartbeat. */
const forwardedAnswerMsMax = 25_000;
const sessionsByNode = new WeakMap<Databases, IdleCaptureSessions>();

export async function handleBackupChanges(exchange: HttpExchange): Promise<void> {
  const { clock, databases, node, random, readiness } = exchange.services;
  const wanted = exchange.query.get('node') ?? node.name;
  if (wanted !== node.name) return forwardToMember(exchange, wanted);
  const request = await readChangesRequest(exchange);
  await readiness?.admitAll('contents');
  refuseBackupAtWitness(exchange);
  const isCurrent = await tryClusterReadBarrier(exchange);
  if (!isCurrent && request.needs_leader)
    throw failure('no_leader', 'No leader confirms that this node is up to date.');

  const sessions = sessionsByNode.get(databases) ?? new IdleCaptureSessions();
  sessionsByNode.set(databases, sessions);
  const session =
    request.cursor === undefined ? new CaptureSession(databases, request.scope) : sessions.take(request.cursor);
  if (session === undefined) throw failure('conflict', 'This node does not know the cursor: send all positions.');
  const stream = new StreamedResponse(exchange, { contentType: 'application/x-ndjson', live: true });
  const heartbeat = new Ticker(clock, backupChangesHeartbeatMs, () => {
    stream.heartbeat('\n');
    return 'again';
  });
  heartbeat.start();
  const cursor = random.hex(16);
  try {
    session.update(request.positions);
    await new ChangesAnswer(exchange, new BackupLineWriter(stream), session, { ...request, isCurrent }).write(cursor);
    stream.end();
  } catch (error) {
    session.close();
    throw error;
  } finally {
    heartbeat.close();
  }
  if (session.scope === 'once') session.close();
  else sessions.keep(cursor, session);
}

/** A balancer may bring each request to another node, but the positions of most databases count only at one. */
async function forwardToMember(exchange: HttpExchange, name: string): Promise<void> {
  const peer = exchange.services.node.peers.find((each) => each.name === name);
  const mayForward = peer !== undefined && exchange.header(forwardedByNodeHeader) === undefined;
  const result = mayForward
    ? await exchange.shared.forwarder?.forward(exchange, peer, { answerMsMax: forwardedAnswerMsMax }).catch(() => {
        // The forwarder's errors speak of a leader and a write.
        exchange.mustHaveClient();
      })
    : undefined;
  if (result?.kind !== 'answered')
    throw failure(
      'service_unavailable',
      `${exchange.services.node.name} does not reach a node ${JSON.stringify(name)}.`,
    );
}

/** @throws TercetError `bad_request` */
async function readChangesRequest(exchange: HttpExchange): Promise<BackupChangesRequest> {
  const {
    cursor,
    needs_leader = false,
    positions = [],
    scope = 'all',
    whole = false,
  } = await readJsonObjectBody(exchange);
  const isUpdate = (row: unknown) =>
    Array.isArray(row) && typeof row[0] === 'string' && (typeof row[1] === 'string' || row[1] === null);
  const problem = [
    !captureScopes.some((known) => known === scope) && `\`scope\` must be one of ${captureScopes.join(', ')}.`,
    cursor !== undefined && typeof cursor !== 'string' && '`cursor` must be that of an earlier answer.',
    !(Array.isArray(positions) && positions.every(isUpdate)) && '`positions` must be pairs of a name and a position.',
    (typeof whole !== 'boolean' || typeof needs_leader !== 'boolean') && '`whole` and `needs_leader` must be booleans.',
  ].find(Boolean);
  if (problem) throw failure('bad_request', problem);
  return { cursor, needs_leader, positions, scope, whole } as BackupChangesRequest;
}

interface AnswerOptions {
  /** Whether a leader has confirmed that this node has all of the cluster's log. */
  readonly isCurrent: boolean;
  readonly whole: boolean;
}

class ChangesAnswer {
  readonly #exchange: HttpExchange;
  readonly #lines: BackupLineWriter;
  readonly #session: CaptureSession;
  readonly #options: AnswerOptions;
  readonly #members: BackupChangesHeader['members'];
  readonly #behind: string[];

  constructor(exchange: HttpExchange, lines: BackupLineWriter, session: CaptureSession, options: AnswerOptions) {
    this.#exchange = exchange;
    this.#lines = lines;
    this.#session = session;
    this.#options = options;
    const keepers = exchange.services.cluster?.status().members.filter(({ kind }) => kind !== 'witness') ?? [];
    this.#members = Object.fromEntries(keepers.map(({ name, url }) => [name, url ?? null]));
    this.#behind = options.isCurrent ? [] : [unconfirmedCatalogGap];
  }

  async write(cursor: string): Promise<void> {
    const [exchange, session] = [this.#exchange, this.#session];
    const { backupCatchUp, clock, cluster, databases, leaderless, node } = exchange.services;
    // A bootstrapping replica may have no commit, although its database changes.
    for (const name of [...databases.namesNeedingBootstrap, ...(leaderless?.bootstrappingDatabases() ?? [])])
      session.makeDue(name);
    // A replica that becomes readable during the catch-up has had no part in it.
    const unready = new Set(
      session.dueNames.filter((name) => databases.has(name) && !readableReplicaOf(exchange, name)),
    );
    this.#behind.push(...((await backupCatchUp?.catchUp(session.dueNames)) ?? []));
    const unfinishedRestores = await unfinishedRestoresOrBehind(exchange, this.#behind);
    while (databases.isExchanging) await databases.exchanged();
    for (const name of unfinishedRestores) session.makeDue(name);
    const store = databases.store.snapshot();
    try {
      // Settings and counters come from memory, so they are taken in the tick of the snapshot.
      const applied = cluster?.status().applied ?? 0;
      const founders = cluster?.committedMembership()?.founders;
      const found = session.takeDue().map((due) => {
        const database = unready.has(due.name) ? undefined : readableReplicaOf(exchange, due.name);
        const source = database && takePieceSource(exchange, database, { ...due, applied, store, unfinishedRestores });
        return { due, source, holders: databases.has(due.name) ? databaseHoldersOf(exchange, due.name) : undefined };
      });
      this.#lines.json({
        tercet_changes: 1,
        made_at: new Date(clock.now()).toISOString(),
        version: node.version,
        node: node.name,
        cluster: node.clusterUuid,
        founding: founders && sha256Digest128(Buffer.from(founders.join())).slice(0, 12),
        cursor,
        members: this.#members,
        behind: this.#behind,
      } satisfies BackupChangesHeader);
      for (const { due, holders, source } of found) {
        if (holders === undefined) this.#writeAbsent(due, unfinishedRestores);
        else await this.#writePresent(due, source, holders, applied);
        await this.#lines.flushIfFull();
        await yieldIfTimeSliceOver(exchange.tenant);
        exchange.mustHaveClient();
      }
      this.#lines.end();
    } finally {
      await store.close();
    }
  }

  async #writePresent(due: DueDatabase, source: PieceSource | undefined, holders: readonly string[], applied: number) {
    const position = parsePiecePosition(due.position);
    if (source === undefined) return this.#writeElsewhere(due, holders, 'It has no replica that can be read now.');
    if (position !== undefined && this.#isOlderThan(position, source, applied))
      return this.#writeElsewhere(due, holders, 'Its replica is older than the last point.');
    const next = await writePieceUnlessUnchanged(this.#lines, source, this.#options.whole ? undefined : position);
    if (next !== undefined) this.#session.advance(due.name, next);
    // Every point names the gaps of a database, until it has none.
    if (source.backup.lacks.length > 0) this.#session.makeDue(due.name);
  }

  /** A confirmed replica may be older too, after a forced change of the leader. It is then the state of the cluster. */
  #isOlderThan(position: PiecePosition, { replica }: PieceSource, applied: number): boolean {
    const hasOlderCatalog = !this.#options.isCurrent && applied < (position.applied ?? 0);
    const isUnconfirmed = replica.isOfRegion ? this.#behind.length > 0 : !this.#options.isCurrent;
    return hasOlderCatalog || (isUnconfirmed && isReplicaBeforePosition(replica, position));
  }

  #writeAbsent(due: DueDatabase, unfinishedRestores: ReadonlySet<string>): void {
    const { name } = due;
    const position = parsePiecePosition(due.position);
    const soleHolder = position?.applied === null ? position.node : undefined;
    const isOwn = soleHolder === this.#exchange.services.node.name;
    if (!isOwn && soleHolder !== undefined && Object.hasOwn(this.#members, soleHolder))
      this.#writeElsewhere(due, [soleHolder], `Only ${soleHolder} has it.`);
    else if (!isOwn && !this.#options.isCurrent && due.position !== undefined)
      this.#writeElsewhere(due, Object.keys(this.#members), 'It lacks the database, and no leader confirms that.');
    else {
      if (due.position !== undefined) this.#write({ deleted: name });
      if (unfinishedRestores.has(name)) this.#lines.json(unmadeDatabaseGap(name));
      this.#session.forget(name);
    }
  }

  #writeElsewhere({ name }: DueDatabase, holders: readonly string[], reason: string): void {
    this.#write({ elsewhere: name, holders, reason });
    this.#session.skip(name);
  }

  #write(entry: BackupChangesEntry): void {
    this.#lines.json(entry);
  }
}
