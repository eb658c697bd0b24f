/**
 * The nemesis: it causes the faults of the profile, at random times, and mends them again.
 *
 * A run has three phases. In the first one all faults may happen. In the second a majority is mended for good while the others
 * stay broken, and that majority must make progress. In the third everything is mended, and all nodes must come to agree.
 */

import { assert } from '../src/core/errors/errors.ts';
import { asRaftTerm } from '../src/replication/log/group/raft/log-entry.ts';
import type { MembershipChange } from '../src/replication/log/group/raft/membership.ts';
import type { Canary } from './canaries.ts';
import type { LeadershipEvent, SimulatedCluster } from './cluster.ts';
import { calmDisk } from './disk.ts';
import { DiskCopyFaults } from './disk-copy-faults.ts';
import { FigureEight } from './figure-eight.ts';
import { badLink, calmLink } from './network.ts';
import { byLog, type SimulatedOperator } from './operator.ts';
import type { FaultKind, FaultProfile } from './profiles.ts';
import type { SeededRandom } from './random.ts';
import type { SimulatedNode } from './simulated-node.ts';
import { microsecondsOf, type SimulatedWorld } from './world.ts';

export interface NemesisOptions {
  readonly world: SimulatedWorld;
  readonly cluster: SimulatedCluster;
  readonly operator: SimulatedOperator;
  readonly profile: FaultProfile;
  /** The profile's faults that this run has. */
  readonly faults: readonly FaultKind[];
  readonly canary: Canary;
}

const faultMsMin = 50;
const faultMsMax = 3_000;
const shortFaultMsMax = 250;
/** A wall-clock time in milliseconds, which is higher than any elected term. */
const forcedTerm = 1_800_000_000_000;

export class Nemesis {
  readonly #world: SimulatedWorld;
  readonly #cluster: SimulatedCluster;
  readonly #operator: SimulatedOperator;
  readonly #profile: FaultProfile;
  readonly #random: SeededRandom;
  readonly #faults: readonly FaultKind[];
  readonly #copies: DiskCopyFaults;
  #isActive = true;
  #hasForced = false;
  /** The one node that may lose its disk while it is being taken in. */
  #unlucky: SimulatedNode | undefined;
  /** The one node that stopped as it got its vote. The others have to go on without it. */
  #gone: SimulatedNode | undefined;

  constructor({ world, cluster, operator, profile, faults, canary }: NemesisOptions) {
    this.#world = world;
    this.#cluster = cluster;
    this.#operator = operator;
    this.#profile = profile;
    this.#faults = faults;
    this.#random = world.random.fork('nemesis');
    this.#copies = new DiskCopyFaults({ world, cluster, operator, startsCopies: canary.startsCopies === true });
  }

  start(): void {
    this.#note('chose', this.#faults);
    if (this.#faults.includes('new_leader')) {
      this.#cluster.watch((event, node) => this.#strikeNewLeader(event, node));
    }
    if (this.#faults.includes('figure_8')) this.#stageFigureEight();
    if (this.#faults.includes('wipe_again')) this.#operator.watch((node, change) => this.#wipeAgain(node, change));
    if (this.#faults.includes('at_vote')) this.#operator.watch((node, change) => this.#strikeAtVote(node, change));
    this.#next();
  }

  /** Mends a majority for good, leaves the others broken in some way, and returns the majority. */
  healMajority(): readonly SimulatedNode[] {
    this.#isActive = false;
    const ids = this.#chooseMajority();
    this.#note('heals', ids);
    this.#healAll();
    if (this.#profile.faults.length > 0) {
      for (const node of this.#cluster.nodes) if (!ids.includes(node.id)) this.#breakForGood(node);
    }
    const healed = ids.map((id) => this.#cluster.node(id));
    this.#operator.reach(healed);
    return healed;
  }

  /** Mends everything, and causes no more faults. */
  healAll(): void {
    this.#isActive = false;
    this.#note('heals', 'all');
    this.#operator.reach(this.#cluster.nodes);
    this.#healAll();
  }

  #chooseMajority(): string[] {
    // The majority is chosen among nodes with documents: a witness has only positions of entries, and needs a voter that has
    // their content.
    const nodes = this.#cluster.nodes.filter((node) => !node.isWitness() && node !== this.#gone);
    const shuffled = this.#random.sample(nodes, nodes.length).map((node) => node.id);
    const count = shuffled.findIndex((_, index) => this.#cluster.isMajority(shuffled.slice(0, index + 1)));
    assert(count >= 0, 'those whose disks are left are a majority');
    return shuffled.slice(0, count + 1).sort();
  }

  #next(): void {
    const { gapMsMin, gapMsMax } = this.#profile;
    if (this.#faults.length === 0) return;
    this.#world.after(microsecondsOf(this.#random.between(gapMsMin, gapMsMax)), () => {
      if (!this.#isActive) return;
      this.#strike(this.#random.pick(this.#faults));
      this.#next();
    });
  }

  #stageFigureEight(): void {
    const [world, cluster, random] = [this.#world, this.#cluster, this.#random];
    new FigureEight({ world, cluster, random, isActive: () => this.#isActive }).start();
  }

  /** Strikes a new leader, so that its first entries are on some disks only, in an order that the next leader may not know. */
  #strikeNewLeader(event: LeadershipEvent, node: SimulatedNode): void {
    if (!this.#isActive || event !== 'elected' || this.#random.chance(0.3)) return;
    this.#world.after(microsecondsOf(this.#random.next() * this.#random.pick([0, 2, 10, 60])), () => {
      if (!this.#isActive || !node.isLeader()) return;
      this.#note('strikes', 'new_leader');
      if (this.#random.chance(0.5)) this.#crash([node]);
      else this.#isolate(node);
    });
  }

  #part(some: readonly string[], rest: readonly string[]): void {
    this.#note('parts', [some, rest]);
    this.#cluster.network.partition([some, rest]);
    this.#later(() => this.#cluster.network.partition([[...some, ...rest]]));
  }

  #strike(kind: FaultKind): void {
    this.#note('strikes', kind);
    switch (kind) {
      case 'crash':
        return this.#crash([this.#victim()]);
      case 'crash_all':
        return this.#crash(this.#cluster.nodes);
      case 'pause':
        return this.#pause(this.#victim());
      case 'false_alarm':
        return this.#cluster.tellGone(this.#cluster.leader() ?? this.#victim());
      case 'cut_link':
        return this.#cutLink();
      case 'partition':
        return this.#partition();
      case 'isolate_leader':
        return this.#isolate(this.#cluster.leader() ?? this.#victim());
      case 'new_leader':
      case 'figure_8':
      case 'wipe_again':
      case 'hasty_vote':
      case 'at_vote':
      case 'pacing':
      case 'witness':
        // These faults wait for their moments, see start(), or last for the whole run.
        return;
      case 'appointed':
        return this.#victim().request((id) => ({ kind: 'promote', id }));
      case 'wipe':
        return this.#wipe(this.#victim());
      case 'force':
        return this.#force();
      case 'bad_links':
        return this.#badLinks();
      case 'slow_disk':
      case 'full_disk':
        return this.#badDisk(this.#victim(), kind === 'full_disk');
      case 'silent_disk':
        return this.#silenceDisk(this.#victim());
      case 'clock_jump':
        return this.#victim().clock.jump(this.#random.between(-60_000, 60_000));
      case 'transfer':
        return this.#cluster.leader()?.request((id) => ({ kind: 'transfer', id, to: undefined }));
      case 'membership':
        return this.#changeMembership();
      case 'demotion':
        return this.#demote(this.#victim());
      case 'copy':
        return this.#copies.strike(this.#victim(), (heal) => this.#later(heal));
      case 'move':
        return this.#move(this.#victim());
    }
  }

  /** Chooses the leader more often than other nodes. */
  #victim(): SimulatedNode {
    const leader = this.#cluster.leader();
    return leader !== undefined && this.#random.chance(0.4) ? leader : this.#random.pick(this.#cluster.nodes);
  }

  #crash(nodes: readonly SimulatedNode[]): void {
    for (const node of nodes) {
      node.crash();
      this.#later(() => node.start());
    }
  }

  /** Moves a node, often while others are down: nodes that are up would learn the new address at once. */
  #move(node: SimulatedNode): void {
    const { hosts, nodes } = this.#cluster;
    const others = nodes.filter((other) => other !== node);
    this.#crash([node, ...this.#random.sample(others, this.#random.between(0, others.length))]);
    hosts?.move(node.name);
    this.#note('moves', { node: node.name, to: hosts?.urlOf(node.name) });
  }

  #pause(node: SimulatedNode): void {
    node.pause();
    this.#later(() => node.resume());
  }

  #cutLink(): void {
    const [from, to] = this.#random.sample(this.#cluster.nodes, 2);
    if (from === undefined || to === undefined) return;
    this.#cluster.network.setCut(from.name, to.name, true);
    this.#later(() => this.#cluster.network.setCut(from.name, to.name, false));
  }

  #partition(): void {
    const ids = this.#cluster.nodes.map((node) => node.name);
    const some = this.#random.sample(ids, this.#random.between(1, ids.length - 1));
    const rest = ids.filter((id) => !some.includes(id));
    this.#part(some, rest);
  }

  #isolate(node: SimulatedNode): void {
    this.#setAlone(node, true);
    this.#later(() => this.#setAlone(node, false));
  }

  #setAlone(node: SimulatedNode, isAlone: boolean): void {
    for (const other of this.#cluster.nodes) {
      if (other === node) continue;
      this.#cluster.network.setCut(node.name, other.name, isAlone);
      this.#cluster.network.setCut(other.name, node.name, isAlone);
    }
  }

  #badLinks(): void {
    this.#cluster.network.setEveryCondition(badLink(this.#random));
    this.#later(() => this.#cluster.network.setEveryCondition(calmLink));
  }

  #badDisk(node: SimulatedNode, isFull: boolean): void {
    const stallMs = this.#random.between(50, 1_500);
    node.disk.setCondition({ syncMsMin: 2, syncMsMax: 40, stall: 0.1, stallMs, isFull });
    this.#later(() => node.disk.setCondition(calmDisk));
  }

  #silenceDisk(node: SimulatedNode): void {
    node.disk.setCondition({ ...calmDisk, isSilent: true });
    this.#later(() => node.disk.setCondition(calmDisk));
  }

  /** Replaces one disk at a time, and only if the cluster can spare it: losing more disks would lose their data. */
  #wipe(node: SimulatedNode): void {
    const { nodes } = this.#cluster;
    const rest = nodes.filter((other) => other !== node).map(({ id }) => id);
    const isLast = !this.#operator.isIdle() || this.#cluster.hasStaleMember() || !this.#cluster.isMajority(rest);
    if (isLast) return;
    this.#unlucky = node;
    this.#empty(node);
  }

  /** Does not ask whether the cluster can spare the disk: the steps that take a node in have to see to that. */
  #wipeAgain(node: SimulatedNode, change: MembershipChange): void {
    if (!this.#isActive || !this.#random.chance(change.kind === 'promote_learner' ? 0.6 : 0.2)) return;
    this.#unlucky ??= node;
    // Other nodes that are on their way in are held up, so that their votes do not hide the loss.
    const waiting = this.#cluster.membership().filter(({ id, kind }) => kind === 'learner' && id !== node.id);
    this.#crash(waiting.map(({ id }) => this.#cluster.node(id)).filter((other) => other !== node));
    this.#world.after(microsecondsOf(this.#random.between(0, this.#random.pick([5, 200]))), () => {
      if (!this.#isActive || node !== this.#unlucky) return;
      this.#note('strikes', 'wipe_again');
      this.#empty(node);
    });
  }

  #strikeAtVote(node: SimulatedNode, change: MembershipChange): void {
    const leader = this.#cluster.leader();
    if (!this.#isActive || leader === undefined) return;
    // With a slow disk, a change reaches the others before the leader has it.
    leader.disk.setCondition({ ...calmDisk, syncMsMin: 100, syncMsMax: 150 });
    if (change.kind !== 'promote_learner') return;
    this.#note('strikes', 'at_vote');
    if (this.#gone === undefined && this.#random.chance(0.4)) {
      this.#gone = node;
      node.crash();
      return;
    }
    this.#world.after(microsecondsOf(this.#random.between(0, 200)), () => {
      if (!this.#isActive) return;
      this.#crash([leader]);
      this.#isolate(leader);
    });
  }

  #empty(node: SimulatedNode): void {
    this.#cluster.wipe(node);
    this.#operator.takeIn([node]);
    this.#later(() => node.start());
  }

  /**
   * Cuts off a minority and forces it to continue alone. This happens once in a run, because a second time would leave no
   * majority that could return.
   */
  #force(): void {
    const voters = this.#cluster.membership().filter(({ kind }) => kind === 'voter');
    const up = voters.map(({ id }) => this.#cluster.node(id)).filter((node) => node.isUp());
    const members = this.#random.sample(up, this.#random.between(1, Math.max(1, Math.ceil(voters.length / 2) - 1)));
    const isReady = this.#operator.isIdle() && !this.#cluster.hasStaleMember() && voters.length > 1;
    if (this.#hasForced || !isReady || members.length === 0) return;
    this.#hasForced = true;
    const others = this.#cluster.nodes.filter((node) => !members.includes(node));
    this.#part(
      members.map(({ name }) => name),
      others.map(({ name }) => name),
    );
    this.#world.after(microsecondsOf(this.#random.between(0, 1_000)), () => {
      // The operator does not name a member whose disk was replaced meanwhile, since it has no data to continue with.
      const named = members.filter((node) => voters.some(({ id }) => id === node.id));
      this.#forceOn(named, others);
    });
  }

  #forceOn(members: readonly SimulatedNode[], others: readonly SimulatedNode[]): void {
    const [best] = members.filter((node) => node.isUp()).sort((left, right) => byLog(right, left));
    const last = best?.lastPosition();
    if (!this.#isActive || best === undefined || last === undefined) return;
    const term = asRaftTerm(forcedTerm);
    const voters = members.map(({ id }) => ({ id, kind: 'voter' as const }));
    best.request((id) => ({ kind: 'force', id, term, members: voters }));
    if (best.lineage() !== term) return;
    this.#cluster.forcing({ lineage: term, index: last.index + 1 });
    // A witness among them is to become a voter, with its present disk.
    this.#operator.takeIn(others.filter((node) => node.membership() !== undefined));
  }

  /** Adds the node that is outside, in two steps, or removes a member. */
  #changeMembership(): void {
    if (!this.#operator.isIdle() || this.#cluster.hasStaleMember()) return;
    const members = this.#cluster.membership();
    const learner = members.find((member) => member.kind === 'learner');
    const outside = this.#cluster.nodes.find((node) => !members.some((member) => member.id === node.id));
    const change =
      learner !== undefined
        ? { kind: 'promote_learner' as const, node: learner.id }
        : outside !== undefined
          ? { kind: this.#kindToBe(outside), node: outside.id }
          : { kind: 'remove' as const, node: this.#victim().id };
    this.#cluster.leader()?.request((id) => ({ kind: 'change_membership', id, change }));
  }

  #demote(node: SimulatedNode): void {
    const successor = this.#cluster.membership().find(({ kind }) => kind === 'learner')?.id;
    const leader = this.#cluster.leader();
    if (successor === undefined || node === leader) return;
    const change = { kind: 'demote', node: node.id, successor } as const;
    leader?.request((id) => ({ kind: 'change_membership', id, change }));
  }

  /** A removed witness may return as a witness or as a learner, with its present disk. */
  #kindToBe(node: SimulatedNode): 'add_learner' | 'add_witness' {
    return node.isWitness() && this.#random.chance(0.3) ? 'add_witness' : 'add_learner';
  }

  #breakForGood(node: SimulatedNode): void {
    const { network, nodes } = this.#cluster;
    const ways = ['crash', 'pause', 'alone', 'deaf', 'mute', 'full', 'slow', 'silent'] as const;
    const isOfSilence = this.#profile.faults[0] === 'silent_disk';
    const way = isOfSilence && this.#random.chance(0.7) ? 'silent' : this.#random.pick(ways);
    this.#note('leaves', { node: node.id, way });
    if (way === 'crash') node.crash();
    else if (way === 'pause') node.pause();
    else if (way === 'alone') this.#setAlone(node, true);
    else if (way === 'silent') node.disk.setCondition({ ...calmDisk, isSilent: true });
    else if (way === 'full' || way === 'slow') {
      node.disk.setCondition({
        syncMsMin: 20,
        syncMsMax: 100,
        stall: 0.1,
        stallMs: 500,
        isFull: way === 'full',
      });
    } else {
      for (const other of nodes) {
        if (other === node) continue;
        if (way === 'deaf') network.setCut(other.name, node.name, true);
        else network.setCut(node.name, other.name, true);
      }
    }
  }

  #healAll(): void {
    const { network, nodes } = this.#cluster;
    network.partition([nodes.map((node) => node.name)]);
    network.setEveryCondition(calmLink);
    for (const node of nodes) {
      node.disk.setCondition(calmDisk);
      node.resume();
      node.start();
    }
  }

  /** Mends a fault after a while, unless a later phase has begun. */
  #later(heal: () => void): void {
    const durationMs = this.#random.between(faultMsMin, this.#random.pick([shortFaultMsMax, faultMsMax]));
    this.#world.after(microsecondsOf(durationMs), () => {
      if (this.#isActive) heal();
    });
  }

  #note(what: string, detail: unknown): void {
    this.#world.note('nemesis', what, detail);
  }
}
