/** The regions of a run with their links, and everything that clients and faults can do to them. */

import type { ReplicationTopology } from '../../src/core/config/config.ts';
import {
  defaultMultiLeaderStreamPacing,
  type MultiLeaderStreamPacing,
} from '../../src/replication/multi-leader/core/stream-model.ts';
import { SourceRegionChooser } from '../../src/replication/multi-leader/core/topology.ts';
import { badLink, calmLink, SimulatedNetwork } from '../network.ts';
import { microsecondsOf, type SimulatedWorld } from '../world.ts';
import type { StreamBug } from './canaries.ts';
import { StreamChecker } from './checkers.ts';
import { SimulatedStreamLink } from './link.ts';
import { type CatalogEntry, StreamRegion, type StreamRunContext } from './region.ts';
import type { StreamReplica, StreamRevision } from './replica.ts';

export interface StreamRegionsOptions {
  readonly nodes: number;
  readonly topology: ReplicationTopology;
  readonly bug: StreamBug | undefined;
}

const pace: MultiLeaderStreamPacing = {
  ...defaultMultiLeaderStreamPacing,
  batchesMax: { carried: 4, short: 3, long: 2 },
  savesMax: 2,
  saveMs: 200,
  retryMs: 100,
  rechecksMax: 2,
  recheckBackOff: { firstMs: 50, maxMs: 400 },
};
const databasesCount = 24;
const tendMs = 50;
const fallbackDelayMs = 300;

export class StreamRegions {
  readonly all: readonly StreamRegion[];
  readonly watch: StreamChecker;
  readonly written: StreamRevision[] = [];
  links: readonly SimulatedStreamLink[] = [];
  readonly #around: StreamRunContext;
  readonly #topology: ReplicationTopology;
  readonly #catalog: CatalogEntry[] = [];
  readonly #olderDisks = new Map<StreamRegion, () => void>();

  constructor(world: SimulatedWorld, { bug, nodes, topology }: StreamRegionsOptions) {
    const names = Array.from({ length: nodes }, (_, at) => `r${at + 1}`);
    const network = new SimulatedNetwork<() => void>({ world, nodes: names, deliver: (_from, _to, work) => work() });
    const random = world.random.fork('stream');
    this.watch = new StreamChecker(world);
    this.#topology = topology;
    this.#around = { world, random, network, catalog: this.#catalog, watch: this.watch, pace, bug };
    this.all = names.map((name) => new StreamRegion(name, this.#around));
    for (let number = 0; number < databasesCount; number += 1) this.#create(`d${number}`);
    for (const region of this.all) this.#tend(region, new SourceRegionChooser(topology, fallbackDelayMs));
  }

  write(region: StreamRegion, replica: StreamReplica, ids: readonly string[], transferMs = 0): void {
    const revisions = ids.map((id) => ({ identity: replica.identity, id, transferMs }));
    this.#around.world.note(region.name, 'wrote', { to: replica.identity, ids });
    this.written.push(...revisions);
    region.commit(replica, revisions);
  }

  /** A client writes, or deletes a database and creates it again. A few databases get half of the requests. */
  use(): void {
    const { random } = this.#around;
    const region = random.pick(this.all);
    const name = `d${random.between(0, random.pick([2, databasesCount - 1]))}`;
    const replica = [...region.replicas.values()].find((each) => each.name === name);
    if (random.chance(0.04)) {
      this.#catalog.push({ name, identity: undefined });
      this.#create(name);
    } else if (replica !== undefined && !region.isDiskFull) {
      const ids = Array.from({ length: random.chance(0.1) ? 12 : 1 }, () => `doc${random.between(0, 15)}`);
      this.write(region, replica, ids, random.chance(0.05) ? 30 : 0);
    }
  }

  breakSomething(): void {
    const { network, random, world } = this.#around;
    const [region, other] = random.sample(this.all, 2) as [StreamRegion, StreamRegion];
    const replicas = random.sample([...region.replicas.values()], 3);
    const faults: Readonly<Record<string, () => void>> = {
      cut: () => network.setCut(region.name, other.name, true),
      isolated: () => network.partition([[region.name]]),
      'bad line': () => network.setCondition(region.name, other.name, badLink(random)),
      mended: () => this.heal(),
      'new leader': () => region.changeLeader(),
      'emptied disk': () => region.emptyDisk(),
      'older disk': () => this.#forget(region),
      'full disk': () => {
        region.isDiskFull = true;
      },
      'refused documents': () => {
        region.refusedIds = Array.from({ length: 4 }, () => `doc${random.between(0, 15)}`);
      },
      'emptied replicas': () => {
        for (const replica of replicas) region.emptyReplica(replica);
      },
      'lost checkpoints': () => {
        for (const replica of replicas) replica.checkpoints.clear();
      },
    };
    const fault = random.pick([...Object.keys(faults), 'mended', 'mended', 'new leader', 'older disk']);
    world.note('nemesis', fault, [region.name, other.name]);
    faults[fault]!();
    if (!other.hasLog) this.#olderDisks.set(other, other.copyDisk());
  }

  heal(): void {
    this.#around.network.partition([]);
    this.#around.network.setEveryCondition(calmLink);
    for (const region of this.all) {
      region.isDiskFull = false;
      region.refusedIds = [];
    }
  }

  #forget(region: StreamRegion): void {
    this.#olderDisks.get(region)?.();
    this.#olderDisks.delete(region);
  }

  #create(name: string): void {
    this.#catalog.push({ name, identity: `${name}.${this.#catalog.length}` });
  }

  /** Applies some of the cluster's log, and copies from the regions that the topology names now. */
  #tend(target: StreamRegion, sources: SourceRegionChooser): void {
    const { network, random, world } = this.#around;
    if (random.chance(0.6)) target.applyCatalog(random.between(1, 20));
    const others = this.all.filter((region) => region !== target);
    const inTouch = others.map(({ isDiskFull, name }) => {
      const hearsAll = this.all.every((each) => each.name === name || network.areConnected(name, each.name));
      return { name, topology: this.#topology, passesOn: hearsAll && !isDiskFull };
    });
    const { names } = sources.choose(target.name, inTouch, world.now() / 1_000);
    for (const { name } of others) if (!names.includes(name)) target.links.delete(name);
    const begun = others
      .filter(({ name }) => names.includes(name) && !target.links.has(name))
      .map((source) => new SimulatedStreamLink({ source, target }, this.#around));
    this.links = [...this.links.filter(({ isOpen }) => isOpen), ...begun];
    world.after(microsecondsOf(tendMs), () => this.#tend(target, sources));
  }
}
