/**
 * A copy of another node's replica beside this node's own one. It follows that replica until it is held or abandoned.
 *
 * 1. Once the copy is whole, its records are those that the replica had after one of its batches. The counters name that moment.
 * 2. The records are under a reserved number. So no reader sees them, and the next start removes them unless the copy is held.
 *
 * The copy goes on where it was after a line was cut. It begins anew after either node has restarted, and when the other one could
 * not keep the batches of the meantime.
 */

import type { Databases } from '../../database/databases.ts';
import type { Counters } from '../../database/writing/turn.ts';
import type { Follower } from '../../runtime/follower.ts';
import { DatabaseKeys } from '../../store/keys.ts';
import type { Operation } from '../../store/store.ts';
import { forgetReached, noteReached, type ReachedCopy } from '../catalog/reached-copies.ts';
import { countersOf } from './changes.ts';
import type { LivePiece } from './live-codec.ts';
import { LiveReader, type LiveReaderContext, type RemoteReplica } from './live-reader.ts';

export interface LiveCopyContext extends LiveReaderContext {
  readonly databases: Databases;
}

export interface CopyStanding {
  /** Undefined until the copy is whole. */
  readonly counters: Counters | undefined;
  /** The number under which the records are. Undefined before the first ones. */
  readonly number: number | undefined;
  /** The size of the records that have arrived. */
  readonly bytes: number;
  /** Why the copy is not whole, or does not get on. Continues a sentence that begins with the name of this node. */
  readonly hindrance: string | undefined;
}

type Try = Pick<ReachedCopy, 'closed' | 'prepared'>;

export class LiveCopy {
  readonly replica: RemoteReplica;
  readonly #databases: Databases;
  readonly #reader: LiveReader;
  #follower: Follower;
  #number: number | undefined;
  #counters: Counters | undefined;
  #bytes = 0;
  #heldFor: Try | undefined;

  constructor(context: LiveCopyContext, replica: RemoteReplica) {
    this.replica = replica;
    this.#databases = context.databases;
    this.#reader = new LiveReader(context, replica, {
      beginAnew: () => this.#remove(),
      take: (piece) => this.#store(piece),
    });
    this.#follower = this.#reader.follow();
  }

  standing(): CopyStanding {
    const [{ failure }, { from }] = [this.#follower, this.replica];
    const known = { counters: this.#counters, bytes: this.#bytes, number: this.#number };
    if (failure !== undefined) return { ...known, hindrance: `cannot copy from ${from} (${failure})` };
    const progress = `copies the database from ${from}, ${Math.floor(known.bytes / 1e6)} MB so far`;
    return { ...known, hindrance: known.counters === undefined ? progress : undefined };
  }

  get isFailing(): boolean {
    return this.#follower.failure !== undefined;
  }

  /** Resolves with true once the copy has all that the replica had committed at the call, and with false at a failure. */
  catchUp(): Promise<boolean> {
    return this.#follower.catchUp();
  }

  /**
   * Stops following, and keeps the copy as it is then, also through a crash; see reached-copies.ts. Calls of this method and of
   * the next two must not overlap.
   */
  async hold(attempt: Try): Promise<void> {
    await this.#follower.stop();
    this.#heldFor = attempt;
    const [counters, number, { incarnation, name }] = [this.#counters, this.#number, this.replica];
    if (counters === undefined || number === undefined) return;
    const at = { incarnation, place: counters.lastSequence };
    await noteReached(this.#databases.store, { ...attempt, name, number, at });
  }

  /** Follows again, unless the copy is held for the try with this `close`. */
  async resumeUnless(closed: number | undefined): Promise<void> {
    if (this.#heldFor === undefined || this.#heldFor.closed === closed) return;
    await this.#release();
    this.#follower = this.#reader.follow();
  }

  /** Removes the records, unless they have become a replica. */
  async abandon(): Promise<void> {
    await this.#follower.stop();
    await this.#release();
    this.#remove();
  }

  /** Leaves the records to the next start. */
  close(): Promise<void> {
    return this.#follower.stop();
  }

  async #release(): Promise<void> {
    if (this.#heldFor !== undefined) await forgetReached(this.#databases.store, this.#heldFor.prepared);
    this.#heldFor = undefined;
  }

  #remove(): void {
    if (this.#number !== undefined) this.#databases.sweepLater(this.#number);
    [this.#number, this.#counters, this.#bytes] = [undefined, undefined, 0];
  }

  async #store({ isWhole, records }: Pick<LivePiece, 'isWhole' | 'records'>): Promise<void> {
    const { store } = this.#databases;
    this.#number ??= await this.#databases.reserve();
    const keys = new DatabaseKeys(this.#number);
    const operations = records.map(({ suffix, value }): Operation => {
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
    if (isWhole) this.#counters = countersOf(store, keys);
  }
}
