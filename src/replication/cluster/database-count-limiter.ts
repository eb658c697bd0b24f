/**
 * Enforces the limit on the number of databases when `Cluster` creates one, because every node has each of them in
 * memory. Only the leader checks it: a node opens whatever its disk or the log has.
 */

import { failure } from '../../core/errors/errors.ts';
import { type Databases, isSystemDatabase } from '../../storage/database/databases.ts';

export class DatabaseCountLimiter {
  readonly #databasesMax: number;
  readonly #existing = new Set<string>();
  /** A name stands here once for each request that is creating it. */
  readonly #beingCreated: string[] = [];

  constructor(databases: Pick<Databases, 'follow' | 'replication'>, databasesMax: number) {
    this.#databasesMax = databasesMax;
    databases.follow((name) => {
      if (databases.replication(name).reference === undefined || isSystemDatabase(name)) this.#existing.delete(name);
      else this.#existing.add(name);
    });
  }

  /** Runs a creation if the limit allows it beside those that are under way. @throws TercetError `forbidden` */
  async admit(name: string, create: () => Promise<void>): Promise<void> {
    if (!isSystemDatabase(name) && !this.#hasCapacityFor(name)) {
      throw failure(
        'forbidden',
        `The cluster has reached its limit of ${this.#databasesMax} databases (databasesMax). Delete a database, or use a further cluster.`,
      );
    }
    this.#beingCreated.push(name);
    try {
      await create();
    } finally {
      this.#beingCreated.splice(this.#beingCreated.indexOf(name), 1);
    }
  }

  #hasCapacityFor(name: string): boolean {
    const capacity = this.#databasesMax - this.#existing.size;
    if (this.#beingCreated.length < capacity) return true;
    return new Set([name, ...this.#beingCreated].filter((one) => !this.#existing.has(one))).size <= capacity;
  }
}
