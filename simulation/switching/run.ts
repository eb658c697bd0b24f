/**
 * One run in which an operator switches a database again and again, and cancels some switches, while clients write, read and follow
 * its feed. Nodes crash, stop and are cut off, most often while the database is closed. Then everything is mended: the switch
 * under way must end, and two more must succeed within their pause, although a follower stops in the first of them.
 */

import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import type { FeedPosition } from '../../src/core/replication/feed-position.ts';
import { isReplicaHolder, type ReplicationStrategyAndOwners } from '../../src/core/replication/switch-state.ts';
import { cutoverWritePauseMsForRoundTrip } from '../../src/replication/cluster/switching/core/switch-leader.ts';
import { raftDefaults } from '../../src/replication/log/group/raft/state.ts';
import { noCanary } from '../canaries.ts';
import { SimulatedCluster } from '../cluster.ts';
import { findFailure } from '../failure.ts';
import { badLink, calmLink, type LinkCondition, SimulatedNetwork } from '../network.ts';
import type { SeededRandom } from '../random.ts';
import type { RunSummary } from '../run.ts';
import { microsecondsOf, SimulatedWorld } from '../world.ts';
import type { SwitchingBug } from './canaries.ts';
import { type SwitchingCatalog, SwitchingLedger, type SwitchingLedgerEntry } from './ledger.ts';
import { SwitchingNode, type SwitchingProcess, type SwitchingRunContext } from './node.ts';
import { SwitchingOracle } from './oracle.ts';
import { SwitchingPhone } from './phone.ts';
import type { SwitchingEdit } from './replica.ts';

interface Profile {
  readonly line: LinkCondition;
  /**
   * The last node is cut off and removed, goes on taking writes, and returns. Clients also delete documents, and phones return with
   * old edits and checkpoints.
   */
  readonly hasAbsences?: true;
}

export const switchingProfiles: ReadonlyMap<string, Profile> = new Map([
  ['switching', { line: calmLink }],
  ['switching-away', { line: calmLink, hasAbsences: true }],
  ['switching-far', { line: { ...calmLink, delayMsMin: 80, delayMsMax: 100 } }],
]);

export interface SwitchingRunOptions {
  readonly seed: number;
  readonly nodes: number;
  /** Simulated seconds in which faults may happen. */
  readonly seconds: number;
  readonly profile: Profile;
  readonly bug: SwitchingBug | undefined;
}

const documents = [...'abcdefgh'];
/** Without faults a switch has ended in this time, once the rest after its last try is over. */
const switchMsMax = 12_000;
const faults = ['crash', 'cut', 'cut and crash', 'stop', 'bad lines', 'cancel'] as const;
const drainMs = 3_000;
/** Clients begin a passing document so often, and delete it when so many newer ones exist. Only phones come back to it later. */
const [passingMs, passingAlive] = [400, 4];

export function runSwitching(options: SwitchingRunOptions): RunSummary & { readonly switches: number } {
  const world = new SimulatedWorld(options.seed);
  const run = new SwitchingRun(world, options);
  const failure = findFailure(new Set(['liveness', 'pause']), () => run.play());
  return {
    seed: options.seed,
    world,
    failure,
    records: run.oracle.acknowledged,
    simulatedSeconds: world.now() / 1_000_000,
    switches: run.around.origins.size,
  };
}

class SwitchingRun {
  readonly oracle: SwitchingOracle;
  readonly around: SwitchingRunContext;
  readonly #options: SwitchingRunOptions;
  readonly #random: SeededRandom;
  readonly #cluster: SimulatedCluster;
  readonly #names: readonly string[];
  readonly #nodes: readonly SwitchingNode[];
  /** The log and the databases use the same lines. */
  readonly #networks: readonly Pick<SimulatedNetwork<unknown>, 'partition' | 'setEveryCondition'>[];
  readonly #phones: readonly SwitchingPhone[];
  #phase: 'faults' | 'calm' | 'end' = 'faults';
  #cutOff: string | undefined;
  #away: string | undefined;
  #writes = 0;

  constructor(world: SimulatedWorld, options: SwitchingRunOptions) {
    const random = world.random.fork('switching');
    const names = Array.from({ length: options.nodes }, (_, at) => `n${at + 1}`);
    const raft = raftDefaults;
    this.#options = options;
    this.#random = random;
    this.#names = names;
    this.#phones = options.profile.hasAbsences
      ? [new SwitchingPhone(), new SwitchingPhone(), new SwitchingPhone(), new SwitchingPhone()]
      : [];
    this.#cluster = new SimulatedCluster({
      world,
      names,
      nodes: names.length,
      settings: { tickMs: 50, logEntriesKept: 100, recoveredOfferMs: 1_000, raft },
      canary: noCanary,
      driftMillionthsMax: 0,
      hasWitness: false,
      hasMoves: false,
    });
    const network = new SimulatedNetwork<() => void>({
      world: world.part('databases'),
      nodes: names,
      deliver: (_from, _to, arrive) => arrive(),
    });
    this.#networks = [network, this.#cluster.network];
    const [nodes, origins] = [new Map<string, SwitchingNode>(), new Map()];
    const hasRegion = random.chance(0.5);
    this.oracle = new SwitchingOracle(world, names, origins);
    this.around = {
      world,
      nodes,
      origins,
      ledger: new SwitchingLedger(names, this.#anyPlacement(names)),
      headOf: (name) => (hasRegion && name === 'n2' ? 'n1' : name),
      send: (from, to, _talk, arrive) => network.send(from, to, arrive),
      delayMs: () => random.between(1, this.#phase === 'faults' && random.chance(0.1) ? 150 : 5),
      witness: this.oracle,
      bug: options.bug,
    };
    this.#nodes = this.#cluster.nodes.map((machine) => new SwitchingNode(machine, this.around));
    for (const node of this.#nodes) nodes.set(node.name, node);
  }

  play() {
    const { profile, seconds } = this.#options;
    this.#heal();
    this.#cluster.start();
    this.#repeat(40, () => this.#write());
    this.#repeat(200, () => this.#read());
    this.#follow();
    this.#follow();
    this.#repeat(600, () => this.#phase === 'faults' && this.#operate());
    this.#repeat(2_000, () => this.#strike());
    if (profile.hasAbsences) this.#repeat(400, () => this.#comeAndGo());
    for (const [at, phone] of this.#phones.entries()) this.#repeat(1_000 * 2 ** at, () => this.#comeOnline(phone));
    this.oracle.onNews = (link) => this.#strikeAt(link);
    this.#wait(seconds * 1_000);

    this.#phase = 'calm';
    this.#away = undefined;
    this.#heal();
    for (const node of this.#nodes) this.#revive(node);
    this.#wait(drainMs);
    if (this.#reaches('the switch under way does not end', ({ switching }) => switching === undefined)) {
      this.#wait(drainMs);
      this.oracle.pauseMsMax = cutoverWritePauseMsForRoundTrip(2 * profile.line.delayMsMax);
      this.#mustSwitch({ stopsFollower: true });
      this.#mustSwitch({ stopsFollower: false });
      this.#phase = 'end';
      for (const phone of this.#phones) this.#sync(phone, this.#random.chance(0.5));
      this.#wait(drainMs);
      for (const phone of this.#phones) this.#sync(phone, false);
      this.oracle.end(this.#nodes, this.#phones);
    }
    return this.oracle.violations;
  }

  #mustSwitch({ stopsFollower }: { readonly stopsFollower: boolean }): void {
    const { identity } = this.#catalog;
    this.oracle.onNews = ({ command }) => {
      if (command.kind !== 'close' || !stopsFollower || this.oracle.frozen !== undefined) return;
      const follower = this.#random.pick(this.#nodes.filter(({ machine }) => !machine.isLeader()));
      this.oracle.frozen = follower;
      follower.machine.pause();
      this.#after(2_500, () => follower.machine.resume());
    };
    this.#atLeader(({ leader }) => leader.prepare(this.#anyPlacement(this.#names)));
    if (this.#reaches('a switch without faults does not succeed', (now) => now.identity !== identity))
      this.#wait(stopsFollower ? drainMs : 0);
  }

  #reaches(failure: string, isReached: (catalog: SwitchingCatalog) => boolean): boolean {
    const { world } = this.around;
    const restMs = 1_000 * 2 ** (this.#catalog.switching?.tries ?? 0);
    world.runUntil(world.now() + microsecondsOf(restMs + switchMsMax), () => isReached(this.#catalog));
    if (!isReached(this.#catalog)) this.oracle.report('liveness', `${failure}: ${JSON.stringify(this.#catalog)}`);
    return isReached(this.#catalog);
  }

  get #catalog(): SwitchingCatalog {
    return this.oracle.latest?.catalog ?? this.around.ledger.catalogAt(0);
  }

  #write(): void {
    // Without faults only the writes that meet a gate are of interest.
    if (this.#phase === 'calm' && this.#catalog.switching?.closed === undefined && this.#random.chance(0.9)) return;
    const isPassing = this.#phones.length > 0 && this.#random.chance(0.6);
    const draft = isPassing ? this.#passingDraft() : this.#draft(this.#random.pick(documents));
    this.#likelyNode().run(({ writes }) =>
      writes.write({ kind: 'write', draft }, (written) => {
        if (written.kind === 'acknowledged') this.oracle.acknowledged.push({ ...written, id: draft.id });
      }),
    );
  }

  #draft(document: string): SwitchingEdit {
    this.#writes += 1;
    return { id: this.#writes, document, value: '' };
  }

  /** Writes the newest passing document, or deletes an older one. */
  #passingDraft(): SwitchingEdit {
    const newest = Math.floor(this.around.world.now() / microsecondsOf(passingMs));
    const isDeletion = this.#random.chance(0.7);
    return { ...this.#draft(`passing ${isDeletion ? newest - passingAlive : newest}`), isDeletion };
  }

  /** The phone syncs an edit that it has made of its old copy. */
  #comeOnline(phone: SwitchingPhone): void {
    const { feed } = phone.own;
    if (feed.length > 0) phone.edit(this.#draft(this.#random.pick(feed).document));
    this.#sync(phone, this.#random.chance(0.3));
  }

  #sync(phone: SwitchingPhone, sendsAll: boolean): void {
    const holders = this.#nodes.filter(({ catalog, name }) => isReplicaHolder(catalog.placement, name));
    if (holders.length === 0) return;
    this.#random.pick(holders).run((life) => {
      if (!isReplicaHolder(life.node.catalog.placement, life.node.name)) return;
      const [revisions, edits] = [phone.offer(sendsAll), phone.unsent];
      this.oracle.offered(revisions);
      if (revisions.length > 0)
        life.writes.write({ kind: 'offer', revisions }, (written) => {
          if (written.kind !== 'acknowledged') return;
          phone.taken(edits);
          for (const { id } of edits) this.oracle.acknowledged.push({ ...written, id });
        });
      phone.pull(life);
      this.oracle.synced(life.node, phone);
    });
  }

  #read(): void {
    const node = this.#likelyNode();
    const before = this.oracle.acknowledged.length;
    node.run((life) => life.read((replica) => replica && this.oracle.read(node, before)));
  }

  /** Clients prefer a node that is cut off. */
  #likelyNode(): SwitchingNode {
    const alone = this.around.nodes.get(this.#away ?? this.#cutOff ?? '');
    return alone !== undefined && this.#random.chance(0.5) ? alone : this.#random.pick(this.#nodes);
  }

  /** A reader of the feed, who sometimes changes to another node. */
  #follow(): void {
    const seen = new Set<number>();
    let token: FeedPosition = { incarnation: '', place: 0 };
    let node = this.#nodes[0]!;
    this.#repeat(100, () => {
      if (this.#random.chance(0.1)) node = this.#random.pick(this.#nodes);
      node.run((life) => {
        const { own } = life.node;
        for (const { id } of own.changes(life.resume(token))) seen.add(id);
        if (token.incarnation !== own.incarnation) this.oracle.followed(life.node, seen);
        token = own.held;
      });
    });
  }

  #operate(): void {
    const { members, switching } = this.#catalog;
    if (switching === undefined) this.#atLeader(({ leader }) => leader.prepare(this.#anyPlacement(members)));
    else if (this.#random.chance(switching.tries > 0 ? 0.4 : 0.05)) this.#atLeader(({ leader }) => leader.cancel());
  }

  #anyPlacement(members: readonly string[]): ReplicationStrategyAndOwners {
    const strategy = this.#random.pick(replicationStrategyNames);
    if (strategy !== 'leaderless') return { strategy };
    const owners = this.#random.sample(members, this.#random.between(2, 3));
    return { strategy, owners: owners.map((node) => ({ node })) };
  }

  /** Writes race with the gates. Faults come in the middle of a try, and at its end. */
  #strikeAt({ command }: SwitchingLedgerEntry): void {
    const roundTripMs = 2 * this.#options.profile.line.delayMsMax;
    if (command.kind === 'close') for (const _ of this.#nodes) this.#after(0, () => this.#write());
    if (command.kind === 'close' && this.#random.chance(0.6))
      this.#after(this.#random.pick([0, this.#random.between(0, 10 + 6 * roundTripMs)]), () => this.#strike());
    if (command.kind === 'succeed' && this.#random.chance(0.5)) this.#after(0, () => this.#strike('cut'));
  }

  #strike(fault = this.#random.pick(faults)): void {
    if (this.#phase !== 'faults') return;
    const random = this.#random;
    const node = random.pick(this.#nodes);
    this.around.world.note('nemesis', fault, node.name);
    if (fault === 'cancel') return this.#atLeader(({ leader }) => leader.cancel());
    if (fault.includes('crash')) node.machine.crash();
    if (fault === 'stop') node.machine.pause();
    if (fault.includes('cut')) this.#cutOff = node.name;
    this.#connect();
    // The streams between nodes never deliver a message twice.
    if (fault === 'bad lines')
      for (const network of this.#networks)
        network.setEveryCondition({ ...badLink(random), duplication: 0, loss: 0.03 });
    this.#after(random.pick([10, 100, 1_500]), () => this.#revive(node));
    this.#after(random.pick([100, 1_500, 2_500]), () => {
      if (this.#cutOff === undefined || this.#cutOff === node.name) this.#heal();
    });
  }

  #comeAndGo(): void {
    const last = this.#names.at(-1)!;
    if (this.#phase === 'faults' && this.#random.chance(this.#away === undefined ? 0.3 : 0.08)) {
      this.#away = this.#away === undefined ? last : undefined;
      this.around.world.note('nemesis', this.#away === undefined ? 'returns' : 'goes away', last);
      this.#connect();
    }
    const members = this.#names.filter((name) => name !== this.#away);
    if (members.length !== this.#catalog.members.length)
      this.#atLeader((life) => life.propose({ kind: 'members', members }, () => undefined));
  }

  #revive(node: SwitchingNode): void {
    node.machine.start();
    node.machine.resume();
  }

  #heal(): void {
    this.#cutOff = undefined;
    this.#connect();
    for (const network of this.#networks) network.setEveryCondition(this.#options.profile.line);
  }

  #connect(): void {
    const isAlone = (name: string) => name === this.#cutOff || name === this.#away;
    const groups = [this.#names.filter((name) => !isAlone(name)), ...this.#names.filter(isAlone).map((name) => [name])];
    for (const network of this.#networks) network.partition(groups);
  }

  #atLeader(work: (life: SwitchingProcess) => void): void {
    const leader = this.#cluster.leader();
    if (leader !== undefined) this.around.nodes.get(leader.name)!.run(work);
  }

  #repeat(pauseMsMax: number, work: () => void): void {
    this.#after(this.#random.between(1, pauseMsMax), () => {
      if (this.#phase === 'end') return;
      work();
      this.#repeat(pauseMsMax, work);
    });
  }

  #after(delayMs: number, work: () => void): void {
    this.around.world.after(microsecondsOf(delayMs), work);
  }

  #wait(ms: number): void {
    const { world } = this.around;
    world.runUntil(world.now() + microsecondsOf(ms));
  }
}
