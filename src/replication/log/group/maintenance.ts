/**
 * The background task of a Raft group on this node, started by RaftGroup. Each round does what the node's situation needs:
 *
 *     no group known      found one, or find out which there is
 *     no replica          begin again when the disk takes writes
 *     waits to be in      ask the leader to be taken in one step further
 *     hears no leader     ask the others who the members are, and whether this node is still one
 *     at another address  tell the others
 *     misses a peer       ask whether that peer is in another group
 *     otherwise           hand recovered entries over, and truncate the log where all members have it
 *
 * Whenever there is a replica, it also truncates the entries that have expired (entry-expiry.ts).
 */

import type { NodeId } from '../../../core/replication/replication-core.ts';
import { BackgroundTask } from '../../../core/runtime/background-task.ts';
import { peerMessageRegistry } from '../../peers/messages.ts';
import { ownUrlChangeToAnnounce } from './address-change.ts';
import { decideRaftGroupFounding, type RaftGroupFoundingRecord, toJoinedGroupRecord } from './founding.ts';
import { nodeNameOfNodeId } from './node-id.ts';
import { type AskToJoinStep, decideOwnRaftJoinStep } from './own-join-step.ts';
import { currentMembershipOf, isFencedByForcedMembership, isMembershipCommitted } from './raft/log-changes.ts';
import { asLogIndex } from './raft/log-entry.ts';
import type { RaftInstance } from './replica.ts';
import type { RaftInstanceSupervisor } from './replica-supervisor.ts';
import type { RaftGroupRpcEndpoint } from './rpc-endpoint.ts';
import { SplitClusterMonitor, type SplitClusterWarning } from './split-cluster.ts';
import { encodeLogTruncationIndex, findLogTruncationIndex, RaftLogSizeMeter } from './truncation.ts';

/** An idle group has a round every half second, on the beat of the node's other work. */
const idleFactor = 2.5;
/** A node that starts hears within this time whether a membership was forced without it. */
const firstContactMsMax = 60_000;
/** The entries of one truncation are deleted in one tick of the event loop. */
const truncatedEntriesMax = 10_000;

export class RaftGroupBackgroundTask extends BackgroundTask {
  readonly #supervisor: RaftInstanceSupervisor;
  readonly #rpc: RaftGroupRpcEndpoint;
  readonly #meter = new RaftLogSizeMeter();
  readonly #splits: SplitClusterMonitor;
  readonly #startedAt: number;
  #lastFailure = '';

  constructor(supervisor: RaftInstanceSupervisor, rpc: RaftGroupRpcEndpoint) {
    const { fetchMembership, clock, log, self } = supervisor.options;
    const { retryMs } = supervisor.settings;
    super({
      clock,
      run: () => this.#evaluate(),
      onFailure: (cause) => this.#report('the group cannot go on yet', cause),
      pace: () => (supervisor.replica?.isIdle ? { beatMs: idleFactor * retryMs } : { afterMs: retryMs }),
    });
    this.#supervisor = supervisor;
    this.#rpc = rpc;
    this.#startedAt = clock.monotonic();
    this.#splits = new SplitClusterMonitor({
      self,
      log,
      now: () => clock.monotonic(),
      pauseMs: supervisor.settings.removalCheckIntervalMs,
      fetchMembership,
    });
  }

  get split(): SplitClusterWarning | undefined {
    return this.#splits.split;
  }

  async #evaluate(): Promise<void> {
    const { record, replica, options } = this.#supervisor;
    if (record === undefined) return this.#findGroup();
    if (replica === undefined) {
      if (this.#supervisor.mayOpen && options.store.health().kind === 'writable') await this.#supervisor.open();
      return;
    }
    this.#truncateExpired(replica);
    await this.#join(replica, record);
    if (this.#supervisor.statusSummary().leader !== undefined) {
      this.#supervisor.removal.forget();
      await this.#supervisor.recovered.offer();
    } else await this.#pollMembership(replica, record);
    if (!this.isClosed) this.#truncate(replica);
    await this.#checkForSplit(record);
  }

  async #findGroup(): Promise<void> {
    const { id, options } = this.#supervisor;
    const { names } = this.#rpc;
    const responses = await Promise.all(this.#supervisor.others().map((peer) => this.#rpc.hello(peer)));
    if (this.isClosed) return;
    const hellos = responses.filter((hello) => hello !== undefined);
    this.#splits.checkHellos(hellos);
    const { mayFound = true } = options;
    const decision = decideRaftGroupFounding({ self: id, names, hellos, mayFound });
    if (decision.kind === 'wait') this.#report(`no group yet: ${decision.reason}`);
    else await this.#supervisor.adopt(decision.record);
  }

  async #join(replica: RaftInstance, record: RaftGroupFoundingRecord): Promise<void> {
    const { id, options } = this.#supervisor;
    const { fencedOut, leftBehind = [], members } = this.#supervisor.status();
    const member = members.find((each) => each.id === id);
    const step = decideOwnRaftJoinStep(record, {
      kind: member?.kind,
      fencedOut,
      hasOldDisk: [...members, ...leftBehind].some((each) => each.id !== id && each.name === options.self),
      isCommitted: isMembershipCommitted(replica.raft),
      promotesAll: options.promotesAll === true,
    });
    if (member !== undefined && !fencedOut) await this.#announceAddress(replica);
    switch (step.kind) {
      case 'none':
        return;
      case 'ask':
        return this.#askToJoin(record, step);
      case 'finish':
        return this.#supervisor.changeRecord(toJoinedGroupRecord(record));
      case 'needs_new_disk':
        return this.#report(
          'it cannot be taken in again',
          'the group went on without this witness: start it with an empty data directory',
        );
    }
  }

  async #askToJoin(record: RaftGroupFoundingRecord, { lacksVote, was }: AskToJoinStep): Promise<void> {
    const { id, options } = this.#supervisor;
    const isRecordChanged = !record.isJoining || was !== record.was;
    if (isRecordChanged) await this.#supervisor.changeRecord({ ...record, isJoining: true, ...(was && { was }) });
    const joining = { id, url: options.urlOf?.(options.self), was };
    const response = await this.#rpc.callLeader({ op: 'join', joining });
    const outcome = response?.kind === 'change' ? response.outcome : undefined;
    if (outcome === 'no_majority')
      this.#report('this node gets its vote once the group can do without it: another node is missing');
    // A learner that is to stay a learner has arrived.
    const hasArrived = outcome === 'already_so' && !lacksVote;
    // The node was taken in, and removed again before it asked for the next step.
    const wasRemoved = outcome === 'no_such_member' && this.#supervisor.committedMembership() !== undefined;
    if (hasArrived || wasRemoved) await this.#supervisor.changeRecord(toJoinedGroupRecord(record));
  }

  async #pollMembership(replica: RaftInstance, { founders }: RaftGroupFoundingRecord): Promise<void> {
    const { log, onNewerMembers } = this.#supervisor.options;
    const before = this.#supervisor.statusSummary().removal;
    await this.#supervisor.removal.pollIfDue(founders);
    const newer = this.#supervisor.removal.newerMembers(replica.raft);
    if (newer !== undefined) onNewerMembers?.(newer.map(nodeNameOfNodeId));
    const { removal } = this.#supervisor.statusSummary();
    if (removal !== undefined && before === undefined) log.warn(removal, 'this node was removed from the group');
    this.#supervisor.announce();
  }

  /** A peer that an operator named but that is no member may be about to join, or may belong to another group. */
  async #checkForSplit(record: RaftGroupFoundingRecord): Promise<void> {
    const { members } = this.#supervisor.status();
    const isMember = (name: string) => members.some((member) => member.name === name);
    if (members.length === 0 || this.isClosed) return;
    const nonMembers = this.#supervisor.options.peers.filter((name) => !isMember(name));
    await this.#splits.pollIfDue(record, nonMembers);
  }

  /** Tells the others where to reach this member. A member alone has no other to tell. */
  async #announceAddress({ raft }: RaftInstance): Promise<void> {
    const { id, options } = this.#supervisor;
    const change = ownUrlChangeToAnnounce(currentMembershipOf(raft), { id, url: options.urlOf?.(options.self) });
    if (change !== undefined) await this.#rpc.callLeader({ op: 'change', change });
  }

  /** A node that a forced membership left behind keeps its entries until it has handed them over, because only it may have them. */
  #truncateExpired(replica: RaftInstance): void {
    const { raft, appliedIndex } = replica;
    const { start } = raft.log;
    const through = Math.min(this.#supervisor.expiredThrough(), appliedIndex, start.index + truncatedEntriesMax);
    if (through <= start.index || isFencedByForcedMembership(raft)) return;
    const isStarting = this.#supervisor.options.clock.monotonic() - this.#startedAt < firstContactMsMax;
    if (isStarting && this.#supervisor.statusSummary().leader === undefined) return;
    replica.request({ kind: 'truncate_prefix', through: asLogIndex(through) });
  }

  #truncate(replica: RaftInstance): void {
    const { servedSnapshotIndexOf, transport } = this.#supervisor.options;
    const { raft, appliedIndex } = replica;
    const servedTo = (member: NodeId) => servedSnapshotIndexOf?.(nodeNameOfNodeId(member));
    const due = findLogTruncationIndex(raft, appliedIndex, this.#supervisor.settings, this.#meter, servedTo);
    if (due === undefined) return;
    const through = Math.min(due, raft.log.start.index + truncatedEntriesMax);
    replica.request({ kind: 'truncate_prefix', through: asLogIndex(through) });
    for (const { id } of currentMembershipOf(raft)?.members ?? []) {
      if (id !== this.#supervisor.id)
        transport.send(nodeNameOfNodeId(id), peerMessageRegistry.groupTruncate.kind, encodeLogTruncationIndex(through));
    }
  }

  /** A failure that repeats itself is logged once. */
  #report(what: string, cause?: unknown): void {
    const failure = `${what} ${String(cause ?? '')}`;
    if (failure !== this.#lastFailure) {
      if (cause === undefined) this.#supervisor.options.log.info({}, what);
      else this.#supervisor.options.log.warn({ err: cause }, what);
    }
    this.#lastFailure = failure;
  }
}
