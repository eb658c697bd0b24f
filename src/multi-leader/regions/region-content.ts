/**
 * Applies the log of a region: the writes of all multi-leader databases in it. Which databases there are, and their settings, the
 * cluster's log says.
 *
 *     cluster   12: create "calendar"        20: create "notes"
 *     region     8: write to 12     9: write to 12     10: write to 20      waits until entry 20 of the cluster is applied here
 */

import type { Databases } from '../../database/databases.ts';
import type { AppliedLog } from '../../log/catalog/applied-log.ts';
import type { Catalog } from '../../log/catalog/catalog.ts';
import { type DatabaseRef, decodeCommand } from '../../log/catalog/commands.ts';
import type { GroupContent } from '../../log/catalog/group-content.ts';
import { type ContentCommand, isContent, LogTurns } from '../../log/catalog/log-turns.ts';
import { identityOf } from '../../log/catalog/replication-choice.ts';
import type { CommittedEntry } from '../../log/group/group.ts';
import type { LogPosition } from '../../log/group/raft/entry.ts';
import { type StateMachine, UnappliableError } from '../../log/group/state-machine.ts';
import type { Store } from '../../store/store.ts';

export interface RegionContentContext {
  readonly store: Store;
  readonly databases: Databases;
  readonly catalog: Pick<Catalog, 'names' | 'database'>;
  readonly log: AppliedLog;
  /** Resolves once the cluster's log is applied here through this index. */
  readonly clusterApplied: (index: number) => Promise<void>;
}

export class RegionContent implements StateMachine, GroupContent {
  readonly #context: RegionContentContext;

  constructor(context: RegionContentContext) {
    this.#context = context;
  }

  get log(): AppliedLog {
    return this.#context.log;
  }

  /** The databases whose replica here is that of the region. */
  names(): ReadonlyMap<DatabaseRef, string> {
    return new Map([...this.#context.catalog.names()].filter(([, name]) => this.carries(name)));
  }

  loggedNames(): ReadonlyMap<DatabaseRef, string> {
    return this.names();
  }

  carries(name: string): boolean {
    return this.#context.databases.replication(name).region !== undefined;
  }

  replicaOf(): undefined {
    return undefined;
  }

  stateInstalled(index: number): void {
    this.log.stateInstalled(index);
  }

  appliedIndex(): number {
    return this.log.index;
  }

  /** Has nothing to do: no membership of a region is forced. */
  async enterLineage(): Promise<void> {}

  apply(entries: readonly CommittedEntry[], through: LogPosition, isAwaited: () => boolean): Promise<void> {
    return this.log.apply(entries, through, (news) => this.#apply(news, through, isAwaited));
  }

  /** Whether the database has the identity that the command names. Otherwise that one was dropped. */
  #isMeant({ database, identity }: ContentCommand & { readonly identity?: string }): boolean {
    const { catalog, databases } = this.#context;
    const name = catalog.names().get(database);
    return name !== undefined && identityOf(databases, name) === identity;
  }

  async #apply(entries: readonly CommittedEntry[], through: LogPosition, isAwaited: () => boolean): Promise<void> {
    const { catalog, clusterApplied, log, store } = this.#context;
    const turns = new LogTurns({
      store,
      log,
      database: (reference) => catalog.database(reference),
      isCounted: () => true,
    });
    for (const { index, data } of entries) {
      const command = decodeCommand(data);
      if (!isContent(command))
        throw new UnappliableError(`The log of a region has a command to ${command.kind} a database.`);
      if (!catalog.names().has(command.database)) await clusterApplied(command.database);
      if (!this.#isMeant(command)) continue;
      const taking = turns.take(index, command);
      if (taking !== undefined) await taking;
    }
    await turns.end(through, isAwaited);
  }
}
