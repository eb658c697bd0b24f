/**
 * One life of this node's member of a group: a core, its driver and its log over the node's store.
 *
 *     requests, messages ──► driver ──► core
 *                               ├── persist ──► driver-log ──► store
 *                               ├── apply   ──► state machine
 *                               └── notice  ──► the owner of this life (home.ts)
 *
 * A life ends when it is stopped, when the disk refuses something (`failed`), or when the core breaks an invariant of
 * its own (`broken`). After a refusal nobody knows what the disk holds, so the next life reads it again.
 */

import { assert } from '../../errors/errors.ts';
import type { NodeId } from '../../replication/strategy.ts';
import type { Clock, Random } from '../../runtime/ports.ts';
import type { Operation, Store, StoreHealth } from '../../store/store.ts';
import { ApplyPace } from './apply-pace.ts';
import { CommitNews } from './commit-news.ts';
import { Driver, type Settled } from './driver.ts';
import { DriverLog, type GroupWrite, type ReadLog } from './driver-log.ts';
import type { CommittedEntry } from './group.ts';
import type { Entry, LogPosition, StatePoint } from './raft/entry.ts';
import { asIndex, asTerm } from './raft/entry.ts';
import type { RaftNotice, RaftRequest, StateScope } from './raft/events.ts';
import { lastIndex } from './raft/log.ts';
import { forcedAt } from './raft/log-changes.ts';
import type { RaftMessage } from './raft/messages.ts';
import { createRaft, mayInstall, raftCore } from './raft/raft.ts';
import { type Raft, type RaftOptions, restTicksOf } from './raft/state.ts';
import type { StateMachine } from './state-machine.ts';

/** The log of a group that this node belongs to, as it was read from the disk. */
export type WrittenLog = ReadLog & { readonly durable: NonNullable<ReadLog['durable']> };

/** Sees a batch on its way to the disk, and returns the function to call in place of `settled`. */
export type WatchPersist = (group: number, writes: readonly GroupWrite[], settled: Settled) => Settled;

export interface ReplicaOptions {
  /** See {@link GroupOptions.number}. */
  readonly group: number;
  readonly self: NodeId;
  readonly raft: RaftOptions;
  readonly tickMs: number;
  readonly store: Store;
  readonly stateMachine: StateMachine;
  readonly clock: Clock;
  readonly random: Random;
  readonly read: WrittenLog;
  readonly watchPersist?: WatchPersist | undefined;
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

export interface FetchedState {
  readonly point: StatePoint;
  /** The scope with which the state was asked for. */
  readonly scope: StateScope;
}

export class GroupReplica {
  readonly #options: ReplicaOptions;
  readonly #raft: Raft;
  readonly #driver: Driver<RaftMessage, RaftRequest, GroupWrite, Entry, RaftNotice>;
  readonly #log: DriverLog;
  readonly #news: CommitNews;
  readonly #pace: ApplyPace;
  readonly #commits = new Set<Promise<void>>();
  readonly #applies = new Set<Promise<void>>();
  readonly #installs = new Set<(isDurable: boolean) => void>();
  #applied: number;
  #isInstalling = false;
  #isOver = false;

  constructor(options: ReplicaOptions) {
    const { self, raft, tickMs, stateMachine, random, read } = options;
    this.#options = options;
    this.#applied = Math.max(stateMachine.appliedIndex(), read.found.start);
    this.#raft = createRaft({
      self,
      options: raft,
      random: random.next(),
      durable: { ...read.durable, applied: asIndex(this.#applied) },
      now: Math.floor(options.clock.monotonic() / tickMs),
    });
    this.#news = new CommitNews(options.clock, options.send);
    this.#pace = new ApplyPace(options.clock, options.isApplyAwaited);
    this.#log = new DriverLog({
      group: options.group,
      commit: (operations, settled) => this.#commit(operations, settled),
      found: read.found,
    });
    this.#driver = new Driver<RaftMessage, RaftRequest, GroupWrite, Entry, RaftNotice>({
      core: raftCore(this.#raft),
      tickMs,
      restTicks: restTicksOf(raft),
      ports: {
        clock: this.#guardedClock(options.clock),
        random,
        send: (to, message) => this.#news.send(to, message),
        notice: options.notice,
        diskSilentMs: () => silentMsOf(options.store.health()),
        persist: (writes, settled) =>
          this.#log.persist(writes, options.watchPersist?.(options.group, writes, settled) ?? settled),
        apply: (entries, settled) => this.#apply(entries, settled),
        failed: (error) => {
          this.#isOver = true;
          options.failed(error);
        },
      },
    });
  }

  /** For reading only. */
  get raft(): Raft {
    return this.#raft;
  }

  /**
   * The index through which the group's log is applied and visible here, or need not be applied. 0 while a fetched state is on
   * its way: the present state may reach further, but may be one that the group went on without.
   */
  get appliedIndex(): number {
    return this.#isInstalling ? 0 : Math.max(this.#applied, this.#raft.log.start.index);
  }

  get lastIndex(): number {
    return lastIndex(this.#raft.log);
  }

  /** Whether the group has had nothing to do for a while. */
  get isResting(): boolean {
    return this.#driver.isResting;
  }

  /** Tells that a caller now waits for entries to be applied. */
  hurry(): void {
    this.#pace.hurry();
  }

  start(): void {
    this.#guard(() => this.#driver.start());
  }

  request(request: RaftRequest): void {
    this.#guard(() => this.#driver.request(request));
  }

  receive(from: NodeId, message: RaftMessage): void {
    this.#guard(() => this.#driver.receive(from, message));
  }

  /** Called during the notice, so that the write which removes these entries from the log also keeps them elsewhere. */
  keepRecovered(entries: readonly Entry[]): void {
    this.#log.keepRecovered(entries);
  }

  forgetRecovered(entries: readonly Entry[]): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#log.forgetRecovered(entries, (error) => (error === undefined ? resolve() : reject(error)));
    });
  }

  /**
   * Installs a fetched state: makes `operations` durable together with the log that goes on after it. Resolves with a function to
   * call once the state is visible, or with undefined if the state was not installed. That is so if this life ended, or if the
   * replica needs another state by now.
   */
  async installState(
    { point, scope }: FetchedState,
    operations: readonly Operation[],
  ): Promise<(() => void) | undefined> {
    const isDurable = await new Promise<boolean>((resolve) => {
      if (this.#isOver || !mayInstall(this.#raft, scope, point)) return resolve(false);
      this.#installs.add(resolve);
      this.#isInstalling = true;
      const write: GroupWrite = { kind: 'state', operations, durable: () => resolve(true) };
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

  /** Resolves once this life no longer uses the store and the state machine. */
  async stop(): Promise<void> {
    this.#isOver = true;
    this.#driver.stop();
    this.#news.stop();
    while (this.#commits.size > 0) await Promise.all(this.#commits);
    // Nothing more becomes durable. Entries that are being applied may wait for an installation, so installations end first.
    for (const end of this.#installs) end(false);
    while (this.#applies.size > 0) await Promise.all(this.#applies);
    this.#pace.hurry();
  }

  #commit(operations: readonly Operation[], settled: Settled): void {
    const work = async () => this.#options.store.commit(operations);
    this.#settle(this.#commits, work, settled);
  }

  #apply(entries: readonly Entry[], settled: Settled): void {
    const last = entries.at(-1);
    assert(last !== undefined, 'what is applied has an end');
    const through: LogPosition = { index: last.index, term: last.term };
    const data: CommittedEntry[] = [];
    for (const entry of entries) data.push(...committedEntry(entry));
    const { isApplyAwaited, stateMachine } = this.#options;
    const apply = () => stateMachine.apply(data, through, isApplyAwaited);
    const forced = forcedAt(this.#raft);
    this.#options.becomesVisible(through);
    this.#pace.begun();
    this.#settle(
      this.#applies,
      forced === undefined ? apply : () => stateMachine.enterLineage(forced).then(apply),
      (error) => {
        if (error !== undefined) return settled(error);
        this.#applied = Math.max(this.#applied, last.index);
        if (!this.#isOver) this.#options.applied();
        this.#pace.next(() => this.#guard(() => settled(undefined)));
      },
    );
  }

  /** Runs `work` and calls back in a later event; {@link stop} waits for it. */
  #settle(underWay: Set<Promise<void>>, work: () => Promise<void>, settled: Settled): void {
    const tell = (error: Error | undefined) => this.#guard(() => settled(error));
    const done = work().then(
      () => tell(undefined),
      (error: unknown) => tell(error instanceof Error ? error : new Error(String(error))),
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

  /** Runs a call of the driver. If the core throws, the driver has stopped already, and this life ends. */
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

export function committedEntry({ index, term, body }: Entry): readonly CommittedEntry[] {
  return body.kind === 'data' ? [{ index, term: asTerm(term), data: body.data }] : [];
}
