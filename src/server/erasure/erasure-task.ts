/**
 * Finishes erasures on this node: of deleted databases, of purged revisions, and of replaced bodies after a requested compaction.
 * These requests change the records of a database. This background task of node.ts sees to the indexes and to the files.
 *
 * The law: 24 hours after such a request has reached a running node, neither a record nor a file of the node has the data.
 *
 *     hour 0      the request; a deleted database is swept, and loses its hints within an hour
 *     up to 6     a round notices the erasure
 *     up to 12    the next round compacts the database, updates its indexes, and has their files rewritten
 *     up to 12    the logs drop the entries that had the data (log/group/entry-expiry.ts)
 *     up to 18    a round has the files of the logs rewritten
 *
 * A round compares the state of each database with a record of its own, so it costs writes nothing and a crash loses nothing. Each
 * step may be repeated. A round that finds nothing to do writes nothing.
 */

import { failure, TercetError } from '../../core/errors/errors.ts';
import { BackgroundTask, type NextTaskRun } from '../../core/runtime/background-task.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import type { Clock } from '../../core/runtime/ports.ts';
import { allDatabasesTenant, mapInTimeSlices } from '../../core/runtime/time-slices.ts';
import { clusterRaftGroupNumber, regionRaftGroupNumber } from '../../replication/log/group/group-numbers.ts';
import { raftLogEntryKey } from '../../replication/log/group/log-storage.ts';
import type { Database } from '../../storage/database/database.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { erasureCountOf } from '../../storage/database/storage/erasure-count.ts';
import { decodeJsonRecord, putJsonRecordOperation } from '../../storage/database/storage/records.ts';
import { readUnlessDamaged } from '../../storage/store/damaged-values.ts';
import {
  databaseKeyRange,
  droppedDatabaseKey,
  erasureRecordKey,
  erasureRecordKeyRange,
  keyRangesOutsideOfDatabases,
  logErasureRecordKey,
  parseNumberedKey,
} from '../../storage/store/keys.ts';
import type { KeyValueStore, StoreKeyRange, StoreOperation } from '../../storage/store/store.ts';

const hourMs = 3_600_000;
const roundMs = 6 * hourMs;
/** A node that starts has other work first. */
const firstRoundMs = 300_000;
/** Within this time the writes before the request have arrived, and attachments that lost their names are swept. */
const waitMs = 3 * hourMs;
const logIndexMax = 2 ** 48 - 1;
const noKeys = Buffer.from('[]');

/** The counts are those of {@link erasureCountOf}. */
interface ErasureRecord {
  readonly finished?: number | undefined;
  /** The time is that of the wall clock, which goes on across restarts. */
  readonly noticed?: { readonly count: number; readonly atMs: number } | undefined;
}

export interface ErasureTaskContext {
  readonly databases: Databases;
  /** A store in memory has no files to rewrite. */
  readonly store: KeyValueStore & { rewrite?(ranges: readonly StoreKeyRange[]): Promise<void> };
  readonly indexes: { eraseRows(database: Database): Promise<void>; eraseFiles(): Promise<void> };
  /**
   * Tells a replica which of its revisions are replaced or forgotten elsewhere, as far as replication does not. False: a node has not
   * answered, so the round erases the rest, and the next one asks again.
   */
  readonly refreshReplica: (database: Database) => Promise<boolean>;
  readonly clock: Clock;
  readonly log: Logger;
}

export class ErasureTask extends BackgroundTask {
  readonly #context: ErasureTaskContext;

  constructor(context: ErasureTaskContext) {
    super({
      clock: context.clock,
      run: () => this.#round(),
      onFailure: (err) => {
        if (!this.isClosed)
          context.log[err instanceof TercetError ? 'warn' : 'error']({ err }, 'an erasure has to wait');
      },
      pace: { afterMs: firstRoundMs },
      backoff: { firstMs: hourMs / 4, maxMs: roundMs / 2 },
    });
    this.#context = context;
  }

  /** A round fails when the parts below it close, and the next start repeats it. */
  override async close(): Promise<void> {
    void super.close();
  }

  async #round(): Promise<NextTaskRun> {
    const { databases, indexes, log, store } = this.#context;
    databases.retrySweeps();
    const { due, swept } = await this.#findErasures();
    const numbers = [...swept];
    const updates = swept.map((number): StoreOperation => ({ kind: 'delete', key: erasureRecordKey(number) }));
    // A database that fails does not hold the others up.
    const failures: unknown[] = [];
    for (const { database, number, record } of due) {
      this.signal.throwIfAborted();
      try {
        const isComplete = await this.#eraseRecords(database, number);
        numbers.push(number);
        if (isComplete) updates.push(putJsonRecordOperation(erasureRecordKey(number), record));
        else log.warn({ database: database.name }, 'an erasure will be repeated, because an owner does not answer');
      } catch (error) {
        if (!database.isRetired) failures.push(error);
      }
    }
    if (numbers.length === 0) await this.#rewriteLogsAgain();
    else {
      updates.push(putJsonRecordOperation(logErasureRecordKey, await this.#lastLogKeys()));
      await indexes.eraseFiles();
      await store.rewrite?.([...numbers.map(databaseKeyRange), ...keyRangesOutsideOfDatabases]);
      await store.commit(updates);
      log.info({ databases: numbers.length }, 'erased data has left the files of databases and indexes');
    }
    if (failures.length > 0) throw failures[0];
    return { afterMs: roundMs };
  }

  /** Also stores the time of the erasures that are new. */
  async #findErasures() {
    const { clock, databases, store } = this.#context;
    const records = await this.#readRecords();
    const nowMs = clock.now();
    const due: { readonly database: Database; readonly number: number; readonly record: ErasureRecord }[] = [];
    const notices: StoreOperation[] = [];
    await mapInTimeSlices(allDatabasesTenant, databases.names(), (name) => {
      if (!databases.has(name)) return;
      const [database, number] = [databases.get(name), databases.numberOf(name)];
      const { finished = 0, noticed } = records.get(number) ?? {};
      records.delete(number);
      const count = erasureCountOf(database);
      const after = (done: number): ErasureRecord => ({
        finished: done,
        noticed: count === done ? undefined : { count, atMs: nowMs },
      });
      if (database.needsBootstrap || (noticed === undefined && count === finished)) return;
      if (noticed === undefined) notices.push(putJsonRecordOperation(erasureRecordKey(number), after(finished)));
      // The clock may have been set back.
      else if (Math.abs(nowMs - noticed.atMs) >= waitMs) due.push({ database, number, record: after(noticed.count) });
    });
    const ifSwept = (number: number) => (store.get(droppedDatabaseKey(number)) === undefined ? [number] : []);
    const swept = (await mapInTimeSlices(allDatabasesTenant, [...records.keys()], ifSwept)).flat();
    if (notices.length > 0) await store.commit(notices);
    return { due, swept };
  }

  /** A damaged record counts as one of which nothing is finished. */
  async #readRecords(): Promise<Map<number, ErasureRecord>> {
    const records = new Map<number, ErasureRecord>();
    const scan = this.#context.store.scan(erasureRecordKeyRange, {
      onLost: ({ key }) => records.set(parseNumberedKey(key), {}),
    });
    for await (const entries of scan)
      for (const { key, value } of entries) records.set(parseNumberedKey(key), decodeJsonRecord(value));
    return records;
  }

  async #eraseRecords(database: Database, number: number): Promise<boolean> {
    const { clock, databases, indexes, refreshReplica } = this.#context;
    const waitError = (why: string) => failure('service_unavailable', `In ${database.name}, ${why}.`);
    const unswept = () => databases.compactions.unnamed.of(number);
    if ([...unswept().values()].some(({ dueAtMs }) => dueAtMs < clock.monotonic() - hourMs)) {
      // A late survey holds nothing up if it finds nothing.
      if (unswept().has('survey')) await database.compactor.survey();
      if (unswept().size > 0)
        throw waitError(
          'unused attachments may be left. Deleting them needs a leader, all nodes upgraded, and no running backup: see tercet status',
        );
    }
    const isComplete = await refreshReplica(database);
    if (!(await database.compactor.compactFully()))
      throw waitError('the compaction has failed, or a backup holds it up');
    await indexes.eraseRows(database);
    return isComplete;
  }

  /** Logs and hints keep data longer than databases. So later rounds rewrite their files too, until the entries of then are gone. */
  async #rewriteLogsAgain(): Promise<void> {
    const { store } = this.#context;
    const { stored } = readUnlessDamaged(() => ({ stored: store.get(logErasureRecordKey) })) ?? { stored: noKeys };
    if (stored === undefined) return;
    const areGone = decodeJsonRecord<string[]>(stored).every((key) => store.get(Buffer.from(key, 'hex')) === undefined);
    await store.rewrite?.(keyRangesOutsideOfDatabases);
    if (areGone) await store.commit([{ kind: 'delete', key: logErasureRecordKey }]);
  }

  /** The key of the last entry of each log, in hex. */
  async #lastLogKeys(): Promise<string[]> {
    const keys: string[] = [];
    for (const group of [clusterRaftGroupNumber, regionRaftGroupNumber]) {
      const range = { from: raftLogEntryKey(group, 0), to: raftLogEntryKey(group, logIndexMax) };
      for await (const entries of this.#context.store.scan(range, { reverse: true, limit: 1, keysOnly: true }))
        keys.push(...entries.map(({ key }) => Buffer.from(key).toString('hex')));
    }
    return keys;
  }
}
