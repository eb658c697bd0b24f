/**
 * One life of a node, from start to crash: the production core and driver, with a small application around them.
 *
 *     client ──► write desk, read desk ──► driver ──► core
 *     peers  ──► driver, transfer desk       │
 *                                            ├──► log on the disk
 *                                            └──► application on the disk
 *
 * It stands for the database layer of production: as small as possible, with the same promises.
 */

import { assert } from '../src/core/errors/errors.ts';
import { highestValueAtQuorum, majoritySizeOf } from '../src/core/replication/quorum.ts';
import type { NodeId, RaftCoreStateMachine } from '../src/core/replication/replication-core.ts';
import type { Clock, RandomSource } from '../src/core/runtime/ports.ts';
import { CommitIndexSendDelayer } from '../src/replication/log/group/commit-index-coalescer.ts';
import { type DiskWriteCallback, RaftCoreDriver } from '../src/replication/log/group/driver.ts';
import {
  decideNextRaftJoinStep,
  type PendingClusterJoins,
  type RaftJoinStep,
} from '../src/replication/log/group/joining.ts';
import {
  type DecodedRaftLog,
  RaftLogWriter,
  type RaftStorageWrite,
  type StoreBatchCommitter,
} from '../src/replication/log/group/log-storage.ts';
import type { AckPolicyWithTimeout } from '../src/replication/log/group/raft/ack-policy.ts';
import type {
  LocalRaftRequest,
  RaftDurableState,
  RaftEffect,
  RaftEvent,
  RaftNotice,
} from '../src/replication/log/group/raft/events.ts';
import { mayInstallSnapshot } from '../src/replication/log/group/raft/follower.ts';
import { lastLogPosition } from '../src/replication/log/group/raft/in-memory-log.ts';
import { currentMembershipOf, snapshotMetadataAtIndex } from '../src/replication/log/group/raft/log-changes.ts';
import {
  asLogIndex,
  asRaftTerm,
  type LogIndex,
  type LogPosition,
  type RaftLogEntry,
  type RaftMembership,
} from '../src/replication/log/group/raft/log-entry.ts';
import { votingMembersOf } from '../src/replication/log/group/raft/membership.ts';
import type { RaftMessage } from '../src/replication/log/group/raft/messages.ts';
import { createRaftState, wrapRaftForDriver } from '../src/replication/log/group/raft/raft.ts';
import type { LeaderRole, RaftOptions, RaftState } from '../src/replication/log/group/raft/state.ts';
import { idleHeartbeatTicksOf } from '../src/replication/log/group/raft/state.ts';
import { SimulatedStateMachine } from './application.ts';
import { type Canary, noCanary } from './canaries.ts';
import type { AppliedState, NodeMessage } from './commands.ts';
import type { SimulatedTransaction } from './history.ts';
import { type KnownMembership, knownMembership } from './known-memberships.ts';
import { LogReadHandler } from './read-handler.ts';
import type {
  ReadAnswer,
  ReadRequest,
  ResponseCallback,
  TransactionAnswer,
  WriteAnswer,
  WriteRequest,
} from './requests.ts';
import { TransactionHandler } from './transaction-handler.ts';
import { StateTransferHandler } from './transfer-handler.ts';
import type { SimulatedWorld } from './world.ts';
import { LogWriteHandler, type LogWriteHandlerPorts } from './write-handler.ts';

export interface ReplicaSettings {
  readonly raft: RaftOptions;
  readonly tickMs: number;
  /** Whether the replica rests and holds the news of commits, as that of a real node does. */
  readonly isPaced?: boolean;
  /** Number of applied entries that stay in the log when it is truncated. */
  readonly logEntriesKept: number;
  readonly recoveredOfferMs: number;
}

export interface ReplicaPorts {
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly carry: SimulatedWorld['carry'];
  readonly send: (to: string, message: NodeMessage) => void;
  readonly commit: StoreBatchCommitter;
  readonly diskSilentMs: () => number;
  readonly durableOn: (index: number, term: number) => readonly string[];
  readonly seeApplied: (entries: readonly RaftLogEntry[]) => void;
  readonly note: (what: string, detail: unknown) => void;
  readonly failed: (error: Error) => void;
}

/** The log on a disk that was used before. */
export type WrittenLog = DecodedRaftLog & { readonly durable: NonNullable<DecodedRaftLog['durable']> };

export interface ReplicaStart {
  readonly self: NodeId;
  readonly settings: ReplicaSettings;
  readonly ports: ReplicaPorts;
  readonly canary: Canary;
  readonly log: WrittenLog;
  readonly applied: AppliedState;
}

const recoveredAck: AckPolicyWithTimeout = {
  policy: { kind: 'semi_sync', followers: 'majority' },
  onTimeout: 'block',
  timeoutTicks: 1,
};

const atOnce = (work: () => void): void => work();

type RaftDriver = RaftCoreDriver<RaftMessage, LocalRaftRequest, RaftStorageWrite, RaftLogEntry, RaftNotice>;

export class SimulatedLogReplica {
  readonly #start: ReplicaStart;
  readonly #raft: RaftState;
  readonly #core: RaftCoreStateMachine<RaftEvent, RaftEffect>;
  readonly #driver: RaftDriver;
  readonly #application: SimulatedStateMachine;
  readonly #log: RaftLogWriter;
  readonly #writes: LogWriteHandler;
  readonly #transactions: TransactionHandler;
  readonly #reads: LogReadHandler;
  readonly #transfers: StateTransferHandler;
  /** Callbacks for recovered writes, called once when they are committed. */
  readonly #recovering = new Map<number, () => void>();
  /** The driver may put work for the disk off. These run it with the cause of the last step that asked for it. */
  readonly #asked = { persist: atOnce, apply: atOnce };
  readonly #news: CommitIndexSendDelayer;
  #nextId = 1;
  #truncatedThrough = 0;
  /** The commit index when the node last took its present role. */
  #commitBefore = 0;

  constructor(start: ReplicaStart) {
    const { settings, ports, canary, log } = start;
    this.#start = start;
    const found = { ...log.durable, applied: asLogIndex(start.applied.index) };
    const durable = canary.onRestart?.(found) ?? found;
    this.#application = new SimulatedStateMachine({ ...start.applied, index: durable.applied }, ports.commit);
    this.#log = new RaftLogWriter({ group: 1, commit: ports.commit, bounds: log.bounds });
    this.#raft = this.#createRaft(durable);
    this.#truncatedThrough = log.bounds.start;
    const core = wrapRaftForDriver(this.#raft);
    this.#core = this.#watched(canary.core?.(core, this.#raft) ?? core);
    const send = (to: NodeId, message: RaftMessage) => ports.send(to, { kind: 'raft', message });
    this.#news = new CommitIndexSendDelayer(ports.clock, send);
    this.#driver = new RaftCoreDriver<RaftMessage, LocalRaftRequest, RaftStorageWrite, RaftLogEntry, RaftNotice>({
      core: this.#core,
      tickMs: settings.tickMs,
      idleTicks: settings.isPaced ? idleHeartbeatTicksOf(settings.raft) : 1,
      ports: {
        clock: ports.clock,
        random: ports.random,
        diskSilentMs: ports.diskSilentMs,
        send: settings.isPaced ? (to, message) => this.#news.send(to, message) : send,
        persist: (writes, onDone) => this.#asked.persist(() => this.#persist(writes, onDone)),
        apply: (entries, onDone) => this.#asked.apply(() => this.#apply(entries, onDone)),
        notice: (notice) => this.#notice(notice),
        failed: ports.failed,
      },
    });
    this.#writes = new LogWriteHandler(this.#writePorts());
    this.#transactions = new TransactionHandler(this.#writePorts(), canary);
    this.#reads = this.#createReadHandler();
    this.#transfers = this.#createTransferHandler();
  }

  run(): void {
    this.#driver.start();
    this.#offerRecoveredLater();
  }

  stop(): void {
    this.#driver.stop();
    this.#news.stop();
  }

  receive(from: string, message: NodeMessage): void {
    switch (message.kind) {
      case 'raft':
        return this.#driver.receive(from as NodeId, message.message);
      case 'state_request':
        return this.#transfers.stateRequested(from, message.atLeast);
      case 'state':
        return this.#transfers.stateArrived(message.point, message.state);
      case 'recovered':
        return this.#transfers.recoveredOffered(from, message.entries);
      case 'recovered_kept':
        return this.#transfers.recoveredKept(message.entries);
    }
  }

  write(request: WriteRequest, answer: ResponseCallback<WriteAnswer>): void {
    this.#writes.write(request, answer);
  }

  transact(transaction: SimulatedTransaction, answer: ResponseCallback<TransactionAnswer>): void {
    this.#transactions.transact(transaction, answer);
  }

  read(request: ReadRequest, answer: ResponseCallback<ReadAnswer>): void {
    this.#reads.read(request, answer);
  }

  /** Sends a request to the core whose outcome only the trace shows. */
  request(make: (id: number) => LocalRaftRequest): void {
    this.#driver.request(make(this.#takeId()));
  }

  checkInvariants(): void {
    this.#core.checkInvariants();
  }

  /** The state of the core, and the entries that left its log and wait for the leader. */
  inside(): { readonly raft: Readonly<RaftState>; readonly recovered: readonly RaftLogEntry[] } {
    return { raft: this.#raft, recovered: this.#transfers.recovered() };
  }

  term(): number {
    return this.#raft.term;
  }

  isLeader(): boolean {
    return this.#raft.role.kind === 'leader';
  }

  /** Whether it leads, and a majority holds entries of earlier terms that it may not count yet (figure 8 of the paper). */
  holdsOldMajority(): boolean {
    const { role } = this.#raft;
    if (role.kind !== 'leader' || this.#commitBefore >= role.epochIndex) return false;
    const match = majorityMatch(this.#raft, role);
    return match > this.#commitBefore && match < role.epochIndex;
  }

  membership(): RaftMembership | undefined {
    return currentMembershipOf(this.#raft);
  }

  known(): KnownMembership | undefined {
    return knownMembership(this.#raft);
  }

  knownLeader(): NodeId | undefined {
    const { role, self } = this.#raft;
    if (role.kind === 'leader') return self;
    return role.kind === 'follower' ? role.leader : undefined;
  }

  lineage(): number {
    return this.#raft.lineage;
  }

  lastPosition(): LogPosition {
    return lastLogPosition(this.#raft.log);
  }

  joiningStep(id: NodeId, arrivals: PendingClusterJoins): RaftJoinStep {
    const step = decideNextRaftJoinStep(this.#raft, { id, was: undefined, url: undefined }, arrivals);
    return this.#start.canary.joiningStep?.(step, id, this.#raft) ?? step;
  }

  /** A witness also counts the entries that it was told to skip. */
  appliedIndex(): number {
    return Math.max(this.#application.state().index, this.#isWitness() ? this.#raft.log.start.index : 0);
  }

  applied(): AppliedState {
    return this.#application.state();
  }

  #createRaft(durable: RaftDurableState): RaftState {
    const { self, settings, ports } = this.#start;
    const now = Math.floor(ports.clock.monotonic() / settings.tickMs);
    return createRaftState({ self, options: settings.raft, durable, now, random: ports.random.next() });
  }

  /**
   * Reports committed entries to the world, even if this node crashes before it applies them, with the lineage that it knows by
   * then.
   */
  #watched(core: RaftCoreStateMachine<RaftEvent, RaftEffect>): RaftCoreStateMachine<RaftEvent, RaftEffect> {
    const see = (effect: RaftEffect) => {
      if (effect.kind === 'apply') this.#start.ports.seeApplied(effect.entries);
      if (effect.kind === 'apply' || effect.kind === 'persist')
        this.#asked[effect.kind] = this.#start.ports.carry(atOnce);
    };
    return {
      checkInvariants: () => core.checkInvariants(),
      step: (event) => {
        const effects = core.step(event);
        effects.forEach(see);
        return effects;
      },
    };
  }

  #persist(writes: readonly RaftStorageWrite[], onDone: DiskWriteCallback): void {
    const { canary } = this.#start;
    const changed = writes.map((write) => ('kind' in write ? write : (canary.logWrite?.(write) ?? write)));
    this.#log.persist(changed, (error) => {
      onDone(error);
      if (error === undefined) this.#afterApply();
    });
  }

  #apply(entries: readonly RaftLogEntry[], onDone: DiskWriteCallback): void {
    const mayJump = this.#isWitness();
    this.#application.apply(entries, { mayJump }, (error) => {
      onDone(error);
      if (error === undefined) this.#afterApply();
    });
  }

  #afterApply(): void {
    this.#writes.applied();
    this.#transactions.applied();
    this.#reads.applied();
    this.#transfers.applied();
    const through = this.#application.index();
    const { logEntriesKept } = this.#start.settings;
    if (through - this.#truncatedThrough < 2 * logEntriesKept) return;
    this.#truncatedThrough = through - logEntriesKept;
    this.#driver.request({ kind: 'truncate_prefix', through: asLogIndex(this.#truncatedThrough) });
  }

  #notice(notice: RaftNotice): void {
    this.#transactions.hear(notice);
    switch (notice.kind) {
      case 'proposal_logged':
        return this.#writes.logged(notice.id, notice.position.index);
      case 'proposal_rejected':
        this.#recovering.delete(notice.id);
        return this.#writes.rejected(notice.id, notice.leader);
      case 'acknowledged':
        if (notice.outcome === 'met') this.#recovering.get(notice.id)?.();
        this.#recovering.delete(notice.id);
        return this.#writes.acknowledged(notice.id, notice.outcome, notice.receipt);
      case 'read_ready':
        return this.#reads.ready(notice.id, notice.index);
      case 'read_refused':
        return this.#reads.refused(notice.id);
      case 'recovered':
        return this.#transfers.keepRecovered(notice.entries);
      case 'state_needed':
        return this.#transfers.stateNeeded(notice);
      case 'forgetful':
        // Disks keep what they confirmed here, unless a planted bug concerns that.
        assert(this.#start.canary !== noCanary, 'a disk that keeps what it said is not taken for a forgetful one');
        return this.#noteChange(notice);
      default:
        return this.#noteChange(notice);
    }
  }

  #noteChange(notice: RaftNotice): void {
    const { kind, ...detail } = notice;
    this.#start.ports.note(kind, detail);
    if (notice.kind !== 'role') return;
    this.#commitBefore = notice.commit;
    if (notice.role !== 'leader') this.#writes.deposed();
  }

  #writePorts(): LogWriteHandlerPorts {
    const { self, ports, canary } = this.#start;
    return {
      self,
      propose: (id, data, ack) => this.#driver.request({ kind: 'propose', proposals: [{ id, data, ack }] }),
      nextId: () => this.#takeId(),
      leader: () => this.knownLeader(),
      knowsWholeLog: () => this.isLeader() && this.#application.state().epochTerm === this.#raft.term,
      appliedValue: (document) => this.#application.valueOf(document),
      appliedIndex: () => this.#application.state().index,
      readBarrier: (ready) => this.#reads.barrier(ready),
      membership: () => this.membership(),
      durableOn: ports.durableOn,
      lineage: () => this.#raft.lineage,
      letsLateWritesWin: canary.letsLateWritesWin === true,
    };
  }

  #createReadHandler(): LogReadHandler {
    const { ports, canary } = this.#start;
    return new LogReadHandler({
      appliedIndex: () =>
        canary.countsReplacedState === true ? this.#application.state().index : this.#application.index(),
      shownIndex: () => this.#application.state().index,
      appliedValue: (document) => this.#application.valueOf(document),
      askCore: (id) => this.#driver.request({ kind: 'read', id }),
      nextId: () => this.#takeId(),
      monotonicMs: () => ports.clock.monotonic(),
      answersStale: canary.answersStale === true,
      ignoresToken: canary.ignoresToken === true,
      appliedEpochTerm: () => this.#application.state().epochTerm,
      hasDocuments: () => !this.#isWitness() || canary.letsWitnessAnswer === true,
      lineage: () => this.#raft.lineage,
    });
  }

  #createTransferHandler(): StateTransferHandler {
    const { self, ports, log, canary } = this.#start;
    return new StateTransferHandler({
      self,
      application: this.#application,
      log: this.#log,
      send: ports.send,
      leader: () => this.knownLeader(),
      // While a fetched state is being written to the disk, the log begins after the visible state.
      pointAt: (index) =>
        index < this.#raft.log.start.index ? undefined : snapshotMetadataAtIndex(this.#raft, asLogIndex(index)),
      mayInstall: (scope, point) => mayInstallSnapshot(this.#raft, scope, point),
      install: (point, write) => this.#driver.request({ kind: 'state_installed', point }, write),
      recover: (write, committed) => {
        const id = this.#takeId();
        this.#recovering.set(id, committed);
        if (!this.#writes.recover(id, write, recoveredAck)) this.#recovering.delete(id);
      },
      raft: this.#raft,
      recovered: log.recovered,
      dropsRecovered: canary.dropsRecovered === true,
    });
  }

  #offerRecoveredLater(): void {
    const { ports, settings } = this.#start;
    ports.clock.after(settings.recoveredOfferMs, () => {
      this.#transfers.offerRecovered();
      this.#offerRecoveredLater();
    });
  }

  #isWitness(): boolean {
    const members = this.membership()?.members ?? [];
    return members.some(({ id, kind }) => id === this.#raft.self && kind === 'witness');
  }

  #takeId(): number {
    const id = this.#nextId;
    this.#nextId += 1;
    return id;
  }
}

/** The highest index that a majority of the electors holds. */
export function majorityMatch(raft: RaftState, role: LeaderRole): LogIndex {
  const voters = votingMembersOf(currentMembershipOf(raft) ?? { members: [], lineage: asRaftTerm(0) });
  if (voters.length === 0) return asLogIndex(0);
  const held = voters.map(({ id }) => (id === raft.self ? raft.log.persisted : (role.progress.get(id)?.match ?? 0)));
  return asLogIndex(highestValueAtQuorum(majoritySizeOf(held.length), held));
}
