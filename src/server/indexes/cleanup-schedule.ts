/**
 * Tells index-manager.ts which databases are due for the removal of indexes that no design document names any more. So
 * the periodic cleanup does not read a database that nobody uses.
 */

import { type Databases, templatesDatabaseName } from '../../storage/database/databases.ts';

/** A database is due at the start, after a write, and after a change of the templates. It is due once more when the indexes that were unused then may be removed. */
export class IndexCleanupSchedule {
  readonly #unusedMsMax: number;
  readonly #changed: Set<string>;
  /** Wall-clock milliseconds by name, the earliest first. */
  readonly #againAtMs = new Map<string, number>();
  readonly close: () => void;

  constructor(databases: Pick<Databases, 'names' | 'onUpdate'>, unusedMsMax: number) {
    this.#unusedMsMax = unusedMsMax;
    this.#changed = new Set(databases.names());
    this.close = databases.onUpdate(({ name }) => {
      for (const due of name === templatesDatabaseName ? databases.names() : [name]) this.add(due);
    });
  }

  add(name: string): void {
    this.#changed.add(name);
  }

  /** The names of the databases that are due, also of deleted ones. */
  take(nowMs: number): readonly string[] {
    const due = new Set(this.#changed);
    for (const [name, atMs] of this.#againAtMs) {
      if (atMs > nowMs) break;
      this.#againAtMs.delete(name);
      due.add(name);
    }
    for (const name of this.#changed) {
      this.#againAtMs.delete(name);
      this.#againAtMs.set(name, nowMs + this.#unusedMsMax);
    }
    this.#changed.clear();
    return [...due];
  }
}
