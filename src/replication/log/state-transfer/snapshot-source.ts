/**
 * The databases of a Raft group at one index of its log, as one peer needs them. SnapshotServer makes one for each transfer.
 *
 * It holds one snapshot of the store, and reads it only as fast as the peer asks. So entries are applied meanwhile, and a database
 * that the peer has unchanged is never scanned. A database is sent in full if the peer has none of it, if documents were purged
 * since, or if its changes would take too much memory.
 */

import { runsOfConsecutiveNumbers } from '../../../core/runtime/number-runs.ts';
import { allDatabasesTenant, yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import {
  databaseKeyKinds,
  databaseKeyRange,
  databaseNumberOfKey,
  stripDatabaseKeyPrefix,
} from '../../../storage/store/keys.ts';
import type { KeyValueStore, StoreSnapshot } from '../../../storage/store/store.ts';
import type { RaftGroupDatabases } from '../catalog/group-databases.ts';
import type { DatabaseRaftRef } from '../catalog/raft-commands.ts';
import { toClusterWideStrategyChoice } from '../catalog/replication-choice.ts';
import {
  type DeltaSnapshotStartPosition,
  encodeSnapshotPiece,
  type SnapshotKeyValue,
  type SnapshotManifestEntry,
  snapshotPageDatabasesMax,
  snapshotRecordByteLength,
} from './snapshot-codec.ts';
import {
  collectChangedDocuments,
  describeSnapshotSourceDatabase,
  isReplicaUnchanged,
  type SnapshotSourceDatabase,
  snapshotIdentityOf,
} from './snapshot-delta.ts';

export interface SnapshotSourceContext {
  readonly store: KeyValueStore;
  readonly databases: Databases;
  readonly catalog: RaftGroupDatabases;
  readonly settings: {
    /** Limits the changes of all databases that are held in memory for one peer. */
    readonly changesBytesMax: number;
    /** A piece is sent when it has so many bytes. */
    readonly pieceBytes: number;
  };
}

/** Each chunk of a scan wakes another thread, and the store begins a new iterator after chunks that are much larger. */
const chunkBytes = 200_000;

/** Records of these kinds are sent in full, even if only the documents that changed are sent. Chunks are sent as keys. */
const alwaysScanned = [
  databaseKeyKinds.chunk,
  databaseKeyKinds.blob,
  databaseKeyKinds.bucket,
  databaseKeyKinds.local,
  databaseKeyKinds.purge,
  databaseKeyKinds.purgeFence,
] as const;
/** The kinds with one record, by scope. Reading one by its key costs a fraction of a scan. */
const singleKinds = {
  settings: [databaseKeyKinds.settings],
  changes: [databaseKeyKinds.counters, databaseKeyKinds.logChapters, databaseKeyKinds.settings],
} as const;

export class SnapshotSource {
  readonly #settings: SnapshotSourceContext['settings'];
  readonly #snapshot: StoreSnapshot;
  /** The databases that will be sent. */
  readonly #databases = new Map<DatabaseRaftRef, SnapshotSourceDatabase>();
  readonly #changes = new Map<DatabaseRaftRef, readonly SnapshotKeyValue[]>();
  #changesBytes = 0;
  #unlisted: Iterator<SnapshotSourceDatabase> | undefined;

  /** No entries may be applied during this call. */
  constructor(context: SnapshotSourceContext) {
    this.#settings = context.settings;
    for (const [reference, name] of context.catalog.names())
      this.#databases.set(reference, describeSnapshotSourceDatabase(context, reference, name));
    this.#snapshot = context.store.snapshot();
  }

  /**
   * Leaves out the databases that the peer has unchanged, and collects the changes of the others, whose references it returns.
   * @param applied the index through which the peer has applied the log
   */
  async compare(have: readonly DeltaSnapshotStartPosition[], applied: number): Promise<DatabaseRaftRef[]> {
    const differing: DatabaseRaftRef[] = [];
    for (const position of have) {
      const source = this.#databases.get(position.reference);
      if (source !== undefined && isReplicaUnchanged(this.#snapshot, source, { applied, position }))
        this.#databases.delete(position.reference);
      else {
        differing.push(position.reference);
        if (source?.isLogged === true) await this.#collect(source, position);
      }
      const pause = yieldIfTimeSliceOver(allDatabasesTenant);
      if (pause !== undefined) await pause;
    }
    return differing;
  }

  async #collect(source: SnapshotSourceDatabase, since: DeltaSnapshotStartPosition): Promise<void> {
    const bytesMax = this.#settings.changesBytesMax - this.#changesBytes;
    const changes = await collectChangedDocuments(this.#snapshot, source, { since, bytesMax });
    if (changes === undefined) return;
    this.#changes.set(source.reference, changes.records);
    this.#changesBytes += changes.bytes;
  }

  /** The next databases that will be sent; fewer than `count` at the end. */
  list(count: number): SnapshotManifestEntry[] {
    this.#unlisted ??= this.#databases.values();
    const page: SnapshotManifestEntry[] = [];
    while (page.length < count) {
      const { done, value: source } = this.#unlisted.next();
      if (done === true) break;
      const { database, reference, replication } = source;
      const [identity, choice] = [snapshotIdentityOf(source), toClusterWideStrategyChoice(replication)];
      page.push({ reference, name: database.name, identity, choice, scope: this.#scopeOf(source) });
    }
    return page;
  }

  #scopeOf({ isLogged, reference }: SnapshotSourceDatabase): SnapshotManifestEntry['scope'] {
    if (!isLogged) return 'settings';
    return this.#changes.has(reference) ? 'changes' : 'whole';
  }

  /** A piece also ends after a page of lists, because thousands of small databases would take longer than the peer waits. */
  async *pieces(): AsyncGenerator<Uint8Array> {
    let records: SnapshotKeyValue[] = [];
    let [bytes, lists] = [0, 0];
    const takePiece = () => {
      const piece = encodeSnapshotPiece({ isLast: false, records });
      [records, bytes, lists] = [[], 0, 0];
      return piece;
    };
    for await (const list of this.#records()) {
      for (const record of list) {
        records.push(record);
        bytes += snapshotRecordByteLength(record);
        if (bytes >= this.#settings.pieceBytes) yield takePiece();
      }
      lists += 1;
      if (lists >= snapshotPageDatabasesMax) yield takePiece();
    }
    if (records.length > 0) yield takePiece();
  }

  close(): Promise<void> {
    return this.#snapshot.close();
  }

  /** The records come in lists, because a promise for each would cost more than reading it. */
  async *#records(): AsyncGenerator<readonly SnapshotKeyValue[]> {
    const whole = new Map<number, DatabaseRaftRef>();
    for (const source of this.#databases.values()) {
      const scope = this.#scopeOf(source);
      if (scope === 'whole') whole.set(source.keys.number, source.reference);
      else yield* this.#partOf(source, scope);
    }
    // Databases with consecutive numbers share a scan, which costs more to begin than a small database does to read.
    for (const { first, last } of runsOfConsecutiveNumbers(whole.keys())) {
      const range = { from: databaseKeyRange(first).from, to: databaseKeyRange(last).to };
      for await (const entries of this.#snapshot.scan(range, { chunkBytes })) {
        yield entries.map(({ key, value }) => ({
          reference: whole.get(databaseNumberOfKey(key)!)!,
          suffix: stripDatabaseKeyPrefix(key),
          value,
        }));
      }
    }
  }

  async *#partOf({ keys, reference }: SnapshotSourceDatabase, scope: keyof typeof singleKinds) {
    const recordOf = (key: Uint8Array, value: Uint8Array) => ({
      reference,
      suffix: stripDatabaseKeyPrefix(key),
      value,
    });
    yield singleKinds[scope].flatMap((kind) => {
      const key = keys.single(kind);
      const value = this.#snapshot.get(key);
      return value === undefined ? [] : [recordOf(key, value)];
    });
    if (scope === 'settings') return;
    yield this.#changes.get(reference) ?? [];
    for (const kind of alwaysScanned) {
      const keysOnly = kind === databaseKeyKinds.chunk;
      for await (const entries of this.#snapshot.scan(keys.range(kind), { keysOnly, chunkBytes }))
        yield entries.map(({ key, value }) => recordOf(key, value));
    }
  }
}
