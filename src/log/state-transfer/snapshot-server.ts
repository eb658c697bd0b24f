/**
 * Serves a snapshot of a Raft group's databases to a peer that is too far behind for the log. RaftLogSubsystem passes it the
 * requests of that peer's SnapshotFetcher.
 *
 *     collect what changed, while writes go on     ─┐
 *     nothing is applied for a moment:              │  open
 *        the last changes, scans begin, the point  ─┘
 *     writes go on; memory and scans are sent      ── next, next, …
 *
 * A scan sees the store as it was when the scan began, so all records that are sent were applied at one index of the log. A
 * database is sent in full if the asking node has none of it, if documents were purged since, or if its changes would take too
 * much memory.
 */

import { PeerRequestRefusal } from '../../peers/peer-acceptor.ts';
import type { Logger } from '../../runtime/logger.ts';
import { DatabaseKeyBuilder, databaseKeyKinds, databaseKeyRange, stripDatabaseKeyPrefix } from '../../store/keys.ts';
import type { KeyValueStore, StoreEntry, StoreKeyRange } from '../../store/store.ts';
import type { RaftGroupDatabases } from '../catalog/group-databases.ts';
import { clusterWideDatabaseIdentityOf, toClusterWideStrategyChoice } from '../catalog/replication-choice.ts';
import type { RaftGroup } from '../group/raft-group.ts';
import type { ReplicaCopyStreamServerContext } from './replica-stream-server.ts';
import {
  type DeltaSnapshotStartPosition,
  encodeSnapshotPiece,
  type SnapshotKeyValue,
  type SnapshotManifestEntry,
  type SnapshotTransferRequest,
  snapshotManifestShape,
  snapshotRecordByteLength,
} from './snapshot-codec.ts';
import { DeltaSnapshotCollector, type SnapshotSourceDatabase } from './snapshot-delta.ts';

export interface SnapshotServerSettings {
  /** Limits the changes of all databases that are held in memory for one peer. */
  readonly changesBytesMax: number;
  /** A piece is sent when it has so many bytes. */
  readonly pieceBytes: number;
  /** A session ends if the peer asks for nothing in this time. */
  readonly idleMsMax: number;
}

export const snapshotServerDefaults: SnapshotServerSettings = {
  changesBytesMax: 64_000_000,
  pieceBytes: 500_000,
  idleMsMax: 60_000,
};

/** Collecting goes on until so few changes remain, or for so many rounds. Then the node stops applying entries for a moment. */
const remainingMax = 500;
const roundsMax = 8;
/** Each chunk of a scan wakes another thread, and the store begins a new iterator after chunks that are much larger. */
const chunkBytes = 200_000;

/** Records of these kinds are sent in full, even if only the documents that changed are sent. */
const alwaysScanned = [
  databaseKeyKinds.blob,
  databaseKeyKinds.bucket,
  databaseKeyKinds.local,
  databaseKeyKinds.purge,
] as const;
/** The kinds with one record, by scope. Reading one by its key costs a fraction of a scan. */
const singleKinds = {
  whole: [],
  settings: [databaseKeyKinds.settings],
  changes: [databaseKeyKinds.counters, databaseKeyKinds.logChapters, databaseKeyKinds.settings],
} as const;

export interface SnapshotServerContext extends ReplicaCopyStreamServerContext {
  readonly store: KeyValueStore;
  readonly catalog: RaftGroupDatabases;
  readonly group: () => Pick<RaftGroup, 'snapshotMetadataAt'>;
  readonly log: Logger;
}

interface DatabaseScan {
  readonly reference: number;
  readonly scan: AsyncIterator<readonly StoreEntry[]>;
}

interface Session {
  readonly number: number;
  readonly scans: readonly DatabaseScan[];
  readonly pieces: AsyncIterator<Uint8Array>;
  /** The next piece, which is read while the peer stores the one before it. */
  ahead: Promise<IteratorResult<Uint8Array>> | undefined;
  next: number;
  cancelTimer: () => void;
}

export class SnapshotServer {
  readonly #context: SnapshotServerContext;
  /** The session of each peer. A peer that asks anew has given up its earlier session. */
  readonly #sessions = new Map<string, Session>();
  #lastSession = 0;

  constructor(context: SnapshotServerContext) {
    this.#context = context;
  }

  /** @throws PeerRequestRefusal */
  async serve(from: string, request: SnapshotTransferRequest): Promise<Uint8Array> {
    switch (request.op) {
      case 'open':
        return this.#open(from, request);
      case 'next':
        return this.#next(from, request);
      case 'contents':
        return this.#readChunks(request);
    }
  }

  async close(): Promise<void> {
    await Promise.all([...this.#sessions.keys()].map((peer) => this.#end(peer)));
  }

  async #open(from: string, { atLeast, have }: Extract<SnapshotTransferRequest, { op: 'open' }>): Promise<Uint8Array> {
    await this.#end(from);
    const { catalog } = this.#context;
    const changes = await this.#collectDeltas(have);
    // No entries are applied from here until the scans have begun.
    return catalog.log.runExclusive(async () => {
      const index = catalog.log.index;
      const point = index < atLeast ? undefined : this.#context.group().snapshotMetadataAt(index);
      if (point === undefined) throw new PeerRequestRefusal(`it has applied through ${index} only`);
      const { namesNeedingBootstrap } = this.#context.databases;
      const needingBootstrap = [...namesNeedingBootstrap].find((name) => catalog.logsContentOf(name));
      if (needingBootstrap !== undefined)
        throw new PeerRequestRefusal(`it has yet to fetch ${needingBootstrap} itself`);
      await this.#updateDeltas(changes);
      const databases = [...catalog.names()].map(([reference, name]) => this.#offer(reference, name, changes));
      await this.#end(from);
      const session = this.#begin(databases, changes);
      this.#sessions.set(from, session);
      this.#restartIdleTimer(from, session);
      return snapshotManifestShape.encode({ session: session.number, point, databases });
    });
  }

  async #collectDeltas(have: readonly DeltaSnapshotStartPosition[]): Promise<Map<number, DeltaSnapshotCollector>> {
    const { catalog, store } = this.#context;
    const names = catalog.names();
    const changes = new Map<number, DeltaSnapshotCollector>();
    for (const position of have) {
      const name = names.get(position.reference);
      if (name === undefined) continue;
      const delta = new DeltaSnapshotCollector(store, this.#onDisk(position.reference, name), position);
      changes.set(position.reference, delta);
    }
    for (let round = 0; round < roundsMax; round += 1) {
      await this.#updateDeltas(changes);
      const remaining = [...changes.values()].reduce((sum, delta) => sum + delta.remaining, 0);
      if (remaining <= remainingMax) break;
    }
    return changes;
  }

  /** Collects the latest changes, and takes out databases that have to be sent in full. */
  async #updateDeltas(changes: Map<number, DeltaSnapshotCollector>): Promise<void> {
    const { catalog, settings } = this.#context;
    const names = catalog.names();
    let bytes = [...changes.values()].reduce((sum, delta) => sum + delta.bytes, 0);
    for (const [reference, delta] of changes) {
      bytes -= delta.bytes;
      const freeBytes = settings.changesBytesMax - bytes;
      const isEnough = names.has(reference) && !delta.needsFullSnapshot;
      if (isEnough && delta.remaining > 0) await delta.collect(freeBytes);
      if (isEnough && delta.bytes <= freeBytes) bytes += delta.bytes;
      else changes.delete(reference);
    }
  }

  #offer(reference: number, name: string, changes: ReadonlyMap<number, unknown>): SnapshotManifestEntry {
    const { catalog, databases } = this.#context;
    const choice = toClusterWideStrategyChoice(databases.replication(name));
    const contentScope = changes.has(reference) ? 'changes' : 'whole';
    const scope = catalog.logsContentOf(name) ? contentScope : 'settings';
    return { reference, name, identity: clusterWideDatabaseIdentityOf(databases, name), choice, scope };
  }

  /** All scans begin here, in one tick of the event loop. */
  #begin(databases: readonly SnapshotManifestEntry[], changes: ReadonlyMap<number, DeltaSnapshotCollector>): Session {
    const { settings } = this.#context;
    const singles = databases.flatMap((database) => this.#singlesOf(database));
    const scans = databases.flatMap((database) => this.#scansOf(database));
    this.#lastSession += 1;
    return {
      number: this.#lastSession,
      scans,
      pieces: encodeInPieces(recordsOf([...changes.values()], singles, scans), settings.pieceBytes),
      ahead: undefined,
      next: 0,
      cancelTimer: () => {},
    };
  }

  #singlesOf({ reference, name, scope }: SnapshotManifestEntry): SnapshotKeyValue[] {
    const { keys } = this.#onDisk(reference, name);
    return singleKinds[scope].flatMap((kind) => {
      const key = keys.single(kind);
      const value = this.#context.store.get(key);
      return value === undefined ? [] : [{ reference, suffix: stripDatabaseKeyPrefix(key), value }];
    });
  }

  #scansOf({ reference, name, scope }: SnapshotManifestEntry): DatabaseScan[] {
    const { store, databases } = this.#context;
    const number = databases.numberOf(name);
    const begin = (range: StoreKeyRange, keysOnly: boolean): DatabaseScan => ({
      reference,
      scan: store.scan(range, { keysOnly, chunkBytes })[Symbol.asyncIterator](),
    });
    if (scope === 'whole') return [begin(databaseKeyRange(number), false)];
    const keys = new DatabaseKeyBuilder(number);
    if (scope === 'settings') return [];
    return [
      begin(keys.range(databaseKeyKinds.chunk), true),
      ...alwaysScanned.map((kind) => begin(keys.range(kind), false)),
    ];
  }

  async #next(
    from: string,
    { session: number, piece }: Extract<SnapshotTransferRequest, { op: 'next' }>,
  ): Promise<Uint8Array> {
    const session = this.#sessions.get(from);
    if (session?.number !== number || session.next !== piece)
      throw new PeerRequestRefusal('that state is not on its way any more');
    session.next += 1;
    // The timer also ends a session whose piece cannot be read.
    this.#restartIdleTimer(from, session);
    const result = await (session.ahead ?? session.pieces.next());
    if (result.done !== true) {
      session.ahead = session.pieces.next();
      session.ahead.catch(() => undefined); // The error is thrown when the peer asks for that piece.
      return result.value;
    }
    await this.#end(from);
    return encodeSnapshotPiece({ isLast: true, records: [] });
  }

  #readChunks({ reference, keys }: Extract<SnapshotTransferRequest, { op: 'contents' }>): Uint8Array {
    const { catalog, store } = this.#context;
    const name = catalog.names().get(reference);
    if (name === undefined) throw new PeerRequestRefusal('the database is gone');
    const database = this.#onDisk(reference, name);
    const records = keys.flatMap((hex) => {
      const suffix = Buffer.from(hex, 'hex');
      const value = suffix[0] === databaseKeyKinds.chunk ? store.get(database.keys.ofSuffix(suffix)) : undefined;
      return value === undefined ? [] : [{ reference, suffix, value }];
    });
    return encodeSnapshotPiece({ isLast: true, records });
  }

  #onDisk(reference: number, name: string): SnapshotSourceDatabase {
    const { databases } = this.#context;
    const { keepsFieldVersions } = databases.get(name);
    return { reference, keys: new DatabaseKeyBuilder(databases.numberOf(name)), keepsFieldVersions };
  }

  #restartIdleTimer(peer: string, session: Session): void {
    const { clock, log, settings } = this.#context;
    session.cancelTimer();
    session.cancelTimer = clock.after(settings.idleMsMax, () => {
      if (this.#sessions.get(peer) !== session) return;
      this.#end(peer).catch((cause: unknown) =>
        log.warn({ err: cause }, 'a snapshot that the peer gave up could not be ended'),
      );
    });
  }

  async #end(peer: string): Promise<void> {
    const session = this.#sessions.get(peer);
    if (session === undefined) return;
    this.#sessions.delete(peer);
    session.cancelTimer();
    await session.pieces.return?.();
    for (const { scan } of session.scans) {
      // A scan has to begin before it can notice that it is given up.
      await scan.next();
      await scan.return?.();
    }
  }
}

/** The records come in lists, because a promise for each would cost more than reading it. */
async function* recordsOf(
  changes: readonly DeltaSnapshotCollector[],
  singles: readonly SnapshotKeyValue[],
  scans: readonly DatabaseScan[],
): AsyncGenerator<Iterable<SnapshotKeyValue>> {
  for (const delta of changes) yield delta.records();
  yield singles;
  for (const { reference, scan } of scans) {
    for (let chunk = await scan.next(); chunk.done !== true; chunk = await scan.next())
      yield chunk.value.map(({ key, value }) => ({ reference, suffix: stripDatabaseKeyPrefix(key), value }));
  }
}

async function* encodeInPieces(
  lists: AsyncIterable<Iterable<SnapshotKeyValue>>,
  pieceBytes: number,
): AsyncGenerator<Uint8Array> {
  let records: SnapshotKeyValue[] = [];
  let bytes = 0;
  for await (const list of lists) {
    for (const record of list) {
      records.push(record);
      bytes += snapshotRecordByteLength(record);
      if (bytes < pieceBytes) continue;
      yield encodeSnapshotPiece({ isLast: false, records });
      records = [];
      bytes = 0;
    }
  }
  if (records.length > 0) yield encodeSnapshotPiece({ isLast: false, records });
}
