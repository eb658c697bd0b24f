/** Finds a node's multi-leader replicas by identity, and tells both ends of the replication stream of changes. */

import { usesPullReplication } from '../../../core/config/strategies.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { Databases } from '../../../storage/database/databases.ts';

/** `replaced`: the replica was created, deleted, or exchanged for another one. */
type Listener = (identity: string, change: 'replaced' | 'written') => void;

export class MultiLeaderReplicaRegistry {
  readonly #databases: Databases;
  readonly #replicas = new Map<string, Database>();
  /** By name. */
  readonly #identities = new Map<string, string>();
  readonly #listeners = new Set<Listener>();

  constructor(databases: Databases) {
    this.#databases = databases;
    databases.follow((name) => this.#refresh(name));
    databases.onUpdate(({ kind, name }) => {
      const identity = this.#identities.get(name);
      if (kind === 'updated' && identity !== undefined) this.#notify(identity, 'written');
    });
  }

  get replicas(): ReadonlyMap<string, Database> {
    return this.#replicas;
  }

  /** Also a leaderless replica, which the base of a switch reads in the same way. */
  readable(identity: string): Database | undefined {
    const name = this.#databases.nameOf(identity);
    return name === undefined ? this.#replicas.get(identity) : this.#databases.get(name);
  }

  identityOf(name: string): string | undefined {
    return this.#identities.get(name);
  }

  /** The returned function ends the calls. */
  onChange(listener: Listener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  #refresh(name: string): void {
    const [former, identity] = [this.#identities.get(name), this.#currentIdentity(name)];
    if (former !== undefined && former !== identity) {
      this.#identities.delete(name);
      this.#replicas.delete(former);
      this.#notify(former, 'replaced');
    }
    if (identity === undefined || this.#replicas.get(identity) === this.#databases.get(name)) return;
    this.#identities.set(name, identity);
    this.#replicas.set(identity, this.#databases.get(name));
    this.#notify(identity, 'replaced');
  }

  #currentIdentity(name: string): string | undefined {
    const replication = this.#databases.replication(name);
    // With a copied `_replicator`, every replication would run on every node.
    if (!this.#databases.has(name) || !usesPullReplication(replication) || name === '_replicator') return undefined;
    if ('identity' in replication) return replication.identity;
    // Databases that nodes have created each by itself have only their name in common.
    return 'movesInto' in replication ? undefined : `/${name}`;
  }

  #notify(...change: Parameters<Listener>): void {
    for (const listener of this.#listeners) listener(...change);
  }
}
