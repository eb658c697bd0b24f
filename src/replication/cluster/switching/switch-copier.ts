/**
 * Moves a database's data on this node during a switch of replication strategy. One replica, the base, gathers all
 * writes, and each other node that will have a replica copies the base.
 *
 *     n2, n3 ── revisions, local documents ──► n1, the base ── records ──► the copies on n2 and n3
 *
 * The work belongs to one `prepare`, and ends when the record of the database names another one or none.
 * switch-participant.ts calls it for the leader's requests.
 */

import { usesLogReplication } from '../../../core/config/strategies.ts';
import { failure, TercetError } from '../../../core/errors/errors.ts';
import type { FeedPosition } from '../../../core/replication/feed-position.ts';
import { isReplicaHolder } from '../../../core/replication/switch-state.ts';
import { BackgroundTask, type NextTaskRun } from '../../../core/runtime/background-task.ts';
import { sleepOnClock } from '../../../core/runtime/sleep.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { Databases } from '../../../storage/database/databases.ts';
import type { ActiveStrategySwitch } from '../../../storage/database/model.ts';
import {
  discardStrategySwitchCopy,
  listStrategySwitchCopies,
  type StrategySwitchCopy,
} from '../../log/catalog/caught-up-copies.ts';
import { clusterWideDatabaseIdentityOf } from '../../log/catalog/replication-choice.ts';
import { LiveReplicaCopier, type LiveReplicaCopierContext } from '../../log/state-transfer/live-replica-copy.ts';
import { databaseCountersFingerprint } from '../../log/state-transfer/snapshot-delta.ts';
import type { ChangesFeedSource, StrategySwitchRevisionGatherer } from '../../services/switching.ts';
import type { FeedEndPosition, StrategySwitchNodeStatus } from './core/switch-status.ts';

/** The node that gives the copy may be a follower in the base's region, and apply the last entries a moment later. */
const behindMs = 5;
/** The second round of indexing takes the changes that came during the long first one. */
const indexRoundsMin = 2;

export interface StrategySwitchCopierContext extends LiveReplicaCopierContext {
  readonly self: string;
  readonly databases: Databases;
  readonly beginGathering: (replica: Database, identity: string) => StrategySwitchRevisionGatherer;
  /** Brings those indexes of a copy up to date that this node has built for its own replica. */
  readonly indexCopy: (copy: Database, replica: Database) => Promise<void>;
  readonly log: { readonly warn: (details: object, message: string) => void };
}

/** The node that answers for the base, and one node for each other feed. */
export interface SwitchBaseAndSourceNodes {
  readonly baseNode: string;
  readonly sources: readonly ChangesFeedSource[];
}

interface CopierProgress
  extends Pick<StrategySwitchNodeStatus, 'bytesCopied' | 'changesToGather' | 'hindrance' | 'isStuck'> {
  /** Present once a copy has begun. Its position is 0 until it is complete. `counters` is that of `databaseCountersFingerprint`. */
  readonly copy?: { readonly place: number; readonly counters: string } | undefined;
}

interface BaseWork {
  readonly prepared: number;
  readonly replica: Database;
  readonly gathering: StrategySwitchRevisionGatherer;
  readonly compactionHeld: Promise<() => void>;
  isCompacting: boolean;
}

interface CopyWork {
  readonly prepared: number;
  readonly copy: LiveReplicaCopier;
  /** Serializes the calls of `hold`, `resumeUnless` and `abandon`. */
  changes: Promise<unknown>;
  readonly indexing: BackgroundTask;
  indexed?: { readonly number: number; rounds: number };
}

export class StrategySwitchCopier {
  readonly #context: StrategySwitchCopierContext;
  readonly #bases = new Map<string, BaseWork>();
  readonly #copies = new Map<string, CopyWork>();
  /** Copies that an earlier run of the node has reported, by the name of the database. */
  readonly #inherited = new Map<string, StrategySwitchCopy>();
  #cleaning: Promise<unknown> = Promise.resolve();
  #stopFollowing: (() => void) | undefined;

  constructor(context: StrategySwitchCopierContext) {
    this.#context = context;
  }

  async start(): Promise<void> {
    const { databases } = this.#context;
    for (const copy of await listStrategySwitchCopies(databases.store)) {
      if (this.#switchOf(copy.name)?.closed === copy.closed) this.#inherited.set(copy.name, copy);
      else this.#discard(copy);
    }
    this.#stopFollowing = databases.follow((name) => this.#onDatabaseChange(name));
  }

  async close(): Promise<void> {
    this.#stopFollowing?.();
    this.#stopFollowing = undefined;
    for (const name of [...this.#bases.keys()]) this.#endBase(name);
    for (const { indexing } of this.#copies.values()) void indexing.close();
    await Promise.all([...this.#copies.values()].map((work) => this.#enqueueChange(work, () => work.copy.close())));
    await this.#cleaning;
  }

  /** Lets gathering or copying begin, or go on. */
  applyRoles(name: string, { baseNode, sources }: SwitchBaseAndSourceNodes): void {
    const { databases, self } = this.#context;
    const switching = this.#switchOf(name);
    // The replicas of a single-leader database are equal already. During a try nothing new may begin.
    const isIdle = usesLogReplication(databases.replication(name)) || switching?.closed !== undefined;
    if (switching === undefined || isIdle || this.#stopFollowing === undefined) return;
    const replica = databases.get(name);
    if (baseNode !== self) this.#endBase(name);
    else (this.#bases.get(name) ?? this.#beginBase(replica, switching)).gathering.follow(sources);
    if (replica.incarnation !== switching.base && isReplicaHolder(switching.to, self))
      this.#ensureCopy(name, switching, baseNode);
    // A node that began with an empty disk may have got the base's feed from its region since.
    else if (this.#copies.has(name)) this.#endCopy(name);
  }

  progress(name: string): CopierProgress {
    const { databases } = this.#context;
    const [base, copying] = [this.#bases.get(name), this.#copies.get(name)];
    const progress = (base && progressOfBase(base)) ?? (copying && progressOfCopy(copying)) ?? {};
    if ((databases.get(name).leaderless?.counts().quarantined ?? 0) === 0) return progress;
    return {
      ...progress,
      isStuck: false,
      hindrance: `has revisions in quarantine: accept or discard them, see /${name}/_quarantine`,
    };
  }

  /** At the base: resolves when it has everything that these feeds have up to these positions. */
  async gather(name: string, ends: readonly FeedEndPosition[]): Promise<void> {
    const replication = this.#context.databases.replication(name);
    if (usesLogReplication(replication)) return;
    const work = this.#bases.get(name);
    if (work === undefined || !(await work.gathering.through(ends)))
      throw notYetError(`This node ${this.progress(name).hindrance ?? 'has not gathered everything'}.`);
    // The leader of a region acknowledges a write before it applies it.
    if (replication.region !== undefined) await work.replica.ensureFullCommit();
  }

  /** Resolves when the copy is at this position, and would outlive a crash. */
  async catchUpTo(name: string, at: FeedPosition): Promise<void> {
    const { clock, databases, self } = this.#context;
    const switching = this.#switchOf(name);
    const { closed, prepared } = switching ?? {};
    const replica = databases.get(name);
    if (replica.incarnation === at.incarnation) {
      if (databases.replication(name).region !== undefined) await replica.ensureFullCommit();
      return;
    }
    if (switching !== undefined && !isReplicaHolder(switching.to, self)) return;
    const work = this.#copies.get(name);
    if (work === undefined || closed === undefined || prepared === undefined)
      throw notYetError('This node has no copy.');
    const { copy } = work;
    const isInForce = () => this.#switchOf(name)?.closed === closed;
    await work.changes;
    while ((await copy.catchUp()) && isInForce()) {
      if ((copy.progress().counters?.lastSequence ?? 0) >= at.place)
        return this.#enqueueChange(work, () => copy.hold({ prepared, closed }));
      await sleepOnClock(clock, behindMs);
    }
    throw notYetError(`This node ${copy.progress().blocker ?? 'has not copied everything'}.`);
  }

  #switchOf(name: string): ActiveStrategySwitch | undefined {
    return this.#context.databases.replication(name).switching;
  }

  #onDatabaseChange(name: string): void {
    const { databases } = this.#context;
    const { closed, prepared } = this.#switchOf(name) ?? {};
    const [base, copying, inherited] = [this.#bases.get(name), this.#copies.get(name), this.#inherited.get(name)];
    if (base !== undefined && (base.prepared !== prepared || base.replica !== databases.get(name))) this.#endBase(name);
    if (inherited !== undefined && inherited.closed !== closed) {
      this.#inherited.delete(name);
      this.#discard(inherited);
    }
    if (copying === undefined) return;
    if (copying.prepared !== prepared) this.#endCopy(name);
    else this.#enqueueChange(copying, () => copying.copy.resumeUnless(closed)).catch(this.#report);
  }

  #beginBase(replica: Database, { prepared }: ActiveStrategySwitch): BaseWork {
    const { beginGathering, databases } = this.#context;
    const work: BaseWork = {
      prepared,
      replica,
      gathering: beginGathering(replica, clusterWideDatabaseIdentityOf(databases, replica.name)),
      // A compaction shortens histories without a change in the feed, so equal positions would not mean equal replicas.
      compactionHeld: replica.holdCompaction().finally(() => {
        work.isCompacting = false;
      }),
      isCompacting: true,
    };
    this.#bases.set(replica.name, work);
    work.compactionHeld.catch(this.#report);
    return work;
  }

  #endBase(name: string): void {
    const work = this.#bases.get(name);
    if (work === undefined) return;
    this.#bases.delete(name);
    work.gathering.stop();
    work.compactionHeld.then((release) => release()).catch(this.#report);
  }

  #ensureCopy(name: string, { base, prepared }: ActiveStrategySwitch, from: string): void {
    const known = this.#copies.get(name)?.copy;
    // Any node of the base's region can give the copy, so it begins anew only if that node fails.
    if (known !== undefined && known.replica.from !== from && known.isFailing) this.#endCopy(name);
    const { clock } = this.#context;
    const work: CopyWork = this.#copies.get(name) ?? {
      prepared,
      copy: new LiveReplicaCopier(this.#context, { from, name, incarnation: base }),
      changes: this.#cleaning,
      indexing: new BackgroundTask({ clock, run: () => this.#index(name, work), onFailure: this.#report }),
    };
    this.#copies.set(name, work);
    work.indexing.wake();
  }

  async #index(name: string, work: CopyWork): Promise<NextTaskRun | undefined> {
    const { databases, indexCopy } = this.#context;
    const { counters, number } = work.copy.progress();
    if (counters === undefined || number === undefined) return undefined;
    if (work.indexed?.number !== number) work.indexed = { number, rounds: 0 };
    const copy = await databases.openCopy(name, { number, incarnation: work.copy.replica.incarnation });
    await indexCopy(copy, databases.get(name));
    work.indexed.rounds += 1;
    return isIndexed(work) ? undefined : 'at_once';
  }

  #endCopy(name: string): void {
    const work = this.#copies.get(name)!;
    this.#copies.delete(name);
    void work.indexing.close();
    this.#cleanUp(this.#enqueueChange(work, () => work.copy.abandon()));
  }

  #discard({ number, prepared }: StrategySwitchCopy): void {
    const { databases } = this.#context;
    this.#cleanUp(discardStrategySwitchCopy(databases.store, prepared).then(() => databases.sweepLater(number)));
  }

  #enqueueChange(work: CopyWork, change: () => Promise<void>): Promise<void> {
    const changed = work.changes.then(change);
    // The caller gets the error.
    work.changes = changed.catch(() => undefined);
    return changed;
  }

  /** Closing waits for this work, and so does the next copy, whose stored record has the same key. */
  #cleanUp(work: Promise<void>): void {
    this.#cleaning = Promise.all([this.#cleaning, work.catch(this.#report)]);
  }

  readonly #report = (error: unknown): void => {
    const { log, onDefect } = this.#context;
    if (!(error instanceof TercetError)) onDefect(error);
    else if (this.#stopFollowing !== undefined) log.warn({ err: error }, 'work on the copy for a switch failed');
  };
}

function progressOfBase({ gathering, isCompacting }: BaseWork): CopierProgress {
  const compacting = { hindrance: 'waits for the end of a compaction', isStuck: false };
  return { ...gathering.progress(), ...(isCompacting && compacting) };
}

function progressOfCopy(work: CopyWork): CopierProgress {
  const { bytes, counters, blocker } = work.copy.progress();
  return {
    copy: {
      place: counters?.lastSequence ?? 0,
      counters: counters === undefined ? '' : databaseCountersFingerprint(counters),
    },
    bytesCopied: bytes,
    isStuck: work.copy.isFailing,
    hindrance: blocker ?? (isIndexed(work) ? undefined : 'builds the indexes of its copy'),
  };
}

function isIndexed({ copy, indexed }: CopyWork): boolean {
  return indexed?.number === copy.progress().number && (indexed?.rounds ?? 0) >= indexRoundsMin;
}

function notYetError(reason: string): TercetError {
  return failure('service_unavailable', reason);
}
