/**
 * Starts this node's replica of a Raft group from the state on disk, handles the notices of its core, and starts another replica
 * after the disk has failed. RaftGroup and its helpers reach the replica only through this supervisor.
 *
 *     no group ──adopt──► replica ──the disk refused a write──► none ──open again──► replica …
 *
 * Callers and listeners hold on to this object and not to a replica, so they outlive all replicas.
 */

import { failure } from '../../../core/errors/errors.ts';
import { laterLogPosition } from '../../../core/replication/feed-position.ts';
import type { NodeId } from '../../../core/replication/replication-core.ts';
import { peerMessageRegistry } from '../../peers/messages.ts';
import { RaftLogEntryExpiry } from './entry-expiry.ts';
import { encodeRaftEnvelope } from './envelope-codec.ts';
import {
  initializeStoredRaftGroup,
  type RaftGroupFoundingRecord,
  type RaftGroupKeyspace,
  readStoredRaftGroup,
  writeRaftGroupFoundingRecord,
} from './founding.ts';
import { clusterRaftGroupNumber } from './group-numbers.ts';
import { ReplicationLagEstimator } from './lag-estimator.ts';
import { LinearizableReadBarrier } from './linearizable-reads.ts';
import { buildNodeId, diskIdHexDigits, nodeNameOfNodeId } from './node-id.ts';
import { PendingRaftRequests } from './pending-requests.ts';
import type { RaftNotice } from './raft/events.ts';
import { lastLogIndex } from './raft/in-memory-log.ts';
import { isFencedByForcedMembership } from './raft/log-changes.ts';
import { asLogIndex, asRaftTerm, type LogPosition } from './raft/log-entry.ts';
import type { RaftMessage } from './raft/messages.ts';
import type { RaftGroupOptions, RaftNodeStatus } from './raft-group.ts';
import {
  type CommittedMembership,
  committedMembershipOf,
  formatNodeWasRemovedText,
  MemberRemovalMonitor,
  type MemberRemovalNotice,
} from './removal.ts';
import { RaftInstance } from './replica.ts';
import type { RaftGroupSettings } from './settings.ts';
import { isFailureOfStore, UnappliableLogEntryError } from './state-machine.ts';
import {
  appliedLogPositionOf,
  buildRaftNodeStatus,
  buildRaftStatusSummary,
  isLeaderReady,
  type RaftStatusSummary,
} from './status.ts';
import { TruncatedEntryRecovery } from './truncated-entry-recovery.ts';

type Listener = (status: RaftNodeStatus) => void;

/** A replica that stopped at an entry begins again after this time, because a member that has applied it may be back by then. */
const pauseAfterUnappliableMs = 60_000;

export class RaftInstanceSupervisor {
  readonly options: RaftGroupOptions;
  readonly settings: RaftGroupSettings;
  readonly requests: PendingRaftRequests;
  readonly reads: LinearizableReadBarrier;
  readonly recovered: TruncatedEntryRecovery;
  readonly removal: MemberRemovalMonitor;
  readonly #lag: ReplicationLagEstimator;
  readonly #listeners = new Set<Listener>();
  #record: RaftGroupFoundingRecord | undefined;
  #replica: RaftInstance | undefined;
  #expiry: RaftLogEntryExpiry | undefined;
  #replicaStopped: Promise<void> = Promise.resolve();
  /** By the monotonic clock. */
  #pausedUntilMs = Number.NEGATIVE_INFINITY;
  /** Whether another id is being written down. */
  #isRenewing = false;
  #isStopped = false;
  /** The read or write of the disk that is under way. There are never two at once. */
  #work: Promise<void> = Promise.resolve();
  /** Stays when a replica ends, because the data can still be read. */
  #visible: LogPosition = { index: asLogIndex(0), term: asRaftTerm(0) };
  #announced = '';
  #isReadyAnnounced = false;

  constructor(options: RaftGroupOptions, settings: RaftGroupSettings) {
    const { clock, log, onRecovered } = options;
    this.options = options;
    this.settings = settings;
    this.requests = new PendingRaftRequests(() => this.#replica);
    this.reads = new LinearizableReadBarrier({
      clock,
      readMsMax: settings.readMsMax,
      requestReadIndex: () => this.requests.read(),
      appliedIndex: () => this.#replica?.appliedIndex ?? 0,
      lineage: () => this.#replica?.raft.lineage ?? 0,
      hurry: () => {
        this.#replica?.hurry();
        options.store.hurry();
      },
      refusal: () => {
        const { removal } = this.statusSummary();
        return removal && failure('removed_from_cluster', formatNodeWasRemovedText(this.id, removal));
      },
    });
    this.removal = new MemberRemovalMonitor({
      now: () => clock.monotonic(),
      pauseMs: settings.removalCheckIntervalMs,
      peers: () => this.others(),
      fetchMembership: options.fetchMembership,
    });
    this.recovered = new TruncatedEntryRecovery({
      log,
      offer: onRecovered,
      forget: async (entries) => this.#replica?.forgetRecovered(entries),
    });
    this.#lag = new ReplicationLagEstimator(() => clock.monotonic());
  }

  get #keyspace(): RaftGroupKeyspace {
    const { number = clusterRaftGroupNumber, store } = this.options;
    return { store, group: number };
  }

  /** The id of this node's member. It changes if the disk is found to have lost writes. */
  get id(): NodeId {
    const { diskUuid, self } = this.options;
    return buildNodeId(self, this.#record?.disk ?? diskUuid);
  }

  get record(): RaftGroupFoundingRecord | undefined {
    return this.#record;
  }

  get replica(): RaftInstance | undefined {
    return this.#replica;
  }

  /** The index through which the entries of the replica have reached their maximum age. */
  expiredThrough(): number {
    return this.#expiry?.expiredThrough() ?? 0;
  }

  /** Whether a new replica may begin from the state on the disk. */
  get mayOpen(): boolean {
    return this.#replica === undefined && this.options.clock.monotonic() >= this.#pausedUntilMs && !this.#isRenewing;
  }

  /** Begins a replica from the state on the disk, if there is a group. */
  open(): Promise<void> {
    return this.#runDiskWork(() => this.#startReplica());
  }

  /** Makes this disk a member of a group, then begins a replica. */
  adopt(record: RaftGroupFoundingRecord): Promise<void> {
    return this.#runDiskWork(async () => {
      await initializeStoredRaftGroup(this.#keyspace, record, this.options);
      this.options.log.info({ founders: record.founders, joining: record.isJoining }, 'belongs to a group');
      await this.#startReplica();
    });
  }

  changeRecord(record: RaftGroupFoundingRecord): Promise<void> {
    return this.#runDiskWork(async () => {
      await writeRaftGroupFoundingRecord(this.#keyspace, record);
      this.#record = record;
    });
  }

  async #runDiskWork(work: () => Promise<void>): Promise<void> {
    if (this.#isStopped) return;
    this.#work = work();
    await this.#work;
  }

  async #startReplica(): Promise<void> {
    await this.#replicaStopped;
    const stored = await readStoredRaftGroup(this.#keyspace);
    if (stored === undefined || this.#isStopped) return;
    this.#record = stored.record;
    const { stateMachine, store, clock, random } = this.options;
    const { raft, tickMs } = this.settings;
    this.recovered.found(stored.log.recovered);
    this.#replica = new RaftInstance({
      group: this.#keyspace.group,
      self: this.id,
      raft,
      tickMs,
      store,
      stateMachine,
      clock,
      random,
      read: stored.log,
      watchPersist: this.options.watchPersist,
      replaceState: this.options.replaceState,
      send: (to, message) => this.#send(to, message),
      notice: (notice) => this.#notice(notice),
      isApplyAwaited: () => this.reads.isAwaited || this.#isGettingReady(),
      becomesVisible: (position) => {
        this.#visible = laterLogPosition(this.#visible, position);
      },
      applied: () => this.#applied(),
      failed: (cause) => this.#fail(cause),
      broken: (error) => this.#failPermanently(error),
    });
    this.#visible = laterLogPosition(this.#visible, appliedLogPositionOf(this.#replica));
    const onFailure = (err: unknown) => this.options.log.warn({ err }, 'the age of log entries could not be stored');
    this.#expiry = new RaftLogEntryExpiry({ ...this.#keyspace, clock, onFailure }, this.#replica.appliedIndex);
    this.#replica.start();
    this.announce();
  }

  status(): RaftNodeStatus {
    const through = this.#replica === undefined ? 0 : lastLogIndex(this.#replica.raft.log);
    return buildRaftNodeStatus(this.#replica, {
      id: this.id,
      founded: this.#record !== undefined,
      tickMs: this.settings.tickMs,
      isForgetful: this.#record?.isJoining === true && this.#record.disk !== undefined,
      mayFound: this.options.mayFound ?? true,
      lagMsOf: (match) => this.#lag.lagMs(match, through),
      removal: this.#removal,
    });
  }

  statusSummary(): RaftStatusSummary {
    return buildRaftStatusSummary(this.#replica, { visible: this.#visible, removal: this.#removal });
  }

  /** Names of all other nodes that this one was told of, or that are or were members. */
  others(): readonly string[] {
    const { leftBehind = [], members } = this.status();
    const { contacts, peers } = this.options;
    const names = [...peers, ...(contacts?.() ?? []), ...[...members, ...leftBehind].map(({ name }) => name)];
    return [...new Set(names)].filter((name) => name !== this.options.self);
  }

  committedMembership(): CommittedMembership | undefined {
    if (this.#replica === undefined || this.#record === undefined) return undefined;
    return committedMembershipOf(this.#replica.raft, this.#record.founders);
  }

  /** Only asked while this node knows no leader. A node that waits to be taken in does not count as removed. */
  readonly #removal = (): MemberRemovalNotice | undefined => {
    const raft = this.#replica?.raft;
    if (raft === undefined || this.#record?.isJoining !== false || isFencedByForcedMembership(raft)) return undefined;
    return this.removal.removal(raft);
  };

  onChange(listener: Listener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Resolves with whether the condition became true in time. */
  until(isTrue: (status: RaftNodeStatus) => boolean, timeoutMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const end = (outcome: boolean) => {
        stop();
        cancel();
        resolve(outcome);
      };
      const stop = this.onChange((status) => {
        if (isTrue(status)) end(true);
      });
      const cancel = this.options.clock.after(timeoutMs, () => end(false));
      if (isTrue(this.status())) end(true);
    });
  }

  /** Tells listeners if anything has changed since the last call. */
  announce(): void {
    const status = this.status();
    const { role, term, leader, leaderReady, founded, fencedOut, stopped, removal } = status;
    const members = status.members.map(({ id, kind, url }) => [id, kind, url]);
    const missing = status.leftBehind?.map(({ id }) => id);
    const summary = [role, term, leader, leaderReady, founded, fencedOut, stopped, missing];
    const fingerprint = JSON.stringify([summary, removal !== undefined, members]);
    this.#isReadyAnnounced = leaderReady;
    if (!leaderReady) this.reads.leadershipLost();
    if (fingerprint === this.#announced) return;
    this.#announced = fingerprint;
    this.reads.leaderChanged();
    for (const listener of [...this.#listeners]) {
      try {
        listener(status);
      } catch (error) {
        this.options.onDefect(error);
      }
    }
  }

  /** The store is not used afterwards. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#stopReplica();
    this.reads.close();
    await Promise.allSettled([this.#work, this.#replicaStopped]);
  }

  /**
   * Gives this member a new id after its disk lost writes. A vote may be among them, so the old id must not be used again. The
   * log is still a beginning of the leader's: the node goes on with it, and asks to be taken in.
   */
  async #rejoinWithNewId(record: RaftGroupFoundingRecord): Promise<void> {
    const was = this.status().members.find(({ id }) => id === this.id)?.kind;
    this.#isRenewing = true;
    this.#stopReplica();
    const disk = this.options.random.hex(diskIdHexDigits / 2);
    try {
      await this.changeRecord({ ...record, isJoining: true, ...(was && { was }), disk });
      await this.open();
    } catch (cause) {
      // The next replica will hear of the loss again.
      this.options.log.warn({ err: cause }, 'the disk refuses writes: this node cannot be taken in anew yet');
    } finally {
      this.#isRenewing = false;
    }
  }

  #fail(err: Error): void {
    const { clock, log } = this.options;
    this.#stopReplica();
    if (err instanceof UnappliableLogEntryError) {
      this.#pausedUntilMs = clock.monotonic() + pauseAfterUnappliableMs;
      log.error(
        { err },
        'an entry of the log cannot be applied here, and no other member has given its effects: this node leaves the group for a minute, and then tries again. If all nodes say this, restore a backup into a new cluster',
      );
    } else if (isFailureOfStore(err)) log.warn({ err }, 'the replica stopped until the disk takes writes again');
    else log.warn({ err }, 'the replica stopped at an error, and begins again from its disk');
  }

  /** Ends the replica, and lets no other one begin in this process. */
  #failPermanently(error: unknown): void {
    this.#pausedUntilMs = Number.POSITIVE_INFINITY;
    this.#stopReplica();
    this.options.onDefect(error);
  }

  #stopReplica(): void {
    const replica = this.#replica;
    this.#replica = undefined;
    this.requests.failAll();
    if (replica !== undefined) this.#replicaStopped = replica.stop();
    this.announce();
  }

  #send(to: NodeId, message: RaftMessage): void {
    // A message that cannot be sent is as lost as one that disappears on its way. The core repeats it.
    const envelope = encodeRaftEnvelope({ from: this.id, to, message });
    // Appends keep their order, because one that overtook another would be refused. Other messages need not wait for them.
    const order = message.kind === 'append_request' ? 'kept' : 'any';
    this.options.transport.send(nodeNameOfNodeId(to), peerMessageRegistry.raftMessage.kind, envelope, order);
  }

  #applied(): void {
    this.reads.applied();
    // The index is 0 while a snapshot is installed.
    const index = this.#replica?.appliedIndex ?? 0;
    if (index > 0) this.#expiry?.recordApplied(index);
    const isReady = this.#replica !== undefined && isLeaderReady(this.#replica);
    if (isReady !== this.#isReadyAnnounced) this.announce();
  }

  /** Whether this node leads, but has not applied all entries that earlier leaders committed. Writes wait for that. */
  #isGettingReady(): boolean {
    return this.#replica?.raft.role.kind === 'leader' && !isLeaderReady(this.#replica);
  }

  /** Whether this is a witness that a forced membership left behind. If it were taken in again, it would be given documents. */
  #isWitnessFencedOut(): boolean {
    const { fencedOut, members } = this.status();
    return fencedOut && members.some(({ id, kind }) => id === this.id && kind === 'witness');
  }

  #notice(notice: RaftNotice): void {
    this.requests.handleNotice(notice);
    switch (notice.kind) {
      case 'proposal_logged':
        this.#lag.recordAppend(notice.position.index);
        return;
      case 'recovered':
        this.#replica?.keepRecovered(notice.entries);
        this.recovered.add(notice.entries);
        return;
      case 'role':
        this.#lag.reset();
        if (notice.leader !== undefined)
          this.options.log.info({ leader: notice.leader, term: notice.term }, 'the group has a leader');
        this.announce();
        return;
      case 'membership':
        this.announce();
        return;
      case 'fenced_out':
        this.options.log.warn({ lineage: notice.lineage }, 'a majority went on without this node');
        this.announce();
        return;
      case 'forgetful':
        this.options.log.error(
          { confirmed: notice.confirmed, last: notice.last },
          'the disk lost writes that it had confirmed: this node is taken in anew, as with a new disk',
        );
        if (this.#record !== undefined) void this.#rejoinWithNewId(this.#record);
        return;
      case 'member_forgetful':
        this.options.log.warn(
          { member: notice.node, confirmed: notice.confirmed },
          'a member lacks writes that its disk had confirmed; one that is not taken in anew by itself needs an empty data directory',
        );
        return;
      case 'state_needed':
        if (this.#isWitnessFencedOut()) {
          this.options.log.error(
            { from: notice.from },
            'the group went on without this witness: start it with an empty data directory',
          );
          return;
        }
        this.options.log.warn({ from: notice.from, scope: notice.scope }, 'the log no longer reaches back');
        this.options.onSnapshotNeeded({ ...notice, from: nodeNameOfNodeId(notice.from) });
        return;
      default:
        return;
    }
  }
}
