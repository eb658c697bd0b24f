/**
 * Tracks the local replicas that a region's replicas or a switch of strategy have replaced, and whose documents are not
 * merged yet. `ReplacedReplicaMerger` works through them, and the readiness gate holds requests back meanwhile.
 */

import type { Databases } from '../../../storage/database/databases.ts';
import { databaseIdentityAtCreationOf } from '../../log/catalog/feed-lineage.ts';
import { clusterWideDatabaseIdentityOf } from '../../log/catalog/replication-choice.ts';

interface Move {
  readonly into: string;
  readonly identity: string | undefined;
}

export class ReplacedReplicaTracker {
  readonly #databases: Databases;
  readonly #moves = new Map<string, Move>();
  /** For each database, the replicas with documents that were not offered to it yet. */
  readonly #unmergedByTarget = new Map<string, Set<string>>();

  constructor(databases: Databases) {
    this.#databases = databases;
    databases.follow((name) => {
      this.recordOffered(name);
      this.#moves.delete(name);
      const replication = databases.replication(name);
      const { movesInto: into, movesIntoIdentity: identity } = 'movesInto' in replication ? replication : {};
      if (into === undefined) return;
      this.#moves.set(name, { into, identity });
      if (this.hasOwnWrites(name))
        this.#unmergedByTarget.set(into, (this.#unmergedByTarget.get(into) ?? new Set<string>()).add(name));
    });
  }

  names(): Iterable<string> {
    return this.#moves.keys();
  }

  /** Whether the replica may have a write that no other node has. */
  hasOwnWrites(name: string): boolean {
    const replication = this.#databases.replication(name);
    const after = 'movesAfter' in replication ? replication.movesAfter : undefined;
    // The feed does not show local documents, and only a switch has gathered those.
    return after === undefined || this.#databases.get(name).place > after;
  }

  /** The database into which a replica moves. Undefined: it was deleted, and another one of its name gets nothing. */
  targetOf(name: string): string | undefined {
    const { identity, into } = this.#moves.get(name) ?? {};
    if (into === undefined || !this.#databases.has(into)) return undefined;
    const { past = [] } = this.#databases.replication(into);
    const identities = [clusterWideDatabaseIdentityOf(this.#databases, into), ...past.map((former) => former.identity)];
    return identity === undefined ||
      identities.some((each) => databaseIdentityAtCreationOf(each) === databaseIdentityAtCreationOf(identity))
      ? into
      : undefined;
  }

  /** A replica whose documents that database lacks. Without a name: that any database lacks. */
  unmergedReplicaOf(database?: string): string | undefined {
    if (this.#unmergedByTarget.size === 0) return undefined;
    for (const into of database === undefined ? this.#unmergedByTarget.keys() : [database])
      for (const name of this.#unmergedByTarget.get(into) ?? []) if (this.targetOf(name) !== undefined) return name;
    return undefined;
  }

  /** The replicas that were moving into a deleted database of this name. */
  orphansOf(database: string): readonly string[] {
    return [...(this.#unmergedByTarget.get(database) ?? [])].filter((name) => this.targetOf(name) === undefined);
  }

  /** Records that the region has taken or refused every document of the replica. */
  recordOffered(name: string): void {
    const into = this.#moves.get(name)?.into ?? '';
    const names = this.#unmergedByTarget.get(into);
    if (names?.delete(name) === true && names.size === 0) this.#unmergedByTarget.delete(into);
  }
}
