/**
 * Does the tasks that `tercet attachments` gives to this member (services/bucket-maintenance.ts), for bucket-maintenance.ts.
 *
 * Records travel while the command reads one member after the other: a record may reach a member that was read, and then leave
 * one that was not. So all members first begin a watch, which notes each name that reaches them:
 *
 *     n1   watch │ records           │ arrivals: A
 *     n2   watch │           records │ arrivals             A goes from n2 to n1 between the two readings
 *
 * A record that is on a disk after the last reading was there throughout, or has arrived. The command sees it in both cases.
 */

import { failure } from '../../../core/errors/errors.ts';
import { BoundedMap } from '../../../core/runtime/bounded-map.ts';
import type {
  ContentAddress,
  ContentOutcome,
  MemberTask,
  MemberTaskResults,
} from '../../../replication/services/bucket-maintenance.ts';
import type { ClusterServices, RegionServices } from '../../../replication/services/node-services.ts';
import type { ReadinessService } from '../../../replication/services/readiness.ts';
import type { ReplicationStrategies } from '../../../replication/services/strategy.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import { isWhollyInBucket } from '../../../storage/database/storage/blob-record.ts';
import { bucketChunkBytes } from '../../../storage/objects/content-objects.ts';
import { ContentMover, type ContentMoverContext } from './content-mover.ts';
import { bucketNamesOfOperations, readContentRecords, recordsPerPage } from './content-records.ts';

/** An interrupted command leaves its watch behind. */
const watchMsMax = 12 * 3_600_000;
const watchesMax = 8;

export interface MemberTasksContext extends ContentMoverContext {
  readonly self: string;
  readonly databases: Databases;
  readonly cluster: ClusterServices;
  readonly region: RegionServices;
  readonly readiness: ReadinessService;
  readonly strategies: ReplicationStrategies;
}

export class MemberTasks {
  readonly #context: MemberTasksContext;
  readonly #watches = new BoundedMap<string, string[]>(watchesMax);
  readonly #movesToBucket = new Set<Promise<unknown>>();

  constructor(context: MemberTasksContext) {
    this.#context = context;
  }

  async run(task: MemberTask): Promise<MemberTaskResults[MemberTask['kind']]> {
    switch (task.kind) {
      case 'watch':
        await this.#requireCurrent();
        if (task.leaves_bucket) await this.#prepareLeaving();
        await this.#watch(task.watch);
        return {};
      case 'arrivals':
        return { names: this.#arrivals(task.watch, task.skip) };
      case 'records':
        await this.#requireCurrent();
        return readContentRecords(this.#context.databases, task);
      case 'move':
        return this.#move(task);
      case 'check':
        return this.#mayNameBucket(this.#moverOf(task)?.check()) ?? { kind: 'absent' };
      case 'locate': {
        const blobs = this.#replicaOf(task)?.blobs;
        const bucket = blobs?.bucketPartOf(task.blob);
        if (bucket === undefined) return { is_on_disk: blobs?.isWhole(task.blob) === true };
        return isWhollyInBucket(blobs!.chunksOf(task.blob)) ? { bucket } : {};
      }
      case 'chunk': {
        const blobs = this.#replicaOf(task)?.blobs;
        const range = { start: task.index * bucketChunkBytes, end: (task.index + 1) * bucketChunkBytes };
        const parts: Uint8Array[] = [];
        if (blobs?.isWhole(task.blob)) for await (const part of blobs.read(task.blob, range)) parts.push(part);
        return { base64: Buffer.concat(parts).toString('base64') };
      }
    }
  }

  /** @throws TercetError `service_unavailable` unless this node has all its data, and has applied both logs */
  async #requireCurrent(): Promise<void> {
    const { cluster, databases, readiness, region } = this.#context;
    const [fetched] = databases.namesNeedingBootstrap;
    const reason = readiness.problem()?.reason ?? (fetched && `this node is still fetching ${fetched}`);
    if (reason !== undefined)
      throw failure('service_unavailable', `It is bootstrapping: ${reason.replace(/\.$/, '')}.`);
    if (cluster.hasDocuments()) await cluster.readBarrier();
    if (region.status() !== undefined) await region.leadership.readBarrier();
    await databases.exchanged();
  }

  /** Fetches the writes of all members. A record that is still on its way then meets one on the disk, which it does not replace. */
  async #prepareLeaving(): Promise<void> {
    const { bucket, databases, strategies } = this.#context;
    if (bucket.status().state === 'active') throw failure('service_unavailable', 'It still uploads to the bucket.');
    // A move that began before uploads were stopped may still be installing its record.
    await Promise.allSettled([...this.#movesToBucket]);
    for (const [name, strategy] of Object.entries(strategies)) {
      const own = databases.names().filter((database) => databases.replication(database).strategy === name);
      const [lacking] = own.length === 0 ? [] : await strategy.catchUp(own);
      if (lacking !== undefined) throw failure('service_unavailable', `It may lack ${lacking}.`);
    }
  }

  async #watch(id: string): Promise<void> {
    const { bucket, clock, databases } = this.#context;
    const names = [...bucket.uploadingNames()];
    const untilMs = clock.monotonic() + watchMsMax;
    this.#watches.set(id, names);
    const stop = databases.store.watch((operations) => {
      if (this.#watches.get(id) !== names) stop();
      else if (operations === undefined || clock.monotonic() > untilMs) this.#watches.delete(id);
      else for (const name of bucketNamesOfOperations(operations)) names.push(name);
    });
    // The listener misses the commits that were called before it. Commits keep their order, so these are visible after this one.
    await databases.store.commit([]);
  }

  #arrivals(id: string, skip: number): readonly string[] {
    const names = this.#watches.get(id)?.slice(skip, skip + recordsPerPage);
    if (names === undefined)
      throw failure('service_unavailable', 'It has restarted, or its disk has failed, while the members were asked.');
    if (names.length === 0) this.#watches.delete(id);
    return names;
  }

  async #move(task: Extract<MemberTask, { kind: 'move' }>): Promise<ContentOutcome> {
    const { cluster, databases, region, self } = this.#context;
    if (this.#replicaOf(task)?.isLogged === true && !task.is_alone) {
      const { leader } =
        databases.replication(task.database).region === undefined ? cluster.status() : region.regionStatus();
      if (leader === undefined) throw failure('no_leader');
      if (leader !== self) return { kind: 'led', leader };
    }
    const moving = this.#moverOf(task)?.move(task.to, { isAlone: task.is_alone });
    return (task.to === 'bucket' ? this.#mayNameBucket(moving) : moving) ?? { kind: 'absent' };
  }

  /** Makes `move --back` wait for work that may install a record of objects. */
  #mayNameBucket(work: Promise<ContentOutcome> | undefined): Promise<ContentOutcome> | undefined {
    if (work !== undefined) this.#movesToBucket.add(work);
    return work?.finally(() => this.#movesToBucket.delete(work));
  }

  #moverOf(address: ContentAddress): ContentMover | undefined {
    // A node without the cluster's bucket has to say so, and not that the bucket is out of reach.
    this.#context.bucket.store();
    const database = this.#replicaOf(address);
    return database && new ContentMover(this.#context, database, address.blob);
  }

  #replicaOf({ database }: ContentAddress): Database | undefined {
    const { databases } = this.#context;
    return databases.has(database) ? databases.get(database) : undefined;
  }
}
