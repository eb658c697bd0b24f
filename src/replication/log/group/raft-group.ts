/**
 * The interface through which a node uses a Raft group: one log of entries in one order, on the disks of all its members.
 * RaftLogSubsystem opens one group for the cluster, and one for the node's region.
 *
 *   const group = await openRaftGroup({ store, diskUuid, self: 'n1', peers: ['n2', 'n3'], transport, stateMachine, … });
 *   const result = await group.propose(bytes, ack);           // on the leader; elsewhere 'rejected', with its name
 *   const { index } = await group.readBarrier();              // on any member: what is applied here is not stale
 *
 * The state machine knows the meaning of the entries, and the core (src/replication/log/group/raft/raft.ts) keeps them safe. This file
 * declares what the group promises to its callers and its state machine. replica.ts runs the core over the node's store,
 * founding.ts founds a group, and joining.ts takes in a node with a new disk. A node that was away longer than the log reaches
 * catches up by log/state-transfer/snapshot-fetcher.ts.
 *
 * 1. Every promise that was given out is completed once, also when the disk fails or the group is closed.
 * 2. `rejected` means that the entry is in no log and never will be. Every less certain outcome is `unknown`.
 * 3. A listener hears of a change after `status` shows it.
 */

import type { NodeId } from '../../../core/replication/replication-core.ts';
import type { Logger } from '../../../core/runtime/logger.ts';
import type { Clock, RandomSource } from '../../../core/runtime/ports.ts';
import type { KeyValueStore, StoreOperation } from '../../../storage/store/store.ts';
import { peerMessageRegistry } from '../../peers/messages.ts';
import type { PeerTransport } from '../../peers/peer-transport.ts';
import { RaftGroupAdministration } from './administration.ts';
import { decodeRaftEnvelope } from './envelope-codec.ts';
import { RaftGroupBackgroundTask } from './maintenance.ts';
import type { AckPolicyWithTimeout, ProposalAckOutcome, ProposalAckReceipt } from './raft/ack-policy.ts';
import type { ProposalRejectionReason, RaftRoleName, SnapshotDeltaOrFull } from './raft/events.ts';
import { snapshotMetadataAtIndex } from './raft/log-changes.ts';
import {
  asLogIndex,
  type LeaderEpoch,
  type LogIndex,
  type LogPosition,
  type RaftMemberKind,
  type RaftSnapshotMetadata,
  type RaftTerm,
} from './raft/log-entry.ts';
import type { CommittedMembership, MemberRemovalNotice } from './removal.ts';
import type { FetchedSnapshot, LogPersistObserver } from './replica.ts';
import { RaftInstanceSupervisor } from './replica-supervisor.ts';
import { RaftGroupRpcEndpoint } from './rpc-endpoint.ts';
import { type RaftGroupSettings, raftGroupDefaults } from './settings.ts';
import type { SplitClusterWarning } from './split-cluster.ts';
import type { RaftStateMachine, UnappliableLogEntryError } from './state-machine.ts';
import type { RaftStatusSummary } from './status.ts';
import { decodeLogTruncationIndex } from './truncation.ts';

export interface CommittedLogEntry extends LogPosition {
  readonly data: Uint8Array;
}

export type RaftProposalResult =
  | {
      readonly kind: 'acknowledged';
      readonly outcome: Exclude<ProposalAckOutcome, 'unknown'>;
      readonly receipt: ProposalAckReceipt;
      readonly index: LogIndex;
      readonly term: RaftTerm;
    }
  /** The proposal definitely did not happen. `leader`: the name of the node to ask, if known. */
  | {
      readonly kind: 'rejected';
      readonly reason: ProposalRejectionReason | 'no_group';
      readonly leader: string | undefined;
    }
  /** Leadership, or this node's disk, was lost. The entry may be committed, or come back as a recovered one. */
  | { readonly kind: 'unknown' };

export interface RaftMemberStatus {
  /** Name and disk, as `n1#0a1b2c3d`. */
  readonly id: string;
  readonly name: string;
  readonly kind: RaftMemberKind;
  /** The address that the group has for the member. */
  readonly url?: string | undefined;
  /** Only the leader knows this and the properties below. */
  readonly match?: number;
  readonly lagEntries?: number;
  /** For how many milliseconds the member has lacked entries; 0 if it has all. */
  readonly lagMs?: number;
  readonly lastHeardMs?: number;
  /** The member was heard so lately that it counts as present. */
  readonly isInTouch?: boolean;
}

export interface RaftNodeStatus {
  readonly self: string;
  /** Name and disk of this node. */
  readonly id: string;
  readonly role: RaftRoleName;
  readonly term: number;
  readonly leader: string | undefined;
  readonly commit: number;
  readonly applied: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** The leaders of the log and their terms, oldest first. */
  readonly epochs: readonly LeaderEpoch[];
  /** Empty if this node was not taken into a group yet. */
  readonly members: readonly RaftMemberStatus[];
  /** The members have been the same since this index, and maybe for longer: the index rises when the log is cut. */
  readonly membersSince?: number | undefined;
  /** Former members whose nodes are expected back, after a forced membership or a lost disk; undefined: there are none. */
  readonly leftBehind?: readonly Pick<RaftMemberStatus, 'id' | 'name' | 'url'>[] | undefined;
  /** This node leads, and has applied everything that earlier leaders committed. */
  readonly leaderReady: boolean;
  /** This node knows its group, or waits to be taken into the one that is there. */
  readonly founded: boolean;
  /** This node has no part in a group and may not found one: another node has to take it in. */
  readonly awaitsAdmission: boolean;
  /** A majority went on without this node. */
  readonly fencedOut: boolean;
  /** Another member says that this node was removed; see removal.ts. */
  readonly removal?: MemberRemovalNotice | undefined;
  /** Peers that belong to another group; see split-cluster.ts. Listeners are not told of it. */
  readonly split?: SplitClusterWarning | undefined;
  /** The term in which a membership was last forced; 0: never. Undefined: not known here. */
  readonly lineage?: number;
  /** The disk of this node lost writes that it had confirmed, and the node was not taken in again yet. */
  readonly isForgetful?: boolean;
  /** This member needs a snapshot, or has yet to come near its leader's log: see catch-up-tracker.ts. */
  readonly isCatchingUp?: boolean;
  /** The store does not take writes: the replica has stopped until it does. */
  readonly stopped: boolean;
}

export interface ConfirmedReadIndex {
  readonly index: number;
  readonly by: 'quorum' | 'lease';
}

export interface RaftGroup extends Pick<RaftGroupAdministration, keyof RaftGroupAdministration> {
  status(): RaftNodeStatus;
  /** Replaces the disk's uuid in the id of this member after the disk lost writes; undefined: it lost none. */
  renewedDisk(): string | undefined;
  /** The part of {@link status} that every request needs, without the cost of the rest. */
  statusSummary(): RaftStatusSummary;
  propose(data: Uint8Array, ack: AckPolicyWithTimeout): Promise<RaftProposalResult>;
  /**
   * Resolves once everything that was acknowledged before the call is applied here. Works on any node.
   * @throws TercetError `service_unavailable` when no leader could confirm it in time, `removed_from_cluster`
   */
  readBarrier(): Promise<ConfirmedReadIndex>;
  /** @throws TercetError service_unavailable when `index` is not applied here within `timeoutMs` */
  appliedThrough(index: number, timeoutMs: number): Promise<void>;
  /**
   * Calls back once the entry is applied here, or once this node does not lead. In that case the next leader commits or discards
   * the entry before it checks anything. The call does not make applying faster.
   */
  whenAppliedOrDeposed(index: number, callback: () => void): void;
  /** Makes the group apply entries as soon as it can, until the returned function is called. */
  expedite(): () => void;
  /**
   * How old the data here may be, in milliseconds: everything that was acknowledged earlier is applied. Undefined: unknown. After
   * each call the group goes on confirming in the background for a while, which keeps the value small.
   */
  stalenessMs(): number | undefined;
  /** Calls `listener` after a change of role, leader, term, members or readiness, until the returned function is called. */
  onChange(listener: (status: RaftNodeStatus) => void): () => void;
  /** The members of the group, for a node that may have been removed; undefined: this node is no member itself. */
  committedMembership(): CommittedMembership | undefined;
  /** The metadata for a snapshot of the entries through `index`; undefined: it is not known here. */
  snapshotMetadataAt(index: number): RaftSnapshotMetadata | undefined;
  installSnapshot(snapshot: FetchedSnapshot, operations: readonly StoreOperation[]): Promise<(() => void) | undefined>;
  /** Call this when the machine of that node says that no process listens there any more. */
  peerGone(name: string): void;
  /** For the transport's `onMessage`. @throws MalformedMessageError */
  receive(from: string, kind: number, bytes: Uint8Array): void;
  /** For the transport's `onRequest`; undefined for a kind that another part answers. */
  serve(from: string, kind: number, bytes: Uint8Array): Promise<Uint8Array> | undefined;
  /** Hands leadership over within a few seconds, if this node leads and another one could. */
  handOver(): Promise<void>;
  /** Hands leadership over first, within a few seconds. The store may be closed afterwards. */
  close(): Promise<void>;
}

/** A snapshot that this node needs, because the log of the group no longer reaches back to it. */
export interface SnapshotFetchRequest {
  /** The name of a node that has the data. */
  readonly from: string;
  /** The snapshot must include at least this index. */
  readonly atLeast: number;
  /** `whole`: the state that is applied here is not the group's. */
  readonly scope: SnapshotDeltaOrFull;
  /** References of databases that the disk damaged. They come in full, although the log reaches back to this node. */
  readonly damaged?: readonly number[];
  /** For a caller that repeats the request by itself. */
  readonly attemptsMax?: number;
}

export interface RaftGroupOptions {
  /** The number of the group on this node: see group-router.ts. Default: the cluster's. */
  readonly number?: number;
  readonly store: KeyValueStore;
  readonly watchPersist?: LogPersistObserver;
  /** In hex. The uuid is made with the disk, so a wiped disk has another one. */
  readonly diskUuid: string;
  /** This node's name. */
  readonly self: string;
  /** The names of all other nodes that belong to the group from the start. */
  readonly peers: readonly string[];
  /** The address of a node, this one included, as far as this node was told. The membership carries it. Default: none. */
  readonly urlOf?: (name: string) => string | undefined;
  /** Whether the node may found a group. Otherwise it waits until its peers take it into theirs. Default: yes. */
  readonly mayFound?: boolean;
  /**
   * The founder's state machine has a state that no entry of the log made. Other members then fetch it. Only for a group that one
   * node founds. Default: no.
   */
  readonly hasState?: boolean;
  /** The nodes that this one can reach at the moment. It may have learned of some after its start. */
  readonly contacts?: () => readonly string[];
  /** Called while no leader is heard, with the members that peers report, if those are newer than the own log. One may lead. */
  readonly onNewerMembers?: (names: readonly string[]) => void;
  /** Whether every learner is on its way to a vote, because no operator promotes the members of this group. Default: no. */
  readonly promotesAll?: boolean;
  /** Whether the group takes in this node when it asks. Default: the peers, unless this node may not found a group. */
  readonly isExpected?: (name: string) => boolean;
  /** The nodes for which a second voter waits (joining.ts). Default: the peers, and members that are expected back. */
  readonly arriving?: () => readonly string[];
  /** Its handlers call {@link RaftGroup.receive} and {@link RaftGroup.serve}. */
  readonly transport: Pick<PeerTransport, 'send' | 'request' | 'reportMalformed'>;
  /** Asks another node for its {@link RaftGroup.committedMembership}, even without a stream to that node. Never rejects. */
  readonly fetchMembership: (peer: string) => Promise<CommittedMembership | undefined>;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly log: Logger;
  readonly stateMachine: RaftStateMachine;
  /**
   * Takes entries of one epoch that left this node's log without being committed; some may have been acknowledged (async).
   * Resolves once the leader has them, after which this node forgets them. Until then it is called again, also after a restart.
   */
  readonly onRecovered: (entries: readonly CommittedLogEntry[], epoch: RaftTerm) => Promise<void>;
  /** Called again and again until {@link RaftGroup.installSnapshot}. */
  readonly onSnapshotNeeded: (need: SnapshotFetchRequest) => void;
  /**
   * Called when entries cannot be applied. Resolves with whether a snapshot has been installed that includes the index `through`.
   * Default: none is.
   */
  readonly replaceState?: (cause: UnappliableLogEntryError, through: number) => Promise<boolean>;
  /** The last index of the snapshot that a peer fetches from this node, or has just fetched; undefined: there is none. */
  readonly servedSnapshotIndexOf?: (peer: string) => number | undefined;
  readonly onDefect: (error: unknown) => void;
  readonly settings?: Partial<RaftGroupSettings>;
}

/** Opens the group that the store holds. Founding or joining one goes on in the background. */
export async function openRaftGroup(options: RaftGroupOptions): Promise<RaftGroup> {
  const supervisor = new RaftInstanceSupervisor(options, { ...raftGroupDefaults, ...options.settings });
  await supervisor.open();
  const group = new LocalRaftGroup(supervisor, new RaftGroupRpcEndpoint(supervisor));
  await group.start();
  return group;
}

class LocalRaftGroup extends RaftGroupAdministration implements RaftGroup {
  readonly #supervisor: RaftInstanceSupervisor;
  readonly #rpc: RaftGroupRpcEndpoint;
  readonly #maintenance: RaftGroupBackgroundTask;
  /** The peers whose process has ended, and that have not been heard since. */
  readonly #gone = new Set<string>();
  #onGone: (() => void) | undefined;
  #closing: Promise<void> | undefined;

  constructor(supervisor: RaftInstanceSupervisor, rpc: RaftGroupRpcEndpoint) {
    super(supervisor, rpc);
    this.#supervisor = supervisor;
    this.#rpc = rpc;
    this.#maintenance = new RaftGroupBackgroundTask(supervisor, this.#rpc);
  }

  /** A node without peers needs no other node's answer: it founds its group and leads it at once. */
  async start(): Promise<void> {
    this.#maintenance.wake();
    if (this.#supervisor.options.peers.length > 0) return;
    await this.#maintenance.idle();
    const { members } = this.status();
    if (members.length !== 1 || this.#supervisor.settings.raft.leaderChoice !== 'elected') return;
    if ((await this.#supervisor.requests.promote()) !== 'elected') return;
    await this.#supervisor.until(({ leaderReady }) => leaderReady, this.#supervisor.settings.handOverMsMax);
  }

  status(): RaftNodeStatus {
    const { split } = this.#maintenance;
    const status = this.#supervisor.status();
    return split === undefined ? status : { ...status, split };
  }

  statusSummary(): RaftStatusSummary {
    return this.#supervisor.statusSummary();
  }

  renewedDisk(): string | undefined {
    return this.#supervisor.record?.disk;
  }

  propose(data: Uint8Array, ack: AckPolicyWithTimeout): Promise<RaftProposalResult> {
    return this.#supervisor.requests.propose(data, ack);
  }

  readBarrier(): Promise<ConfirmedReadIndex> {
    return this.#supervisor.reads.barrier();
  }

  appliedThrough(index: number, timeoutMs: number): Promise<void> {
    return this.#supervisor.reads.appliedThrough(index, timeoutMs);
  }

  whenAppliedOrDeposed(index: number, callback: () => void): void {
    if (this.#supervisor.statusSummary().leaderReady) this.#supervisor.reads.whenAppliedOrDeposed(index, callback);
    else callback();
  }

  expedite(): () => void {
    return this.#supervisor.reads.expedite();
  }

  stalenessMs(): number | undefined {
    return this.#supervisor.reads.stalenessMs();
  }

  committedMembership(): CommittedMembership | undefined {
    return this.#supervisor.committedMembership();
  }

  onChange(listener: (status: RaftNodeStatus) => void): () => void {
    return this.#supervisor.onChange(listener);
  }

  snapshotMetadataAt(index: number): RaftSnapshotMetadata | undefined {
    const raft = this.#supervisor.replica?.raft;
    const isKnown = raft !== undefined && index >= raft.log.start.index && index <= raft.commit;
    return isKnown ? snapshotMetadataAtIndex(raft, asLogIndex(index)) : undefined;
  }

  async installSnapshot(
    ...snapshot: Parameters<RaftGroup['installSnapshot']>
  ): ReturnType<RaftGroup['installSnapshot']> {
    return this.#supervisor.replica?.installSnapshot(...snapshot);
  }

  receive(from: string, kind: number, bytes: Uint8Array): void {
    const { id, options, replica } = this.#supervisor;
    this.#gone.delete(from);
    if (kind === peerMessageRegistry.raftMessage.kind) {
      const envelope = decodeRaftEnvelope(copyIfShared(bytes), { fromName: from, toName: options.self });
      if (envelope.to === id) replica?.receive(envelope.from, envelope.message);
    } else if (kind === peerMessageRegistry.groupTruncate.kind) {
      const through = Math.min(decodeLogTruncationIndex(bytes), replica?.appliedIndex ?? 0);
      if (this.statusSummary().leader === from)
        replica?.request({ kind: 'truncate_prefix', through: asLogIndex(through) });
    }
  }

  peerGone(name: string): void {
    this.#gone.add(name);
    this.#onGone?.();
    const member = this.status().members.find((each) => each.name === name);
    if (member !== undefined) this.#supervisor.replica?.request({ kind: 'gone', node: member.id as NodeId });
  }

  serve(from: string, kind: number, bytes: Uint8Array): Promise<Uint8Array> | undefined {
    return kind === peerMessageRegistry.raftGroupRpc.kind ? this.#rpc.serve(from, bytes) : undefined;
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /** Asks again if the first successor is busy, or gone. Without a successor the others would first have to miss this leader. */
  async handOver(): Promise<void> {
    const { requests, options, settings } = this.#supervisor;
    const { members, self } = this.status();
    const hasSuccessor = () =>
      members.some(({ name, kind }) => kind === 'voter' && name !== self && !this.#gone.has(name));
    // If leaders are appointed, no other node becomes one because this node restarts.
    if (settings.raft.leaderChoice !== 'elected' || !hasSuccessor()) return;
    const isAlone = new Promise<void>((resolve) => {
      this.#onGone = () => {
        if (!hasSuccessor()) resolve();
      };
    });
    const deadline = options.clock.monotonic() + settings.handOverMsMax;
    const isOver = this.#supervisor.until(({ role }) => role !== 'leader', settings.handOverMsMax);
    for (let isAgain = false; options.clock.monotonic() < deadline; isAgain = true) {
      // Writes were refused during the last attempt. In this short pause, writes that wait for a leader find one.
      const hasLeft = isAgain && (await this.#supervisor.until(({ role }) => role !== 'leader', settings.retryMs));
      if (hasLeft || this.status().role !== 'leader') return;
      const outcome = await Promise.race([requests.transfer(undefined), isOver, isAlone]);
      if (outcome !== 'timed_out') return;
    }
  }

  async #close(): Promise<void> {
    // A round that is under way goes on until its next answer, and ignores it.
    void this.#maintenance.close();
    await this.handOver();
    await this.#supervisor.stop();
  }
}

/** The log keeps entries for a long time. A short message is copied, since its bytes are part of a larger buffer. */
function copyIfShared(bytes: Uint8Array): Uint8Array {
  return bytes.byteLength === bytes.buffer.byteLength ? bytes : new Uint8Array(bytes);
}
