/**
 * A group on this node: the facts on the disk, and one replica after the other.
 *
 *     no group ──adopt──► replica ──the disk refused a write──► none ──open again──► replica …
 *
 * Callers and listeners hold on to this object and not to a replica, so they outlive all replicas.
 */

import { failure } from '../../errors/errors.ts';
import { messages } from '../../peers/messages.ts';
import { later } from '../../replication/position.ts';
import type { NodeId } from '../../replication/strategy.ts';
import { encodeLetter } from './codec.ts';
import { GroupDesk } from './desk.ts';
import { type GroupPart, type GroupRecord, readGroup, writeGroup, writeRecord } from './founding.ts';
import type { GroupOptions, GroupStatus } from './group.ts';
import { clusterGroup } from './kinds.ts';
import { LagClock } from './lag.ts';
import { diskDigits, nameOf, nodeIdOf } from './node-id.ts';
import { asIndex, asTerm, type LogPosition } from './raft/entry.ts';
import type { RaftNotice } from './raft/events.ts';
import { isFencedOut } from './raft/log-changes.ts';
import type { RaftMessage } from './raft/messages.ts';
import { GroupReads } from './reads.ts';
import { GroupRecovered } from './recovered.ts';
import { type CommittedMembership, committedMembership, type Removal, RemovalWatch, removedText } from './removal.ts';
import { GroupReplica } from './replica.ts';
import type { GroupSettings } from './settings.ts';
import { UnappliableError } from './state-machine.ts';
import { appliedPosition, type GroupStanding, isLeaderReady, standingOf, statusOf } from './status.ts';

type Listener = (status: GroupStatus) => void;

export class GroupHome {
  readonly options: GroupOptions;
  readonly settings: GroupSettings;
  readonly desk: GroupDesk;
  readonly reads: GroupReads;
  readonly recovered: GroupRecovered;
  readonly removal: RemovalWatch;
  readonly #lag: LagClock;
  readonly #listeners = new Set<Listener>();
  #record: GroupRecord | undefined;
  #replica: GroupReplica | undefined;
  #lifeOver: Promise<void> = Promise.resolve();
  #isBroken = false;
  /** Whether another id is being written down. */
  #isRenewing = false;
  #isStopped = false;
  /** The read or write of the disk that is under way. There are never two at once. */
  #work: Promise<void> = Promise.resolve();
  /** Stays when a replica ends, because the data can still be read. */
  #visible: LogPosition = { index: asIndex(0), term: asTerm(0) };
  #told = '';
  #isReadyTold = false;

  constructor(options: GroupOptions, settings: GroupSettings) {
    const { clock, log, onRecovered } = options;
    this.options = options;
    this.settings = settings;
    this.desk = new GroupDesk(() => this.#replica);
    this.reads = new GroupReads({
      clock,
      readMsMax: settings.readMsMax,
      ask: () => this.desk.read(),
      appliedIndex: () => this.#replica?.appliedIndex ?? 0,
      lineage: () => this.#replica?.raft.lineage ?? 0,
      hurry: () => {
        this.#replica?.hurry();
        options.store.hurry();
      },
      refusal: () => {
        const { removal } = this.standing();
        return removal && failure('removed_from_cluster', removedText(this.id, removal));
      },
    });
    this.removal = new RemovalWatch({
      now: () => clock.monotonic(),
      pauseMs: settings.askRemovalMs,
      peers: () => this.others(),
      ask: options.askMembership,
    });
    this.recovered = new GroupRecovered({
      log,
      offer: onRecovered,
      forget: async (entries) => this.#replica?.forgetRecovered(entries),
    });
    this.#lag = new LagClock(() => clock.monotonic());
  }

  get #part(): GroupPart {
    const { number = clusterGroup, store } = this.options;
    return { store, group: number };
  }

  /** The id of this node's member. It changes if the disk is found to have lost writes. */
  get id(): NodeId {
    const { diskUuid, self } = this.options;
    return nodeIdOf(self, this.#record?.disk ?? diskUuid);
  }

  /** See {@link Group.renewedDisk}. */
  get renewedDisk(): string | undefined {
    return this.#record?.disk;
  }

  get record(): GroupRecord | undefined {
    return this.#record;
  }

  get replica(): GroupReplica | undefined {
    return this.#replica;
  }

  /** Whether a new replica may begin from the state on the disk. */
  get mayOpen(): boolean {
    return this.#replica === undefined && !this.#isBroken && !this.#isRenewing;
  }

  /** Begins a replica from the state on the disk, if there is a group. */
  open(): Promise<void> {
    return this.#do(() => this.#beginLife());
  }

  /** Makes this disk a member of a group, then begins a replica. */
  adopt(record: GroupRecord): Promise<void> {
    return this.#do(async () => {
      await writeGroup(this.#part, record, this.options);
      this.options.log.info({ founders: record.founders, joining: record.isJoining }, 'belongs to a group');
      await this.#beginLife();
    });
  }

  changeRecord(record: GroupRecord): Promise<void> {
    return this.#do(async () => {
      await writeRecord(this.#part, record);
      this.#record = record;
    });
  }

  async #do(work: () => Promise<void>): Promise<void> {
    if (this.#isStopped) return;
    this.#work = work();
    await this.#work;
  }

  async #beginLife(): Promise<void> {
    await this.#lifeOver;
    const stored = await readGroup(this.#part);
    if (stored === undefined || this.#isStopped) return;
    this.#record = stored.record;
    const { stateMachine, store, clock, random } = this.options;
    const { raft, tickMs } = this.settings;
    this.recovered.found(stored.log.recovered);
    this.#replica = new GroupReplica({
      group: this.#part.group,
      self: this.id,
      raft,
      tickMs,
      store,
      stateMachine,
      clock,
      random,
      read: stored.log,
      watchPersist: this.options.watchPersist,
      send: (to, message) => this.#send(to, message),
      notice: (notice) => this.#notice(notice),
      isApplyAwaited: () => this.reads.isAwaited || this.#isGettingReady(),
      becomesVisible: (position) => {
        this.#visible = later(this.#visible, position);
      },
      applied: () => this.#applied(),
      failed: (cause) => {
        if (cause instanceof UnappliableError) return this.#break(cause);
        this.#endLife();
        this.options.log.warn({ err: cause }, 'the replica stopped until the disk takes writes again');
      },
      broken: (error) => this.#break(error),
    });
    this.#visible = later(this.#visible, appliedPosition(this.#replica));
    this.#replica.start();
    this.announce();
  }

  status(): GroupStatus {
    const through = this.#replica?.lastIndex ?? 0;
    return statusOf(this.#replica, {
      id: this.id,
      founded: this.#record !== undefined,
      tickMs: this.settings.tickMs,
      isForgetful: this.#record?.isJoining === true && this.#record.disk !== undefined,
      mayFound: this.options.mayFound ?? true,
      lagMsOf: (match) => this.#lag.lagMs(match, through),
      removal: this.#removal,
    });
  }

  standing(): GroupStanding {
    return standingOf(this.#replica, { visible: this.#visible, removal: this.#removal });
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
    return committedMembership(this.#replica.raft, this.#record.founders);
  }

  /** Only asked while this node knows no leader. A node that waits to be taken in does not count as removed. */
  readonly #removal = (): Removal | undefined => {
    const raft = this.#replica?.raft;
    if (raft === undefined || this.#record?.isJoining !== false || isFencedOut(raft)) return undefined;
    return this.removal.removal(raft);
  };

  onChange(listener: Listener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Resolves with whether the condition became true in time. */
  until(isTrue: (status: GroupStatus) => boolean, timeoutMs: number): Promise<boolean> {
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
    const standing = [role, term, leader, leaderReady, founded, fencedOut, stopped, missing];
    const told = JSON.stringify([standing, removal !== undefined, members]);
    this.#isReadyTold = leaderReady;
    if (!leaderReady) this.reads.leadershipLost();
    if (told === this.#told) return;
    this.#told = told;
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
    this.#endLife();
    this.reads.close();
    await Promise.allSettled([this.#work, this.#lifeOver]);
  }

  /**
   * Gives this member a new id after its disk lost writes. A vote may be among them, so the old id must not be used again. The
   * log is still a beginning of the leader's: the node goes on with it, and asks to be taken in.
   */
  async #beginAnew(record: GroupRecord): Promise<void> {
    const was = this.status().members.find(({ id }) => id === this.id)?.kind;
    this.#isRenewing = true;
    this.#endLife();
    const disk = this.options.random.hex(diskDigits / 2);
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

  /** Ends the replica, and lets no other one begin in this process. */
  #break(error: unknown): void {
    this.#isBroken = true;
    this.#endLife();
    this.options.onDefect(error);
  }

  #endLife(): void {
    const replica = this.#replica;
    this.#replica = undefined;
    this.desk.coreLost();
    if (replica !== undefined) this.#lifeOver = replica.stop();
    this.announce();
  }

  #send(to: NodeId, message: RaftMessage): void {
    // A message that cannot be sent is as lost as one that disappears on its way. The core repeats it.
    const letter = encodeLetter({ from: this.id, to, message });
    // An append that arrived before its predecessor would be refused, so appends keep their order. Other messages need not wait
    // for long appends.
    const order = message.kind === 'append_request' ? 'kept' : 'any';
    this.options.transport.send(nameOf(to), messages.groupLetter.kind, letter, order);
  }

  #applied(): void {
    this.reads.applied();
    const isReady = this.#replica !== undefined && isLeaderReady(this.#replica);
    if (isReady !== this.#isReadyTold) this.announce();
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
    this.desk.answer(notice);
    switch (notice.kind) {
      case 'proposal_logged':
        this.#lag.grew(notice.position.index);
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
        if (this.#record !== undefined) void this.#beginAnew(this.#record);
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
        this.options.onStateNeeded({ ...notice, from: nameOf(notice.from) });
        return;
      default:
        return;
    }
  }
}
