/** Sees every disk and every answer, and checks the promises to clients. It asks none of the cores. */

import type { Violation } from '../history.ts';
import type { SimulatedWorld } from '../world.ts';
import type { BootstrapCluster, BootstrapMachine } from './cluster.ts';
import { type BootstrapDisk, type BootstrapReplica, databasesAfter, type KnownDatabase } from './model.ts';

/** How long a client waits for a node that has just started. */
const clientTimeoutMs = 4_000;
/** How long a node may need to notice that it has no leader. */
const noticeMs = 100;

interface Refusal {
  readonly reason: string;
  readonly sinceStartMs: number;
  readonly sinceFaultMs: number;
}

interface Written {
  readonly document: number;
  readonly database: KnownDatabase;
}

interface Acknowledged extends Written {
  readonly disk: BootstrapDisk;
  /** Whether the drop of the database was committed before. */
  readonly isLate: boolean;
  /** Whether the node had to give the write to a majority of its region. */
  readonly isOfRegion: boolean;
  /** Whether the write went with a disk that was allowed to be its only one. */
  isExcused: boolean;
}

export class BootstrapOracle {
  readonly acknowledged: Acknowledged[] = [];
  readonly #world: SimulatedWorld;
  readonly #cluster: BootstrapCluster;
  readonly #violations: Violation[] = [];
  /** The documents that every answer from a disk has to show: those that all others had before it, and its own writes. */
  readonly #owed = new Map<BootstrapDisk, Written[]>();
  /** The length of the cluster's log when each new disk came. */
  readonly #madeAt = new Map<BootstrapDisk, number>();

  constructor(world: SimulatedWorld, cluster: BootstrapCluster) {
    this.#world = world;
    this.#cluster = cluster;
  }

  /** Call this when the machine has an empty disk. @param lost the disk that it had before */
  newDisk({ disk }: BootstrapMachine, lost?: BootstrapDisk): void {
    const others = this.#cluster.machines.flatMap((other) => (other.disk === disk ? [] : [other.disk]));
    const common = this.acknowledged.filter(({ database, document }) =>
      others.every((other) => other.replicaOf(database)?.documents.has(document)),
    );
    this.#owed.set(disk, common);
    this.#madeAt.set(disk, this.#cluster.catalog.length);
    for (const write of this.acknowledged) {
      const wasOnlyThere = lost?.has(write.document) === true && !others.some((other) => other.has(write.document));
      write.isExcused ||= write.isLate ? write.disk === lost : wasOnlyThere && !write.isOfRegion;
    }
  }

  answered({ disk, name }: BootstrapMachine, { database, documents }: BootstrapReplica): void {
    if (this.#isDropped(database, this.#madeAt.get(disk) ?? 0))
      this.#fail('wholeness', `${name} answers from ${database.identity}, which was dropped before its disk came`);
    if (this.#isDropped(database)) return;
    const missing = this.#owed.get(disk)?.find((owed) => owed.database === database && !documents.has(owed.document));
    if (missing !== undefined)
      this.#fail('wholeness', `${name} answers for ${database.identity} without document ${missing.document}`);
  }

  /** Call this when a node begins a write, and the result when it acknowledges it. */
  writing(machine: BootstrapMachine, written: Written): () => void {
    const { disk, name, region } = machine;
    const isMember = this.#cluster.machines.some((other) => {
      const group = other.disk.region?.group;
      return group !== undefined && group.region === region && group.members.has(name);
    });
    const isOfRegion = isMember || this.#cluster.groupNear(machine) !== undefined;
    const isAlone = disk.region === undefined;
    return () => {
      const isLate = this.#isDropped(written.database);
      this.#world.note(name, 'acknowledged', {
        document: written.document,
        in: written.database.identity,
        isLate,
      });
      if (isOfRegion && isAlone)
        this.#fail('majority', `${name} acknowledges document ${written.document} with its one disk`);
      this.acknowledged.push({ ...written, disk, isLate, isOfRegion, isExcused: false });
      this.#owed.set(disk, [...(this.#owed.get(disk) ?? []), written]);
    };
  }

  refused(machine: BootstrapMachine, { reason, sinceFaultMs, sinceStartMs }: Refusal): void {
    if (sinceStartMs <= clientTimeoutMs || sinceFaultMs <= noticeMs) return;
    const { disk, name, region } = machine;
    const isOnItsOwn = region === undefined && disk.region === undefined && !this.#cluster.hasLeader(machine);
    const isWhole = disk.stage === undefined && disk.moving.length === 0;
    if (isOnItsOwn && isWhole && !['unknown', 'dropping'].includes(reason))
      this.#fail('availability', `${name} is whole and cut off, and refuses a client: ${reason}`);
  }

  /** The violations that remain if nothing changes any more. */
  outstanding(): readonly Violation[] {
    const { catalog, machines } = this.#cluster;
    const present = new Set(databasesAfter(catalog).values());
    const lost = this.acknowledged.filter(({ database, document, isExcused, isLate }) => {
      if (isExcused) return false;
      if (!present.has(database)) return isLate && !machines.some(({ disk }) => disk.has(document));
      return machines.some(({ disk }) => disk.replicaOf(database)?.documents.has(document) !== true);
    });
    const stuck = machines.filter(({ disk }) => disk.stage !== undefined || disk.applied < catalog.length);
    return [
      ...stuck.map(({ name }) => ({ checker: 'liveness', message: `${name} does not become whole` })),
      ...lost.map(({ database, document, isLate }) => ({
        checker: isLate ? 'drops' : 'durability',
        message: `document ${document} of ${database.identity} was acknowledged, and is missing`,
      })),
    ];
  }

  violations(): readonly Violation[] {
    return [...this.#violations, ...this.outstanding()];
  }

  #isDropped(database: KnownDatabase, through = Number.POSITIVE_INFINITY): boolean {
    return this.#cluster.catalog.some(
      (entry, at) => at < through && entry.kind === 'drop' && entry.database === database,
    );
  }

  #fail(checker: string, message: string): void {
    this.#violations.push({ checker, message, at: this.#world.now() });
  }
}
