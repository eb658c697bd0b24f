/**
 * One run in which nodes are emptied, join, move between regions, crash and are cut off, while clients read and write, and an
 * operator deletes databases and creates them again. Then everything is mended, and all nodes must become whole and equal.
 */

import { findFailure } from '../failure.ts';
import type { Violation } from '../history.ts';
import type { RunSummary } from '../run.ts';
import { microsecondsOf, SimulatedWorld } from '../world.ts';
import type { BootstrapDecisions } from './canaries.ts';
import { BootstrapCluster, BootstrapMachine } from './cluster.ts';
import { BootstrapDisk, databasesAfter } from './model.ts';
import { BootstrapNode, type NodeContext } from './node.ts';
import { BootstrapOracle } from './oracle.ts';

export const bootstrapProfile = 'filling';

export interface BootstrapRunOptions {
  readonly seed: number;
  /** The number of founders. One more node joins. */
  readonly nodes: number;
  /** Simulated seconds in which faults may happen. */
  readonly seconds: number;
  readonly decisions: BootstrapDecisions;
}

const databaseNames = ['notes', 'plans'];
const region = 'seoul';
/** The first by name, so that it would found a region. */
const newcomer = 'n0';
const drainSecondsMax = 120;

export function runBootstrap({ decisions, nodes, seconds, seed }: BootstrapRunOptions): RunSummary {
  const world = new SimulatedWorld(seed);
  const run = new BootstrapRun({
    world,
    decisions,
    random: world.random.fork('filling'),
    cluster: new BootstrapCluster(),
  });
  const failure = findFailure(new Set(['liveness']), () => run.play({ nodes, seconds }));
  return {
    seed,
    world,
    failure,
    records: run.oracle.acknowledged,
    simulatedSeconds: world.now() / 1_000_000,
  };
}

class BootstrapRun {
  readonly oracle: BootstrapOracle;
  readonly #context: NodeContext;
  readonly #nodes = new Map<BootstrapMachine, BootstrapNode>();
  #documents = 0;
  #struckAt = 0;
  #isCalm = false;

  constructor(context: NodeContext) {
    this.#context = context;
    this.oracle = new BootstrapOracle(context.world, context.cluster);
  }

  play({ nodes, seconds }: Pick<BootstrapRunOptions, 'nodes' | 'seconds'>): readonly Violation[] {
    const { cluster, random, world } = this.#context;
    const runFor = (runMs: number) => world.runUntil(world.now() + microsecondsOf(runMs));
    const inRegion = random.pick([0, 1, 3, 3]);
    cluster.catalog.push({ kind: 'other' });
    for (let at = 1; at <= nodes; at += 1)
      this.#add(new BootstrapMachine(`n${at}`, at <= inRegion ? region : undefined));
    runFor(2_000);
    this.#repeat(40, () => this.#ask());
    this.#repeat(300, () => this.#changeCatalog());
    this.#repeat(random.pick([400, 1_500]), () => this.#strike());
    runFor(seconds * 1_000);

    this.#isCalm = true;
    for (const machine of cluster.machines) {
      machine.isCutOff = false;
      if (!machine.isUp) this.#restart(machine);
    }
    runFor(2_000);
    for (let second = 0; second < drainSecondsMax && this.oracle.outstanding().length > 0; second += 5) runFor(5_000);
    return this.oracle.violations();
  }

  #ask(): void {
    const { random, world } = this.#context;
    const sinceFaultMs = (world.now() - this.#struckAt) / 1_000;
    const node = random.pick([...this.#nodes.values()]);
    const { machine, sinceStartMs } = node;
    if (!machine.isUp) return;
    const use = random.pick(['read', 'write'] as const);
    const answer = node.admit(random.pick(databaseNames), use);
    if (typeof answer === 'string') this.oracle.refused(machine, { reason: answer, sinceStartMs, sinceFaultMs });
    else if (use === 'read') this.oracle.answered(machine, answer);
    else {
      this.#documents += 1;
      const [{ database }, document] = [answer, this.#documents];
      node.write({ database, documents: new Set([document]) }, this.oracle.writing(machine, { database, document }));
    }
  }

  #changeCatalog(): void {
    const { cluster, random, world } = this.#context;
    const { catalog, machines } = cluster;
    const leader = machines.find((machine) => machine.isUp && cluster.hasLeader(machine));
    if (leader === undefined) return;
    const name = random.pick(databaseNames);
    const database = databasesAfter(catalog).get(name);
    const reference = catalog.length + 1;
    if (database === undefined)
      catalog.push({ kind: 'create', database: { name, reference, identity: `${name}@${reference}` } });
    else if (random.chance(0.88)) catalog.push({ kind: 'other' });
    else {
      // An announcement may be lost, or come after its drop.
      for (const machine of cluster.reachedBy(leader).filter(() => random.chance(0.6)))
        this.#within(400, () => this.#nodes.get(machine)!.hearOfDrop(database));
      this.#within(400, () => {
        if (!cluster.hasLeader(leader) || databasesAfter(catalog).get(name) !== database) return;
        catalog.push({ kind: 'drop', database });
        world.note('cluster', 'dropped', database.identity);
      });
    }
  }

  #strike(): void {
    const { cluster, random, world } = this.#context;
    const bootstrapping = cluster.machines.filter((machine) => this.#isBootstrapping(machine));
    // A node that is being filled is struck again more often than the others.
    const machine = random.pick(bootstrapping.length > 0 && random.chance(0.5) ? bootstrapping : cluster.machines);
    const fault = random.pick(['cut', 'cut', 'mend', 'crash', 'empty', 'move', 'join'] as const);
    this.#struckAt = world.now();
    world.note('nemesis', fault, machine.name);
    if (fault === 'cut') machine.isCutOff = true;
    else if (fault === 'mend') for (const each of cluster.machines) each.isCutOff = false;
    else if (fault === 'crash') {
      this.#nodes.get(machine)!.crash();
      this.#within(1_500, () => machine.isUp || this.#restart(machine));
    } else if (fault === 'empty' && bootstrapping.every((each) => each === machine)) this.#empty(machine);
    else if (fault === 'move' && bootstrapping.length === 0) {
      const elsewhere = random.chance(0.5) ? undefined : `of ${machine.name}`;
      machine.region = machine.region === region ? elsewhere : region;
      this.#restart(machine);
    } else if (
      fault === 'join' &&
      bootstrapping.length === 0 &&
      cluster.machines.every(({ name }) => name !== newcomer)
    )
      this.#add(new BootstrapMachine(newcomer, random.chance(0.7) ? region : undefined));
  }

  /** Leaves most disks of the region whole. */
  #empty(machine: BootstrapMachine): void {
    const lost = machine.disk;
    const isAnyLeaving = this.#context.cluster.machines.some(
      (each) => each.disk.region !== undefined && each.region !== region,
    );
    if (isAnyLeaving || (lost.region !== undefined && lost.region.group.members.size < 3)) return;
    machine.disk = new BootstrapDisk();
    this.oracle.newDisk(machine, lost);
    this.#restart(machine);
  }

  #isBootstrapping({ disk, name }: BootstrapMachine): boolean {
    const votes = this.#context.cluster.machines.map((other) => other.disk.region?.group.members.get(name) ?? disk);
    return disk.stage !== undefined || votes.some((voting) => voting !== disk);
  }

  #add(machine: BootstrapMachine): void {
    this.#context.cluster.machines.push(machine);
    this.oracle.newDisk(machine);
    this.#restart(machine);
  }

  #restart(machine: BootstrapMachine): void {
    this.#nodes.get(machine)?.crash();
    this.#nodes.set(machine, new BootstrapNode(this.#context, machine));
  }

  #repeat(pauseMsMax: number, work: () => void): void {
    this.#within(pauseMsMax, () => {
      if (this.#isCalm) return;
      work();
      this.#repeat(pauseMsMax, work);
    });
  }

  #within(delayMsMax: number, work: () => void): void {
    const { random, world } = this.#context;
    world.after(microsecondsOf(random.between(1, delayMsMax)), work);
  }
}
