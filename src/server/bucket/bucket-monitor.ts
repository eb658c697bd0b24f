/**
 * Finds out whether this node may put contents into its bucket, and tells the operator why not. node-bucket.ts asks it.
 *
 * 1. The leader records the bucket in the cluster's log once every member has the same one (member-check.ts). So no replica ever
 *    gets a record of a content that its release cannot read.
 * 2. The leader then claims the bucket, unless another cluster has (owner-object.ts). The claim counts once every member has found
 *    it there, because one path or address may lead to another store on each machine.
 * 3. A node uploads only while its bucket is the recorded one, the claim counts, and its last probe has found this cluster as the owner.
 * 4. A node that has seen the record raises the format of its data directory before its first upload.
 */

import { OptionsError } from '../../core/config/config.ts';
import { failure, TercetError } from '../../core/errors/errors.ts';
import { BackgroundTask, type NextTaskRun } from '../../core/runtime/background-task.ts';
import type { Logger } from '../../core/runtime/logger.ts';
import type { Clock, RandomSource } from '../../core/runtime/ports.ts';
import { TimerGroup } from '../../core/runtime/timer-group.ts';
import type { PeerInbox } from '../../replication/peers/inbox.ts';
import type { PeerRequester } from '../../replication/peers/typed-requests.ts';
import type { BucketState, BucketStatus } from '../../replication/services/bucket.ts';
import type { ClusterServices } from '../../replication/services/node-services.ts';
import type { Databases } from '../../storage/database/databases.ts';
import { type ObjectStore, ObjectStoreError } from '../../storage/objects/object-store.ts';
import { BucketConnection } from './bucket-connection.ts';
import { type BucketRecord, readBucketRecord, type StoredBucketRecord, writeBucketRecord } from './bucket-record.ts';
import { bucketLocationPeerRequest, type CheckedPeer, explainSharedStore, findBucketBlocker } from './member-check.ts';
import { type BucketOwner, readBucketOwner, writeBucketOwner } from './owner-object.ts';

const pauseMs = { waiting: 250, waitingLong: 5_000, failing: 1_000, steady: 60_000 } as const;
/** A wait that outlasts so many runs needs the operator. */
const quickRunsMax = 40;
/** The first uploads into a new cluster wait so long for its record. */
const firstUploadWaitMs = 2_000;
/** Another command, or the claim of the leader, may change the record at the same moment. */
const recordAttemptsMax = 10;
const takeOverAdvice = '`tercet attachments take-over`';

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
      backoff: { firstMs: pauseMs.failing },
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
   * Invariant 3 keeps it from writing there meanwhile.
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
    const [record, connection] = [this.#record, this.connection];
    const state = (name: BucketState, problem?: string) => ({ state: name, problem });
    if (this.#isWitness) return state('none');
    if (connection === undefined) {
      if (record === undefined) return state('none');
      return record.acceptsUploads ? state('unconfigured', this.explainMismatch()) : state('paused');
    }
    const { location } = connection.store;
    if (this.explainMismatch() !== undefined) return state('unconfigured', this.explainMismatch());
    if (connection.outage !== undefined) return state('failing', connection.outage.message);
    if (record === undefined) {
      const blocker = this.#blocker ?? 'The leader has to record it.';
      return state('waiting', `The cluster does not use ${location} yet. ${blocker}`);
    }
    if (!record.acceptsUploads) {
      const remedy =
        'Run `tercet attachments move` to use it again. To give it up, finish the move, sweep until it is empty, and only then start the nodes without --attachments.';
      return state('paused', `${location} takes no new contents since \`tercet attachments move --back\`. ${remedy}`);
    }
    if (this.#explainForeign() !== undefined) return state('foreign', this.#explainForeign());
    if (connection.writeFailure !== undefined) return state('failing', connection.writeFailure.message);
    if (record.isClaimed) return state('active');
    return state(
      'waiting',
      `The cluster does not use ${location} yet. ${this.#blocker ?? 'The leader has to claim it.'}`,
    );
  }

  /** Undefined unless the cluster has a bucket that this node was not given. */
  explainMismatch(): string | undefined {
    const [theirs, own] = [this.#record?.location, this.connection?.store.location];
    if (theirs === undefined || theirs === own) return undefined;
    const what = `The cluster keeps attachments in ${theirs}, and this node has ${own ?? 'no bucket'}`;
    const moved = own === undefined ? '' : ` If all objects were copied to ${own}, run ${takeOverAdvice}.`;
    return `${what}: start it with --attachments ${theirs}.${moved}`;
  }

  /** Undefined unless this node seems to look into another store than the cluster's. */
  explainOtherStore(): string | undefined {
    return this.explainMismatch() ?? (this.#owner === undefined ? this.#explainForeign() : undefined);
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
    if (this.#isOwner) return store;
    throw failure('precondition_failed', this.#explainForeign() ?? this.describe().problem);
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
      const location = this.connection?.store.location;
      const claim = this.#record?.isClaimed === false && this.#isOwner ? this.#record.id : undefined;
      const isAsking = location !== undefined && (this.#record === undefined || claim !== undefined);
      this.#blocker = isAsking ? await this.#findBlocker({ location, claim }) : undefined;
      if (this.#context.cluster().status().role === 'leader') await this.#lead(claim);
    } finally {
      this.#announce();
    }
    const { state } = this.describe();
    this.#waitingRuns = state === 'waiting' ? this.#waitingRuns + 1 : 0;
    if (state === 'waiting')
      return { afterMs: this.#waitingRuns > quickRunsMax ? pauseMs.waitingLong : pauseMs.waiting };
    const isRecordDue = this.#record && (!this.#stored || this.#record.cluster !== this.#context.clusterUuid);
    if (state === 'failing' || this.connection?.outage || isRecordDue) return { afterMs: pauseMs.failing };
    return this.connection && { beatMs: pauseMs.steady };
  }

  /** Invariants 1 and 2. Each step wakes the task for the next one. @param asked the claim about which the members were asked */
  async #lead(asked: string | undefined): Promise<void> {
    const { clusterUuid: cluster, random } = this.#context;
    const [record, location] = [this.#record, this.connection?.store.location];
    const unclaimed = () => ({ cluster, id: random.hex(16), isClaimed: false });
    if (record === undefined) {
      if (location !== undefined && this.#blocker === undefined)
        await this.#writeRecord({ location, acceptsUploads: true, ...unclaimed() });
    } else if (record.cluster !== cluster) await this.#writeRecord({ ...record, ...unclaimed() });
    else if (this.#stored === undefined) await this.#writeRecord(record);
    else if (!record.isClaimed && record.location === location && this.connection?.outage === undefined) {
      if (this.#owner === undefined)
        await this.#claim(1, record).then((isWon) => isWon && this.#task.wake(), leaveToConnection);
      else if (asked === record.id && this.#blocker === undefined)
        await this.#writeRecord({ ...record, isClaimed: true });
    }
  }

  async #probe(): Promise<void> {
    if (this.connection === undefined) return;
    await this.#probeOwner().catch(leaveToConnection);
    const { outage, writeFailure } = this.connection;
    // Putting the owner object again changes nothing. The first time, it shows a key that may only read before an upload does.
    if (outage === undefined && (writeFailure !== undefined || !this.#hasWritten) && this.#isOwner)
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

  get #isOwner(): boolean {
    const claim = this.#owner?.claim;
    return claim?.cluster === this.#context.clusterUuid && claim.id === this.#record?.id;
  }

  #explainForeign(): string | undefined {
    if (this.#isOwner || this.#record === undefined) return undefined;
    const { location } = this.#record;
    if (this.#owner === undefined) {
      const remedy = `${explainSharedStore(location)} If the bucket was emptied, run ${takeOverAdvice}.`;
      return this.#record.isClaimed ? `${location} has no owner object, so this node only reads. ${remedy}` : undefined;
    }
    const other = `another cluster (${this.#owner.claim?.cluster ?? 'its owner object is damaged'})`;
    const remedy = `Run ${takeOverAdvice} after giving this cluster a prefix of its own, or when the other one is gone for good.`;
    return `${location} belongs to ${other}, so this one only reads. ${remedy}`;
  }

  #findBlocker(bucket: Parameters<typeof findBucketBlocker>[2]): Promise<string | undefined> {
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
    // Invariant 4.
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
