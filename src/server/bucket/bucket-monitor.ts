/**
 * Finds out whether this node may put contents into its bucket, and tells the operator why not. node-bucket.ts asks it.
 *
 * The monitor reads the cluster's record, probes the bucket and checks the members. core/state.ts names the state that follows, and
 * core/next-step.ts chooses what the monitor does next.
 */

import { OptionsError } from '../../core/config/config.ts';
import { failure, TercetError } from '../../core/errors/errors.ts';
import { BackgroundTask, type NextTaskRun } from '../../core/runtime/background-task.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import type { Clock, RandomSource } from '../../core/runtime/ports.ts';
import { TimerGroup } from '../../core/runtime/timer-group.ts';
import type { PeerInbox } from '../../replication/peers/inbox.ts';
import type { PeerRequester } from '../../replication/peers/typed-requests.ts';
import type { BucketStatus } from '../../replication/services/bucket.ts';
import type { ClusterServices } from '../../replication/services/node-services.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { type ObjectStore, ObjectStoreError } from '../../storage/objects/object-store.ts';
import { BucketConnection } from './bucket-connection.ts';
import { readBucketRecord, type StoredBucketRecord, writeBucketRecord } from './bucket-record.ts';
import {
  type BucketLeaderStep,
  type BucketMemberCheck,
  chooseBucketLeaderStep,
  chooseBucketMemberCheck,
  chooseBucketMonitorPace,
} from './core/next-step.ts';
import { type BucketObservation, type BucketOwner, type BucketRecord, ownsBucket } from './core/observation.ts';
import { describeBucket, explainBucketMismatch, explainForeignBucket } from './core/state.ts';
import { bucketLocationPeerRequest, type CheckedPeer, findBucketBlocker } from './member-check.ts';
import { readBucketOwner, writeBucketOwner } from './owner-object.ts';

const nextRuns = {
  waiting: { afterMs: 250 },
  waitingLong: { afterMs: 5_000 },
  failing: { afterMs: 1_000 },
  steady: { beatMs: 60_000 },
  idle: undefined,
} as const;
/** The first uploads into a new cluster wait so long for its record. */
const firstUploadWaitMs = 2_000;
/** Another command, or the claim of the leader, may change the record at the same moment. */
const recordAttemptsMax = 10;

export interface BucketMonitorContext {
  readonly self: string;
  readonly clusterUuid: string;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly log: Logger;
  /** Undefined: the node was started without a bucket. */
  readonly objects: ObjectStore | undefined;
  readonly inbox: PeerInbox;
  readonly transport: PeerRequester;
  /** These two are made after the monitor, and exist when it starts. */
  readonly databases: () => Databases;
  readonly cluster: () => Pick<ClusterServices, 'hasDocuments' | 'status'>;
  readonly peers: () => readonly string[];
  /** Makes earlier releases refuse the data directory. */
  readonly onFirstRecord: () => Promise<void>;
}

export class BucketMonitor {
  readonly connection: BucketConnection | undefined;
  readonly #context: BucketMonitorContext;
  readonly #task: BackgroundTask;
  readonly #waitingUploads = new TimerGroup();
  #stopListening: readonly (() => void)[] = [];
  #stored: StoredBucketRecord | undefined;
  /** Outlasts a deletion of `_users`, so that the leader can write it again. */
  #record: BucketRecord | undefined;
  #owner: BucketOwner | undefined;
  #blocker: string | undefined;
  #raising: Promise<void> | undefined;
  #hasUploadWaited = false;
  #hasWritten = false;
  #waitingRuns = 0;
  #logged = '';

  constructor(context: BucketMonitorContext) {
    const { clock, inbox, log, objects } = context;
    this.#context = context;
    this.connection = objects && new BucketConnection(objects, clock, () => this.#task.wake());
    this.#task = new BackgroundTask({
      clock,
      run: () => this.#run(),
      onFailure: (err) =>
        log[err instanceof TercetError ? 'info' : 'error']({ err }, 'the bucket was not recorded yet'),
      backoff: { firstMs: nextRuns.failing.afterMs },
    });
    inbox.handleRequest(bucketLocationPeerRequest, (_, { claim }) => {
      const found = this.#owner?.claim?.id;
      if (claim !== undefined && claim !== found && this.#record !== undefined) this.#task.wake();
      return { location: objects?.location, claim: found };
    });
  }

  get record(): BucketRecord | undefined {
    return this.#record;
  }

  /**
   * A node that has used its bucket starts without it, because an expired token or the page of a proxy looks like a wrong option.
   * Invariant 1 of core/state.ts keeps it from writing there meanwhile.
   * @throws OptionsError if the cluster has no bucket yet and this one fails, or if it has another one and this one refuses
   */
  async start(): Promise<void> {
    const databases = this.#context.databases();
    const onChange = (name: string) => name === '_users' && this.#hasRecordChanged() && this.#task.wakeSoon();
    await this.#readRecord();
    if (!this.#isWitness) await this.#probe();
    const outage = this.connection?.outage;
    const isWrong = outage?.kind === 'refused' && this.explainMismatch() !== undefined;
    if (outage !== undefined && (this.#record === undefined || isWrong))
      throw new OptionsError(`The bucket for attachments (--attachments) cannot be used. ${outage.message}`);
    this.#stopListening = [databases.onCommit(onChange), databases.follow(onChange)];
    this.#task.wake();
    if (outage === undefined) await this.#task.idle();
  }

  async close(): Promise<void> {
    for (const stop of this.#stopListening) stop();
    const closed = this.#task.close();
    this.connection?.close();
    this.#waitingUploads.fireAll();
    await closed;
  }

  describe(): Pick<BucketStatus, 'problem' | 'state'> {
    return this.#isWitness ? { state: 'none', problem: undefined } : describeBucket(this.#observe());
  }

  explainMismatch(): string | undefined {
    return explainBucketMismatch(this.#observe());
  }

  /** Undefined unless this node seems to look into another store than the cluster's. */
  explainOtherStore(): string | undefined {
    return this.explainMismatch() ?? (this.#owner === undefined ? explainForeignBucket(this.#observe()) : undefined);
  }

  async mayUpload(): Promise<boolean> {
    if (this.describe().state === 'waiting' && !this.#hasUploadWaited && !this.#task.isClosed) {
      await this.#waitingUploads.pause(this.#context.clock, firstUploadWaitMs);
      this.#hasUploadWaited = true;
    }
    return this.describe().state === 'active';
  }

  /** See BucketService. */
  store(): ObjectStore {
    const mismatch = this.explainMismatch();
    if (mismatch !== undefined) throw failure('precondition_failed', mismatch);
    return this.#requireConnection().store;
  }

  async ownedStore(): Promise<ObjectStore> {
    const store = this.store();
    await this.#probeOwner().catch(throwAsUnavailable);
    if (ownsBucket(this.#observe())) return store;
    throw failure('precondition_failed', explainForeignBucket(this.#observe()) ?? this.describe().problem);
  }

  async setAcceptsUploads(acceptsUploads: boolean): Promise<void> {
    for (let attempt = 1; ; attempt += 1) {
      await this.#readRecord();
      if (this.#record === undefined)
        throw failure('precondition_failed', this.describe().problem ?? 'The cluster has no bucket.');
      try {
        return await this.#writeRecord({ ...this.#record, acceptsUploads });
      } catch (error) {
        if (!(error instanceof TercetError) || error.code !== 'conflict' || attempt === recordAttemptsMax) throw error;
      }
    }
  }

  async takeOver(): Promise<void> {
    const connection = this.#requireConnection();
    const { clusterUuid: cluster, random } = this.#context;
    const { location } = connection.store;
    const blocker = await this.#findBlocker({ location });
    if (blocker !== undefined)
      throw failure('precondition_failed', `All nodes need the bucket ${location}. ${blocker}`);
    await this.#probeOwner().catch(throwAsUnavailable);
    await this.#readRecord();
    // A new id also takes the bucket from a cluster that began as a copy of this one.
    const claim = { cluster, id: random.hex(16) };
    await this.#writeRecord({ ...claim, location, isClaimed: false, acceptsUploads: true });
    const isWon = await this.#claim((this.#owner?.generation ?? 0) + 1, claim).catch(throwAsUnavailable);
    if (!isWon) throw failure('precondition_failed', `Another cluster has taken ${location} over at the same time.`);
    this.#task.wake();
  }

  async #run(): Promise<NextTaskRun | undefined> {
    if (this.#isWitness) return undefined;
    try {
      await this.#readRecord();
      if (this.#record !== undefined || this.connection?.outage !== undefined) await this.#probe();
      const check = chooseBucketMemberCheck(this.#observe());
      this.#blocker = check && (await this.#findBlocker(check));
      if (this.#context.cluster().status().role === 'leader')
        await this.#lead(chooseBucketLeaderStep(this.#observe(), check));
    } finally {
      this.#announce();
    }
    this.#waitingRuns = this.describe().state === 'waiting' ? this.#waitingRuns + 1 : 0;
    return nextRuns[chooseBucketMonitorPace(this.#observe(), this.#waitingRuns)];
  }

  /** Each step wakes the task for the next one. */
  async #lead(step: BucketLeaderStep): Promise<void> {
    const { clusterUuid: cluster, random } = this.#context;
    switch (step.kind) {
      case 'none':
        return;
      case 'record':
        return this.#writeRecord({ ...step.settings, cluster, id: random.hex(16), isClaimed: false });
      case 'rewrite':
        return this.#writeRecord(step.record);
      case 'claim':
        if (await this.#claim(1, step.record).catch(leaveToConnection)) this.#task.wake();
        return;
      case 'confirm':
        return this.#writeRecord({ ...step.record, isClaimed: true });
    }
  }

  async #probe(): Promise<void> {
    if (this.connection === undefined) return;
    await this.#probeOwner().catch(leaveToConnection);
    const { outage, writeFailure } = this.connection;
    // Putting the owner object again changes nothing. The first time, it shows a key that may only read before an upload does.
    if (outage === undefined && (writeFailure !== undefined || !this.#hasWritten) && ownsBucket(this.#observe()))
      await this.#claim(this.#owner!.generation, this.#record!).catch(leaveToConnection);
  }

  async #probeOwner(): Promise<void> {
    const connection = this.#requireConnection();
    this.#owner = await connection.probeRead((options) => readBucketOwner(connection.store, options));
  }

  async #claim(generation: number, claim: Pick<BucketRecord, 'cluster' | 'id'>): Promise<boolean> {
    const connection = this.#requireConnection();
    const owner = { generation, claim };
    const isWon = await connection.probeWrite((options) => writeBucketOwner(connection.store, owner, options));
    this.#hasWritten = true;
    if (isWon) this.#owner = owner;
    return isWon;
  }

  /** A witness has no documents, so it neither sees the record nor needs the bucket. */
  get #isWitness(): boolean {
    return !this.#context.cluster().hasDocuments();
  }

  /** Commands and uploads run beside the task, so an observation holds only until the next `await`. */
  #observe(): BucketObservation {
    return {
      clusterUuid: this.#context.clusterUuid,
      location: this.connection?.store.location,
      record: this.#record,
      isRecordStored: this.#stored !== undefined,
      owner: this.#owner,
      outage: this.connection?.outage?.message,
      writeFailure: this.connection?.writeFailure?.message,
      blocker: this.#blocker,
    };
  }

  #findBlocker(bucket: BucketMemberCheck): Promise<string | undefined> {
    const { cluster, peers, self, transport } = this.#context;
    const roles = new Map<string, CheckedPeer['role']>(peers().map((name) => [name, 'waiting']));
    for (const { kind, name } of cluster().status().members)
      roles.set(name, kind === 'witness' ? 'witness' : 'replica');
    roles.delete(self);
    const checked = [...roles].map(([name, role]) => ({ name, role }));
    return findBucketBlocker(transport, checked, bucket);
  }

  #hasRecordChanged(): boolean {
    return this.#tryReadRecord()?.revision !== this.#stored?.revision;
  }

  /** While `_users` is being replaced or repaired, the last known record counts. */
  #tryReadRecord(): StoredBucketRecord | undefined {
    try {
      return readBucketRecord(this.#context.databases());
    } catch (error) {
      if (error instanceof TercetError) return this.#stored;
      throw error;
    }
  }

  async #readRecord(): Promise<void> {
    // The node raises the format of its data directory before the record can allow an upload.
    if (this.#record === undefined && this.#tryReadRecord() !== undefined) {
      this.#raising ??= this.#context.onFirstRecord().finally(() => {
        this.#raising = undefined;
      });
      await this.#raising;
    }
    if (this.#hasRecordChanged()) this.#waitingRuns = 0;
    this.#stored = this.#tryReadRecord();
    this.#record = this.#stored?.record ?? this.#record;
  }

  async #writeRecord(record: BucketRecord): Promise<void> {
    await writeBucketRecord(this.#context.databases(), record, this.#stored);
    await this.#readRecord();
    this.#task.wake();
  }

  /** Logs a change of the state, and lets waiting uploads go on. */
  #announce(): void {
    const { problem, state } = this.describe();
    if (state !== 'waiting') this.#waitingUploads.fireAll();
    const line = `${state} ${state === 'failing' ? '' : problem}`;
    if (state === 'none' || line === this.#logged || this.#task.isClosed) return;
    this.#logged = line;
    const { log } = this.#context;
    if (state === 'active') log.info({ bucket: this.#record?.location }, 'large attachments go to the bucket');
    else if (problem !== undefined)
      log[state === 'waiting' ? 'info' : 'warn']({ state, problem }, 'large attachments stay on the disks');
  }

  #requireConnection(): BucketConnection {
    if (this.connection !== undefined) return this.connection;
    throw failure('precondition_failed', `${this.#context.self} has no bucket: start it with --attachments.`);
  }
}

/** The connection remembers a failure of the store, and the status and the log show it. */
function leaveToConnection(error: unknown): void {
  if (!(error instanceof ObjectStoreError)) throw error;
}

function throwAsUnavailable(error: unknown): never {
  throw error instanceof ObjectStoreError
    ? failure('service_unavailable', error.message, { retryAfterSeconds: 2 })
    : error;
}
