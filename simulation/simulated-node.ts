/**
 * A machine: its disk and clock outlive the process on it, which may crash, pause and start again.
 *
 * All events reach the process through `#enter`. A dead process gets none of them. For a paused process they wait until it
 * continues, as signals, packets and timers do on a real machine.
 */

import type { NodeId } from '../src/core/replication/replication-core.ts';
import type { Clock } from '../src/core/runtime/ports.ts';
import type { DiskWriteCallback } from '../src/replication/log/group/driver.ts';
import type { PendingClusterJoins, RaftJoinStep } from '../src/replication/log/group/joining.ts';
import {
  decodeRaftLog,
  RaftLogWriter,
  raftLogEntryKey,
  raftLogKeyRange,
  type StoreBatchCommitter,
  termOfStoredLogEntry,
  truncatedEntryRecoveryKey,
} from '../src/replication/log/group/log-storage.ts';
import { buildNodeId, diskIdHexDigits } from '../src/replication/log/group/node-id.ts';
import type { LocalRaftRequest } from '../src/replication/log/group/raft/events.ts';
import {
  asLogIndex,
  asRaftTerm,
  type LogPosition,
  type RaftLogEntry,
  type RaftMemberKind,
  type RaftMembership,
} from '../src/replication/log/group/raft/log-entry.ts';
import { initialRaftDurableState } from '../src/replication/log/group/raft/raft.ts';
import type { StoreEntry as StoredEntry, StoreOperation } from '../src/storage/store/store.ts';
import { applicationRange, appliedIndexIn, appliedIndexKey, readApplied } from './application.ts';
import type { Canary } from './canaries.ts';
import type { SimulatedClock } from './clock.ts';
import { type AppliedState, type NodeEnvelope, type NodeMessage, ReceivedMessage } from './commands.ts';
import type { SimulatedDisk } from './disk.ts';
import type { KnownMembership } from './known-memberships.ts';
import type { SeededRandom } from './random.ts';
import { type ReplicaPorts, type ReplicaSettings, SimulatedLogReplica } from './replica.ts';
import type { ReadAnswer, ReadRequest, ResponseCallback, WriteAnswer, WriteRequest } from './requests.ts';
import type { SimulatedWorld } from './world.ts';

const group = 1;
const toldBeforeSyncMicroseconds = 100;
const restartAfterDiskFailureMicroseconds = 300_000;

/** A copy of a data directory. */
export interface DiskCopy {
  readonly entries: readonly StoredEntry[];
  /** The number of the disk that was copied. */
  readonly disk: number;
}

/** One life of a node, for its work besides that of the group. */
export interface NodeProcess {
  /** Distinguishes it from the node's other lives. */
  readonly life: number;
  /** Its timers end with this life. */
  readonly clock: Clock;
  /** Runs an event: later if the process is paused, and never if it has ended. */
  readonly run: (event: () => void) => void;
}

export interface NodeObserver {
  readonly seeStart: (node: SimulatedNode) => void;
  readonly seeNode: (node: SimulatedNode) => void;
  readonly seeCrash: (node: SimulatedNode) => void;
  readonly seeApplied: (node: SimulatedNode, entries: readonly RaftLogEntry[]) => void;
  readonly durableOn: (index: number, term: number) => readonly string[];
}

export interface SimulatedNodeOptions {
  readonly name: string;
  readonly world: SimulatedWorld;
  readonly disk: SimulatedDisk;
  readonly clock: SimulatedClock;
  readonly settings: ReplicaSettings;
  readonly canary: Canary;
  readonly observer: NodeObserver;
  readonly send: (from: string, to: string, message: NodeMessage) => void;
  /** Members of the new group. Undefined: the node waits to join, like any node with a new disk. */
  readonly founders: RaftMembership | undefined;
}

export class SimulatedNode {
  readonly name: string;
  readonly disk: SimulatedDisk;
  readonly clock: SimulatedClock;
  readonly #options: SimulatedNodeOptions;
  readonly #random: SeededRandom;
  #replica: SimulatedLogReplica | undefined;
  #known: KnownMembership | undefined;
  /** Grows with every crash, so that events of an earlier life do not reach a later one. */
  #life = 0;
  /** Number of the present disk. A new disk makes the node another member. */
  #disks = 1;
  #disksMade = 1;
  #id: NodeId;
  #isUp = false;
  #isPaused = false;
  #backlog: (() => void)[] = [];

  constructor(options: SimulatedNodeOptions) {
    this.name = options.name;
    this.disk = options.disk;
    this.clock = options.clock;
    this.#options = options;
    this.#random = options.world.random.fork(`node ${options.name}`);
    this.#id = this.#idOfDisk();
  }

  /** The node's id in the group: its name, and the disk with its vote and log. */
  get id(): NodeId {
    return this.#id;
  }

  #idOfDisk(): NodeId {
    return buildNodeId(this.name, String(this.#disks).padStart(diskIdHexDigits, '0'));
  }

  /** Starts the process. An unused disk is prepared first. */
  start(): void {
    if (this.#isUp) return;
    // A refused write ended the last life. Its other writes reach the disk first, and the next life reads the result.
    if (!this.disk.isIdle()) return this.#restartLater();
    this.#isUp = true;
    this.#options.world.note(this.id, 'started');
    this.#options.observer.seeStart(this);
    const log = decodeRaftLog(this.disk.entries(raftLogKeyRange(group)));
    if (log.durable === undefined) return this.#format();
    const applied = readApplied(this.disk.entries(applicationRange));
    const { settings, canary } = this.#options;
    this.#replica = new SimulatedLogReplica({
      self: this.id,
      settings,
      canary,
      ports: this.#ports(),
      log: { ...log, durable: log.durable },
      applied,
    });
    this.#replica.run();
    this.#look();
  }

  /** The process dies and the power fails: writes that are not durable are lost. */
  crash(): void {
    if (!this.#isUp) return;
    this.#options.world.note(this.id, 'crashed');
    this.#options.observer.seeCrash(this);
    this.#end();
    this.disk.crash();
  }

  /** The machine comes back with an empty disk. */
  wipe(): void {
    this.crash();
    this.#options.world.note(this.id, 'wiped');
    this.disk.crash();
    this.disk.wipe();
    this.#known = undefined;
    if (this.#options.canary.keepsIdentity !== true) {
      this.#disksMade += 1;
      this.#disks = this.#disksMade;
    }
    this.#id = this.#idOfDisk();
  }

  /** Copies the durable content. */
  copyDisk(): DiskCopy {
    return { entries: this.disk.content(), disk: this.#disks };
  }

  /** The machine comes back with a copy in place of its disk. */
  putBack({ disk, entries }: DiskCopy): void {
    this.crash();
    this.#options.world.note(this.id, 'put back', { entries: entries.length });
    this.disk.crash();
    this.disk.replaceBy(entries);
    this.#disks = disk;
    this.#id = this.#idOfDisk();
  }

  pause(): void {
    if (!this.#isUp || this.#isPaused) return;
    this.#options.world.note(this.id, 'paused');
    this.#isPaused = true;
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#options.world.note(this.id, 'resumed');
    this.#isPaused = false;
    const backlog = this.#backlog;
    this.#backlog = [];
    for (const event of backlog) event();
  }

  receive({ from, to, message }: NodeEnvelope): void {
    this.#enter(() => {
      if (to !== this.id) return;
      this.#options.world.note(this.id, 'received', new ReceivedMessage(from, message));
      this.#replica?.receive(from, message);
    });
  }

  /** Returns false if there is no process to answer, as for a refused connection. */
  write(request: WriteRequest, answer: ResponseCallback<WriteAnswer>): boolean {
    if (this.#isUp) this.#enter(() => this.#replica?.write(request, answer));
    return this.#isUp;
  }

  transact(...asked: Parameters<SimulatedLogReplica['transact']>): void {
    if (this.#isUp) this.#enter(() => this.#replica?.transact(...asked));
  }

  read(request: ReadRequest, answer: ResponseCallback<ReadAnswer>): boolean {
    if (this.#isUp) this.#enter(() => this.#replica?.read(request, answer));
    return this.#isUp;
  }

  request(make: (id: number) => LocalRaftRequest): void {
    this.#enter(() => {
      if (this.#replica === undefined) return;
      this.#options.world.note(this.id, 'asked', make(0));
      this.#replica.request(make);
    });
  }

  /** Undefined: the node is down. */
  process(): NodeProcess | undefined {
    if (this.#replica === undefined) return undefined;
    const life = this.#life;
    return { life, clock: this.#clock(life), run: (event) => this.#enter(event, life) };
  }

  /** Undefined: the node is down. */
  inside(): ReturnType<SimulatedLogReplica['inside']> | undefined {
    return this.#replica?.inside();
  }

  /** The leader that this node knows. */
  knownLeader(): NodeId | undefined {
    return this.#replica?.knownLeader();
  }

  /** The leader's next step to add this member. */
  joiningStep(id: NodeId, arrivals: PendingClusterJoins): RaftJoinStep {
    return this.#replica?.joiningStep(id, arrivals) ?? 'not_leader';
  }

  isUp(): boolean {
    return this.#isUp && !this.#isPaused;
  }

  isLeader(): boolean {
    return this.#replica?.isLeader() ?? false;
  }

  holdsOldMajority(): boolean {
    return this.#replica?.holdsOldMajority() ?? false;
  }

  term(): number {
    return this.#replica?.term() ?? 0;
  }

  /** The term of the last forced membership that this node knows. */
  lineage(): number {
    return this.#replica?.lineage() ?? 0;
  }

  /** The end of its log. Undefined: the node is down. */
  lastPosition(): LogPosition | undefined {
    return this.#replica?.lastPosition();
  }

  isWitness(): boolean {
    return this.#kind() === 'witness';
  }

  isVoter(): boolean {
    return this.#kind() === 'voter';
  }

  /** The membership that it knows. For a node that is down, the last one that it knew. */
  membership(): RaftMembership | undefined {
    return this.#known?.latest.membership;
  }

  /** As {@link membership}, with its place in the log. */
  known(): KnownMembership | undefined {
    return this.#known;
  }

  applied(): AppliedState | undefined {
    return this.#replica?.applied();
  }

  /** The index up to which it has applied entries, or may skip them. */
  appliedIndex(): number {
    return this.#replica?.appliedIndex() ?? 0;
  }

  /**
   * Whether the disk really has this entry, or a state that includes it. An entry that had to leave the log stays there until
   * it was handed over.
   */
  holds(index: number, term: number): boolean {
    const stored = this.disk.get(raftLogEntryKey(group, index));
    if (stored !== undefined && termOfStoredLogEntry(stored) === term) return true;
    const position = { index: asLogIndex(index), term: asRaftTerm(term) };
    if (this.disk.get(truncatedEntryRecoveryKey(group, position)) !== undefined) return true;
    if (stored !== undefined) return false;
    // A witness has only positions, and forgets them when it learns of a later one.
    if (this.isWitness())
      return (decodeRaftLog(this.disk.entries(raftLogKeyRange(group))).durable?.start.index ?? 0) >= index;
    return this.appliedOnDisk() >= index;
  }

  /** The index up to which the applied state is durable. */
  appliedOnDisk(): number {
    return appliedIndexIn(this.disk.get(appliedIndexKey));
  }

  /** Whether its disk has entries that the leader still has to take. */
  handsOver(): boolean {
    return decodeRaftLog(this.disk.entries(raftLogKeyRange(group))).recovered.length > 0;
  }

  /** The data entries on the disk, in the log or waiting to be handed over. */
  entriesOnDisk(): readonly RaftLogEntry[] {
    const log = decodeRaftLog(this.disk.entries(raftLogKeyRange(group)));
    return [...log.recovered, ...(log.durable?.entries ?? [])];
  }

  #kind(): RaftMemberKind | undefined {
    return this.membership()?.members.find(({ id }) => id === this.id)?.kind;
  }

  #end(): void {
    this.#replica?.stop();
    this.#replica = undefined;
    this.#life += 1;
    this.#isUp = false;
    this.#isPaused = false;
    this.#backlog = [];
  }

  #format(): void {
    const { hardState, start } = initialRaftDurableState(this.#disks === 1 ? this.#options.founders : undefined);
    const bounds = { start: start.index, last: start.index };
    const log = new RaftLogWriter({
      group,
      commit: (operations, onDone) => this.#commit(operations, onDone),
      bounds,
    });
    log.persist([{ hardState, reset: false, truncateFrom: undefined, entries: [], start }], (error) => {
      this.#end();
      if (error === undefined) this.start();
      else this.#restartLater();
    });
  }

  #enter(event: () => void, life: number = this.#life): void {
    const run = () => {
      if (life !== this.#life || !this.#isUp) return;
      if (this.#isPaused) {
        this.#backlog.push(this.#options.world.carry(run));
        return;
      }
      event();
      this.#look();
    };
    run();
  }

  /** Runs after every step: checks the core's invariants, and reports to the checkers. */
  #look(): void {
    if (this.#replica === undefined) return;
    this.#replica.checkInvariants();
    this.#known = this.#replica.known();
    this.#options.observer.seeNode(this);
  }

  #ports(): ReplicaPorts {
    const { world, observer, send } = this.#options;
    const [life, id] = [this.#life, this.id];
    return {
      clock: this.#clock(life),
      random: this.#random,
      carry: (callback) => world.carry(callback),
      send: (to, message) => send(id, to, message),
      commit: (operations, onDone) => this.#commit(operations, onDone),
      diskSilentMs: () => this.disk.silentMs(),
      durableOn: observer.durableOn,
      seeApplied: (entries) => observer.seeApplied(this, entries),
      note: (what, detail) => world.note(this.id, what, detail),
      failed: (error) => {
        world.note(this.id, 'disk failed', error.message);
        this.#end();
        this.#restartLater();
      },
    };
  }

  #commit: StoreBatchCommitter = (operations: readonly StoreOperation[], onDone: DiskWriteCallback) => {
    const life = this.#life;
    const tell = (error: Error | undefined) => this.#enter(() => onDone(error), life);
    if (this.#options.canary.tellsBeforeSync === true) {
      this.#options.world.after(toldBeforeSyncMicroseconds, () => tell(undefined));
      this.disk.commit(operations, () => {});
    } else {
      this.disk.commit(operations, (outcome) => tell(outcome.kind === 'durable' ? undefined : outcome.error));
    }
  };

  #clock(life: number): Clock {
    const { clock } = this.#options;
    return {
      now: () => clock.now(),
      monotonic: () => clock.monotonic(),
      after: (delayMs, callback) => clock.after(delayMs, () => this.#enter(callback, life)),
    };
  }

  #restartLater(): void {
    const life = this.#life;
    this.#options.world.after(restartAfterDiskFailureMicroseconds, () => {
      if (life === this.#life) this.start();
    });
  }
}
