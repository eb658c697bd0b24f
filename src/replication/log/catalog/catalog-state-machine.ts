/**
 * The state machine of the cluster's Raft group: the group calls it to apply committed entries to the databases of this node. The
 * log says which databases exist (the catalog), and carries all content of the single-leader ones.
 *
 * For databases with another strategy the log says only that they exist and how they are set up; their content does not travel by
 * the log. A node-local database may have the name of one of the group. It then gives up that name, unless both are multi-leader:
 * in that case it becomes this node's replica of the group's database, just as two nodes replicate databases of the same name.
 *
 * Entries are applied in order, in batches. Consecutive changes of one database become one write batch. After a crash the last
 * entries may be applied again. A single-leader database knows the last entry that changed it, and skips repeated ones: otherwise
 * a revision that was purged or forgotten since would return, and take a sequence that the other replicas do not give. Other
 * entries change nothing the second time.
 */

import { usesLogReplication, usesPullReplication } from '../../../core/config/strategies.ts';
import { assert } from '../../../core/errors/errors.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { CreateDatabaseOptions, Databases, DatabaseToSwapIn } from '../../../storage/database/databases.ts';
import type { DatabaseReplicationConfig, ReplicationStrategyChoice } from '../../../storage/database/model.ts';
import type { DatabaseSettings } from '../../../storage/database/settings.ts';
import { changeSettingsLocally } from '../../../storage/database/writing/local-store-write-path.ts';
import { clusterRaftGroupNumber } from '../group/group-numbers.ts';
import type { LogPosition } from '../group/raft/log-entry.ts';
import type { CommittedLogEntry } from '../group/raft-group.ts';
import type { RaftStateMachine } from '../group/state-machine.ts';
import { AppliedLogIndexTracker, type AppliedLogIndexTrackerContext } from './applied-index-tracker.ts';
import { CommittedWriteApplier, isDatabaseContentCommand } from './committed-write-applier.ts';
import { databaseIdAfterForcedMembership, renewFeedIdsAfterForcedMembership } from './feed-lineage.ts';
import type { CatalogDatabaseDescriptor, RaftGroupDatabases } from './group-databases.ts';
import { deriveReplicaIncarnation } from './incarnation.ts';
import {
  nodeLocalDatabaseNameOf,
  prepareSetAsideAsNodeLocalDatabase,
  restrictToAdminsBeforeRename,
} from './node-local-databases.ts';
import type { DatabaseRaftRef, RaftCommand, StrategySwitchRaftCommand } from './raft-commands.ts';
import { decodeRaftCommand } from './raft-commands.ts';
import {
  applyReplicaOwnerReplacement,
  buildDatabaseReplicationConfig,
  clusterWideDatabaseIdentityOf,
} from './replication-choice.ts';
import { applyStrategySwitchCutover } from './switch-cutover.ts';
import { applyStrategySwitchEntry } from './switch-entry.ts';

export interface CatalogStateMachineContext extends Omit<AppliedLogIndexTrackerContext, 'group'> {
  readonly databases: Databases;
  readonly self: string;
  readonly diskUuid: string;
  /** The region whose log carries the content of multi-leader databases here; undefined: this node writes them by itself. */
  readonly region?: (() => string | undefined) | undefined;
  /** Called when a node-local database had to give its name to one of the group. */
  readonly onMovedAside: (name: string, newName: string) => void;
  /**
   * Ends the writes of a dropped database whose content the log does not carry. Resolves with whether this node may have
   * acknowledged some of them after the drop was committed.
   */
  readonly keepsDropped?: ((name: string) => Promise<boolean>) | undefined;
  /** Called when such a database stays under another name. */
  readonly onKept?: (name: string, newName: string) => void;
}

export class CatalogStateMachine implements RaftStateMachine, RaftGroupDatabases {
  readonly log: AppliedLogIndexTracker;
  /**
   * By database number: the sequence at which a replica was equal to the base of a switch. A node that replays two switches
   * learns from this that its replica has no write of its own.
   */
  readonly baseSequences = new Map<number, number>();
  readonly #context: CatalogStateMachineContext;
  readonly #names = new Map<DatabaseRaftRef, string>();
  #forced: LogPosition | undefined;

  constructor(context: CatalogStateMachineContext) {
    this.#context = context;
    this.log = new AppliedLogIndexTracker({ ...context, group: clusterRaftGroupNumber });
    this.#readNames();
  }

  appliedIndex(): number {
    return this.log.index;
  }

  apply(entries: readonly CommittedLogEntry[], through: LogPosition, isAwaited: () => boolean): Promise<void> {
    return this.log.apply(entries, through, (newEntries) => this.#apply(newEntries, through, isAwaited));
  }

  enterLineage(forced: LogPosition): Promise<void> {
    return this.log.runExclusive(async () => {
      if (this.#forced?.term !== forced.term)
        await renewFeedIdsAfterForcedMembership(this.#context, this.#names, forced);
      this.#forced = forced;
    });
  }

  names(): ReadonlyMap<DatabaseRaftRef, string> {
    return this.#names;
  }

  nameOf(reference: DatabaseRaftRef): string | undefined {
    return this.#names.get(reference);
  }

  loggedNames(): ReadonlyMap<DatabaseRaftRef, string> {
    return new Map([...this.#names].filter(([reference]) => this.#isLogged(reference)));
  }

  logsContentOf(name: string): boolean {
    return usesLogReplication(this.#context.databases.replication(name));
  }

  snapshotInstalled(index: number): void {
    this.log.snapshotInstalled(index);
    this.#forced = undefined;
    this.#names.clear();
    this.#readNames();
  }

  replicaOf({ choice, identity, name, reference }: CatalogDatabaseDescriptor): string | undefined {
    const { databases } = this.#context;
    const known = this.#names.get(reference);
    if (known !== undefined && clusterWideDatabaseIdentityOf(databases, known) === identity) return known;
    // The replicas of a region are equal, so no other content can become one.
    if (!usesPullReplication(choice) || this.#region() !== undefined || !databases.has(name)) return undefined;
    return databases.replication(name).reference === undefined ? name : undefined;
  }

  createOptions({ choice, identity, reference }: CatalogDatabaseDescriptor): CreateDatabaseOptions {
    const region = usesPullReplication(choice) ? this.#region() : undefined;
    return {
      incarnation: deriveReplicaIncarnation(choice, { identity, diskOrRegion: region ?? this.#context.diskUuid }),
      replication: buildDatabaseReplicationConfig(choice, { reference, identity, region }),
    };
  }

  #region(): string | undefined {
    return this.#context.region?.();
  }

  /**
   * Renames a node-local database, so that one of the group can have its name.
   * @param into the identity of that one, if the documents then move into it
   */
  async freeName(name: string, into?: string): Promise<void> {
    const { databases } = this.#context;
    // Every new node begins with a `_replicator` of its own.
    if (name === '_replicator') await databases.deleteUnused(name);
    const isNameTaken = databases.has(name) && databases.replication(name).reference === undefined;
    if (isNameTaken) await this.renameToNodeLocal(name, into);
  }

  /** Renames a database that the group does not have, or does not have any more. It becomes node-local. */
  async renameToNodeLocal(name: string, into?: string): Promise<void> {
    const { databases, onMovedAside } = this.#context;
    const database = databases.get(name);
    await restrictToAdminsBeforeRename(database);
    const newName = nodeLocalDatabaseNameOf(name, database.incarnation);
    const replication =
      into === undefined
        ? undefined
        : ({ strategy: 'multi-leader', movesInto: name, movesIntoIdentity: into } as const);
    await databases.setAside(name, newName, replication);
    for (const [reference, known] of this.#names) if (known === name) this.#names.delete(reference);
    onMovedAside(name, newName);
  }

  /** The node-local form of a dropped database that has to stay here; undefined: it may be deleted. */
  async keepDroppedIfNeeded(name: string): Promise<DatabaseToSwapIn | undefined> {
    const { databases, keepsDropped } = this.#context;
    if (this.logsContentOf(name) || (await keepsDropped?.(name)) !== true) return undefined;
    return prepareSetAsideAsNodeLocalDatabase({ catalog: this, databases }, name);
  }

  /** The incarnation of a database that leaves the group. No other replica has it, on this node or in its region. */
  nodeLocalIncarnation(identity: string): string {
    const diskOrRegion = `${this.#context.diskUuid} aside`;
    return deriveReplicaIncarnation({ strategy: 'multi-leader' }, { identity, diskOrRegion });
  }

  #readNames(): void {
    const { databases } = this.#context;
    for (const name of databases.names()) {
      const { reference } = databases.replication(name);
      if (reference !== undefined) this.#names.set(reference, name);
    }
  }

  async #apply(entries: readonly CommittedLogEntry[], through: LogPosition, isAwaited: () => boolean): Promise<void> {
    const applier = new CommittedWriteApplier({
      store: this.#context.store,
      log: this.log,
      database: (reference) => this.database(reference),
      // The other databases take nothing but settings from this log. They keep their counters when a snapshot is installed.
      tracksAppliedIndex: (reference) => this.#isLogged(reference),
    });
    for (const { index, term, data } of entries) {
      const command = decodeRaftCommand(data);
      if (isDatabaseContentCommand(command)) {
        const taking = applier.take(index, command);
        if (taking !== undefined) await taking;
        continue;
      }
      await applier.whenBlobsStored();
      if (command.kind === 'create') await this.#create(index, command);
      else if (command.kind === 'drop') {
        await applier.flushAll();
        await this.#drop(command.database, { index, term });
      } else if (command.kind === 'switch') {
        await applier.flushAll();
        await this.#switch(command, { index, term });
      } else {
        await applier.flush(command.database);
        await this.#configure(command);
      }
    }
    await applier.end(through, isAwaited);
  }

  /** Undefined for a database that was dropped. */
  database(reference: DatabaseRaftRef): Database | undefined {
    const name = this.#names.get(reference);
    return name === undefined ? undefined : this.#context.databases.get(name);
  }

  async #create(
    reference: number,
    { name, incarnation, replication: choice, settings }: Extract<RaftCommand, { kind: 'create' }>,
  ): Promise<void> {
    const { databases } = this.#context;
    const identity = databaseIdAfterForcedMembership(this.#forced, { reference, identity: incarnation, choice });
    const descriptor = { name, reference, identity, choice };
    // Either a crash repeated this entry, or two creations of one name were on their way at once. The first creation counts.
    if (databases.has(name) && databases.replication(name).reference !== undefined) return;
    if (this.replicaOf(descriptor) === undefined) {
      await this.freeName(name, usesPullReplication(choice) && this.#region() !== undefined ? identity : undefined);
      await databases.create(name, this.createOptions(descriptor), settings);
    } else await this.#adopt(descriptor, settings);
    this.#names.set(reference, name);
  }

  /** Makes a node-local database the replica of one of the group. It keeps its content and its incarnation. */
  async #adopt(descriptor: CatalogDatabaseDescriptor, settings?: Partial<DatabaseSettings>): Promise<void> {
    const { databases, store } = this.#context;
    const { name } = descriptor;
    const database = databases.get(name);
    // The settings come first: after a crash, the entry is skipped if the database is adopted already.
    if (settings !== undefined) await changeSettingsLocally(database, settings);
    const { incarnation } = database;
    const { replication } = this.createOptions(descriptor);
    const placed = [{ name, number: databases.numberOf(name), incarnation, replication }];
    await databases.exchange({ placed, dropped: [] }, async (operations) => {
      await store.commit(operations);
      return true;
    });
  }

  /**
   * Records in the same batch that everything up to this entry is applied. A crash must not repeat earlier entries without this
   * database: a second creation of its name, which lost to the first, would then win.
   */
  async #drop(reference: DatabaseRaftRef, position: LogPosition): Promise<void> {
    const name = this.#names.get(reference);
    if (name === undefined) return;
    const { databases, onKept, store } = this.#context;
    const applied = this.log.operation(position);
    const kept = await this.keepDroppedIfNeeded(name);
    this.#names.delete(reference);
    try {
      if (kept === undefined) await databases.drop(name, [applied]);
      else {
        await databases.exchange({ placed: [kept], dropped: [name] }, async (operations) => {
          await store.commit([...operations, applied]);
          return true;
        });
        onKept?.(name, kept.name);
      }
    } catch (error) {
      if (databases.has(name)) this.#names.set(reference, name);
      throw error;
    }
    this.log.recordApplied(position.index);
  }

  /** Records in the same batch that everything up to this entry is applied, so that a crash repeats no step. */
  async #switch(entry: StrategySwitchRaftCommand, position: LogPosition): Promise<void> {
    const { databases } = this.#context;
    const { database, feeds = [], step } = entry;
    const name = this.#names.get(database);
    if (name === undefined) return;
    const outcome = applyStrategySwitchEntry(databases.replication(name), entry, position.index);
    if (outcome.kind === 'ignored') return;
    const applied = [this.log.operation(position)];
    if (outcome.kind === 'configured') await databases.configure(name, outcome.replication, applied);
    else {
      assert(step.kind === 'succeed', 'only `succeed` ends a database');
      const { identity: planned, to: choice } = outcome.switching;
      const reference = position.index;
      const identity = databaseIdAfterForcedMembership(this.#forced, { reference, identity: planned, choice });
      const cutover = { ...outcome, name, reference, identity, step, feeds };
      await applyStrategySwitchCutover({ ...this.#context, catalog: this }, cutover, applied).finally(() => {
        // A disk that reports a failure may have stored the batch nevertheless.
        this.#names.delete(database);
        this.#names.set(databases.replication(name).reference!, name);
      });
    }
    this.log.recordApplied(position.index);
  }

  async #configure(command: Extract<RaftCommand, { kind: 'configure' | 'replace_owner' }>): Promise<void> {
    const { databases } = this.#context;
    const name = this.#names.get(command.database);
    if (name === undefined) return;
    const present = databases.replication(name);
    const changed =
      command.kind === 'configure'
        ? withNewSettings(present, command.replication)
        : applyReplicaOwnerReplacement(present, command);
    await databases.configure(name, changed);
  }

  #isLogged(reference: DatabaseRaftRef): boolean {
    const name = this.#names.get(reference);
    return name !== undefined && this.logsContentOf(name);
  }
}

function withNewSettings(
  present: DatabaseReplicationConfig,
  choice: ReplicationStrategyChoice,
): DatabaseReplicationConfig {
  assert(present.strategy === choice.strategy, 'a database keeps its strategy');
  return { ...present, ...choice } as DatabaseReplicationConfig;
}
