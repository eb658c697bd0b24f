/**
 * The catalog of all databases on one node: it opens, creates, replaces and deletes them, and notifies listeners of
 * changes. HTTP, the cluster's log and the replication strategies get each `Database` from it.
 */

import { limits } from '../../core/config/config.ts';
import { usesLogReplication } from '../../core/config/strategies.ts';
import { databaseNotFoundError, failure, type TercetError } from '../../core/errors/errors.ts';
import { BackgroundTask } from '../../core/runtime/background-task.ts';
import { forEachConcurrently } from '../../core/runtime/bounded-concurrency.ts';
import { allDatabasesTenant, mapInTimeSlices } from '../../core/runtime/time-slices.ts';
import { CommitNotifyingStore } from '../store/commit-notifying-store.ts';
import {
  catalogEntryKey,
  catalogKeyRange,
  DatabaseKeyBuilder,
  databaseKeyKinds,
  databaseKeyRange,
  databaseNameOfCatalogKey,
  droppedDatabaseKey,
  droppedDatabaseKeyRange,
  erasureRecordKey,
  nextDatabaseNumberKey,
  parseNumberedKey,
} from '../store/keys.ts';
import type { StoreOperation } from '../store/store.ts';
import { WriteRefusalLog } from './admission/refusal-log.ts';
import type { StorageQuotaRules } from './admission/storage-quota.ts';
import type { DatabaseTemplateValidationFunction } from './admission/write-validator.ts';
import { DatabaseCensus } from './census.ts';
import type { ServerDatabaseContext, UserFinder } from './context.ts';
import type { Database } from './database.ts';
import type { DatabaseReplicationConfig } from './model.ts';
import { openDatabase } from './open-database.ts';
import { type DatabaseSettings, defaultDatabaseSettings, encodeDatabaseSettings } from './settings.ts';
import { restoreSettingsToNewUsersDb, saveSettingsOnUsersDbDrop } from './settings-document.ts';
import { CompactionHolds } from './storage/compaction-holds.ts';
import { CompactionQueue } from './storage/compaction-queue.ts';
import { decodeJsonRecord, putJsonRecordOperation } from './storage/records.ts';
import type { DatabaseWritePath } from './writing/write-path.ts';

export type DatabasesContext = Pick<
  ServerDatabaseContext,
  'store' | 'bucket' | 'digest' | 'clock' | 'random' | 'node' | 'runValidation' | 'onBackgroundFailure'
>;

export interface DatabaseCatalogEvent {
  readonly name: string;
  readonly kind: 'created' | 'updated' | 'deleted';
}

/** @param unlistedIds documents and local documents that have changed without a row in the changes feed */
type DatabaseCommitListener = (name: string, unlistedIds?: ReadonlySet<string>) => void;

interface CatalogRecord {
  readonly number: number;
  readonly incarnation: string;
  /** Absent in records of databases that only this node knows. */
  readonly replication?: DatabaseReplicationConfig;
  /** When this node created the replica, or replaced it as a whole. Absent for one of 0.5.0 or earlier. */
  readonly madeAtMs?: number | undefined;
}

/** The settings on which a group has agreed for a database that all its nodes create. */
export interface CreateDatabaseOptions {
  readonly incarnation: string;
  readonly replication: DatabaseReplicationConfig;
}

/** A database that {@link Databases.exchange} puts in place of another. */
export interface DatabaseToSwapIn extends Pick<CreateDatabaseOptions, 'incarnation'> {
  readonly name: string;
  /** Absent when only this node has the database. */
  readonly replication?: DatabaseReplicationConfig;
  /** The number that it has now, or a reserved one. */
  readonly number: number;
  /** Asked once the old databases take no more writes. False: it is deleted instead. Default: true. */
  readonly isWorthKeeping?: () => Promise<boolean>;
}

interface Replacement {
  readonly placed: readonly DatabaseToSwapIn[];
  readonly dropped: readonly string[];
  /** The error for callers that still use an old database. */
  readonly refusal?: TercetError;
}

/** Returns a database's write path. `local` writes directly into the store. */
export type WritePathFactory = (
  database: Database,
  replication: DatabaseReplicationConfig,
  local: DatabaseWritePath,
) => DatabaseWritePath;

const multiLeader: DatabaseReplicationConfig = { strategy: 'multi-leader' };

const NAME = /^[a-z][a-z0-9_$()+/-]*$/;
export const templatesDatabaseName = '_templates';
const SYSTEM_NAMES: ReadonlySet<string> = new Set(['_users', '_replicator', '_global_changes', templatesDatabaseName]);
const ILLEGAL_NAME =
  'Only lowercase characters (a-z), digits (0-9), and any of the characters _, $, (, ), +, -, and / are allowed. Must begin with a letter.';
const SWEEP_KEYS_PER_BATCH = 2_000;
/** Opening a database mostly waits for the threads that read the disk. */
const OPENED_AT_ONCE = 32;

export class Databases {
  /** The store through which all open databases write. */
  readonly store: CommitNotifyingStore;
  readonly compactions: CompactionQueue;
  readonly refusals: WriteRefusalLog;
  readonly census = new DatabaseCensus();
  readonly #context: DatabasesContext;
  readonly #holds = new CompactionHolds();
  readonly #open = new Map<string, Database>();
  readonly #numbers = new Map<string, number>();
  readonly #madeAtMs = new Map<string, number | undefined>();
  readonly #replications = new Map<string, DatabaseReplicationConfig>();
  readonly #listeners = new Set<(update: DatabaseCatalogEvent) => void>();
  readonly #recordListeners = new Set<(name: string) => void>();
  readonly #commitListeners = new Set<DatabaseCommitListener>();
  readonly #needingBootstrap = new Set<string>();
  readonly #namesByIdentity = new Map<string, string>();
  readonly #resolving: BackgroundTask;
  /** Undefined after a database came or went. */
  #sortedNames: readonly string[] | undefined;
  /** Creations and deletions run one after the other. */
  #changes: Promise<unknown> = Promise.resolve();
  readonly #unswept: number[] = [];
  #sweeping: Promise<void> = Promise.resolve();
  #counting: Promise<void> = Promise.resolve();
  #routeWrites: WritePathFactory | undefined;
  #sizeRules: StorageQuotaRules | undefined;
  /** Databases are opened before the settings that give them a size can be read. */
  readonly #sizes: StorageQuotaRules = {
    bytesMax: (name) => this.#sizeRules?.bytesMax(name),
    indexBytes: async (database, options) => this.#sizeRules?.indexBytes(database, options) ?? 0,
  };
  #inheritedBy: ((name: string) => DatabaseTemplateValidationFunction) | undefined;
  #users: UserFinder | undefined;
  readonly #userFinder = () => this.#users;
  readonly #inherited = (name: string): DatabaseTemplateValidationFunction => this.#inheritedBy?.(name);
  #bootstraps: ((name: string) => boolean) | undefined;
  readonly #isBootstrapping = (name: string): boolean => this.#bootstraps?.(name) === true;
  #olderPeerTest: (() => boolean) | undefined;
  readonly #hasOlderPeer = (): boolean => this.#olderPeerTest?.() === true;
  #closed = false;
  #isExchanging = false;

  /** There are no databases until {@link open}. */
  constructor(context: DatabasesContext) {
    this.store = new CommitNotifyingStore(context.store);
    this.#context = { ...context, store: this.store };
    const onFailure = (cause: unknown) => context.onBackgroundFailure('resolving conflicts', cause);
    this.#resolving = new BackgroundTask({ clock: context.clock, run: () => this.#resolveAll(), onFailure });
    this.compactions = new CompactionQueue(this.#context, this);
    this.refusals = new WriteRefusalLog(context.clock);
  }

  /** Reads the catalog and continues work that a crash interrupted. The node calls this once. */
  async open(routeWrites?: WritePathFactory): Promise<this> {
    this.#routeWrites = routeWrites;
    const { store } = this.#context;
    await this.compactions.unnamed.load(store);
    // A database begins to merge its conflicts when it is opened, which a function of its template would forbid.
    if (store.get(catalogEntryKey(templatesDatabaseName)) !== undefined) this.#inheritedBy = () => 'missing';
    for await (const entries of store.scan(catalogKeyRange)) {
      await forEachConcurrently(entries, OPENED_AT_ONCE, ({ key, value }) =>
        this.load(databaseNameOfCatalogKey(key), decodeJsonRecord(value)),
      );
    }
    for await (const entries of store.scan(droppedDatabaseKeyRange, { keysOnly: true })) {
      for (const { key } of entries) this.sweepLater(parseNumberedKey(key));
    }
    return this;
  }

  limitSizes(rules: StorageQuotaRules): void {
    this.#sizeRules = rules;
  }

  /** Gives databases the functions of their templates, and the roles of users. The node calls this once, after {@link open}. */
  inherit(inheritedBy: (name: string) => DatabaseTemplateValidationFunction, users?: UserFinder): void {
    this.#users = users;
    this.#inheritedBy = inheritedBy;
    this.resolveConflicts();
    this.onUpdate(({ name }) => name === templatesDatabaseName && this.resolveConflicts());
  }

  /** Tells databases when they may lack a validation function that other replicas have. The node calls this before {@link open}. */
  holdMergesWhile(isBootstrapping: (name: string) => boolean): void {
    this.#bootstraps = isBootstrapping;
  }

  /** Nodes that merge the same sides differently would go on merging each other's merges. */
  mergeLikeOlderPeersWhile(hasOlderPeer: () => boolean): void {
    this.#olderPeerTest = hasOlderPeer;
  }

  /** Begins the merges that have waited for a template, a bootstrap or the leadership of this node. */
  resolveConflicts(): void {
    this.#resolving.wake();
  }

  /** Each database with a rule reads its lists of conflicts, so only a few begin at once. A commit lets one begin earlier. */
  #resolveAll(): Promise<void> {
    return forEachConcurrently(this.#open.values(), OPENED_AT_ONCE, (database) => {
      database.resolveConflicts();
      return database.whenConflictsResolved();
    });
  }

  /** @throws TercetError not_found */
  get(name: string): Database {
    const database = this.#open.get(name);
    if (database === undefined) throw databaseNotFoundError();
    return database;
  }

  has(name: string): boolean {
    return this.#open.has(name);
  }

  /** Whether {@link exchange} has opened some of its databases, and not all yet. */
  get isExchanging(): boolean {
    return this.#isExchanging;
  }

  /** The names of the databases that have to be fetched in full; see Database.needsBootstrap. */
  get namesNeedingBootstrap(): ReadonlySet<string> {
    return this.#needingBootstrap;
  }

  get count(): number {
    return this.#open.size;
  }

  /** In byte order. Work that runs on a timer, a write or a creation uses {@link follow} instead, and status {@link census}. */
  names(): readonly string[] {
    this.#sortedNames ??= [...this.#open.keys()].sort();
    return this.#sortedNames;
  }

  /** The multi-leader or leaderless database that has this identity on all nodes. */
  nameOf(identity: string): string | undefined {
    return this.#namesByIdentity.get(identity);
  }

  replication(name: string): DatabaseReplicationConfig {
    return this.#replications.get(name) ?? multiLeader;
  }

  /** @throws TercetError illegal_database_name, file_exists */
  create(name: string, options?: CreateDatabaseOptions, settings?: Partial<DatabaseSettings>): Promise<Database> {
    return this.#runExclusive(async () => {
      validateDatabaseName(name);
      if (this.#open.has(name)) throw failure('file_exists');
      const { clock, random, store } = this.#context;
      const { number, taken } = this.#nextNumber();
      const record: CatalogRecord = { number, incarnation: random.hex(8), madeAtMs: clock.now(), ...options };
      const operations = [taken, ...restoreSettingsToNewUsersDb(store, name, number), putRecord(name, record)];
      if (settings !== undefined) {
        const key = new DatabaseKeyBuilder(number).single(databaseKeyKinds.settings);
        operations.push({
          kind: 'put',
          key,
          value: encodeDatabaseSettings({ ...defaultDatabaseSettings, ...settings }),
        });
      }
      await store.commit(operations);
      const database = await this.load(name, record);
      this.#notify({ name, kind: 'created' });
      return database;
    });
  }

  /**
   * Deletes a database that only this node has. The name is free at once, and the space is freed in the background. The
   * check for the group's databases runs after earlier creations, because the group may be creating one with this name
   * now.
   * @throws TercetError not_found, also for a database of the group, which {@link drop} deletes
   */
  delete(name: string): Promise<void> {
    return this.#runExclusive(() => {
      if (this.replication(name).reference !== undefined) throw notNodeLocalError(name);
      return this.#remove(name, []);
    });
  }

  /** Deletes a database that only this node has, unless it ever had a document. A write that is on its way counts. */
  async deleteUnused(name: string): Promise<void> {
    const database = this.#open.get(name);
    const isUnused = () =>
      this.#open.get(name) === database && database?.place === 0 && this.replication(name).reference === undefined;
    if (!isUnused()) return;
    await this.exchange({ placed: [], dropped: [name] }, async (operations) => {
      if (!isUnused()) return false;
      await this.#context.store.commit(operations);
      return true;
    });
  }

  /**
   * Deletes a database because the group's log says so; otherwise like {@link delete}.
   * @param withIt operations that become durable in the same batch
   * @throws TercetError not_found
   */
  drop(name: string, withIt: readonly StoreOperation[]): Promise<void> {
    return this.#runExclusive(() => this.#remove(name, withIt));
  }

  /**
   * Gives a database another name, under which only this node has it. Its feeds end, as if it had been deleted.
   * @param replication how it is replicated under that name; default: not at all
   * @throws TercetError not_found
   */
  setAside(name: string, newName: string, replication?: DatabaseReplicationConfig): Promise<void> {
    return this.#runExclusive(async () => {
      const database = this.get(name);
      validateDatabaseName(newName);
      const { incarnation } = database;
      const record: CatalogRecord = { number: this.numberOf(name), incarnation, ...(replication && { replication }) };
      await this.#context.store.commit([{ kind: 'delete', key: catalogEntryKey(name) }, putRecord(newName, record)]);
      this.#forget(name);
      await database.retire();
      await this.load(newName, record);
      this.#notify({ name: newName, kind: 'created' });
    });
  }

  /** Records how a database is replicated from now on. @throws TercetError not_found */
  configure(
    name: string,
    replication: DatabaseReplicationConfig,
    withIt: readonly StoreOperation[] = [],
  ): Promise<void> {
    return this.#runExclusive(async () => {
      const { incarnation } = this.get(name);
      const record = { number: this.#numbers.get(name)!, incarnation, replication, madeAtMs: this.madeAtMs(name) };
      await this.#context.store.commit([putRecord(name, record), ...withIt]);
      this.#record(name, replication);
    });
  }

  /** @throws TercetError not_found */
  numberOf(name: string): number {
    this.get(name);
    return this.#numbers.get(name)!;
  }

  /** What the replica has from before this time is a copy of another one. Undefined: it is of 0.5.0 or earlier. */
  madeAtMs(name: string): number | undefined {
    return this.#madeAtMs.get(name);
  }

  /**
   * Reserves consecutive numbers for keys that belong to no database yet, and returns the first one. Unless {@link exchange}
   * uses a number, its keys are deleted after a crash.
   */
  reserve(count = 1): Promise<number> {
    return this.#runExclusive(async () => {
      const { number, taken } = this.#nextNumber(count);
      const reserved = Buffer.from('reserved');
      const doom = (at: number) => putOf(droppedDatabaseKey(number + at), reserved);
      const doomed = await mapInTimeSlices(allDatabasesTenant, Array(count).keys(), doom);
      if (count > 0) await this.#context.store.commit([taken, ...doomed]);
      return number;
    });
  }

  /**
   * Replaces databases by others, all at once. Neither can be used meanwhile. When nothing uses the old ones any more,
   * `commit` gets the operations. It must make them durable in one batch or not at all, and return which of the two
   * happened.
   */
  exchange(
    { placed, dropped, refusal = beingReplacedError() }: Replacement,
    commit: (operations: readonly StoreOperation[]) => Promise<boolean>,
  ): Promise<boolean> {
    return this.#runExclusive(async () => {
      const names = new Set([...dropped, ...placed.map(({ name }) => name)]);
      const before = [...names].filter((name) => this.#open.has(name));
      await Promise.all(await mapInTimeSlices(allDatabasesTenant, before, (name) => this.get(name).retire(refusal)));
      const worthless = new Set<DatabaseToSwapIn>();
      await forEachConcurrently(placed, OPENED_AT_ONCE, async (each) => {
        if ((await each.isWorthKeeping?.()) === false) worthless.add(each);
      });
      const staying = placed.filter((each) => !worthless.has(each));
      const kept = new Set(staying.map(({ number }) => number));
      const gone = before.map((name) => this.numberOf(name)).filter((number) => !kept.has(number));
      const marker = Buffer.from('replaced');
      const doomed = await mapInTimeSlices(allDatabasesTenant, gone, (each) => putOf(droppedDatabaseKey(each), marker));
      const madeAtMsOf = ({ name, number }: DatabaseToSwapIn) =>
        this.#numbers.get(name) === number ? this.madeAtMs(name) : this.#context.clock.now();
      const placing = await mapInTimeSlices(allDatabasesTenant, staying, (each) => [
        ...placeOperations(each, madeAtMsOf(each)),
        this.compactions.unnamed.add(each.number, 'survey'),
      ]);
      let isDurable = false;
      try {
        isDurable = await commit([
          ...doomed,
          ...dropped.map((name): StoreOperation => ({ kind: 'delete', key: catalogEntryKey(name) })),
          ...placing.flat(),
        ]);
      } finally {
        this.#isExchanging = true;
        await forEachConcurrently(names, OPENED_AT_ONCE, (name) => this.#reload(name)).finally(() => {
          this.#isExchanging = false;
        });
      }
      if (isDurable) for (const number of gone) this.sweepLater(number);
      return isDurable;
    });
  }

  /** Resolves when every {@link exchange} that has begun is over. */
  async exchanged(): Promise<void> {
    await this.#changes;
  }

  /** Calls back for every created, changed or deleted database. The returned function stops that. */
  onUpdate(listener: (update: DatabaseCatalogEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Calls back for each database now, and again whenever one is created, replaced, configured or deleted. Writes do not count.
   * The returned function stops that.
   */
  follow(listener: (name: string) => void): () => void {
    this.#recordListeners.add(listener);
    for (const name of this.#open.keys()) listener(name);
    return () => this.#recordListeners.delete(listener);
  }

  /** Calls back after every commit of a database, also one that its changes feed does not show. The returned function stops that. */
  onCommit(listener: DatabaseCommitListener): () => void {
    this.#commitListeners.add(listener);
    return () => this.#commitListeners.delete(listener);
  }

  /** Ends feeds and waits for unfinished work. The store stays open. */
  async close(): Promise<void> {
    this.#closed = true;
    void this.#resolving.close();
    await this.#changes;
    const closed = nodeClosedError();
    const compacted = this.compactions.close();
    await Promise.all([...this.#open.values()].map((database) => database.retire(closed)));
    await compacted;
    await this.#sweeping;
  }

  /** Only {@link open} and the methods that create databases may call this. */
  async load(name: string, { number, incarnation, madeAtMs, replication }: CatalogRecord): Promise<Database> {
    const { clock, digest, runValidation, node, onBackgroundFailure, random, store } = this.#context;
    const routeWrites = this.#routeWrites;
    // Every field is spelled out, because V8 gives an object with spread fields a description of its own in memory.
    const database = await openDatabase({
      store,
      holds: this.#holds,
      unnamed: this.compactions.unnamed,
      reclaimer: this.compactions.reclaimer,
      fetchPeerLeaves: this.compactions.fetchPeerLeaves,
      bucket: this.#context.bucket,
      digest,
      clock,
      random,
      runValidation,
      inherited: this.#inherited,
      userFinder: this.#userFinder,
      isBootstrapping: this.#isBootstrapping,
      hasOlderPeer: this.#hasOlderPeer,
      sizes: this.#sizes,
      refusals: this.refusals,
      node,
      name,
      incarnation,
      keys: new DatabaseKeyBuilder(number),
      range: databaseKeyRange(number),
      leaderless: replication?.settings && { resolver: () => this.#resolverOf(name) },
      isLogged: replication !== undefined && (usesLogReplication(replication) || replication.region !== undefined),
      isOfRegion: replication?.region !== undefined,
      routeWrites: replication && routeWrites && ((opened, local) => routeWrites(opened, replication, local)),
      onCommit: (hasChanges, unlistedIds) => this.#committed(name, hasChanges, unlistedIds),
      onBackgroundFailure: (work, cause) => onBackgroundFailure(`${work} of ${name}`, cause),
    });
    if (!this.#open.has(name)) this.#sortedNames = undefined;
    this.#open.set(name, database);
    this.#numbers.set(name, number);
    this.#madeAtMs.set(name, madeAtMs);
    // The node may have told the leader of a switch where this replica ends, and remembers nothing of that.
    database.gate.follow(replication?.switching?.closed);
    database.gate.freeze();
    this.#record(name, replication);
    if (!database.hasConflictList || database.leaderless?.isTreeStale === true) this.#countLater(database);
    return database;
  }

  /**
   * Opens the records under a reserved number for reading. The database knows of the changes up to now, and names their places
   * without chapters, as the successor of a switch does.
   */
  openCopy(name: string, { incarnation, number }: CatalogRecord): Promise<Database> {
    const location = { name, incarnation, keys: new DatabaseKeyBuilder(number), range: databaseKeyRange(number) };
    return openDatabase({
      ...this.#context,
      ...location,
      holds: this.#holds,
      unnamed: this.compactions.unnamed,
      reclaimer: this.compactions.reclaimer,
      fetchPeerLeaves: this.compactions.fetchPeerLeaves,
      isLogged: true,
      isCopy: true,
      onCommit: () => {},
    });
  }

  /** Counts one database after the other, because each count reads all documents once. */
  #countLater(database: Database): void {
    const isOpen = () => !this.#closed && this.#open.get(database.name) === database;
    this.#counting = this.#counting
      .then(() => (isOpen() ? database.repairer.countMissing() : undefined))
      .catch(async (cause) => {
        // An exchange retires a database some time before it forgets it.
        await this.exchanged();
        if (isOpen()) this.#context.onBackgroundFailure(`counting the documents of ${database.name}`, cause);
      });
  }

  async #remove(name: string, withIt: readonly StoreOperation[]): Promise<void> {
    const database = this.get(name);
    const number = this.#numbers.get(name)!;
    await this.#context.store.commit([
      { kind: 'delete', key: catalogEntryKey(name) },
      { kind: 'put', key: droppedDatabaseKey(number), value: Buffer.from(name) },
      ...saveSettingsOnUsersDbDrop(this.#context.store, name, number),
      ...withIt,
    ]);
    this.#forget(name);
    await database.retire();
    this.sweepLater(number);
  }

  #resolverOf(name: string) {
    return this.replication(name).settings?.resolver ?? 'siblings';
  }

  /** Deletes the keys of a number, a batch at a time. The number must be durably dropped, or only reserved. */
  sweepLater(number: number): void {
    this.#holds.whenFree(number, () => {
      this.#sweeping = this.#sweeping
        // The marker is still there, so the next start continues. Thousands may be waiting, and must not delay a stop.
        .then(() => (this.#closed ? undefined : this.#sweep(number)))
        .catch((cause) => {
          this.#unswept.push(number);
          this.#context.onBackgroundFailure('removing a deleted database', cause);
        });
    });
  }

  /** Begins the sweeps again that have failed, as on a full disk. */
  retrySweeps(): void {
    for (const number of this.#unswept.splice(0)) this.sweepLater(number);
  }

  async #sweep(number: number): Promise<void> {
    const { store } = this.#context;
    // A reserved number may be in use after all, because of a commit with an unknown outcome.
    if (store.get(droppedDatabaseKey(number)) === undefined) return;
    await this.compactions.forget(number);
    let doomed: StoreOperation[] = [];
    let count = 0;
    for await (const entries of store.scan(databaseKeyRange(number), { keysOnly: true })) {
      for (const { key } of entries) doomed.push({ kind: 'delete', key });
      count += entries.length;
      if (doomed.length < SWEEP_KEYS_PER_BATCH) continue;
      await store.commit(doomed);
      doomed = [];
      if (this.#closed) return; // The marker is still there, so the next start continues.
    }
    // The files still have the records, and so have the indexes: see erasure/erasure-task.ts.
    doomed.push(putJsonRecordOperation(erasureRecordKey(number), {}));
    await store.commit([...doomed, { kind: 'delete', key: droppedDatabaseKey(number) }]);
    // A node that enters a region drops an empty replica of each database, which has at most counters and settings.
    if (count > 2) await store.reclaim(databaseKeyRange(number));
  }

  /** Opens, replaces or forgets a database so that it matches the store. */
  async #reload(name: string): Promise<void> {
    const record = this.#context.store.get(catalogEntryKey(name));
    const isNew = !this.#open.has(name);
    if (record !== undefined) {
      await this.load(name, decodeJsonRecord(record));
      this.#notify({ name, kind: isNew ? 'created' : 'updated' });
    } else if (!isNew) this.#forget(name);
  }

  #nextNumber(count = 1): { readonly number: number; readonly taken: StoreOperation } {
    const counter = this.#context.store.get(nextDatabaseNumberKey);
    const number = counter === undefined ? 1 : Buffer.from(counter).readUInt32BE();
    const next = Buffer.alloc(4);
    next.writeUInt32BE(number + count);
    return { number, taken: putOf(nextDatabaseNumberKey, next) };
  }

  #runExclusive<Result>(work: () => Promise<Result>): Promise<Result> {
    if (this.#closed) return Promise.reject(nodeClosedError());
    const result = this.#changes.then(work);
    this.#changes = result.catch(() => undefined);
    return result;
  }

  #forget(name: string): void {
    this.#open.delete(name);
    this.#numbers.delete(name);
    this.#madeAtMs.delete(name);
    this.refusals.forget(name);
    this.#sortedNames = undefined;
    this.#record(name, undefined);
    this.#notify({ name, kind: 'deleted' });
  }

  #record(name: string, replication: DatabaseReplicationConfig | undefined): void {
    if (this.#open.get(name)?.needsBootstrap === true) this.#needingBootstrap.add(name);
    else this.#needingBootstrap.delete(name);
    const before = this.replication(name);
    if ('identity' in before && this.nameOf(before.identity) === name) this.#namesByIdentity.delete(before.identity);
    if (replication === undefined) this.#replications.delete(name);
    else this.#replications.set(name, replication);
    if (replication !== undefined && 'identity' in replication) this.#namesByIdentity.set(replication.identity, name);
    this.#open.get(name)?.gate.follow(replication?.switching?.closed);
    // The rule of a leaderless database is a part of its record.
    if (replication?.settings !== undefined) this.#open.get(name)?.resolveConflicts();
    if (this.#open.has(name)) this.census.place(this.get(name), this.replication(name));
    else this.census.remove(name);
    for (const listener of this.#recordListeners) listener(name);
  }

  #committed(name: string, hasChanges: boolean, unlistedIds?: ReadonlySet<string>): void {
    this.census.recount(name);
    for (const listener of this.#commitListeners) listener(name, unlistedIds);
    if (hasChanges) this.#notify({ name, kind: 'updated' });
  }

  #notify(update: DatabaseCatalogEvent): void {
    for (const listener of [...this.#listeners]) listener(update);
  }
}

/** Whether the database is `_users` or another one whose documents have rules of their own. */
export function isSystemDatabase(name: string): boolean {
  return SYSTEM_NAMES.has(name);
}

export function validateDatabaseName(name: string): void {
  const legal = SYSTEM_NAMES.has(name) || (NAME.test(name) && name.length <= limits.databaseNameLengthMax);
  if (!legal) throw failure('illegal_database_name', `Name: '${name}'. ${ILLEGAL_NAME}`);
}

function placeOperations(
  { isWorthKeeping: _, name, ...record }: DatabaseToSwapIn,
  madeAtMs: number | undefined,
): StoreOperation[] {
  return [putRecord(name, { ...record, madeAtMs }), { kind: 'delete', key: droppedDatabaseKey(record.number) }];
}

function putRecord(name: string, record: CatalogRecord): StoreOperation {
  return putJsonRecordOperation(catalogEntryKey(name), record);
}

function putOf(key: Uint8Array, value: Uint8Array): StoreOperation {
  return { kind: 'put', key, value };
}

function beingReplacedError() {
  return failure('service_unavailable', 'The database is being replaced by its latest state; try again.');
}

function notNodeLocalError(name: string) {
  return failure('not_found', `The database ${JSON.stringify(name)} belongs to the cluster, not to this node alone.`);
}

function nodeClosedError(): TercetError {
  return failure('service_unavailable', 'The node is closed.');
}
