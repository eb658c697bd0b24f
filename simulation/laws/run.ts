/**
 * One run of the rules for conflicts from one seed. People edit one document at nodes, on phones and in PouchDB, while lines break and
 * replicas restart and compact. Now and then everything is mended. All replicas must then show what the oracle of the rule demands.
 *
 *     single-leader   one replica stands for the log. Under `merge` only the phones merge
 *     multi-leader    leaders copy from their neighbours, and settle a moment later
 *     leaderless      a write goes to all replicas at once, each settles as it takes it, and pairs of them compare themselves
 */

import { type ReplicationStrategyName, replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { findFailure } from '../failure.ts';
import type { Violation } from '../history.ts';
import { badLink, calmLink, SimulatedNetwork } from '../network.ts';
import type { SeededRandom } from '../random.ts';
import type { RunSummary } from '../run.ts';
import { microsecondsOf, SimulatedWorld } from '../world.ts';
import { type LawfulRule, lawBugs, productionRules } from './canaries.ts';
import { MergeOracle, type PlannedEdit, type ResolverOracle, TimeOracle } from './oracles.ts';
import { MergingPhone } from './phone.ts';
import { MergingReplica } from './replica.ts';

export const lawProfiles: ReadonlyMap<string, ReplicationStrategyName> = new Map(
  replicationStrategyNames.map((strategy) => [`laws-${strategy}`, strategy]),
);

export interface LawRunOptions {
  readonly seed: number;
  readonly strategy: ReplicationStrategyName;
  readonly seconds: number;
  /** Undefined: that of the planted bug, or a random one. */
  readonly rule?: LawfulRule;
  readonly bug?: string | undefined;
}

/** Edits are further apart than the clocks of nodes differ, and than a phone's request takes. So their order is certain. */
const editsApartMs = 20;
const nodeSkewMsMax = 4;
const phoneSkewMsMax = 86_400_000;
const calmMs = 400;
const healingMsMax = 20_000;

export function runLaws(options: LawRunOptions): RunSummary {
  const { seconds, seed } = options;
  const world = new SimulatedWorld(seed);
  const scene = new Scene(world, options);
  const failure = findFailure(new Set(['bounds']), () => {
    for (let leftMs = seconds * 1_000; leftMs > 0;) {
      const lengthMs = Math.min(leftMs, world.random.between(200, 3_000));
      leftMs -= lengthMs;
      scene.live(lengthMs);
      const violations = scene.healAndCheck();
      if (violations.length > 0) return violations;
    }
    return [];
  });
  return { seed, world, failure, records: scene.edits, simulatedSeconds: world.now() / 1_000_000 };
}

class Scene {
  readonly edits: PlannedEdit[] = [];
  readonly #world: SimulatedWorld;
  readonly #random: SeededRandom;
  readonly #strategy: ReplicationStrategyName;
  readonly #rule: LawfulRule;
  readonly #oracle: ResolverOracle;
  readonly #network: SimulatedNetwork<() => void>;
  readonly #nodes: readonly MergingReplica[];
  readonly #phones: readonly MergingPhone[];
  /** Each replicates with the first node, and only now and then. */
  readonly #pouches: readonly MergingReplica[];
  readonly #writers: readonly (MergingReplica | MergingPhone)[];
  readonly #names: readonly string[];

  constructor(world: SimulatedWorld, { bug = '', rule: wanted, strategy }: LawRunOptions) {
    const random = world.random.fork('people');
    const rule = wanted ?? lawBugs[bug]?.rule ?? random.pick<LawfulRule>(['merge', 'last-write-wins']);
    const rules = { ...productionRules, ...lawBugs[bug]?.canary };
    const isLogged = strategy === 'single-leader';
    const named = (letter: string, length: number) => Array.from({ length }, (_, at) => `${letter}${at + 1}`);
    const nodes = named('n', isLogged ? 1 : random.between(2, 6));
    const phones = named('p', random.between(isLogged ? 2 : 0, 4));
    // Nobody would merge the edits of PouchDB in a single-leader database.
    const pouches = named('pouch', isLogged && rule === 'merge' ? 0 : random.pick([0, 0, 1, 2]));
    const optionsOf = (name: string, skewMsMax: number) => {
      const offsetMs = phoneSkewMsMax + random.between(-skewMsMax, skewMsMax);
      return { name, rule, rules, nowMs: () => offsetMs + world.now() / 1_000 };
    };
    world.note('run', 'settings', { strategy, rule, nodes, phones, pouches });
    this.#world = world;
    this.#random = random;
    this.#strategy = strategy;
    this.#rule = rule;
    this.#names = [...nodes, ...phones];
    const isShared = random.chance(0.6);
    this.#oracle = rule === 'merge' ? new MergeOracle([...this.#names, ...pouches], isShared) : new TimeOracle();
    this.#network = new SimulatedNetwork({ world, nodes: this.#names, deliver: (_from, _to, arrive) => arrive() });
    this.#nodes = nodes.map((name) => new MergingReplica({ ...optionsOf(name, nodeSkewMsMax), strategy }));
    this.#pouches = pouches.map((name) => new MergingReplica(optionsOf(name, 0)));
    const first = this.#nodes[0]!;
    first.edit({ of: [], members: this.#oracle.first });
    for (const other of [...this.#nodes, ...this.#pouches]) other.take(first.newsFor(other));
    this.#phones = phones.map((name) => new MergingPhone(optionsOf(name, phoneSkewMsMax), first.readForDevice()));
    this.#writers = [...this.#nodes, ...this.#phones, ...this.#pouches];
    this.#startCopying();
  }

  live(lengthMs: number): void {
    const random = this.#random;
    for (let spentMs = 0; spentMs < lengthMs; spentMs += editsApartMs) {
      this.#wait(editsApartMs);
      const replica = random.pick(this.#writers);
      const planned = this.#oracle.next(replica.screen(), random);
      this.#world.note(replica.name, 'edits', { ...planned, sides: replica.sides });
      this.edits.push(planned);
      replica.edit(planned);
      if (replica instanceof MergingReplica && this.#nodes.includes(replica)) this.#written(replica);
      if (random.chance(0.25)) this.#strike();
    }
  }

  healAndCheck(): readonly Violation[] {
    this.#world.note('nemesis', 'heals');
    this.#network.partition([this.#names]);
    this.#network.setEveryCondition(calmLink);
    const all = [...this.#nodes, ...this.#phones, ...this.#pouches];
    const shown = () => all.map(({ sides }) => sides.join());
    for (
      let spentMs = 0, before = '';
      before !== String(shown()) || this.#phones.some(({ hasUnsent }) => hasUnsent);
      spentMs += calmMs
    ) {
      if (spentMs > healingMsMax) return [{ checker: 'bounds', message: 'the replicas never stop making revisions' }];
      before = String(shown());
      for (const pouch of this.#pouches) this.#replicate(pouch);
      this.#wait(calmMs);
      for (const pouch of this.#pouches) this.#replicate(pouch);
    }
    const sides = shown();
    const other = sides.findIndex((each) => each !== sides[0]);
    if (other >= 0)
      return [{ checker: 'convergence', message: `n1 shows ${sides[0]}, and ${all[other]!.name} ${sides[other]}` }];
    return this.#oracle.faults(all[0]!.screen().sides).map((message) => ({ checker: this.#rule, message }));
  }

  #startCopying(): void {
    const [random, nodes] = [this.#random, this.#nodes];
    const isRing = random.chance(0.5);
    for (const [at, node] of nodes.entries())
      this.#repeat(() => {
        node.resolveConflict();
        const other = random.pick(nodes);
        if (this.#strategy === 'leaderless') {
          this.#copy(node, other);
          this.#copy(other, node);
        } else for (const to of isRing ? [nodes[(at + 1) % nodes.length]!] : nodes) this.#copy(node, to);
      });
    for (const phone of this.#phones)
      this.#repeat(() => {
        const node = random.pick(nodes);
        phone.sync(node, this.#network, () => this.#written(node));
      });
  }

  #strike(): void {
    const [random, network] = [this.#random, this.#network];
    const [node, name] = [random.pick(this.#nodes), random.pick(this.#names)];
    const othersThan = (one: string) => this.#names.filter((each) => each !== one);
    const fault = random.pick(['isolate', 'reconnect', 'delay', 'restart', 'compact', 'replicate'] as const);
    this.#world.note('nemesis', fault, { name, node: node.name });
    if (fault === 'restart') random.pick([...this.#nodes, ...this.#phones]).restart();
    else if (fault === 'compact') node.compact();
    else if (fault === 'replicate') for (const pouch of random.sample(this.#pouches, 1)) this.#replicate(pouch);
    else if (fault === 'delay')
      for (const other of othersThan(node.name)) network.setCondition(node.name, other, badLink(random));
    else
      for (const other of othersThan(name)) {
        network.setCut(name, other, fault === 'isolate');
        network.setCut(other, name, fault === 'isolate');
      }
  }

  #written(node: MergingReplica): void {
    if (this.#strategy !== 'leaderless') return;
    node.resolveConflict();
    for (const other of this.#nodes) this.#copy(node, other);
  }

  #copy(from: MergingReplica, to: MergingReplica): void {
    const news = from === to || from.content.sequence === to.hasHeard.get(from) ? [] : from.newsFor(to);
    if (news.length === 0) return void to.hasHeard.set(from, from.content.sequence);
    this.#network.send(from.name, to.name, () => {
      to.take(news);
      if (this.#strategy === 'leaderless') to.resolveConflict();
    });
  }

  #replicate(pouch: MergingReplica): void {
    const node = this.#nodes[0]!;
    node.take(pouch.newsFor(node));
    this.#written(node);
    pouch.take(node.newsFor(pouch));
  }

  #repeat(work: () => void): void {
    this.#world.after(microsecondsOf(this.#random.between(10, 80)), () => {
      work();
      this.#repeat(work);
    });
  }

  #wait(ms: number): void {
    this.#world.runUntil(this.#world.now() + microsecondsOf(ms));
  }
}
