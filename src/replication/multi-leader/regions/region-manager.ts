/**
 * Manages a node's membership in its region of a multi-leader cluster; node.ts creates it, and writes and replication
 * links ask it. The nodes of a region share one Raft log, whose leader takes the writes of all multi-leader databases
 * there. A majority of the region acknowledges a write, and another node leads when the leader fails.
 *
 *     --region seoul     ask the others ─► found a group, or join one ─► one set of replicas for the whole region
 *     another --region   leave with everything that the region had  ─► ask the others …
 *
 * A node without `--region` takes writes by itself, and so does one that hears of no group in its region.
 */

import { limits, type ReplicationTopology } from '../../../core/config/config.ts';
import { usesPullReplication } from '../../../core/config/strategies.ts';
import { failure, TercetError } from '../../../core/errors/errors.ts';
import {
  isNodeBootstrapStage,
  mayStartMultiLeaderPull,
  type RegionJoinState,
} from '../../../core/replication/readiness.ts';
import { readCheckRecord } from '../../../storage/database/check-record.ts';
import type { WritePathFactory } from '../../../storage/database/databases.ts';
import type { DatabaseSettings } from '../../../storage/database/settings.ts';
import type { DatabaseWritePath } from '../../../storage/database/writing/write-path.ts';
import type { NodeAddressBook } from '../../cluster/address-book.ts';
import type { RegionVotersAndLeader } from '../../cluster/copy-progress-tracker.ts';
import type { MemberReleases } from '../../cluster/member-releases.ts';
import { resolvesWithoutTercetError } from '../../cluster/readiness/node-bootstrapper.ts';
import type { ReadinessStageTracker } from '../../cluster/readiness/stage-tracker.ts';
import { buildNodeId } from '../../log/group/node-id.ts';
import { RaftLeaderTracker } from '../../log/leader-tracker.ts';
import { toPublicClusterStatus } from '../../log/public-status.ts';
import { RaftLogSubsystem, type RaftLogSubsystemContext } from '../../log/replicated-log.ts';
import { catalogWriteAckSettings, type RaftCommandProposer } from '../../log/writes/command-proposer.ts';
import { RaftDatabaseWritePath } from '../../log/writes/raft-log-write-path.ts';
import type {
  ClusterMember,
  LeadershipServices,
  RaftGroupStatus,
  RegionServices,
} from '../../services/node-services.ts';
import {
  decideRegionFormation,
  type KnownRegionRaftGroup,
  type RegionStatus,
  regionHasRaftGroup,
  shouldMoveToBetterRegionGroup,
} from '../core/region-formation.ts';
import type { ReplicationPeer } from '../links/replication-peer.ts';
import { FoundingCheck, type FoundingCheckContext } from './founding-check.ts';
import { answerWhichReplicasAreMissing } from './missed-switches.ts';
import {
  type ClusterCatalogAndRaftGroup,
  createRegionAppliedIndexTracker,
  type OpenedRegionRaftGroup,
  openRegionRaftGroup,
} from './region-group.ts';
import { type LocalRegionIdentity, RegionLinkPlanner } from './region-link-planner.ts';
import {
  buildRegionMembershipStoreWrite,
  type RegionMembershipRecord,
  readRegionMembershipRecord,
} from './region-record.ts';
import {
  createRegionFromOwnReplicas,
  detachReplicasFromRegion,
  type RegionReplicasContext,
  regionLogHasUnknownDatabases,
} from './region-replicas.ts';
import { RegionStatusPoller } from './region-status-poller.ts';

/** How long a node waits for others that do not answer, before it founds a group without them. */
const foundingTimeoutMs = 10_000;
const strandedMs = 30_000;
/** How long another group has to be the better one before a member moves there. */
const groupChangeDelayMs = 5_000;
const clusterAppliedMsMax = 5_000;

export interface RegionManagerContext extends RaftLogSubsystemContext, Pick<FoundingCheckContext, 'compareDatabases'> {
  /** See `--region`. */
  readonly name: string | undefined;
  /** See `--topology`. Default: each region copies from all. */
  readonly topology?: ReplicationTopology | undefined;
  readonly clusterUuid: string;
  readonly stage: Pick<ReadinessStageTracker, 'current' | 'onChange'>;
  readonly addresses: NodeAddressBook;
  readonly releases: Pick<MemberReleases, 'runsAtLeast'>;
  /** Changes settings of a database through the cluster's log. */
  readonly changeSettings: (database: string, change: Partial<DatabaseSettings>) => Promise<void>;
  /** Why this node is no member of the cluster any more, and what to do; undefined while it is one. */
  readonly removal: () => string | undefined;
  /** The members of the cluster, as far as this node knows them. */
  readonly members: () => readonly Pick<ClusterMember, 'name' | 'kind'>[];
}

export class RegionManager implements RegionServices {
  readonly leadership: LeadershipServices;
  readonly #context: RegionManagerContext;
  readonly #replicated: RaftLogSubsystem;
  readonly #statusPoller: RegionStatusPoller;
  readonly #foundingCheck: FoundingCheck;
  readonly #listeners = new Set<() => void>();
  readonly #linkPlanner: RegionLinkPlanner;
  #parts: ClusterCatalogAndRaftGroup | undefined;
  #opened: OpenedRegionRaftGroup | undefined;
  #since = 0;
  #place: RegionJoinState = 'alone';
  /** Since when this node has known of a group of its region that is better than its own. */
  #worseSince: number | undefined;
  #haveAllResponded = false;
  #isClosing = false;
  #loggedReason = '';

  constructor(context: RegionManagerContext) {
    this.#context = context;
    const { addresses, clock, inbox, transport } = context;
    this.#replicated = new RaftLogSubsystem('region', context);
    answerWhichReplicasAreMissing(context);
    this.leadership = new RaftLeaderTracker({ ...context, group: () => this.#replicated.group });
    this.#linkPlanner = new RegionLinkPlanner({
      self: context.self,
      topology: context.topology ?? 'all',
      clock,
      log: context.log,
      peers: () => addresses.peers(),
      members: context.members,
      others: () => this.others(),
      isPresent: (node) => this.isPresent(node),
      isWritable: () => context.store.health().kind === 'writable',
    });
    this.#foundingCheck = new FoundingCheck(context, () => this.#statusPoller.wake());
    this.#statusPoller = new RegionStatusPoller({
      inbox,
      transport,
      clock,
      peers: () => addresses.peers(),
      own: () => this.regionStatus(),
      membership: () => this.#opened?.group.committedMembership(),
      onRound: () => this.#reconcile(),
      onDefect: (error) => context.log.error({ err: error }, 'a defect in the work on regions'),
    });
  }

  /**
   * The region whose log carries the content of multi-leader databases here; undefined: this node writes them by itself. The store
   * knows it best: it changes with the replicas, also when a disk refuses a write and makes it durable nevertheless.
   */
  id(): string | undefined {
    const { store } = this.#context;
    // A node that waits for the region's snapshot has its own replicas still.
    return createRegionAppliedIndexTracker(store).index > 0 ? readRegionMembershipRecord(store)?.group : undefined;
  }

  get log(): RaftCommandProposer {
    return this.#replicated.commands;
  }

  /** Every request asks for it, so it is kept from the last change. */
  get place(): RegionJoinState {
    return this.#place;
  }

  /** Whether {@link place} rests on an answer of every node that could change it. */
  knowsJoinState(): boolean {
    return this.#context.name === undefined || this.#place !== 'alone' || this.#haveAllResponded;
  }

  #findPlace(): RegionJoinState {
    const { name, self } = this.#context;
    if (this.id() !== undefined) return 'inside';
    if (name === undefined || !this.#isMember(self)) return 'alone';
    const present = [...this.others()].filter(([node]) => this.isPresent(node) && this.#isMember(node));
    return regionHasRaftGroup(name, new Map(present)) ? 'outside' : 'alone';
  }

  /** Routes the writes of a database whose content the region's log carries; undefined for any other. */
  readonly routeWrites = (
    ...[database, replication, local]: Parameters<WritePathFactory>
  ): DatabaseWritePath | undefined => {
    if (replication.region === undefined) return undefined;
    const { identity, reference } = replication;
    return new RaftDatabaseWritePath({
      database,
      reference,
      local,
      log: this.#replicated.commands,
      ack: () => catalogWriteAckSettings,
      forward: (edits, options) =>
        this.#replicated.forward({ name: database.name, reference, settings: catalogWriteAckSettings, edits }, options),
      region: {
        identity,
        revisionsLimit: () =>
          database.revisionsLimit() === limits.revisionsLimitDefault ? undefined : database.revisionsLimit(),
        mayForgetBranches: () => this.#areAllUpgraded(),
        changeSettings: (change) => this.#context.changeSettings(database.name, change),
      },
    });
  };

  /** A member of an unknown release may run 0.3.0. */
  #areAllUpgraded(): boolean {
    const members = this.#opened?.group.status().members ?? [];
    return members.every(({ name }) => this.#context.releases.runsAtLeast(name, '0.4.0'));
  }

  status(): RaftGroupStatus | undefined {
    return this.#opened && toPublicClusterStatus(this.#opened.group.status());
  }

  regionStatus(): RegionStatus {
    const { name } = this.#context;
    const group = this.#opened?.group;
    const { id, members = [] } = group?.status() ?? {};
    return {
      region: name,
      group: this.#opened?.record.group,
      id,
      members: members.map((member) => member.name),
      leader: group?.statusSummary().leader,
      isEmpty: this.#context.stage.current === 'replaying',
      ...this.#linkPlanner.topologyStatus(this.#own),
    };
  }

  /** What the other nodes of the cluster say; undefined: a node has not answered yet. */
  others(): ReadonlyMap<string, RegionStatus | undefined> {
    return this.#statusPoller.others();
  }

  isPresent(node: string): boolean {
    return this.#statusPoller.isPresent(node);
  }

  silentMs(node: string): number {
    return this.#statusPoller.silentMs(node);
  }

  /** Calls back when this node enters or leaves a region, when another node leads it, and after each poll. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** The nodes from which this one pulls multi-leader databases. There are none while another node leads this region. */
  sources(): { readonly peers: readonly ReplicationPeer[]; readonly into: string | undefined } {
    return { peers: this.isPulling ? this.#linkPlanner.sources(this.#own) : [], into: this.id() };
  }

  get isPulling(): boolean {
    if (!mayStartMultiLeaderPull(this.#context.stage.current, this.#place)) return false;
    return this.id() === undefined || this.#opened?.group.statusSummary().leaderReady === true;
  }

  /** False while this node has the replicas of a region, and knows no leader that would bring it their changes. */
  get isCurrent(): boolean {
    return this.#opened?.group.statusSummary().leader !== undefined || this.id() === undefined;
  }

  topology(): ReturnType<RegionServices['topology']> {
    return { name: this.#context.topology ?? 'all', detour: this.isPulling ? this.#linkPlanner.detour : undefined };
  }

  get #own(): LocalRegionIdentity {
    return { name: this.#context.name, group: this.id() };
  }

  wantLink(node: string): void {
    this.#linkPlanner.want(node);
  }

  /** Also true while this node does not know the members. */
  #isMember(node: string): boolean {
    const members = this.#context.members();
    return members.length === 0 || members.some(({ name }) => name === node);
  }

  /** Whether a forced leader of the cluster went on without the node, and expects it back. The node keeps its place in its region. */
  #isLeftBehind(node: string): boolean {
    return this.#clusterParts.group.status().leftBehind?.some(({ name }) => name === node) === true;
  }

  /** Whether an operator has removed the node, or has gone on without it and it does not answer. */
  #isGivenUp(node: string): boolean {
    return !this.#isMember(node) && !(this.#isLeftBehind(node) && this.isPresent(node));
  }

  get isAlone(): boolean {
    return (this.#opened?.memberNames().length ?? 0) < 2;
  }

  regionOf(node: string): string | undefined {
    return node === this.#context.self ? this.#context.name : this.others().get(node)?.region;
  }

  /** Waits until this node has what its region has. Returns the region if that cannot be confirmed. */
  async catchUp(): Promise<readonly string[]> {
    if (this.id() === undefined) return [];
    try {
      await this.leadership.readBarrier();
      return [];
    } catch (cause) {
      if (!(cause instanceof TercetError)) throw cause;
      return [`the region ${this.#context.name}`];
    }
  }

  /** Fetches a database of the region anew from another member. @throws TercetError */
  refetch(name: string, from: string): Promise<void> {
    return this.#replicated.refetch(name, from);
  }

  /** The name of the link through which this node has the changes of another one. */
  sourceOf(node: string): string {
    const { group, region } = this.others().get(node) ?? {};
    return group === undefined || region === undefined ? node : region;
  }

  ofNode(): RegionVotersAndLeader | undefined {
    const group = this.id();
    if (group === undefined) return undefined;
    const members = this.#opened?.group.status().members ?? [];
    const voters = members.filter(({ kind }) => kind === 'voter');
    const others = this.others();
    // A link tells of a stopped process sooner than the next poll.
    const isResponding = (name: string) =>
      this.isPresent(name) && this.#context.transport.linkState(name).kind === 'up';
    return {
      group,
      voters: voters.map(({ name }) => name),
      answering: voters.flatMap(({ id, name }) => (isResponding(name) && others.get(name)?.id === id ? [name] : [])),
      leader: this.regionStatus().leader,
    };
  }

  async open(parts: ClusterCatalogAndRaftGroup): Promise<void> {
    this.#parts = parts;
    this.#since = this.#context.clock.monotonic();
    await this.#resumeFromRecord();
    this.#changed();
    this.#context.stage.onChange(() => this.#changed());
  }

  /** Goes on where a crash, or a disk that refused a write, ended an earlier step. */
  async #resumeFromRecord(): Promise<void> {
    const { clusterUuid, name, store } = this.#context;
    const record = readRegionMembershipRecord(store);
    if (record === undefined) return;
    const isSame = record.name === name && record.cluster === clusterUuid;
    if (isSame && this.#context.transport.takesPeers) await this.#enter(record);
    else await this.#leave();
  }

  start(): void {
    if (this.#context.transport.takesPeers) this.#statusPoller.wake();
  }

  handOver(): Promise<void> {
    return this.#replicated.handOver();
  }

  async close(): Promise<void> {
    this.#isClosing = true;
    await Promise.all([this.#statusPoller.close(), this.#foundingCheck.close()]);
    this.#opened?.stopListening();
    await this.#replicated.close();
  }

  get #clusterParts(): ClusterCatalogAndRaftGroup {
    if (this.#parts === undefined) throw failure('service_unavailable', 'The node is starting.');
    return this.#parts;
  }

  /** Whether the node waits in vain to be taken into the group: its members left it, or may be gone. */
  #isStranded({ group, record, since }: OpenedRegionRaftGroup): boolean {
    const { awaitsAdmission, founded } = group.status();
    const others = this.others();
    // Two emptied members both name the group while they wait, and neither can take the other one in.
    const isInGroup = (status: RegionStatus | undefined) => status?.group === record.group && status.members.length > 0;
    const haveLeft = record.through.every(
      (name) =>
        name === this.#context.self || this.#isGivenUp(name) || (this.isPresent(name) && !isInGroup(others.get(name))),
    );
    if (awaitsAdmission && haveLeft) return true;
    return !founded && this.#context.clock.monotonic() - since >= strandedMs;
  }

  /** Takes the next step towards one group for the whole region. */
  async #reconcile(): Promise<void> {
    const { clock, databases, members, name: region, self, store } = this.#context;
    const isMember = members().some(({ kind, name }) => name === self && kind !== 'witness');
    const others = this.others();
    if (this.#opened === undefined && !this.#isClosing) {
      await this.#resumeFromRecord();
      const isLeaving = this.#opened === undefined && readRegionMembershipRecord(store) !== undefined;
      if (isLeaving) return;
    }
    if (region !== undefined && isMember && !this.#isClosing) {
      if (this.#opened === undefined) {
        const hasWaitTimedOut = clock.monotonic() - this.#since >= foundingTimeoutMs;
        const decision = decideRegionFormation({
          self,
          region,
          // The last answer of a removed node may name a group that has ended.
          others: new Map([...others].filter(([name]) => this.isPresent(name) || this.#isMember(name))),
          hasWaitTimedOut,
          isBootstrapping: isNodeBootstrapStage(this.#context.stage.current),
          hasOddCopies: readCheckRecord(databases).differing.some(({ database }) =>
            usesPullReplication(databases.replication(database)),
          ),
        });
        if (decision.kind !== 'found') this.#foundingCheck.forget();
        if (decision.kind === 'found') await this.#foundIfEqual(region);
        else if (decision.kind === 'join') await this.#join(region, decision);
        else this.#logWaitReason(decision.reason);
      } else if (
        // A node that is in the region still enters its group anew.
        this.#opened.group.statusSummary().removal !== undefined ||
        this.#shouldLeaveForBetterGroup(region, others) ||
        this.#isStranded(this.#opened) ||
        this.#hasLostMajority(this.#opened)
      )
        await this.#leave();
      else await this.#removeDepartedMembers();
    }
    this.#changed();
  }

  #shouldLeaveForBetterGroup(region: string, others: ReadonlyMap<string, RegionStatus | undefined>): boolean {
    const { clock } = this.#context;
    const { group, members } = this.regionStatus();
    const present = new Map([...others].filter(([name]) => this.isPresent(name)));
    const isWorse = group !== undefined && shouldMoveToBetterRegionGroup({ region, group, members }, present);
    this.#worseSince = isWorse ? (this.#worseSince ?? clock.monotonic()) : undefined;
    // The members of both groups may have heard of each other at different times.
    const waitMs = members.length > 1 ? groupChangeDelayMs : 0;
    return this.#worseSince !== undefined && clock.monotonic() - this.#worseSince >= waitMs;
  }

  async #foundIfEqual(region: string): Promise<void> {
    if (!this.#foundingCheck.areReplicasEqual()) return this.#logWaitReason('the replicas have to be found equal');
    this.#foundingCheck.forget();
    const { clusterUuid: cluster, log, random, self, store } = this.#context;
    const member = random.hex(16);
    const group = buildNodeId(self, member);
    const record: RegionMembershipRecord = { cluster, name: region, group, member, through: [] };
    await createRegionFromOwnReplicas(this.#replicasContext, {
      record,
      applied: createRegionAppliedIndexTracker(store),
    });
    log.info({ region, group: record.group }, 'founded the group of its region');
    await this.#enter(record);
  }

  async #join(region: string, { group, members: through }: KnownRegionRaftGroup): Promise<void> {
    const { clusterUuid: cluster, log, random, store } = this.#context;
    const record: RegionMembershipRecord = { cluster, name: region, group, member: random.hex(16), through };
    await store.commit([buildRegionMembershipStoreWrite(record)]);
    log.info({ region, group }, 'joins the group of its region');
    await this.#enter(record);
  }

  async #leave(): Promise<void> {
    const { log, random } = this.#context;
    const region = this.#opened?.record.name;
    this.#opened?.stopListening();
    await this.#replicated.leave();
    this.#opened = undefined;
    if (!(await this.#canApplyLogTail())) return;
    await detachReplicasFromRegion(this.#replicasContext, random);
    log.info({ region }, 'left the group of a region, with all that it had');
    this.#changed();
  }

  /**
   * Whether every database that exists is here for the writes that this node has in the region's log only. After a crash, the
   * cluster's log may have to bring some of them first, and for that the node needs the others.
   */
  async #canApplyLogTail(): Promise<boolean> {
    if (!this.#context.transport.takesPeers || !(await regionLogHasUnknownDatabases(this.#replicasContext)))
      return true;
    if (await resolvesWithoutTercetError(this.#clusterParts.group.readBarrier())) return true;
    this.#logWaitReason('the node has writes of its former region to databases that the cluster has to name first');
    return false;
  }

  /** Members that are in another region now, or not in the cluster any more. */
  #departedMembers({ group, record }: OpenedRegionRaftGroup): readonly string[] {
    const others = this.others();
    return group.status().members.flatMap(({ name }) => {
      if (name === this.#context.self) return [];
      const status = this.isPresent(name) ? others.get(name) : undefined;
      const isElsewhere =
        status !== undefined && (status.region !== record.name || (status.group ?? record.group) !== record.group);
      const isRemoved = !this.#isMember(name) && !this.#isLeftBehind(name);
      return isElsewhere || isRemoved ? [name] : [];
    });
  }

  /**
   * Whether so many members have gone elsewhere, or come back with an empty disk, that the others cannot even remove them from the
   * group.
   */
  #hasLostMajority(opened: OpenedRegionRaftGroup): boolean {
    const { group, record } = opened;
    if (group.statusSummary().leader !== undefined) return false;
    // This node may have been away, and know old members only.
    const isLed = [...this.others()].some(
      ([name, status]) => this.isPresent(name) && status?.group === record.group && status.leader !== undefined,
    );
    const voters = group.status().members.filter(({ kind }) => kind === 'voter');
    const departed = this.#departedMembers(opened);
    const isWiped = ({ id, name }: (typeof voters)[number]) => {
      const present = this.isPresent(name) ? this.others().get(name)?.id : undefined;
      return present !== undefined && present !== id;
    };
    const left = voters.filter(
      (voter) => !departed.includes(voter.name) && !this.#isGivenUp(voter.name) && !isWiped(voter),
    );
    return !isLed && voters.length > 0 && left.length * 2 <= voters.length;
  }

  async #removeDepartedMembers(): Promise<void> {
    const { log, name: region } = this.#context;
    if (this.#opened?.group.statusSummary().leaderReady !== true) return;
    for (const name of this.#departedMembers(this.#opened)) {
      const outcome = await this.#opened.group.removeMember(name);
      log.info({ region, node: name, outcome }, 'removes a node from the group of its region');
    }
  }

  get #replicasContext(): RegionReplicasContext {
    const { databases, store } = this.#context;
    return { store, databases, catalog: this.#clusterParts.catalog };
  }

  async #enter(record: RegionMembershipRecord): Promise<void> {
    const isExpected = (node: string) => this.others().get(node)?.region === record.name;
    this.#opened = await openRegionRaftGroup(this.#context, this.#clusterParts, record, {
      isExpected,
      contacts: () =>
        [...this.others()].flatMap(([node, status]) =>
          this.isPresent(node) && status?.group === record.group ? [node] : [],
        ),
      arriving: () =>
        [...this.others().keys()].filter((node) => isExpected(node) && this.isPresent(node) && this.#isMember(node)),
      fetchMembership: async (node) => this.#statusPoller.membershipAt(node),
      clusterApplied: (index) => this.#clusterApplied(index),
      replicated: this.#replicated,
      onChange: () => this.#changed(),
    });
    this.#changed();
  }

  /** Resolves once the cluster's log is applied here through this index, or the node closes. */
  async #clusterApplied(index: number): Promise<void> {
    while (!this.#isClosing) {
      if (await resolvesWithoutTercetError(this.#clusterParts.group.appliedThrough(index, clusterAppliedMsMax))) return;
      this.#logWaitReason(`waits for the cluster's log, which has a database that the region writes to`);
    }
    throw failure('service_unavailable', 'The node is closing.');
  }

  /** A reason that stays the same is logged once. */
  #logWaitReason(reason: string): void {
    if (reason !== this.#loggedReason) this.#context.log.info({ reason }, 'the region is not complete yet');
    this.#loggedReason = reason;
  }

  #changed(): void {
    this.#place = this.#findPlace();
    this.#haveAllResponded = ![...this.others().values()].includes(undefined);
    for (const listener of [...this.#listeners]) listener();
  }
}
