/** One run of a node, from its start to its crash. The production cores make its decisions. */

import {
  isNodeBootstrapStage,
  mayStartMultiLeaderPull,
  type NodeBootstrapSource,
  type NodeReadinessStage,
  type RegionJoinState,
  type ReplicaRequestKind,
} from '../../src/core/replication/readiness.ts';
import type { DropGuardWriteTracker } from '../../src/core/replication/unconfirmed-writes.ts';
import type { RegionStatus } from '../../src/replication/multi-leader/core/region-formation.ts';
import type { SeededRandom } from '../random.ts';
import { microsecondsOf, type SimulatedWorld } from '../world.ts';
import type { BootstrapDecisions } from './canaries.ts';
import type { BootstrapCluster, BootstrapMachine } from './cluster.ts';
import {
  type BootstrapDisk,
  type BootstrapReplica,
  databasesAfter,
  type KnownDatabase,
  type RegionGroup,
} from './model.ts';

const tickMs = 50;
const announcedMs = 1_000;

export interface NodeContext {
  readonly world: SimulatedWorld;
  readonly random: SeededRandom;
  readonly cluster: BootstrapCluster;
  readonly decisions: BootstrapDecisions;
}

export class BootstrapNode {
  readonly machine: BootstrapMachine;
  readonly #context: NodeContext;
  readonly #disk: BootstrapDisk;
  readonly #writes: DropGuardWriteTracker;
  readonly #startedAt: number;
  /** The chance that a piece of background work goes on in a tick. */
  readonly #pace: number;
  /** What each other disk had when it was first asked. */
  readonly #goals = new Map<BootstrapDisk, readonly BootstrapReplica[]>();
  #stage: NodeReadinessStage;
  #isCatalogCurrent = false;
  #isOver = false;

  constructor(context: NodeContext, machine: BootstrapMachine) {
    const { decisions, random, world } = context;
    const { disk } = machine;
    this.machine = machine;
    this.#context = context;
    this.#disk = disk;
    this.#writes = new decisions.UnconfirmedWriteTracker(disk.notes);
    this.#startedAt = world.now();
    this.#pace = random.pick([0.15, 0.4, 0.9]);
    this.#stage = decisions.initialReadinessStage({
      stored: disk.stage,
      hasAppliedLog: disk.applied > 0,
      hasPeers: true,
    });
    machine.isUp = true;
    this.#enter(this.#stage);
    this.#after(tickMs, () => this.#tick());
  }

  get sinceStartMs(): number {
    return (this.#context.world.now() - this.#startedAt) / 1_000;
  }

  crash(): void {
    this.#isOver = true;
    this.machine.isUp = false;
  }

  // --- clients

  /** The replica from which the node answers, or the reason why it refuses. */
  admit(name: string, use: ReplicaRequestKind): BootstrapReplica | string {
    const replica = this.#disk.replicas.get(name);
    if (replica === undefined) return 'unknown';
    if (this.#writes.isClosed(replica.database.identity)) return 'dropping';
    const isMovingIn = this.#disk.moving.some(({ database }) => database === replica.database);
    const facts = { stage: this.#stage, place: this.#place, content: 'pulled', isMovingIn } as const;
    const gap = this.#context.decisions.notReadyReasonOf(facts, use);
    if (gap !== undefined) return gap;
    return this.#place === 'inside' && use === 'read' && !this.#isRegionCurrent() ? 'no_leader' : replica;
  }

  /** A write that is refused never calls back. */
  write(written: BootstrapReplica, acknowledged: () => void): void {
    if (!this.#store(written)) return;
    const { database } = written;
    const ask = (): void => {
      if (this.#disk.replicaOf(database) === undefined) return;
      const decision = this.#writes.write(database.identity);
      if (decision === 'note') this.#disk.notes.add(database.identity);
      if (decision === 'acknowledge') acknowledged();
      else if (decision !== 'refuse') this.#soon(ask);
    };
    this.#soon(ask);
  }

  hearOfDrop({ identity }: KnownDatabase): void {
    this.#writes.announce(identity);
    this.#after(announcedMs, () => this.#writes.expire(identity));
    this.#confirm();
  }

  #store(written: BootstrapReplica): boolean {
    const group = this.#disk.region?.group;
    if (group !== undefined) return this.#context.cluster.agree(this.machine, group, written) !== undefined;
    this.#disk.add(written);
    return true;
  }

  // --- background work

  #tick(): void {
    const { cluster, random } = this.#context;
    const goesOn = () => random.chance(this.#pace);
    if (cluster.hasLeader(this.machine) && goesOn()) this.#followCatalog();
    if (goesOn()) this.#tendRegion();
    if (goesOn() && mayStartMultiLeaderPull(this.#stage, this.#place)) this.#pull();
    if (goesOn() && random.chance(0.3)) this.#moveIn();
    if (goesOn() && this.#writes.hasMarkers) this.#confirm();
    if (this.#stage !== 'whole') this.#advance();
    this.#after(tickMs, () => this.#tick());
  }

  #followCatalog(): void {
    const { cluster, decisions, random } = this.#context;
    const disk = this.#disk;
    const isState = random.chance(0.1);
    const end = isState ? cluster.catalog.length : Math.min(cluster.catalog.length, disk.applied + 4);
    if (end === disk.applied) return;
    const databases = databasesAfter(cluster.catalog.slice(0, end));
    for (const [name, replica] of disk.replicas) {
      if (databases.get(name) === replica.database) continue;
      const mustKeep = this.#writes.drop(replica.database.identity) === 'keep';
      if (mustKeep && (!isState || decisions.keepsAtState)) this.#keep(replica);
      disk.replicas.delete(name);
    }
    for (const [name, database] of databases)
      if (!disk.replicas.has(name)) disk.replicas.set(name, { database, documents: new Set() });
    disk.applied = end;
    this.#note(isState ? 'fetched' : 'applied', end);
  }

  #keep(replica: BootstrapReplica): void {
    const { kept, region } = this.#disk;
    if (region !== undefined && this.#context.decisions.appliesRest) {
      const rest = region.group.log.slice(region.applied, region.received);
      for (const entry of rest) if (entry.database === replica.database) this.#disk.add(entry);
    }
    kept.push(replica);
    this.#note('keeps', replica.database.identity);
  }

  #confirm(): void {
    const round = this.#writes.beginRound();
    this.#barrier(() => {
      for (const identity of this.#writes.confirm(round)) this.#disk.notes.delete(identity);
    });
  }

  /** Calls back once everything is applied that the cluster's log has now. Without a leader it never does. */
  #barrier(passed: () => void): void {
    const { cluster, random } = this.#context;
    if (!cluster.hasLeader(this.machine)) return;
    const index = cluster.catalog.length;
    this.#after(random.between(1, 300), () => {
      if (this.#disk.applied >= index) passed();
    });
  }

  #pull(): void {
    const { cluster, random } = this.#context;
    const { disk } = random.pick(cluster.reachedBy(this.machine));
    if (disk.region !== undefined && this.#place === 'inside') return;
    for (const { database, documents } of disk.replicas.values()) {
      const own = this.#disk.replicaOf(database)?.documents;
      const missing = [...documents].filter((document) => own?.has(document) === false);
      if (missing.length > 0) this.#store({ database, documents: new Set(missing.slice(0, 30)) });
    }
  }

  // --- the region

  get #place(): RegionJoinState {
    if (this.#disk.region !== undefined) return 'inside';
    return this.#context.cluster.groupNear(this.machine) === undefined ? 'alone' : 'outside';
  }

  #isRegionCurrent(): boolean {
    const group = this.#disk.region?.group;
    return (
      group !== undefined && this.#context.cluster.agree(this.machine, group) !== undefined && this.#disk.applyRegion()
    );
  }

  #tendRegion(): void {
    const { cluster, decisions, random } = this.#context;
    const { name: self, region } = this.machine;
    const group = this.#disk.region?.group;
    if (group !== undefined) {
      if (this.#isRegionCurrent() && group.region !== region) this.#leave(group);
      return;
    }
    if (region === undefined) return;
    const reached = cluster.reachedBy(this.machine);
    const others = new Map(
      this.#others.map((other) => [other.name, reached.includes(other) ? regionStatusOf(other) : undefined]),
    );
    const facts = { self, region, others, hasWaitTimedOut: false, isBootstrapping: isNodeBootstrapStage(this.#stage) };
    const { kind } = decisions.decideRegionFormation(facts);
    if (kind === 'found') this.#belong({ region, members: new Map(), log: [] }, 0);
    if (kind === 'join' && random.chance(0.2)) this.#fetchState(cluster.groupNear(this.machine)!);
  }

  #fetchState(group: RegionGroup): void {
    const disk = this.#disk;
    const [source] = this.#context.cluster.agree(this.machine, group) ?? [];
    if (source === undefined) return;
    if ([...source.replicas.values()].some(({ database }) => database.reference > disk.applied)) return;
    for (const [name, own] of disk.replicas) {
      disk.moving.push(own);
      disk.replicas.set(name, { ...own, documents: new Set(source.replicaOf(own.database)?.documents) });
    }
    this.#belong(group, source.region!.applied);
  }

  #belong(group: RegionGroup, applied: number): void {
    group.members.set(this.machine.name, this.#disk);
    this.#disk.region = { group, received: group.log.length, applied };
    this.#note('entered', group.region);
  }

  #leave(group: RegionGroup): void {
    group.members.delete(this.machine.name);
    this.#disk.region = undefined;
    this.#note('left', group.region);
  }

  #moveIn(): void {
    const disk = this.#disk;
    for (const own of disk.moving.filter(({ database }) => disk.replicaOf(database) !== undefined)) {
      this.write(own, () => {
        disk.moving = disk.moving.filter((other) => other !== own);
      });
    }
  }

  // --- stages

  #advance(): void {
    const { cluster, decisions } = this.#context;
    if (!this.#isCatalogCurrent) {
      this.#barrier(() => {
        this.#isCatalogCurrent = true;
      });
    }
    const asks = this.#stage === 'copying' && this.#place !== 'inside';
    const next = decisions.nextReadinessStage(this.#stage, {
      sinceStartMs: this.sinceStartMs,
      sinceAppliedMs: this.sinceStartMs,
      isCatalogCurrent: this.#isCatalogCurrent,
      knowsLeader: cluster.hasLeader(this.machine),
      knowsJoinState: true,
      hasPulledDatabases: this.#disk.replicas.size > 0,
      isRegionCurrent: this.#isRegionCurrent(),
      sources: asks ? this.#others.map((other) => this.#sourceOf(other)) : undefined,
    });
    if (next !== this.#stage) this.#enter(next);
  }

  #sourceOf(other: BootstrapMachine): NodeBootstrapSource {
    const { disk, name } = other;
    const isOfRegion = this.machine.region !== undefined && regionStatusOf(other).region === this.machine.region;
    if (!this.#context.cluster.reachedBy(this.machine).includes(other))
      return { name, progress: 'silent', isReady: false, mayHaveGroup: isOfRegion };
    const goal =
      this.#goals.get(disk) ??
      [...disk.replicas.values()].map((each) => ({ ...each, documents: new Set(each.documents) }));
    this.#goals.set(disk, goal);
    const isBehind = goal.some(({ database, documents }) =>
      [...documents].some((document) => this.#disk.replicaOf(database)?.documents.has(document) === false),
    );
    const mayHaveGroup = isOfRegion && disk.region !== undefined;
    return {
      name,
      progress: isBehind ? 'behind' : 'copied',
      isReady: disk.stage === undefined,
      mayHaveGroup,
    };
  }

  #enter(stage: NodeReadinessStage): void {
    this.#stage = stage;
    this.#disk.stage = isNodeBootstrapStage(stage) ? stage : undefined;
    this.#note('stage', stage);
  }

  get #others(): readonly BootstrapMachine[] {
    return this.#context.cluster.machines.filter((other) => other !== this.machine);
  }

  #note(what: string, detail: unknown): void {
    this.#context.world.note(this.machine.name, what, detail);
  }

  #soon(work: () => void): void {
    this.#after(this.#context.random.between(1, 30), work);
  }

  #after(delayMs: number, work: () => void): void {
    this.#context.world.after(microsecondsOf(delayMs), () => {
      if (!this.#isOver) work();
    });
  }
}

function regionStatusOf({ disk, region }: BootstrapMachine): RegionStatus {
  const group = disk.region?.group;
  const members = [...(group?.members.keys() ?? [])];
  return {
    region: group?.region ?? region,
    group: group?.region,
    members,
    leader: members[0],
    isEmpty: disk.stage === 'replaying',
  };
}
