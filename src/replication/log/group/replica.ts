/**
 * Wires a Raft core and its driver to the node's store and state machine. RaftInstanceSupervisor creates one such replica at the
 * start, and another one after each failure of the disk.
 *
 *     requests, messages ──► driver ──► core
 *                               ├── persist ──► RaftLogWriter ──► store
 *                               ├── apply   ──► state machine
 *                               └── notice  ──► RaftInstanceSupervisor
 *
 * A replica ends when it is stopped, when the disk refuses something or an entry fails (`failed`), or when the core breaks an invariant of its own
 * (`broken`). After a refusal nobody knows what the disk holds, so the next replica reads it again.
 */

import { assert } from '../../../core/errors/errors.ts';
import type { NodeId } from '../../../core/replication/replication-core.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import type { StoreHealth, StoreOperation } from '../../../storage/store/store.ts';
import { LogApplyPacer } from './apply-pacer.ts';
import { RaftCatchUpTracker } from './catch-up-tracker.ts';
import { CommitIndexSendDelayer } from './commit-index-coalescer.ts';
import { type DiskWriteCallback, RaftCoreDriver } from './driver.ts';
import { type DecodedRaftLog, RaftLogWriter, type RaftStorageWrite } from './log-storage.ts';
import type { LocalRaftRequest, RaftNotice, SnapshotDeltaOrFull } from './raft/events.ts';
import { mayInstallSnapshot } from './raft/follower.ts';
import { forcedMembershipPosition } from './raft/log-changes.ts';
import type { LogPosition, RaftLogEntry, RaftSnapshotMetadata } from './raft/log-entry.ts';
import { asLogIndex } from './raft/log-entry.ts';
import type { RaftMessage } from './raft/messages.ts';
import { createRaftState, wrapRaftForDriver } from './raft/raft.ts';
import { idleHeartbeatTicksOf, type RaftOptions, type RaftState } from './raft/state.ts';
import type { CommittedLogEntry, RaftGroupOptions } from './raft-group.ts';
import { UnappliableLogEntryError } from './state-machine.ts';

/** The log of a group that this node belongs to, as it was read from the disk. */
export type RaftLogWithDurableState = DecodedRaftLog & { readonly durable: NonNullable<DecodedRaftLog['durable']> };

/** Sees a batch on its way to the disk, and returns the function to call in place of `onDone`. */
export type LogPersistObserver = (
  group: number,
  writes: readonly RaftStorageWrite[],
  onDone: DiskWriteCallback,
) => DiskWriteCallback;

export interface RaftInstanceOptions extends Pick<RaftGroupOptions, 'store' | 'stateMachine' | 'clock' | 'random'> {
  readonly replaceState?: RaftGroupOptions['replaceState'];
  /** See {@link RaftGroupOptions.number}. */
  readonly group: number;
  readonly self: NodeId;
  readonly raft: RaftOptions;
  readonly tickMs: number;
  readonly read: RaftLogWithDurableState;
  readonly watchPersist?: LogPersistObserver | undefined;
  readonly send: (to: NodeId, message: RaftMessage) => void;
  readonly notice: (notice: RaftNotice) => void;
  /** Whether a caller waits for entries to be applied. */
  readonly isApplyAwaited: () => boolean;
  /** Called before entries through this position begin to be readable. */
  readonly becomesVisible: (position: LogPosition) => void;
  /** Called after more entries were applied. */
  readonly applied: () => void;
  readonly failed: (error: Error) => void;
  readonly broken: (error: unknown) => void;
}

export interface FetchedSnapshot {
  readonly point: RaftSnapshotMetadata;
  /** The scope with which the snapshot was asked for. */
  readonly scope: SnapshotDeltaOrFull;
}

/** A member that catches up gets thousands of entries at once, and each may write another database. */
const entriesPerApplyMax = 256;

export class RaftInstance {
  /** For reading only. */
  readonly raft: RaftState;
  readonly #options: RaftInstanceOptions;
  readonly #driver: RaftCoreDriver<RaftMessage, LocalRaftRequest, RaftStorageWrite, RaftLogEntry, RaftNotice>;
  readonly #log: RaftLogWriter;
  readonly #coalescer: CommitIndexSendDelayer;
  readonly #pacer: LogApplyPacer;
  readonly #catchUp = new RaftCatchUpTracker();
  readonly #commits = new Set<Promise<void>>();
  readonly #applies = new Set<Promise<void>>();
  readonly #installs = new Set<(isDurable: boolean) => void>();
  #applied: number;
  #isInstalling = false;
  #isOver = false;

  constructor(options: RaftInstanceOptions) {
    const { self, raft, tickMs, stateMachine, random, read } = options;
    this.#options = options;
    this.#applied = Math.max(stateMachine.appliedIndex(), read.bounds.start);
    this.raft = createRaftState({
      self,
      options: raft,
      random: random.next(),
      durable: { ...read.durable, applied: asLogIndex(this.#applied) },
      now: Math.floor(options.clock.monotonic() / tickMs),
    });
    this.#coalescer = new CommitIndexSendDelayer(options.clock, options.send);
    this.#pacer = new LogApplyPacer(options.clock, options.isApplyAwaited);
    this.#log = new RaftLogWriter({
      group: options.group,
      commit: (operations, onDone) => this.#commit(operations, onDone),
      bounds: read.bounds,
    });
    this.#driver = new RaftCoreDriver<RaftMessage, LocalRaftRequest, RaftStorageWrite, RaftLogEntry, RaftNotice>({
      core: wrapRaftForDriver(this.raft),
      tickMs,
      idleTicks: idleHeartbeatTicksOf(raft),
      ports: {
        clock: this.#guardedClock(options.clock),
        random,
        send: (to, message) => this.#coalescer.send(to, message),
        notice: (notice) => {
          this.#catchUp.recordNotice(notice);
          options.notice(notice);
        },
        diskSilentMs: () => silentMsOf(options.store.health()),
        persist: (writes, onDone) =>
          this.#log.persist(writes, options.watchPersist?.(options.group, writes, onDone) ?? onDone),
        apply: (entries, onDone) => this.#apply(entries, onDone),
        failed: (error) => {
          this.#isOver = true;
          options.failed(error);
        },
      },
    });
  }

  /**
   * The index through which the group's log is applied and visible here, or need not be applied. 0 while a snapshot is on its
   * way: the present state may reach further, but may be one that the group went on without.
   */
  get appliedIndex(): number {
    return this.#isInstalling ? 0 : Math.max(this.#applied, this.raft.log.start.index);
  }

  get isCatchingUp(): boolean {
    return this.#catchUp.isCatchingUp(this);
  }

  get isIdle(): boolean {
    return this.#driver.isIdle;
  }

  /** Tells that a caller now waits for entries to be applied. */
  hurry(): void {
    this.#pacer.hurry();
  }

  start(): void {
    this.#guard(() => this.#driver.start());
  }

  request(request: LocalRaftRequest): void {
    this.#guard(() => this.#driver.request(request));
  }

  receive(from: NodeId, message: RaftMessage): void {
    this.#guard(() => this.#driver.receive(from, message));
    this.#catchUp.recordMessage(this, message);
  }

  /** Called during the notice, so that the write which removes these entries from the log also keeps them elsewhere. */
  keepRecovered(entries: readonly RaftLogEntry[]): void {
    this.#log.keepRecovered(entries);
  }

  forgetRecovered(entries: readonly RaftLogEntry[]): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#log.forgetRecovered(entries, (error) => (error === undefined ? resolve() : reject(error)));
    });
  }

  /**
   * Installs a snapshot: makes `operations` durable together with the log that goes on after it. Resolves with a function to call
   * once the snapshot is visible, or with undefined if the replica has ended or needs another snapshot by now.
   */
  async installSnapshot(
    { point, scope }: FetchedSnapshot,
    operations: readonly StoreOperation[],
  ): Promise<(() => void) | undefined> {
    const isDurable = await new Promise<boolean>((resolve) => {
      if (this.#isOver || !mayInstallSnapshot(this.raft, scope, point)) return resolve(false);
      this.#installs.add(resolve);
      this.#isInstalling = true;
      const write: RaftStorageWrite = { kind: 'state', operations, durable: () => resolve(true) };
      this.#guard(() => this.#driver.request({ kind: 'state_installed', point }, write));
    });
    if (!isDurable) return undefined;
    this.#options.becomesVisible(point);
    return () => {
      this.#applied = point.index;
      this.#isInstalling = false;
      if (!this.#isOver) this.#options.applied();
    };
  }

  /** Resolves once this replica no longer uses the store and the state machine. */
  async stop(): Promise<void> {
    this.#isOver = true;
    this.#driver.stop();
    this.#coalescer.stop();
    while (this.#commits.size > 0) await Promise.all(this.#commits);
    // Nothing more becomes durable. Entries that are being applied may wait for an installation, so installations end first.
    for (const end of this.#installs) end(false);
    while (this.#applies.size > 0) await Promise.all(this.#applies);
    this.#pacer.hurry();
  }

  #commit(operations: readonly StoreOperation[], onDone: DiskWriteCallback): void {
    const work = async () => this.#options.store.commit(operations);
    this.#runTracked(this.#commits, work, onDone);
  }

  #apply(entries: readonly RaftLogEntry[], onDone: DiskWriteCallback): void {
    const last = entries.at(-1);
    assert(last !== undefined, 'what is applied has an end');
    const through: LogPosition = { index: last.index, term: last.term };
    const data: CommittedLogEntry[] = [];
    for (const entry of entries) data.push(...toStateMachineEntries(entry));
    const { isApplyAwaited, stateMachine } = this.#options;
    const apply = async () => {
      let at = 0;
      for (; data.length - at > entriesPerApplyMax && !this.#isOver; at += entriesPerApplyMax) {
        const some = data.slice(at, at + entriesPerApplyMax);
        const { index, term } = some.at(-1)!;
        await stateMachine.apply(some, { index, term }, () => true);
      }
      if (at === 0 || !this.#isOver)
        await stateMachine.apply(at === 0 ? data : data.slice(at), through, isApplyAwaited);
    };
    const forced = forcedMembershipPosition(this.raft);
    this.#options.becomesVisible(through);
    this.#pacer.recordBatchStart();
    const applyInLineage = forced === undefined ? apply : () => stateMachine.enterLineage(forced).then(apply);
    this.#runTracked(
      this.#applies,
      () => applyInLineage().catch((error: unknown) => this.#replaceState(error, through)),
      (error) => {
        if (error !== undefined) return onDone(error);
        this.#applied = Math.max(this.#applied, last.index);
        if (!this.#isOver) this.#options.applied();
        this.#pacer.scheduleNext(() => this.#guard(() => onDone(undefined)));
      },
    );
  }

  /** Takes the effects of entries that cannot be applied from another member, or throws the error again. */
  async #replaceState(error: unknown, through: LogPosition): Promise<void> {
    const isUnappliable = error instanceof UnappliableLogEntryError && !this.#isOver;
    if (!isUnappliable || (await this.#options.replaceState?.(error, through.index)) !== true) throw error;
    // This replica may lead one day, and must not send its copies of these entries then.
    this.request({ kind: 'truncate_prefix', through: through.index });
  }

  /** Runs `work` and calls back in a later event; {@link stop} waits for it. */
  #runTracked(underWay: Set<Promise<void>>, work: () => Promise<void>, onDone: DiskWriteCallback): void {
    const complete = (error: Error | undefined) => this.#guard(() => onDone(error));
    const done = work().then(
      () => complete(undefined),
      (error: unknown) => complete(error instanceof Error ? error : new Error(String(error))),
    );
    underWay.add(done);
    void done.then(() => underWay.delete(done));
  }

  #guardedClock(clock: Clock): Clock {
    return {
      now: () => clock.now(),
      monotonic: () => clock.monotonic(),
      after: (delayMs, callback) => clock.after(delayMs, () => this.#guard(callback)),
    };
  }

  /** Runs a call of the driver. If the core throws, the driver has stopped already, and this replica ends. */
  #guard(run: () => void): void {
    try {
      run();
    } catch (error) {
      if (this.#isOver) return;
      this.#isOver = true;
      this.#driver.stop();
      this.#options.broken(error);
    }
  }
}

function silentMsOf(health: StoreHealth): number {
  return (health.kind === 'writable' && health.silentMs) || 0;
}

export function toStateMachineEntries({ index, term, body }: RaftLogEntry): readonly CommittedLogEntry[] {
  return body.kind === 'data' ? [{ index, term, data: body.data }] : [];
}
