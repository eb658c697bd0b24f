/**
 * The one connection on which a client or a device waits for changes of all its databases. `POST /_news` names each database
 * that changes, and its listeners then read the changes by ordinary requests. A new connection names every database once, so
 * lost news delays a change and never hides it.
 */

import { linesOf, type Reader } from './failover.ts';
import { backOffMs, onAbort, pause } from './waiting.ts';

interface Line {
  open(
    body: { readonly databases: readonly string[] },
    signal: AbortSignal,
    read: Reader<string>,
  ): AsyncIterable<string>;
  /** Hears of a failure, and says whether to open the line again. */
  outlasts(error: unknown): boolean;
}

export class News {
  /** False with CouchDB. Each feed then waits on a connection of its own. */
  isOffered = true;
  readonly #line: Line;
  readonly #listeners = new Map<string, Set<() => void>>();
  #connection: AbortController | undefined;

  constructor(line: Line) {
    this.#line = line;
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
    for (let round = 0; !signal.aborted; round++) {
      try {
        // The first pause lets listeners that begin together share one request.
        await pause(backOffMs(round), signal);
        const body = { databases: [...this.#listeners.keys()] };
        for await (const database of this.#line.open(body, signal, namesIn)) {
          this.isOffered = true;
          this.#tell(database);
          round = 2;
        }
      } catch (error) {
        if (signal.aborted) return;
        const goesOn = this.#line.outlasts(error);
        this.isOffered &&= goesOn;
        // Trouble that concerns the listeners too, such as a wrong password, reaches them through their own requests.
        for (const database of this.#listeners.keys()) this.#tell(database);
        if (!goesOn) return;
      }
    }
  }

  #tell(database: string): void {
    for (const listener of this.#listeners.get(database) ?? []) listener();
  }
}

async function* namesIn(chunks: AsyncIterable<Uint8Array>): AsyncIterable<string> {
  for await (const line of linesOf(chunks)) if (line !== '') yield JSON.parse(line).db_name;
}
