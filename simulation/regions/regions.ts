/**
 * The regions of a simulated cluster. Each is a group of ../cluster.ts with a log and a leader of its own, and slow lines connect
 * them.
 */

import type { ReplicationTopology } from '../../src/core/config/config.ts';
import { type PeerRegionConnectivity, SourceRegionChooser } from '../../src/replication/multi-leader/core/topology.ts';
import { noCanary } from '../canaries.ts';
import { SimulatedCluster } from '../cluster.ts';
import type { Violation } from '../history.ts';
import { Nemesis } from '../nemesis.ts';
import { SimulatedOperator } from '../operator.ts';
import { drawFaults, type FaultProfile } from '../profiles.ts';
import type { SeededRandom } from '../random.ts';
import { settingsFrom } from '../run.ts';
import type { NodeProcess } from '../simulated-node.ts';
import { microsecondsOf, type SimulatedWorld } from '../world.ts';
import type { RegionsCanary } from './canaries.ts';
import type { ResolverSetting } from './conflict-resolution.ts';
import type { SimulatedReplicaContent } from './content.ts';
import { findGroup } from './finding.ts';
import { RegionCommandLedger } from './ledger.ts';
import { RegionsNetwork } from './lines.ts';
import { replicatorOptions } from './pace.ts';
import { ReplicatingPhone } from './phone.ts';
import { RegionNode } from './region-node.ts';
import { SimulatedReplication } from './replication.ts';
import type { SendRegionRequest } from './requests.ts';
import { RegionsTruth } from './truth.ts';

export interface SimulatedRegion {
  readonly name: string;
  /** The nodes that stand in this region. */
  readonly nodes: readonly RegionNode[];
  /** The nodes in its group: the same ones, unless a bug is planted. */
  readonly members: readonly RegionNode[];
  readonly cluster: SimulatedCluster;
  readonly nemesis: Nemesis;
}

export interface SimulatedRegionsOptions {
  readonly world: SimulatedWorld;
  /** The number of nodes in each region. */
  readonly sizes: readonly number[];
  readonly phones: number;
  readonly rule: ResolverSetting;
  readonly canary: RegionsCanary;
  readonly topology: ReplicationTopology;
  /** The faults inside each region. */
  readonly profile: FaultProfile;
}

const tendMs = 100;
/** A cut is much shorter here than in a cluster. */
const unclearMsMax = 1_000;
const regionNames = ['a', 'b', 'c'];

export class SimulatedRegions {
  readonly regions: readonly SimulatedRegion[];
  readonly phones: readonly ReplicatingPhone[];
  readonly lines: RegionsNetwork;
  readonly #options: SimulatedRegionsOptions;
  readonly truth = new RegionsTruth((place) => this.#contentsOf(place));
  readonly #ledger = new RegionCommandLedger();
  /** Pairs of regions that are cut apart, by their names in order. */
  readonly #cuts = new Set<string>();
  readonly #nodes: ReadonlyMap<string, RegionNode>;

  constructor(options: SimulatedRegionsOptions) {
    const { canary, phones, sizes, world } = options;
    this.#options = options;
    this.regions = sizes.map((size, index) => {
      const region = regionNames[index]!;
      const own = Array.from({ length: size }, (_, node) => ({ name: `${region}${node + 1}`, region }));
      // A node of another region also asks for a group, and must not get into this one.
      const foreign = foreignTo(region);
      const candidates = [...own, { name: foreign, region: regionOf(foreign) }];
      const random = world.random.fork(`finding ${region}`);
      return this.#createRegion(region, findGroup(candidates, { canary, random }));
    });
    const members = this.regions.flatMap((region) => region.members);
    this.#nodes = new Map(members.map((node) => [node.name, node]));
    this.phones = Array.from({ length: phones }, (_, index) => new ReplicatingPhone(`phone${index + 1}`, world));
    const places = [
      ...this.regions.map(({ name }) => [clientsOf(name), name] as const),
      ...members.map(({ name }) => [name, regionOf(name)] as const),
      ...this.phones.map(({ name }) => [name, name] as const),
    ];
    this.lines = new RegionsNetwork({
      world,
      places: new Map(places),
      serve: (node, request, answer) => this.#nodes.get(node)?.ask(request, answer),
    });
  }

  get nodes(): readonly RegionNode[] {
    return this.regions.flatMap(({ nodes }) => nodes);
  }

  /** Cuts or mends everything between these regions. */
  setCut(some: string, other: string, isCut: boolean): void {
    this.lines.setCut(some, other, isCut);
    if (isCut) this.#cuts.add(pairOf(some, other));
    else this.#cuts.delete(pairOf(some, other));
    for (const { cluster, members } of this.regions) {
      for (const from of members)
        for (const to of members) {
          const ends = [regionOf(from.name), regionOf(to.name)];
          if (some !== other && ends.includes(some) && ends.includes(other))
            cluster.network.setCut(from.name, to.name, isCut);
        }
    }
  }

  start(): void {
    for (const { cluster } of this.regions) cluster.start();
    this.#tend();
  }

  /** The contents of a region's nodes, or that of a phone. */
  #contentsOf(place: string): readonly SimulatedReplicaContent[] {
    const replicas = this.regions.find(({ name }) => name === place)?.members ?? this.phones;
    return replicas.filter(({ name }) => regionOf(name) === place || name === place).map(({ content }) => content);
  }

  /** Whatever the group's own checkers found. */
  violations(): Violation[] {
    return this.regions.flatMap(({ cluster }) => {
      cluster.seeEnd();
      return cluster.fencing.finish([]);
    });
  }

  #tend(): void {
    for (const node of this.#nodes.values()) node.tend();
    this.#options.world.after(microsecondsOf(tendMs), () => this.#tend());
  }

  #createRegion(name: string, names: readonly string[]): SimulatedRegion {
    const { canary, profile, rule } = this.#options;
    const groupCanary = canary.inGroups ?? noCanary;
    const world = this.#options.world.part(name);
    const faults = drawFaults(profile, world.random.fork('faults'));
    const cluster = new SimulatedCluster({
      world,
      names,
      nodes: names.length,
      settings: settingsFrom(world, faults),
      canary: groupCanary,
      driftMillionthsMax: profile.driftMillionthsMax,
      hasWitness: false,
      hasMoves: false,
    });
    const members = cluster.nodes.map((node) => {
      const random = world.random.fork(`pulls of ${node.name}`);
      const pull = (process: NodeProcess, target: SendRegionRequest) =>
        this.#pull({ name, node: node.name, process, random, target });
      const note = (what: string, detail: unknown) => world.note(node.name, what, detail);
      return new RegionNode({
        note,
        node,
        region: name,
        ledger: this.#ledger,
        rule,
        canary,
        pull,
        truth: this.truth,
      });
    });
    const operator = new SimulatedOperator({ world, cluster, appointsLeaders: false });
    operator.start();
    const nemesis = new Nemesis({ world, cluster, operator, profile, faults, canary: groupCanary });
    const nodes = members.filter((node) => regionOf(node.name) === name);
    return { name, nodes, members, cluster, nemesis };
  }

  /** Pulls from other regions, as long as the node leads. */
  #pull(pulling: Pulling): () => void {
    const { topology } = this.#options;
    const { name, process } = pulling;
    const sources = new SourceRegionChooser(topology, unclearMsMax);
    const pulls = new Map<string, SimulatedReplication>();
    let isOver = false;
    const adjust = (): void => {
      if (isOver) return;
      const { names } = sources.choose(name, this.#othersOf(name), process.clock.monotonic());
      for (const [region, pull] of pulls) {
        if (names.includes(region)) continue;
        pull.stop();
        pulls.delete(region);
      }
      for (const region of this.regions) {
        if (!names.includes(region.name) || pulls.has(region.name)) continue;
        const pull = this.#pullFrom(region, pulling);
        pulls.set(region.name, pull);
        pull.start();
      }
      if (topology !== 'all') process.clock.after(tendMs, adjust);
    };
    adjust();
    return () => {
      isOver = true;
      for (const pull of pulls.values()) pull.stop();
    };
  }

  /** The other regions, as each of them is heard. */
  #othersOf(self: string): readonly PeerRegionConnectivity[] {
    const names = this.regions.map(({ name }) => name);
    const hears = (one: string, other: string) => one === other || !this.#cuts.has(pairOf(one, other));
    return names
      .filter((name) => name !== self)
      .map((name) => ({
        name,
        topology: this.#options.topology,
        passesOn: names.every((other) => hears(name, other)),
      }));
  }

  #pullFrom(region: SimulatedRegion, { name, node, process, random, target }: Pulling): SimulatedReplication {
    const connect = () => this.lines.connect(node, random.pick(region.nodes).name);
    let connection = connect();
    const source: SendRegionRequest = (request, answer) => {
      // An attempt begins with the checkpoints, and may choose another node.
      if (request.kind === 'read_checkpoint') connection = connect();
      connection(request, answer);
    };
    return new SimulatedReplication({
      link: { from: region.name, to: name },
      source,
      target,
      replicator: replicatorOptions,
      clock: process.clock,
      random,
      canary: this.#options.canary,
    });
  }
}

interface Pulling {
  /** The region for which the node pulls. */
  readonly name: string;
  readonly node: string;
  readonly process: NodeProcess;
  readonly random: SeededRandom;
  readonly target: SendRegionRequest;
}

/** The place of a region's clients. */
export function clientsOf(region: string): string {
  return `${region}.clients`;
}

/** The names of nodes begin with those of their regions. */
function regionOf(node: string): string {
  return node.slice(0, 1);
}

/** A node that stands in another region. */
function foreignTo(region: string): string {
  return region === 'a' ? 'b.of.a' : `a.of.${region}`;
}

function pairOf(some: string, other: string): string {
  return [some, other].toSorted().join();
}
