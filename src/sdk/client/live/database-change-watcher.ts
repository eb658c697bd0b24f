/**
 * Gives the live feeds and queries of the client library (feeds.ts) the batches of their database, or wakes them to read. A
 * node notifies a connection only of the databases that its token may read, so each token has a connection of its own.
 * A connection never calls `token`, because it runs in the context of one feed and serves others too. Each feed gets a
 * token for its own reads, and then waits on the connection of the token that the node has accepted.
 */

import type { ChangeSubscription } from '../../../core/sync/change-batches.ts';
import { hasHttpStatus, isTransientError } from '../client-errors.ts';
import type { ClientCallExecutor } from '../requests/client-call-executor.ts';
import { type AuthHeaderAcrossRetries, getBearerAuthorization } from '../requests/tokens.ts';
import { abortableSleep, awaitWithDeadline, isInWorkerd, onAbort } from '../requests/waiting.ts';
import { BatchInbox, type MergedBatches } from './batch-inbox.ts';
import { type ChangeListener, ChangeNotificationStream } from './change-notification-stream.ts';
import { ConnectionHandover } from './connection-handover.ts';
import { CrossTabNotifier, type TopicNotificationSource } from './cross-tab-connection.ts';

/** A quiet connection for notifications is renewed, because its node may be cut off from the others. */
const quietMsMax = 60_000;
/** A new connection wakes its feeds, so a function that makes a new token for each read would keep a feed moving. */
const stayMsMin = 10_000;
/** Behind a load balancer, a notification may come from a node that is ahead of the one that is read. */
const recheckMs = 1_000;
/** A node refuses more. Beyond these, a connection asks only for names. */
const subscriptionsMax = { count: 1_000, length: 100_000 };

interface Connection {
  readonly authorization: string;
  readonly notifications: ChangeNotificationStream;
  readonly source: TopicNotificationSource;
  readonly listeners: Set<ChangeListener>;
}

/** The wait of one feed. */
export interface DatabaseChangeSubscription {
  /** False with CouchDB. The feed then waits on a connection of its own. */
  canNotify(): boolean;
  /** Runs a read of the feed, whose requests must go with `login`. */
  read<Result>(work: (login: AuthHeaderAcrossRetries) => Promise<Result>): Promise<Result>;
  /** Resolves after the time, or when the database may have changed. */
  waitForChange(ms: number): Promise<void>;
  /**
   * Resolves with the changes after `since`, or with nothing when the feed has to read. That is so at least every `pollMs`,
   * however many batches come, because only a read shows that the node is not cut off.
   */
  waitForBatches<Body>(since: string, pollMs: number): Promise<MergedBatches<Body> | undefined>;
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
  watch(subscription: ChangeSubscription, signal: AbortSignal | undefined): DatabaseChangeSubscription {
    const calls = this.#calls;
    const { database } = subscription;
    // Batches are parsed with rounded numbers.
    const topic = JSON.stringify(calls.options.exactNumbers ? { database } : subscription);
    const inbox = new BatchInbox();
    let connection: Connection | undefined;
    /** Whether the database may have changed since the last read began, beyond the batches in the inbox. */
    let mustRead = false;
    /** Whether news has caused the read that is running, or that failed last. */
    let followsNews = false;
    let [joinedMs, readMs, recheckAtMs] = [0, 0, Infinity];
    let leave = () => {};
    let wake = () => {};
    const listener: ChangeListener = (batch) => {
      mustRead ||= !(batch && 'changes' in batch && inbox.add(batch));
      wake();
    };
    const hasNews = () => mustRead || !inbox.isEmpty;
    const join = (authorization: string) => {
      leave();
      [connection, leave] = this.#join(authorization, topic, listener);
      joinedMs = performance.now();
    };
    /** The feed's caller may have signed out since its last read. If the function fails, the read reports that. */
    const hasTokenOfConnection = async (deadlineMs: number) => {
      const { token } = calls.options;
      if (!token) return true;
      const [asked] = await Promise.allSettled([
        awaitWithDeadline(getBearerAuthorization(token, false), { deadlineMs, signal }),
      ]);
      return asked.status === 'fulfilled' && (asked.value ?? '') === connection?.authorization;
    };
    const watch: DatabaseChangeSubscription = {
      canNotify: () => connection?.notifications.isSupported ?? true,
      async read(work) {
        const login: AuthHeaderAcrossRetries = {};
        if (mustRead) inbox.clear();
        followsNews ||= mustRead;
        mustRead = false;
        const result = await work(login);
        readMs = performance.now();
        if (followsNews) recheckAtMs = readMs + recheckMs;
        followsNews = false;
        const { authorization = '' } = login;
        const stays = connection && mayStayOn(connection, authorization, readMs - joinedMs);
        if (!stays && !signal?.aborted) {
          join(authorization);
          // The connection may have reported a change before the feed joined it.
          listener();
        }
        return result;
      },
      async waitForChange(ms) {
        if (hasNews()) return;
        await abortableSleep(ms, signal, (end) => {
          wake = end;
        });
      },
      async waitForBatches<Body>(since: string, pollMs: number) {
        const leftMs = Math.min(readMs + pollMs, recheckAtMs) - performance.now();
        if (leftMs > 0) await watch.waitForChange(leftMs);
        if (leftMs <= 0 || !hasNews()) {
          recheckAtMs = Infinity;
          return undefined;
        }
        if (!mustRead && !(await hasTokenOfConnection(pollMs))) mustRead = true;
        signal?.throwIfAborted();
        const batches = mustRead ? undefined : inbox.take<Body>(since);
        mustRead = !batches;
        if (batches?.session) calls.session.record(database, batches.session);
        return batches;
      },
      stop() {
        release();
        leave();
      },
    };
    const release = onAbort(signal, watch.stop);
    if (!calls.options.token) join('');
    return watch;
  }

  #join(authorization: string, topic: string, listener: ChangeListener): [Connection, () => void] {
    // In workerd a connection ends with the request that has opened it, so feeds share none.
    const connections = isInWorkerd ? new Map<string, Connection>() : this.#connections;
    const connection = connections.get(authorization) ?? this.#open(authorization);
    const stop = connection.source.listen(topic, listener);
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
    const handover = new ConnectionHandover();
    const notifications = new ChangeNotificationStream({
      timing: { ...calls.waitTiming({}), renewalMs: quietMsMax },
      open({ databases, subscriptions: all }, replaced, { continuations, query: waiting, read }) {
        // As a text, because nodes of 0.4.0 refuse a body with objects in a list.
        const subscriptions = JSON.stringify(all);
        const fits = all.length <= subscriptionsMax.count && subscriptions.length <= subscriptionsMax.length;
        const body = { databases, continuations, ...(fits && { subscriptions, first_batches: true }) };
        const query = { ...waiting, timeout: quietMsMax };
        const headers = token && { authorization };
        return handover.open(replaced, (signal) =>
          calls.stream({ path: '/_news', query, headers, body, signal, isLong: true, waitMs: waiting.longpoll }, read),
        );
      },
      // The failure wakes the feeds, which renew their token and move to its connection.
      shouldReconnect: (error) => isTransientError(error) || (authorization !== '' && hasHttpStatus(error, 401)),
    });
    const alone: TopicNotificationSource = {
      listen(topic, notify) {
        const stop = notifications.listen(topic, notify);
        return () => {
          stop();
          if (!notifications.hasListeners) handover.close();
        };
      },
      works: () => notifications.isSupported,
    };
    // The tabs of one person share a connection. A tab whose person is unknown waits alone.
    const person = token ? personIn(authorization) : '';
    const isShared = this.#tabs !== undefined && person !== undefined;
    const source = isShared ? new CrossTabNotifier(`tercet changes ${this.#tabs}${person}`, alone) : alone;
    return { authorization, notifications, source, listeners: new Set() };
  }
}

/** A feed moves at once to the connection of another person, and after {@link stayMsMin} to that of a renewed token. */
function mayStayOn(connection: Connection, authorization: string, stayedMs: number): boolean {
  if (connection.authorization === authorization) return true;
  return personIn(connection.authorization) === personIn(authorization) && stayedMs < stayMsMin;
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
