/**
 * Runs the statements and transactions of `sqliteStorage` on the app's own connection, whichever driver has opened it.
 *
 * Invariants:
 * 1. A transaction begins and ends within one synchronous call, so the app never finds one open.
 * 2. Nothing is written inside a transaction of the app, whose rollback would undo an acknowledged write.
 * 3. The connection has the app's settings again when a call returns.
 */

import { type SqliteFailure, sqliteFailureFromMessage } from '../../../core/errors/error-messages.ts';
import type { FailedWriteOutcome } from '../../../core/errors/errors.ts';
import type { SqliteDatabase, SqliteValue } from '../ports/sqlite.ts';
import { StorageFullError, StorageLostError } from '../ports/storage.ts';

interface PreparedStatement {
  /** better-sqlite3 refuses `all` for a statement without columns. */
  readonly reader?: boolean;
  all?(...values: SqliteValue[]): unknown;
  run(...values: SqliteValue[]): unknown;
  finalize?(): void;
}

interface AnyDriver {
  getAllSync?(sql: string, values: SqliteValue[]): unknown;
  executeSync?(sql: string, values: SqliteValue[]): { readonly rows?: unknown };
  /** The statements of node-sqlite3-wasm take their values in another way. */
  all?(sql: string, values: SqliteValue[]): unknown;
  prepare?(sql: string): PreparedStatement;
}

export interface SqliteWriteOptions {
  readonly access: 'relaxed' | 'durable';
  /** How long the thread may stand still for the lock of another connection. */
  readonly blockMs?: number;
}

export function sqliteLostError(why: string, outcome?: FailedWriteOutcome): StorageLostError {
  const error = new StorageLostError(why, outcome);
  // The usual words speak of a page.
  const message = `The device cannot use its SQLite database: ${why}.`;
  return Object.assign(error, { message, stack: error.stack?.replace(error.message, () => message) });
}

/** `busy`: another connection has the lock, or the app has a transaction open. */
export function sqliteFailureOf(error: unknown): SqliteFailure | undefined {
  if (error instanceof StorageFullError) return 'full';
  return error instanceof StorageLostError ? sqliteFailureFromMessage(String(error.cause)) : undefined;
}

export class SqliteConnection {
  readonly #driver: AnyDriver;

  constructor(database: SqliteDatabase) {
    this.#driver = Object(database);
  }

  /** @throws StorageFullError, StorageLostError, or TypeError if the object is no synchronous driver */
  run<Row>(sql: string, ...values: SqliteValue[]): Row[] {
    let rows: unknown;
    try {
      rows = rowsOf(this.#driver, sql, values);
    } catch (cause) {
      const failure = sqliteFailureFromMessage(String(cause));
      const outcome = sql === 'COMMIT' && !failure ? 'unknown' : 'did_not_happen';
      const why = failure === 'busy' ? 'it is locked, or the app keeps a transaction open' : (cause as Error).message;
      throw Object.assign(failure === 'full' ? new StorageFullError() : sqliteLostError(why, outcome), { cause });
    }
    if (Array.isArray(rows)) return rows;
    throw new TypeError(
      'sqliteStorage needs an open database with synchronous calls, and no promise or path: ' +
        'one of node:sqlite, better-sqlite3, bun:sqlite, node-sqlite3-wasm, expo-sqlite or op-sqlite.',
    );
  }

  read<Result>(work: () => Result, blockMs = 0): Result {
    return this.#withPragma('busy_timeout', blockMs, work);
  }

  /** Errors of `work` pass unchanged, after the rollback. */
  write<Result>({ access, blockMs }: SqliteWriteOptions, work: () => Result): Result {
    // EXTRA (3) also syncs the removal of a rollback journal. On Apple's systems only `fullfsync` reaches the disk.
    const synced = () => this.#withPragma('main.synchronous', access === 'durable' ? 3 : 1, flushed);
    const flushed = () => this.#withPragma('fullfsync', 1, erasing);
    const erasing = () => this.#withPragma('main.secure_delete', 1, () => this.#transact(work));
    return this.read(synced, blockMs);
  }

  /** Removed data stays readable in a write-ahead log until the log is emptied. */
  emptyLog(): void {
    try {
      this.read(() => this.run('PRAGMA main.wal_checkpoint(TRUNCATE)'));
    } catch (error) {
      // The write before this one is stored, and a later checkpoint of SQLite overwrites the log.
      if (!sqliteFailureOf(error)) throw sqliteLostError(String((error as Error).cause), 'unknown');
    }
  }

  pragma(name: string): unknown {
    return Object.values(this.run<object>(`PRAGMA ${name}`)[0] ?? {})[0];
  }

  #transact<Result>(work: () => Result): Result {
    // This fails inside a transaction of the app (invariant 2). With a weaker lock, a reader could make the commit fail.
    this.run('BEGIN EXCLUSIVE');
    try {
      const result = work();
      this.run('COMMIT');
      return result;
    } catch (error) {
      try {
        this.run('ROLLBACK');
      } catch {
        // SQLite has rolled back by itself, as it may on a full disk. The first error names the cause.
      }
      throw error;
    }
  }

  #withPragma<Result>(name: string, value: number, work: () => Result): Result {
    const before = Number(this.pragma(name));
    if (before === value) return work();
    this.run(`PRAGMA ${name} = ${value}`);
    try {
      return work();
    } finally {
      // SQLite reports FAST as 2, but takes 2 for ON.
      this.run(`PRAGMA ${name} = ${name === 'main.secure_delete' && before === 2 ? 'FAST' : before}`);
    }
  }
}

function rowsOf(driver: AnyDriver, sql: string, values: SqliteValue[]): unknown {
  if (driver.getAllSync) return driver.getAllSync(sql, values);
  if (driver.executeSync) return driver.executeSync(sql, values).rows;
  if (driver.all) return driver.all(sql, values);
  const statement = driver.prepare?.(sql);
  try {
    if (statement?.reader !== false) return statement?.all?.(...values);
    statement.run(...values);
    return [];
  } finally {
    statement?.finalize?.();
  }
}
