/**
 * A node's part in its region. The nodes of a region share one log, whose leader takes the writes of all multi-leader databases
 * there. A majority of the region acknowledges a write, and another node leads when the leader fails.
 *
 *     --region seoul     ask the others ─► found a group, or join one ─► one set of replicas for the whole region
 *     another --region   leave with everything that the region had  ─► ask the others …
 *
 * A node without `--region` takes writes by itself, and so does one that hears of no group in its region.
 */

import type { Addresses } from '../../cluster/addresses.ts';
import type { RegionOfNode } from '../../cluster/copy-progress.ts';
import { succeeds } from '../../cluster/wholeness/filling.ts';
import type { NodeStage } from '../../cluster/wholeness/stage.ts';
import type { Topology } from '../../config/config.ts';
import { limits } from '../../config/config.ts';
import type { RouteWrites } from '../../database/databases.ts';
import type { DatabaseSettings } from '../../database/settings.ts';
import type { Writes } from '../../database/writing/writes.ts';
import { failure, TercetError } from '../../errors/errors.ts';
import { regionGroup } from '../../log/group/kinds.ts';
import { nodeIdOf } from '../../log/group/node-id.ts';
import { Leadership } from '../../log/leadership.ts';
import { type LogContext, ReplicatedLog } from '../../log/replicated-log.ts';
import { shownStatus } from '../../log/shown-status.ts';
import type { CommandLog } from '../../log/writes/command-log.ts';
import { catalogAck } from '../../log/writes/command-log.ts';
import { LoggedWrites } from '../../log/writes/logged-writes.ts';
import { isFilling, mayPull, type RegionPlace } from '../../replication/wholeness.ts';
import type { ClusterMember, ClusterStatus, LeaderServices, RegionServices } from '../../services/services.ts';
import { decideRegion, givesWay, hasGroup, type KnownGroup, type RegionStanding } from '../core/regions.ts';
import type { LinkedPeer } from '../links/linked-peer.ts';
import { appliedLog, type ClusterParts, type Membership, openMembership } from './membership.ts';
import { tellWhatLacks } from './missed-switches.ts';
import { type OwnRegion, RegionLinks } from './region-links.ts';
import { type RegionRecord, readRegion, regionOperation } from './region-record.ts';
import { foundRegion, lacksDatabases, leaveRegion, type ReplicasContext } from './region-replicas.ts';
import { Standings } from './standings.ts';

/** How long a node waits for others that do not answer, before it founds a group without them. */
const patienceMs = 10_000;
const strandedMs = 30_000;
/** How long another group has to be the better one before a member moves there. */
const worseMs = 5_000;
const clusterAppliedMsMax = 5_000;

export interface RegionContext extends LogContext {
  /** See `--region`. */
  readonly name: string | undefined;
  /** See `--topology`. Default: each region copies from all. */
  readonly topology?: Topology | undefined;
  readonly clusterUuid: string;
  readonly stage: Pick<NodeStage, 'now' | 'onChange'>;
  readonly addresses: Addresses;
  /** Changes settings of a database through the cluster's log. */
  readonly changeSettings: (database: string, change: Partial<DatabaseSettings>) => Promise<void>;
  /** Why this node is no member of the cluster any more, and what to do; undefined while it is one. */
  readonly removal: () => string | undefined;
  /** The members of the cluster, as far as this node knows them. */
  readonly members: () => readonly Pick<ClusterMember, 'name' | 'kind'>[];
}

export class Region implements RegionServices {
  readonly leadership: LeaderServices;
  readonly #context: RegionContext;
  readonly #replicated: ReplicatedLog;
  readonly #standings: Standings;
  readonly #listeners = new Set<() => void>();
  readonly #links: RegionLinks;
  #parts: ClusterParts | undefined;
  #membership: Membership | undefined;
  #since = 0;
  #place: RegionPlace = 'alone';
  /** Since when this node has known of a group of its region that is better than its own. */
  #worseSince: number | undefined;
  #hasHeardAll = false;
  #isClosing = false;
  #toldReason = '';

  constructor(context: RegionContext) {
    this.#context = context;
    const { addresses, clock, inbox, transport } = context;
    this.#replicated = new ReplicatedLog('region', context);
    tellWhatLacks(context);
    this.leadership = new Leadership({ ...context, group: () => this.#replicated.group });
    this.#links = new RegionLinks({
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
    this.#standings = new Standings({
      inbox,
      transport,
      clock,
      peers: () => addresses.peers(),
      own: () => this.standing(),
      membership: () => this.#membership?.group.committedMembership(),
      onRound: () => this.#tend(),
      onDefect: (error) => context.log.error({ err: error }, 'a defect in the work on regions'),
    });
  }

  /**
   * The region whose log carries the content of multi-leader databases here; undefined: this node writes them by itself. The store
   * knows it best: it changes with the replicas, also when a disk refuses a write and makes it durable nevertheless.
   */
  id(): string | undefined {
    const { store } = this.#context;
    // A node that waits for the region's state has its own replicas still.
    return appliedLog(store).index > 0 ? readRegion(store)?.group : undefined;
  }

  get log(): CommandLog {
    return this.#replicated.commands;
  }

  /** Every request asks for it, so it is kept from the last change. */
  get place(): RegionPlace {
    return this.#place;
  }

  /** Whether {@link place} rests on an answer of every node that could change it. */
  knowsPlace(): boolean {
    return this.#context.name === undefined || this.#place !== 'alone' || this.#hasHeardAll;
  }

  #findPlace(): RegionPlace {
    const { name, self } = this.#context;
    if (this.id() !== undefined) return 'inside';
    if (name === undefined || !this.#isMember(self)) return 'alone';
    const present = [...this.others()].filter(([node]) => this.isPresent(node) && this.#isMember(node));
    return hasGroup(name, new Map(present)) ? 'outside' : 'alone';
  }

  /** Routes the writes of a database whose content the region's log carries; undefined for any other. */
  readonly routeWrites = (...[database, replication, local]: Parameters<RouteWrites>): Writes | undefined => {
    if (replication.region === undefined) return undefined;
    const { identity, reference } = replication;
    return new LoggedWrites({
      database,
      reference,
      local,
      log: this.#replicated.commands,
      ack: () => catalogAck,
      forward: (edits, options) =>
        this.#replicated.forward({ name: database.name, reference, settings: catalogAck, edits }, options),
      region: {
        identity,
        revisionsLimit: () =>
          database.revisionsLimit() === limits.revisionsLimitDefault ? undefined : database.revisionsLimit(),
        mayForgetBranches: () => this.#areAllUpgraded(),
        changeSettings: (change) => this.#context.changeSettings(database.name, change),
      },
    });
  };

  /** A member without a link may run the oldest version. */
  #areAllUpgraded(): boolean {
    const { self, transport } = this.#context;
    return (this.#membership?.group.status().members ?? []).every(({ name }) => {
      const link = transport.linkState(name);
      return name === self || (link.kind === 'up' && link.isOldest !== true);
    });
  }

  status(): ClusterStatus | undefined {
    return this.#membership && shownStatus(this.#membership.group.status());
  }

  standing(): RegionStanding {
    const { name } = this.#context;
    const group = this.#membership?.group;
    const { id, members = [] } = group?.status() ?? {};
    return {
      region: name,
      group: this.#membership?.record.group,
      id,
      members: members.map((member) => member.name),
      leader: group?.standing().leader,
      isEmpty: this.#context.stage.now === 'replaying',
      ...this.#links.standing(this.#own),
    };
  }

  /** What the other nodes of the cluster say; undefined: a node has not answered yet. */
  others(): ReadonlyMap<string, RegionStanding | undefined> {
    return this.#standings.others();
  }

  isPresent(node: string): boolean {
    return this.#standings.isPresent(node);
  }

  silentMs(node: string): number {
    return this.#standings.silentMs(node);
  }

  /** Calls back when this node enters or leaves a region, when another node leads it, and after each round of questions. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** The nodes from which this one pulls multi-leader databases. There are none while another node leads this region. */
  sources(): { readonly peers: readonly LinkedPeer[]; readonly into: string | undefined } {
    return { peers: this.#isPulling ? this.#links.sources(this.#own) : [], into: this.id() };
  }

  get #isPulling(): boolean {
    if (!mayPull(this.#context.stage.now, this.#place)) return false;
    return this.id() === undefined || this.#membership?.group.standing().leaderReady === true;
  }

  /** False while this node has the replicas of a region, and knows no leader that would bring it their changes. */
  get isCurrent(): boolean {
    return this.#membership?.group.standing().leader !== undefined || this.id() === undefined;
  }

  topology(): ReturnType<RegionServices['topology']> {
    return {
      name: this.#context.topology ?? 'all',
      detour: this.#isPulling ? this.#links.detour : undefined,
    };
  }

  /** The region as its links see it. */
  get #own(): OwnRegion {
    return { name: this.#context.name, group: this.id() };
  }

  /** See {@link RegionLinks.want}. */
  wantLink(node: string): void {
    this.#links.want(node);
  }

  /** Also true while this node does not know the members. */
  #isMember(node: string): boolean {
    const members = this.#context.members();
    return members.length === 0 || members.some(({ name }) => name === node);
  }

  /** Whether a forced leader of the cluster went on without the node, and expects it back. The node keeps its place in its region. */
  #isLeftBehind(node: string): boolean {
    return this.#open.group.status().leftBehind?.some(({ name }) => name === node) === true;
  }

  /** Whether an operator has removed the node, or has gone on without it and it does not answer. */
  #isGivenUp(node: string): boolean {
    return !this.#isMember(node) && !(this.#isLeftBehind(node) && this.isPresent(node));
  }

  get isAlone(): boolean {
    return (this.#membership?.memberNames().length ?? 0) < 2;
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

  /** The name of the link through which this node has the changes of another one. */
  sourceOf(node: string): string {
    const { group, region } = this.others().get(node) ?? {};
    return group === undefined || region === undefined ? node : region;
  }

  /** The region whose replicas this node has. */
  ofNode(): RegionOfNode | undefined {
    const group = this.id();
    if (group === undefined) return undefined;
    const members = this.#membership?.group.status().members ?? [];
    const voters = members.filter(({ kind }) => kind === 'voter');
    const others = this.others();
    // A link tells of a stopped process sooner than the next round of questions.
    const answers = (name: string) => this.isPresent(name) && this.#context.transport.linkState(name).kind === 'up';
    return {
      group,
      voters: voters.map(({ name }) => name),
      answering: voters.flatMap(({ id, name }) => (answers(name) && others.get(name)?.id === id ? [name] : [])),
      leader: this.standing().leader,
    };
  }

  async open(parts: ClusterParts): Promise<void> {
    this.#parts = parts;
    this.#since = this.#context.clock.monotonic();
    await this.#goOn();
    this.#changed();
    this.#context.stage.onChange(() => this.#changed());
  }

  /** Goes on where a crash, or a disk that refused a write, ended an earlier step. */
  async #goOn(): Promise<void> {
    const { clusterUuid, name, store } = this.#context;
    const record = readRegion(store);
    if (record === undefined) return;
    const isSame = record.name === name && record.cluster === clusterUuid;
    if (isSame && this.#context.transport.takesPeers) await this.#enter(record);
    else await this.#leave();
  }

  /** Begins to ask the other nodes. */
  start(): void {
    if (this.#context.transport.takesPeers) this.#standings.wake();
  }

  handOver(): Promise<void> {
    return this.#replicated.handOver();
  }

  async close(): Promise<void> {
    this.#isClosing = true;
    await this.#standings.close();
    this.#membership?.stopListening();
    await this.#replicated.close();
  }

  get #open(): ClusterParts {
    if (this.#parts === undefined) throw failure('service_unavailable', 'The node is starting.');
    return this.#parts;
  }

  /** Whether the node waits in vain to be taken into the group: its members left it, or may be gone. */
  #isStranded({ group, record, since }: Membership): boolean {
    const { awaitsAdmission, founded } = group.status();
    const others = this.others();
    // Two emptied members both name the group while they wait, and neither can take the other one in.
    const isInGroup = (standing: RegionStanding | undefined) =>
      standing?.group === record.group && standing.members.length > 0;
    const haveLeft = record.through.every(
      (name) =>
        name === this.#context.self || this.#isGivenUp(name) || (this.isPresent(name) && !isInGroup(others.get(name))),
    );
    if (awaitsAdmission && haveLeft) return true;
    return !founded && this.#context.clock.monotonic() - since >= strandedMs;
  }

  /** Takes the next step towards one group for the whole region. */
  async #tend(): Promise<void> {
    const { clock, members, name: region, self, store } = this.#context;
    const isMember = members().some(({ kind, name }) => name === self && kind !== 'witness');
    const others = this.others();
    if (this.#membership === undefined && !this.#isClosing) {
      await this.#goOn();
      const isLeaving = this.#membership === undefined && readRegion(store) !== undefined;
      if (isLeaving) return;
    }
    if (region !== undefined && isMember && !this.#isClosing) {
      if (this.#membership === undefined) {
        const isPatienceOver = clock.monotonic() - this.#since >= patienceMs;
        const decision = decideRegion({
          self,
          region,
          // The last answer of a removed node may name a group that has ended.
          others: new Map([...others].filter(([name]) => this.isPresent(name) || this.#isMember(name))),
          isPatienceOver,
          isFilling: isFilling(this.#context.stage.now),
        });
        if (decision.kind === 'found') await this.#found(region);
        else if (decision.kind === 'join') await this.#join(region, decision);
        else this.#tell(decision.reason);
      } else if (
        // A node that is in the region still enters its group anew.
        this.#membership.group.standing().removal !== undefined ||
        this.#givesWay(region, others) ||
        this.#isStranded(this.#membership) ||
        this.#isDeserted(this.#membership)
      )
        await this.#leave();
      else await this.#dismiss();
    }
    this.#changed();
  }

  #givesWay(region: string, others: ReadonlyMap<string, RegionStanding | undefined>): boolean {
    const { clock } = this.#context;
    const { group, members } = this.standing();
    const present = new Map([...others].filter(([name]) => this.isPresent(name)));
    const isWorse = group !== undefined && givesWay({ region, group, members }, present);
    this.#worseSince = isWorse ? (this.#worseSince ?? clock.monotonic()) : undefined;
    // The members of both groups may have heard of each other at different times.
    const waitMs = members.length > 1 ? worseMs : 0;
    return this.#worseSince !== undefined && clock.monotonic() - this.#worseSince >= waitMs;
  }

  async #found(region: string): Promise<void> {
    const { clusterUuid: cluster, log, random, self, store } = this.#context;
    const member = random.hex(16);
    const group = nodeIdOf(self, member);
    const record: RegionRecord = { cluster, name: region, group, member, through: [] };
    await foundRegion(this.#replicas, { record, applied: appliedLog(store) });
    log.info({ region, group: record.group }, 'founded the group of its region');
    await this.#enter(record);
  }

  async #join(region: string, { group, members: through }: KnownGroup): Promise<void> {
    const { clusterUuid: cluster, log, random, store } = this.#context;
    const record: RegionRecord = { cluster, name: region, group, member: random.hex(16), through };
    await store.commit([regionOperation(record)]);
    log.info({ region, group }, 'joins the group of its region');
    await this.#enter(record);
  }

  async #leave(): Promise<void> {
    const { log, random } = this.#context;
    const region = this.#membership?.record.name;
    this.#membership?.stopListening();
    await this.#replicated.leave();
    this.#membership = undefined;
    if (!(await this.#isRestKnown())) return;
    await leaveRegion(this.#replicas, { group: regionGroup, random });
    log.info({ region }, 'left the group of a region, with all that it had');
    this.#changed();
  }

  /**
   * Whether every database that exists is here for the writes that this node has in the region's log only. After a crash, the
   * cluster's log may have to bring some of them first, and for that the node needs the others.
   */
  async #isRestKnown(): Promise<boolean> {
    if (!this.#context.transport.takesPeers || !(await lacksDatabases(this.#replicas, regionGroup))) return true;
    if (await succeeds(this.#open.group.readBarrier())) return true;
    this.#tell('the node has writes of its former region to databases that the cluster has to name first');
    return false;
  }

  /** Members that are in another region now, or not in the cluster any more. */
  #departed({ group, record }: Membership): readonly string[] {
    const others = this.others();
    return group.status().members.flatMap(({ name }) => {
      if (name === this.#context.self) return [];
      const standing = this.isPresent(name) ? others.get(name) : undefined;
      const isElsewhere =
        standing !== undefined &&
        (standing.region !== record.name || (standing.group ?? record.group) !== record.group);
      const isRemoved = !this.#isMember(name) && !this.#isLeftBehind(name);
      return isElsewhere || isRemoved ? [name] : [];
    });
  }

  /**
   * Whether so many members have gone elsewhere, or come back with an empty disk, that the others cannot even remove them from the
   * group.
   */
  #isDeserted(membership: Membership): boolean {
    const { group, record } = membership;
    if (group.standing().leader !== undefined) return false;
    // This node may have been away, and know old members only.
    const isLed = [...this.others()].some(
      ([name, standing]) => this.isPresent(name) && standing?.group === record.group && standing.leader !== undefined,
    );
    const voters = group.status().members.filter(({ kind }) => kind === 'voter');
    const departed = this.#departed(membership);
    const isWiped = ({ id, name }: (typeof voters)[number]) => {
      const present = this.isPresent(name) ? this.others().get(name)?.id : undefined;
      return present !== undefined && present !== id;
    };
    const left = voters.filter(
      (voter) => !departed.includes(voter.name) && !this.#isGivenUp(voter.name) && !isWiped(voter),
    );
    return !isLed && voters.length > 0 && left.length * 2 <= voters.length;
  }

  async #dismiss(): Promise<void> {
    const { log, name: region } = this.#context;
    if (this.#membership?.group.standing().leaderReady !== true) return;
    for (const name of this.#departed(this.#membership)) {
      const outcome = await this.#membership.group.removeMember(name);
      log.info({ region, node: name, outcome }, 'removes a node from the group of its region');
    }
  }

  get #replicas(): ReplicasContext {
    const { databases, store } = this.#context;
    return { store, databases, catalog: this.#open.catalog };
  }

  async #enter(record: RegionRecord): Promise<void> {
    const isExpected = (node: string) => this.others().get(node)?.region === record.name;
    this.#membership = await openMembership(this.#context, this.#open, record, {
      isExpected,
      contacts: () =>
        [...this.others()].flatMap(([node, standing]) =>
          this.isPresent(node) && standing?.group === record.group ? [node] : [],
        ),
      arriving: () =>
        [...this.others().keys()].filter((node) => isExpected(node) && this.isPresent(node) && this.#isMember(node)),
      askMembership: async (node) => this.#standings.membershipAt(node),
      clusterApplied: (index) => this.#clusterApplied(index),
      replicated: this.#replicated,
      onChange: () => this.#changed(),
    });
    this.#changed();
  }

  /** Resolves once the cluster's log is applied here through this index, or the node closes. */
  async #clusterApplied(index: number): Promise<void> {
    while (!this.#isClosing) {
      if (await succeeds(this.#open.group.appliedThrough(index, clusterAppliedMsMax))) return;
      this.#tell(`waits for the cluster's log, which has a database that the region writes to`);
    }
    throw failure('service_unavailable', 'The node is closing.');
  }

  /** A reason that stays the same is logged once. */
  #tell(reason: string): void {
    if (reason !== this.#toldReason) this.#context.log.info({ reason }, 'the region is not complete yet');
    this.#toldReason = reason;
  }

  #changed(): void {
    this.#place = this.#findPlace();
    this.#hasHeardAll = ![...this.others().values()].includes(undefined);
    for (const listener of [...this.#listeners]) listener();
  }
}
