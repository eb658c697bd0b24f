/**
 * A region as one set of replicas with a leader that may change. Its log is not simulated here, but in ../regions/. The region
 * learns of created and deleted databases at its own pace.
 */

import { ChangedDatabaseList } from '../../src/replication/multi-leader/core/changed-database-list.ts';
import type {
  ChangeBatchRequest,
  ChangeFeedBatch,
  FeedUpdatesRequest,
  FeedUpdatesResponse,
  MultiLeaderStreamPacing,
} from '../../src/replication/multi-leader/core/stream-model.ts';
import type { SimulatedNetwork } from '../network.ts';
import type { SeededRandom } from '../random.ts';
import { microsecondsOf, type SimulatedWorld } from '../world.ts';
import type { StreamBug } from './canaries.ts';
import type { StreamChecker } from './checkers.ts';
import { StreamReplica, type StreamRevisions } from './replica.ts';

/** An entry of the cluster's log. Without an identity it deletes the database. */
export interface CatalogEntry {
  readonly name: string;
  readonly identity: string | undefined;
}

/** The parts that all regions of a run share. */
export interface StreamRunContext {
  readonly world: SimulatedWorld;
  readonly random: SeededRandom;
  /** A message is the work that its arrival causes. */
  readonly network: SimulatedNetwork<() => void>;
  readonly catalog: readonly CatalogEntry[];
  readonly watch: StreamChecker;
  readonly pace: MultiLeaderStreamPacing;
  readonly bug: StreamBug | undefined;
}

export const newsWaitMs = 400;
/** Small sizes, so that a short run reaches each limit. */
const rowsMax = { carried: 2, short: 3, long: 10 } as const;
const databasesInNewsMax = 4;
const recentMax = 4;

export class StreamRegion {
  readonly name: string;
  /** False: the region is one node, whose feeds have chapters. */
  readonly hasLog: boolean;
  /** The links of the present leader, by the names of their sources. */
  readonly links = new Map<string, { replaced(database: string): void }>();
  isDiskFull = false;
  /** The ids of the documents that the region cannot take from others for now. */
  refusedIds: readonly string[] = [];
  readonly #around: StreamRunContext;
  /** By the names under which the stream knows them. */
  #replicas = new Map<string, StreamReplica>();
  #applied = 0;
  #run = '';
  #changed = new ChangedDatabaseList('');
  #waiting = new Set<() => void>();

  constructor(name: string, around: StreamRunContext) {
    this.name = name;
    this.hasLog = around.random.chance(0.4);
    this.#around = around;
    this.changeLeader();
  }

  get replicas(): ReadonlyMap<string, StreamReplica> {
    return this.#replicas;
  }

  /** Everything in memory is lost. */
  changeLeader(): void {
    this.#run = this.#around.random.hex(4);
    this.#changed = new ChangedDatabaseList(this.#around.bug === 'position-trusted' ? '' : this.#run, recentMax);
    this.#waiting = new Set();
    this.links.clear();
    for (const [database, replica] of this.#replicas) this.#changed.recordChange(database, replica.end.place);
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
  emptyReplica(replica: StreamReplica): void {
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
  commit(replica: StreamReplica, revisions: StreamRevisions): number {
    const missing = revisions.filter((revision) => !replica.has(revision));
    for (const revision of missing) replica.add(revision, this.hasLog ? undefined : this.#run);
    this.#around.watch.committed(this.name, replica, missing);
    if (missing.length > 0 && this.#replicas.get(this.#keyOf(replica)) === replica) this.#note(replica);
    return missing.length;
  }

  tellNews(
    { mayWait, position }: FeedUpdatesRequest,
    answer: (news: FeedUpdatesResponse<StreamRevisions>) => void,
  ): void {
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
    if (!mayWait || this.#changed.hasChangesSince(position)) tell();
    else this.#around.world.after(microsecondsOf(newsWaitMs), tell);
  }

  read({ database, since, size }: ChangeBatchRequest): ChangeFeedBatch<StreamRevisions> | undefined {
    const replica = this.#replicas.get(database);
    if (replica === undefined) return undefined;
    const isTrusted = this.#around.bug === 'forgetting-unnoticed' && since?.end.incarnation === replica.incarnation;
    const after = since !== undefined && (isTrusted || replica.confirms(since)) ? since.place : 0;
    return this.#batch(replica, after, rowsMax[size]);
  }

  #batch(replica: StreamReplica, after: number, rows: number): ChangeFeedBatch<StreamRevisions> {
    const batch = replica.batch(after, rows);
    this.#around.watch.offered(replica, batch.reach);
    return batch;
  }

  #create(
    { identity, name }: Pick<StreamReplica, 'identity' | 'name'>,
    checkpoints: StreamReplica['checkpoints'],
  ): void {
    const replica = new StreamReplica({ identity, name, incarnation: this.#around.random.hex(8) });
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

  #note(replica: StreamReplica): void {
    this.#changed.recordChange(this.#keyOf(replica), replica.end.place);
    for (const tell of [...this.#waiting]) tell();
  }

  #keyOf({ identity, name }: StreamReplica): string {
    return this.#around.bug === 'copied-by-name' ? name : identity;
  }
}
