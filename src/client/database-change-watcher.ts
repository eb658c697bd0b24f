/**
 * Wakes the live feeds and queries of the client library (feeds.ts) when a node reports a change of their database. A
 * node notifies a connection only of the databases that its token may read, so each token has a connection of its own.
 * A connection never calls `token`, because it runs in the context of one feed and serves others too. Each feed gets a
 * token for its own reads, and then waits on the connection of the token that the node has accepted.
 */

import { ChangeNotificationStream } from './change-notification-stream.ts';
import type { ClientCallExecutor } from './client-call-executor.ts';
import { hasHttpStatus, isTransientError } from './client-errors.ts';
import { CrossTabNotifier, type TopicNotificationSource } from './cross-tab-connection.ts';
import type { AuthHeaderAcrossRetries } from './tokens.ts';
import { abortableSleep, onAbort } from './waiting.ts';

/** A quiet connection for notifications is renewed, because its node may be cut off from the others. */
const quietMsMax = 60_000;
/** A new connection wakes its feeds, so a function that makes a new token for each read would keep a feed moving. */
const stayMsMin = 10_000;

interface Connection {
  readonly authorization: string;
  readonly notifications: ChangeNotificationStream;
  readonly source: TopicNotificationSource;
  readonly listeners: Set<() => void>;
}

/** The wait of one feed. */
export interface DatabaseChangeSubscription {
  /** Whether the database may have changed since the last read began. */
  mayHaveChanged: boolean;
  /** False with CouchDB. The feed then waits on a connection of its own. */
  canNotify(): boolean;
  /** Runs a read of the feed, whose requests must go with `login`. */
  read<Result>(work: (login: AuthHeaderAcrossRetries) => Promise<Result>): Promise<Result>;
  /** Resolves after the time, or when the database may have changed. */
  waitForChange(ms: number): Promise<void>;
  stop(): void;
}

export class DatabaseChangeWatcher {
  readonly #calls: ClientCallExecutor;
  readonly #tabs: string | undefined;
  readonly #connections = new Map<string, Connection>();

  /** @param tabs in a page, a text that is equal for clients with the same nodes and credentials */
  constructor(calls: ClientCallExecutor, tabs: string | undefined) {
    this.#calls = calls;
    this.#tabs = tabs;
    // A page has one person at a time. After a sign-in or a sign-out the feeds read again, and so move to their new connection.
    if (tabs)
      calls.onToken = (latest) => {
        for (const { authorization, listeners } of this.#connections.values())
          if (personIn(authorization) !== personIn(latest)) for (const listener of listeners) listener();
      };
  }

  /** The signal stops the watch, too. */
  watch(database: string, signal: AbortSignal | undefined): DatabaseChangeSubscription {
    let connection: Connection | undefined;
    let joinedMs = 0;
    let leave = () => {};
    let wake = () => {};
    const listener = () => {
      watch.mayHaveChanged = true;
      wake();
    };
    const join = (authorization: string) => {
      leave();
      [connection, leave] = this.#join(authorization, database, listener);
      joinedMs = performance.now();
    };
    const watch: DatabaseChangeSubscription = {
      mayHaveChanged: false,
      canNotify: () => connection?.notifications.isSupported ?? true,
      async read(work) {
        const login: AuthHeaderAcrossRetries = {};
        watch.mayHaveChanged = false;
        const result = await work(login);
        const { authorization = '' } = login;
        const stays =
          connection &&
          (connection.authorization === authorization ||
            (personIn(connection.authorization) === personIn(authorization) &&
              performance.now() < joinedMs + stayMsMin));
        if (!stays && !signal?.aborted) {
          join(authorization);
          // The connection may have reported a change before the feed joined it.
          listener();
        }
        return result;
      },
      async waitForChange(ms) {
        if (watch.mayHaveChanged) return;
        await abortableSleep(ms, signal, (end) => {
          wake = end;
        });
      },
      stop() {
        release();
        leave();
      },
    };
    const release = onAbort(signal, watch.stop);
    if (!this.#calls.options.token) join('');
    return watch;
  }

  #join(authorization: string, database: string, listener: () => void): [Connection, () => void] {
    const connections = this.#connections;
    const connection = connections.get(authorization) ?? this.#open(authorization);
    const stop = connection.source.listen(JSON.stringify({ database }), listener);
    connections.set(authorization, connection);
    connection.listeners.add(listener);
    const leave = () => {
      stop();
      if (connection.listeners.delete(listener) && connection.listeners.size === 0) connections.delete(authorization);
    };
    return [connection, leave];
  }

  #open(authorization: string): Connection {
    const calls = this.#calls;
    const { token } = calls.options;
    const notifications = new ChangeNotificationStream({
      open(body, signal, read) {
        const query = { heartbeat: calls.heartbeatMs({}), timeout: quietMsMax };
        const headers = token && { authorization };
        return calls.stream({ path: '/_news', query, headers, body, signal, isLong: true }, read);
      },
      // The failure wakes the feeds, which renew their token and move to its connection.
      mayRetry: (error) => isTransientError(error) || (authorization !== '' && hasHttpStatus(error, 401)),
    });
    const alone: TopicNotificationSource = {
      listen: (topic, notify) => notifications.listen(topic, notify),
      works: () => notifications.isSupported,
    };
    // The tabs of one person share a connection. A tab whose person is unknown waits alone.
    const person = token ? personIn(authorization) : '';
    const isShared = this.#tabs !== undefined && person !== undefined;
    const source = isShared ? new CrossTabNotifier(`tercet changes ${this.#tabs}${person}`, alone) : alone;
    return { authorization, notifications, source, listeners: new Set() };
  }
}

function personIn(token = ''): string | undefined {
  try {
    const { iss, sub } = JSON.parse(atob(token.split('.')[1]!.replaceAll('-', '+').replaceAll('_', '/')));
    return sub === undefined ? undefined : JSON.stringify([iss, sub]);
  } catch {
    // A token that is meant for a proxy need not be a JWT.
    return undefined;
  }
}
