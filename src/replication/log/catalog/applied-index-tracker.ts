/**
 * Records how far this node has applied a Raft log, and serializes applying with snapshot transfers. The state machines of the
 * cluster's log and of a region's log each have one.
 */

import { TercetError } from '../../../core/errors/errors.ts';
import { appliedLogPositionKey } from '../../../storage/store/keys.ts';
import type { KeyValueStore, StoreOperation } from '../../../storage/store/store.ts';
import type { LogPosition } from '../group/raft/log-entry.ts';
import type { CommittedLogEntry } from '../group/raft-group.ts';
import { isFailureOfStore, UnappliableLogEntryError } from '../group/state-machine.ts';
import type { DatabaseRaftRef } from './raft-commands.ts';

export interface AppliedLogIndexTrackerContext {
  readonly store: KeyValueStore;
  readonly group: number;
  /** Resolves once data that the disk damaged was fetched again, or could have been. No entry can be applied to damaged data. */
  readonly repair?: (() => Promise<void>) | undefined;
}

export class AppliedLogIndexTracker {
  /** Databases that lack a content which the next entries name. A repair fetches them, like damaged ones. */
  readonly lackingContents = new Set<DatabaseRaftRef>();
  readonly #context: AppliedLogIndexTrackerContext;
  #index: number;
  /** The last entry that a snapshot contains. Entries up to this index must not be applied again. */
  #snapshotIndex = 0;
  /** The applied index when entries last failed for another reason than the store. */
  #failedAfter: number | undefined;
  #isDiverged = false;
  #work: Promise<unknown> = Promise.resolve();

  constructor(context: AppliedLogIndexTrackerContext) {
    this.#context = context;
    const record = context.store.get(appliedLogPositionKey(context.group));
    this.#index = record === undefined ? 0 : (JSON.parse(Buffer.from(record).toString()) as { index: number }).index;
  }

  get index(): number {
    return this.#index;
  }

  /** Whether an entry could not be applied. Its damage may have reached any database, so the next snapshot brings all in full. */
  get isDiverged(): boolean {
    return this.#isDiverged;
  }

  get group(): number {
    return this.#context.group;
  }

  /** Records that everything up to this entry is applied, after its {@link operation} became durable. */
  recordApplied(index: number): void {
    this.#index = index;
  }

  /** Call this within {@link runExclusive}, once the store holds the snapshot. */
  snapshotInstalled(index: number): void {
    this.#index = index;
    this.#snapshotIndex = index;
    this.#isDiverged = false;
    this.lackingContents.clear();
  }

  /** Runs work while no entries are applied. */
  runExclusive<Result>(work: () => Promise<Result>): Promise<Result> {
    const result = this.#work.then(work);
    this.#work = result.catch(() => undefined);
    return result;
  }

  /** Runs work on the entries that no installed snapshot contains; once more after a repair, if it met damaged data. */
  async apply(
    entries: readonly CommittedLogEntry[],
    through: LogPosition,
    work: (newEntries: readonly CommittedLogEntry[]) => Promise<void>,
  ): Promise<void> {
    const applyNewEntries = () =>
      this.runExclusive(async () => {
        const newEntries = entries.filter(({ index }) => index > this.#snapshotIndex);
        if (through.index <= this.#snapshotIndex) return;
        try {
          await work(newEntries);
        } catch (error) {
          throw isFailureOfStore(error) ? error : this.#recordFailure(error, through);
        }
        this.#index = through.index;
      });
    try {
      await applyNewEntries();
    } catch (error) {
      const { repair } = this.#context;
      if (repair === undefined || !(error instanceof TercetError) || error.code !== 'damaged_data') throw error;
      await repair();
      await applyNewEntries();
    }
  }

  /** A first failure may pass, as when a database is dropped during a write. A second one at the same place is the entry's. */
  #recordFailure(cause: unknown, through: LogPosition): unknown {
    const isLasting = cause instanceof UnappliableLogEntryError || this.#failedAfter === this.#index;
    this.#failedAfter = this.#index;
    if (!isLasting) return cause;
    this.#isDiverged = true;
    const reason = cause instanceof Error ? cause.message : String(cause);
    return new UnappliableLogEntryError(`One of the entries ${this.#index + 1} to ${through.index} fails. ${reason}`, {
      cause,
    });
  }

  /** Records how far entries are applied. It belongs in the batch of their changes. */
  operation({ index, term }: LogPosition): StoreOperation {
    const key = appliedLogPositionKey(this.#context.group);
    return { kind: 'put', key, value: Buffer.from(JSON.stringify({ index, term })) };
  }
}
