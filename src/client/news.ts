/**
 * The one connection on which all live feeds of a client wait. `POST /_news` names each database that changes, and the feeds of
 * that database then read their changes by ordinary requests. Feeds also look by themselves now and then, so lost news delays a
 * change and never hides it.
 */

import { type Calls, linesOf } from './calls.ts';
import { isPassing } from './client-errors.ts';
import { backOffMs, onAbort, pause } from './waiting.ts';

/** A quiet connection is renewed, because its node may be cut off from the others. */
const quietMsMax = 60_000;

export class News {
  /** False with CouchDB and nodes of earlier versions. Each feed then waits on a connection of its own. */
  isOffered = true;
  readonly #calls: Calls;
  readonly #listeners = new Map<string, Set<() => void>>();
  #connection: AbortController | undefined;

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /** Calls back when the database may have changed. The signal or the returned function stops that. */
  listen(database: string, signal: AbortSignal | undefined, listener: () => void): () => void {
    const all = this.#listeners;
    const listeners = all.get(database) ?? new Set();
    if (listeners.size === 0) void this.#connect();
    all.set(database, listeners.add(listener));
    const stop = () => {
      release();
      if (!listeners.delete(listener)) return;
      if (listeners.size === 0) all.delete(database);
      if (all.size === 0) this.#connection?.abort();
    };
    const release = onAbort(signal, stop);
    return stop;
  }

  async #connect(): Promise<void> {
    this.#connection?.abort();
    this.#connection = new AbortController();
    const { signal } = this.#connection;
    const calls = this.#calls;
    for (let round = 0; !signal.aborted; round++) {
      try {
        // The first pause lets feeds that begin together share one request.
        await pause(backOffMs(round), signal);
        const query = { heartbeat: calls.heartbeatMs({}), timeout: quietMsMax };
        const body = { databases: [...this.#listeners.keys()] };
        const rows = calls.items(
          { path: '/_news', query, body, signal, isLong: true },
          async function* (chunks) {
            for await (const line of linesOf(chunks))
              if (line !== '') yield calls.parse<{ db_name: string }>(line);
          },
        );
        for await (const { db_name } of rows) {
          this.isOffered = true;
          this.#tell(db_name);
          round = 2;
        }
      } catch (error) {
        if (signal.aborted || isPassing(error)) continue;
        // A refusal that concerns the feeds too, such as a wrong password, reaches them through their own requests.
        this.isOffered = false;
        for (const database of this.#listeners.keys()) this.#tell(database);
        return;
      }
    }
  }

  #tell(database: string): void {
    for (const listener of this.#listeners.get(database) ?? []) listener();
  }
}
