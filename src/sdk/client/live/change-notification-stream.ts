/**
 * The one connection on which the HTTP client or a browser device waits for changes of all its databases. `POST /_news`
 * brings the changes, or names a database whose listeners then read them by ordinary requests (core/sync/change-batches.ts).
 * A new connection names every database once, so a lost line delays a change and never hides it. Behind a proxy that holds
 * answers back, a series of long polls takes the place of one connection (long-poll-fallback.ts).
 */

import type {
  ChangeBatch,
  ChangeSubscription,
  NewsLine,
  StreamCursor,
  StreamStartLine,
} from '../../../core/sync/change-batches.ts';
import { applyTextDelta } from '../../../core/sync/text-delta.ts';
import { abortableSleep, jitteredBackoffMs } from '../requests/waiting.ts';
import { LongPollFallback, type WaitRequest, type WaitTiming } from './long-poll-fallback.ts';

interface NotificationTransport {
  readonly timing: WaitTiming;
  /** The lines may go on after the signal, until the next connection takes over. */
  open(
    body: { readonly databases: readonly string[]; readonly subscriptions: readonly ChangeSubscription[] },
    signal: AbortSignal,
    request: WaitRequest<NewsLine>,
  ): AsyncIterable<NewsLine | undefined>;
  /** Called for each failure. Says whether to connect again. */
  shouldReconnect(error: unknown): boolean;
}

/** Without a batch, the database may have changed in any way. In the format `sync`, a cursor may then say where the node is. */
export type ChangeListener = (news?: ChangeBatch | StreamCursor) => void;

export class ChangeNotificationStream {
  /** False with CouchDB. Each feed then waits on a connection of its own. */
  isSupported = true;
  readonly #transport: NotificationTransport;
  readonly #listeners = new Map<string, Set<ChangeListener>>();
  readonly #fallback: LongPollFallback;
  #connection: AbortController | undefined;

  constructor(transport: NotificationTransport) {
    this.#transport = transport;
    this.#fallback = new LongPollFallback(transport.timing);
  }

  get hasListeners(): boolean {
    return this.#listeners.size > 0;
  }

  /** Calls back until the returned function is called. @param topic the JSON of a {@link ChangeSubscription} */
  listen(topic: string, listener: ChangeListener): () => void {
    const all = this.#listeners;
    const listeners = all.get(topic) ?? new Set();
    if (listeners.size === 0) void this.#connect();
    all.set(topic, listeners.add(listener));
    return () => {
      if (!listeners.delete(listener)) return;
      if (listeners.size === 0) all.delete(topic);
      if (all.size === 0) this.#connection?.abort();
    };
  }

  async #connect(): Promise<void> {
    this.#connection?.abort();
    this.#connection = new AbortController();
    const { signal } = this.#connection;
    this.#fallback.restart();
    for (let round = 0; !signal.aborted; round++) {
      try {
        // The first pause lets listeners that begin together share one request. A poll that has waited needs none, and a hidden tab
        // would stretch it to a second.
        const pauseMs = jitteredBackoffMs(round) - this.#fallback.polledMs;
        if (pauseMs > 0) await abortableSleep(pauseMs, signal);
        const topics = [...this.#listeners.keys()];
        const subscriptions = topics.map((topic): ChangeSubscription => JSON.parse(topic));
        const databases = [...new Set(subscriptions.map(({ database }) => database))];
        const streams = new Map<string, StreamStartLine>();
        const open = (request: WaitRequest<NewsLine>) =>
          this.#transport.open({ databases, subscriptions }, signal, request);
        for await (const line of this.#fallback.request(signal, () => void this.#connect(), open)) {
          this.isSupported = true;
          round = 2;
          if (!line) continue;
          if ('db_name' in line) {
            for (const [at, topic] of topics.entries())
              if (subscriptions[at]!.database === line.db_name) this.#notify(topic, line.cursors?.[at]);
          } else if ('subscription' in line) streams.set(line.stream, line);
          else {
            const former = streams.get(line.stream)!;
            const topic = topics[former.subscription]!;
            // The node would go on sending changes that nobody reads.
            if (!this.#listeners.has(topic) && !signal.aborted) void this.#connect();
            const position = applyTextDelta(former.position, line.position);
            streams.set(line.stream, { ...former, position, to: line.to });
            this.#notify(topic, { ...line, position, from: former.to });
          }
        }
      } catch (error) {
        if (signal.aborted) return;
        const goesOn = this.#transport.shouldReconnect(error);
        this.isSupported &&= goesOn;
        // A failure that concerns the listeners too, such as a wrong password, reaches them through their own requests.
        for (const topic of this.#listeners.keys()) this.#notify(topic);
        if (!goesOn) return;
      }
    }
  }

  #notify(topic: string, news?: ChangeBatch | StreamCursor): void {
    for (const listener of this.#listeners.get(topic) ?? []) listener(news);
  }
}
