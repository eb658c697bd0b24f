/**
 * The one connection on which the HTTP client or a browser device waits for changes of all its databases. `POST /_news`
 * names each database that changes, and its listeners then read the changes by ordinary requests. A new connection
 * names every database once, so a lost notification delays a change and never hides it.
 */

import { type ResponseStreamReader, readResponseLines } from './failover.ts';
import { abortableSleep, jitteredBackoffMs } from './waiting.ts';

interface NotificationTransport {
  open(
    body: { readonly databases: readonly string[] },
    signal: AbortSignal,
    read: ResponseStreamReader<string>,
  ): AsyncIterable<string>;
  /** Called for each failure. Says whether to connect again. */
  mayRetry(error: unknown): boolean;
}

export class ChangeNotificationStream {
  /** False with CouchDB. Each feed then waits on a connection of its own. */
  isSupported = true;
  readonly #transport: NotificationTransport;
  readonly #listeners = new Map<string, Set<() => void>>();
  #connection: AbortController | undefined;

  constructor(transport: NotificationTransport) {
    this.#transport = transport;
  }

  /** Calls back when the database may have changed, until the returned function is called. */
  listen(database: string, listener: () => void): () => void {
    const all = this.#listeners;
    const listeners = all.get(database) ?? new Set();
    if (listeners.size === 0) void this.#connect();
    all.set(database, listeners.add(listener));
    return () => {
      if (!listeners.delete(listener)) return;
      if (listeners.size === 0) all.delete(database);
      if (all.size === 0) this.#connection?.abort();
    };
  }

  async #connect(): Promise<void> {
    this.#connection?.abort();
    this.#connection = new AbortController();
    const { signal } = this.#connection;
    for (let round = 0; !signal.aborted; round++) {
      try {
        // The first pause lets listeners that begin together share one request.
        await abortableSleep(jitteredBackoffMs(round), signal);
        const body = { databases: [...this.#listeners.keys()] };
        for await (const database of this.#transport.open(body, signal, namesIn)) {
          this.isSupported = true;
          this.#notify(database);
          round = 2;
        }
      } catch (error) {
        if (signal.aborted) return;
        const goesOn = this.#transport.mayRetry(error);
        this.isSupported &&= goesOn;
        // A failure that concerns the listeners too, such as a wrong password, reaches them through their own requests.
        for (const database of this.#listeners.keys()) this.#notify(database);
        if (!goesOn) return;
      }
    }
  }

  #notify(database: string): void {
    for (const listener of this.#listeners.get(database) ?? []) listener();
  }
}

async function* namesIn(chunks: AsyncIterable<Uint8Array>): AsyncIterable<string> {
  for await (const line of readResponseLines(chunks)) if (line !== '') yield JSON.parse(line).db_name;
}
