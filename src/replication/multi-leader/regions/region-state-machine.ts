/**
 * The state machine of a region's Raft group: it applies the committed writes of all multi-leader databases. The
 * cluster's log says which databases there are, and their settings.
 *
 *     cluster   12: create "calendar"        20: create "notes"
 *     region     8: write to 12     9: write to 12     10: write to 20      waits until entry 20 of the cluster is applied here
 */

import type { Databases } from '../../../storage/database/databases.ts';
import type { KeyValueStore } from '../../../storage/store/store.ts';
import type { AppliedLogIndexTracker } from '../../log/catalog/applied-index-tracker.ts';
import type { CatalogStateMachine } from '../../log/catalog/catalog-state-machine.ts';
import {
  CommittedWriteApplier,
  type DatabaseContentCommand,
  isDatabaseContentCommand,
} from '../../log/catalog/committed-write-applier.ts';
import type { RaftGroupDatabases } from '../../log/catalog/group-databases.ts';
import { type DatabaseRaftRef, decodeRaftCommand } from '../../log/catalog/raft-commands.ts';
import { clusterWideDatabaseIdentityOf } from '../../log/catalog/replication-choice.ts';
import type { LogPosition } from '../../log/group/raft/log-entry.ts';
import type { CommittedLogEntry } from '../../log/group/raft-group.ts';
import { type RaftStateMachine, UnappliableLogEntryError } from '../../log/group/state-machine.ts';

export interface RegionStateMachineContext {
  readonly store: KeyValueStore;
  readonly databases: Databases;
  readonly catalog: Pick<CatalogStateMachine, 'names' | 'database'>;
  readonly log: AppliedLogIndexTracker;
  /** Resolves once the cluster's log is applied here through this index. */
  readonly clusterApplied: (index: number) => Promise<void>;
}

export class RegionStateMachine implements RaftStateMachine, RaftGroupDatabases {
  readonly #context: RegionStateMachineContext;

  constructor(context: RegionStateMachineContext) {
    this.#context = context;
  }

  get log(): AppliedLogIndexTracker {
    return this.#context.log;
  }

  /** The databases whose replica here is that of the region. */
  names(): ReadonlyMap<DatabaseRaftRef, string> {
    const names = new Map<DatabaseRaftRef, string>();
    for (const [reference, name] of this.#context.catalog.names())
      if (this.logsContentOf(name)) names.set(reference, name);
    return names;
  }

  nameOf(reference: DatabaseRaftRef): string | undefined {
    const name = this.#context.catalog.names().get(reference);
    return name !== undefined && this.logsContentOf(name) ? name : undefined;
  }

  loggedNames(): ReadonlyMap<DatabaseRaftRef, string> {
    return this.names();
  }

  logsContentOf(name: string): boolean {
    return this.#context.databases.replication(name).region !== undefined;
  }

  replicaOf(): undefined {
    return undefined;
  }

  snapshotInstalled(index: number): void {
    this.log.snapshotInstalled(index);
  }

  appliedIndex(): number {
    return this.log.index;
  }

  /** Has nothing to do: no membership of a region is forced. */
  async enterLineage(): Promise<void> {}

  apply(entries: readonly CommittedLogEntry[], through: LogPosition, isAwaited: () => boolean): Promise<void> {
    return this.log.apply(entries, through, (newEntries) => this.#apply(newEntries, through, isAwaited));
  }

  /** Whether the database has the identity that the command names. Otherwise that one was dropped. */
  #matchesIdentity({ database, identity }: DatabaseContentCommand & { readonly identity?: string }): boolean {
    const { catalog, databases } = this.#context;
    const name = catalog.names().get(database);
    return name !== undefined && clusterWideDatabaseIdentityOf(databases, name) === identity;
  }

  async #apply(entries: readonly CommittedLogEntry[], through: LogPosition, isAwaited: () => boolean): Promise<void> {
    const { catalog, clusterApplied, log, store } = this.#context;
    const batches = new CommittedWriteApplier({
      store,
      log,
      database: (reference) => catalog.database(reference),
      tracksAppliedIndex: () => true,
    });
    for (const { index, data } of entries) {
      const command = decodeRaftCommand(data);
      if (!isDatabaseContentCommand(command))
        throw new UnappliableLogEntryError(`The log of a region has a command to ${command.kind} a database.`);
      if (!catalog.names().has(command.database)) await clusterApplied(command.database);
      if (!this.#matchesIdentity(command)) continue;
      const taking = batches.take(index, command);
      if (taking !== undefined) await taking;
    }
    await batches.end(through, isAwaited);
  }
}
