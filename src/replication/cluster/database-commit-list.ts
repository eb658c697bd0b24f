/** Tells a peer which databases have had a commit here since it last asked, for backups and for workers. */

import type { RandomSource } from '../../core/runtime/ports.ts';
import type { Databases } from '../../storage/database/databases.ts';

/** A longer list begins anew, and its readers get all databases once. */
const listedNamesMax = 200_000;

interface DatabaseCommitListContext {
  readonly databases: Databases;
  readonly random: RandomSource;
}

/** The names of the databases in the order of their commits. A cursor is the random name of the list, and a length that it had. */
export class DatabaseCommitList {
  readonly #context: DatabaseCommitListContext;
  /** The names that were added since the last cursor was given. */
  readonly #latest = new Set<string>();
  #names: string[] = [];
  #id: string;

  constructor(context: DatabaseCommitListContext) {
    this.#context = context;
    this.#id = context.random.hex(8);
    context.databases.onCommit((name) => this.#latest.add(name));
    context.databases.follow((name) => {
      if (context.databases.has(name)) this.#latest.add(name);
      else this.#latest.delete(name);
    });
  }

  /** An unknown cursor gets all databases. */
  after(cursor = ''): { readonly cursor: string; readonly databases: readonly string[] } {
    const { databases, random } = this.#context;
    if (this.#names.length > listedNamesMax) [this.#id, this.#names] = [random.hex(8), []];
    for (const name of this.#latest) this.#names.push(name);
    this.#latest.clear();
    const [id, length] = cursor.split('-');
    const changed = id === this.#id ? [...new Set(this.#names.slice(Number(length)))] : databases.names();
    return { cursor: `${this.#id}-${this.#names.length}`, databases: changed };
  }
}
