/**
 * Copies another node's replica of a database beside this node's own, and follows its writes until the copy is held or abandoned.
 * A strategy switch (cluster/switching/switch-copier.ts) uses it to give new owners the data before the cutover.
 *
 * 1. Once the copy is complete, its records are those that the replica had after one of its batches. The counters name that
 *    moment.
 * 2. The records are under a reserved number. So no reader sees them, and the next start removes them unless the copy is held.
 *
 * The copy goes on where it was after a line was cut. It begins anew after either node has restarted, and when the other one could
 * not keep the batches of the meantime.
 */

import type { Poller } from '../../../core/runtime/poller.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import type { DatabaseCounters } from '../../../storage/database/writing/write-batch.ts';
import { DatabaseKeyBuilder } from '../../../storage/store/keys.ts';
import type { StoreOperation } from '../../../storage/store/store.ts';
import {
  discardStrategySwitchCopy,
  recordStrategySwitchCopy,
  type StrategySwitchCopy,
} from '../catalog/caught-up-copies.ts';
import type { ReplicaCopyStreamPiece } from './replica-stream-codec.ts';
import {
  type RemoteReplicaAddress,
  ReplicaCopyStreamClient,
  type ReplicaCopyStreamClientContext,
} from './replica-stream-reader.ts';
import { readDatabaseCounters } from './snapshot-delta.ts';

export interface LiveReplicaCopierContext extends ReplicaCopyStreamClientContext {
  readonly databases: Databases;
}

export interface LiveReplicaCopyProgress {
  /** Undefined until the copy is complete. */
  readonly counters: DatabaseCounters | undefined;
  /** The number under which the records are. Undefined before the first ones. */
  readonly number: number | undefined;
  /** The size of the records that have arrived. */
  readonly bytes: number;
  /** Why the copy is not complete, or makes no progress. Continues a sentence that begins with the name of this node. */
  readonly blocker: string | undefined;
}

type CutoverAttempt = Pick<StrategySwitchCopy, 'closed' | 'prepared'>;

export class LiveReplicaCopier {
  readonly replica: RemoteReplicaAddress;
  readonly #databases: Databases;
  readonly #reader: ReplicaCopyStreamClient;
  #poller: Poller;
  #number: number | undefined;
  #counters: DatabaseCounters | undefined;
  #bytes = 0;
  #heldFor: CutoverAttempt | undefined;

  constructor(context: LiveReplicaCopierContext, replica: RemoteReplicaAddress) {
    this.replica = replica;
    this.#databases = context.databases;
    this.#reader = new ReplicaCopyStreamClient(context, replica, {
      beginAnew: () => this.#remove(),
      take: (piece) => this.#store(piece),
    });
    this.#poller = this.#reader.follow();
  }

  progress(): LiveReplicaCopyProgress {
    const [{ failure }, { from }] = [this.#poller, this.replica];
    const known = { counters: this.#counters, bytes: this.#bytes, number: this.#number };
    if (failure !== undefined) return { ...known, blocker: `cannot copy from ${from} (${failure})` };
    const progressText = `copies the database from ${from}, ${Math.floor(known.bytes / 1e6)} MB so far`;
    return { ...known, blocker: known.counters === undefined ? progressText : undefined };
  }

  get isFailing(): boolean {
    return this.#poller.failure !== undefined;
  }

  /** Resolves with true once the copy has all that the replica had committed at the call, and with false at a failure. */
  catchUp(): Promise<boolean> {
    return this.#poller.catchUp();
  }

  /**
   * Stops following, and keeps the copy as it is then, also through a crash; see caught-up-copies.ts. Calls of this method and of
   * the next two must not overlap.
   */
  async hold(attempt: CutoverAttempt): Promise<void> {
    await this.#poller.stop();
    this.#heldFor = attempt;
    const [counters, number, { incarnation, name }] = [this.#counters, this.#number, this.replica];
    if (counters === undefined || number === undefined) return;
    const at = { incarnation, place: counters.lastSequence };
    await recordStrategySwitchCopy(this.#databases.store, { ...attempt, name, number, at });
  }

  /** Follows again, unless the copy is held for the attempt that closed at this index. */
  async resumeUnless(closed: number | undefined): Promise<void> {
    if (this.#heldFor === undefined || this.#heldFor.closed === closed) return;
    await this.#release();
    this.#poller = this.#reader.follow();
  }

  /** Removes the records, unless they have become a replica. */
  async abandon(): Promise<void> {
    await this.#poller.stop();
    await this.#release();
    this.#remove();
  }

  /** Leaves the records to the next start. */
  close(): Promise<void> {
    return this.#poller.stop();
  }

  async #release(): Promise<void> {
    if (this.#heldFor !== undefined) await discardStrategySwitchCopy(this.#databases.store, this.#heldFor.prepared);
    this.#heldFor = undefined;
  }

  #remove(): void {
    if (this.#number !== undefined) this.#databases.sweepLater(this.#number);
    [this.#number, this.#counters, this.#bytes] = [undefined, undefined, 0];
  }

  async #store({ hasAllRecords, records }: Pick<ReplicaCopyStreamPiece, 'hasAllRecords' | 'records'>): Promise<void> {
    const { store } = this.#databases;
    this.#number ??= await this.#databases.reserve();
    const keys = new DatabaseKeyBuilder(this.#number);
    const operations = records.map(({ suffix, value }): StoreOperation => {
      const key = keys.ofSuffix(suffix);
      return value === undefined ? { kind: 'delete', key } : { kind: 'put', key, value };
    });
    if (operations.length > 0) {
      await store.commit(operations).catch((cause: unknown) => {
        // The batch may be on disk or not.
        this.#counters = undefined;
        // The first piece may come from a new session next time, and lack some of these records.
        if (this.#bytes === 0) this.#remove();
        throw cause;
      });
    }
    for (const { suffix, value } of records) this.#bytes += suffix.length + (value?.length ?? 0);
    if (hasAllRecords) this.#counters = readDatabaseCounters(store, keys);
  }
}
