/**
 * A region as one set of replicas with a leader that may change. Its log is not simulated here, but in ../regions/. The region
 * learns of created and deleted databases at its own pace.
 */

import { ChangedDatabases } from '../../src/multi-leader/core/changed-databases.ts';
import type { Batch, BatchQuestion, News, NewsQuestion, StreamPace } from '../../src/multi-leader/core/stream-model.ts';
import type { Network } from '../network.ts';
import type { SeededRandom } from '../random.ts';
import { microsecondsOf, type World } from '../world.ts';
import type { StreamBug } from './canaries.ts';
import type { Watch } from './checkers.ts';
import { Replica, type Rows } from './replica.ts';

/** An entry of the cluster's log. Without an identity it deletes the database. */
export interface CatalogEntry {
  readonly name: string;
  readonly identity: string | undefined;
}

/** The parts that all regions of a run share. */
export interface Surroundings {
  readonly world: World;
  readonly random: SeededRandom;
  /** A message is the work that its arrival causes. */
  readonly network: Network<() => void>;
  readonly catalog: readonly CatalogEntry[];
  readonly watch: Watch;
  readonly pace: StreamPace;
  readonly bug: StreamBug | undefined;
}

export const newsWaitMs = 400;
/** Small sizes, so that a short run reaches each limit. */
const rowsMax = { carried: 2, short: 3, long: 10 } as const;
const databasesInNewsMax = 4;
const recentMax = 4;

export class Region {
  readonly name: string;
  /** False: the region is one node, whose feeds have chapters. */
  readonly hasLog: boolean;
  /** The links of the present leader, by the names of their sources. */
  readonly links = new Map<string, { replaced(database: string): void }>();
  isDiskFull = false;
  readonly #around: Surroundings;
  /** By the names under which the stream knows them. */
  #replicas = new Map<string, Replica>();
  #applied = 0;
  #run = '';
  #changed = new ChangedDatabases('');
  #waiting = new Set<() => void>();

  constructor(name: string, around: Surroundings) {
    this.name = name;
    this.hasLog = around.random.chance(0.4);
    this.#around = around;
    this.changeLeader();
  }

  get replicas(): ReadonlyMap<string, Replica> {
    return this.#replicas;
  }

  /** Everything in memory is lost. */
  changeLeader(): void {
    this.#run = this.#around.random.hex(4);
    this.#changed = new ChangedDatabases(this.#around.bug === 'position-trusted' ? '' : this.#run, recentMax);
    this.#waiting = new Set();
    this.links.clear();
    for (const [database, replica] of this.#replicas) this.#changed.note(database, replica.end.place);
  }

  emptyDisk(): void {
    this.#replicas = new Map();
    this.#applied = 0;
    this.changeLeader();
  }

  /** Returns a function that brings the present state of the disk back. */
  copyDisk(): () => void {
    const replicas = new Map([...this.#replicas].map(([database, replica]) => [database, replica.copy()]));
    const applied = this.#applied;
    return () => {
      this.#replicas = replicas;
      this.#applied = applied;
      this.changeLeader();
    };
  }

  /** Puts an empty replica in the place of one, while the leader stays. */
  emptyReplica(replica: Replica): void {
    const keepsCheckpoints = this.#around.bug === 'checkpoint-outlives-replica';
    this.#create(replica, keepsCheckpoints ? replica.checkpoints : new Map());
  }

  applyCatalog(count: number): void {
    for (const { identity, name } of this.#around.catalog.slice(this.#applied, this.#applied + count)) {
      this.#applied += 1;
      if (identity === undefined) this.#delete(name);
      else this.#create({ identity, name }, new Map());
    }
  }

  /** Returns the number of revisions that were new. */
  commit(replica: Replica, revisions: Rows): number {
    const missing = revisions.filter((revision) => !replica.has(revision));
    for (const revision of missing) replica.add(revision, this.hasLog ? undefined : this.#run);
    this.#around.watch.committed(this.name, replica, missing);
    if (missing.length > 0 && this.#replicas.get(this.#keyOf(replica)) === replica) this.#note(replica);
    return missing.length;
  }

  tellNews({ mayWait, position }: NewsQuestion, answer: (news: News<Rows>) => void): void {
    const tell = () => {
      if (!this.#waiting.delete(tell)) return;
      const changed = this.#changed.since(position, databasesInNewsMax);
      const databases = [...changed.databases].map(([database, after]) => {
        const replica = this.#replicas.get(database)!;
        const batch = after === undefined ? undefined : this.#batch(replica, after, rowsMax.carried);
        return { database, end: replica.end, batch };
      });
      answer({ ...changed, databases, hasBodies: this.#around.random.chance(0.5) });
    };
    this.#waiting.add(tell);
    if (!mayWait || this.#changed.hasNews(position)) tell();
    else this.#around.world.after(microsecondsOf(newsWaitMs), tell);
  }

  read({ database, since, size }: BatchQuestion): Batch<Rows> | undefined {
    const replica = this.#replicas.get(database);
    if (replica === undefined) return undefined;
    const isTrusted = this.#around.bug === 'forgetting-unnoticed' && since?.end.incarnation === replica.incarnation;
    const after = since !== undefined && (isTrusted || replica.confirms(since)) ? since.place : 0;
    return this.#batch(replica, after, rowsMax[size]);
  }

  #batch(replica: Replica, after: number, rows: number): Batch<Rows> {
    const batch = replica.batch(after, rows);
    this.#around.watch.offered(replica, batch.reach);
    return batch;
  }

  #create({ identity, name }: Pick<Replica, 'identity' | 'name'>, checkpoints: Replica['checkpoints']): void {
    const replica = new Replica({ identity, name, incarnation: this.#around.random.hex(8) });
    const database = this.#keyOf(replica);
    replica.checkpoints = checkpoints;
    this.#replicas.set(database, replica);
    this.#changed.forget(database);
    this.#note(replica);
    if (this.#around.bug !== 'replica-unannounced') this.#announce(database);
  }

  #delete(name: string): void {
    const [database] = [...this.#replicas].find(([, replica]) => replica.name === name)!;
    this.#replicas.delete(database);
    this.#changed.forget(database);
    this.#announce(database);
  }

  #announce(database: string): void {
    for (const link of this.links.values()) link.replaced(database);
  }

  #note(replica: Replica): void {
    this.#changed.note(this.#keyOf(replica), replica.end.place);
    for (const tell of [...this.#waiting]) tell();
  }

  #keyOf({ identity, name }: Replica): string {
    return this.#around.bug === 'copied-by-name' ? name : identity;
  }
}
