/**
 * Wakes the feeds of a client. A node tells a connection only of the databases that its token may read, so each token has a line
 * of its own. A line never calls `token`, because it runs in the context of one feed and serves others too. Each feed asks for its
 * own reads, and then waits on the line of the token that the node has accepted.
 */

import type { Calls } from './calls.ts';
import { hasStatus, isPassing } from './client-errors.ts';
import { News } from './news.ts';
import { SharedLine, type Source } from './shared-line.ts';
import type { Login } from './tokens.ts';
import { onAbort, pause } from './waiting.ts';

/** A quiet connection for news is renewed, because its node may be cut off from the others. */
const quietMsMax = 60_000;
/** A new connection wakes its feeds, so a function that makes a new token for each read would keep a feed moving. */
const stayMsMin = 10_000;

interface Line {
  readonly authorization: string;
  readonly news: News;
  readonly source: Source;
  readonly listeners: Set<() => void>;
}

/** The wait of one feed. */
export interface Watch {
  /** Whether the database may have changed since the last read began. */
  hasNews: boolean;
  /** False with CouchDB. The feed then waits on a connection of its own. */
  isOffered(): boolean;
  /** Runs a read of the feed, whose requests must go with `login`. */
  read<Result>(work: (login: Login) => Promise<Result>): Promise<Result>;
  /** Resolves after the time, or when there is news. */
  rest(ms: number): Promise<void>;
  stop(): void;
}

export class Watches {
  readonly #calls: Calls;
  readonly #tabs: string | undefined;
  readonly #lines = new Map<string, Line>();

  /** @param tabs in a page, a text that is equal for clients with the same nodes and credentials */
  constructor(calls: Calls, tabs: string | undefined) {
    this.#calls = calls;
    this.#tabs = tabs;
    // A page has one person at a time. After a sign-in or a sign-out the feeds read again, and so move to their new line.
    if (tabs)
      calls.onToken = (latest) => {
        for (const { authorization, listeners } of this.#lines.values())
          if (personIn(authorization) !== personIn(latest)) for (const listener of listeners) listener();
      };
  }

  /** The signal stops the watch, too. */
  watch(database: string, signal: AbortSignal | undefined): Watch {
    let line: Line | undefined;
    let joinedMs = 0;
    let leave = () => {};
    let wake = () => {};
    const listener = () => {
      watch.hasNews = true;
      wake();
    };
    const join = (authorization: string) => {
      leave();
      [line, leave] = this.#join(authorization, database, listener);
      joinedMs = performance.now();
    };
    const watch: Watch = {
      hasNews: false,
      isOffered: () => line?.news.isOffered ?? true,
      async read(work) {
        const login: Login = {};
        watch.hasNews = false;
        const result = await work(login);
        const { authorization = '' } = login;
        const stays =
          line &&
          (line.authorization === authorization ||
            (personIn(line.authorization) === personIn(authorization) && performance.now() < joinedMs + stayMsMin));
        if (!stays && !signal?.aborted) {
          join(authorization);
          // The line may have told of a change before the feed joined it.
          listener();
        }
        return result;
      },
      async rest(ms) {
        if (watch.hasNews) return;
        await pause(ms, signal, (end) => {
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

  #join(authorization: string, database: string, listener: () => void): [Line, () => void] {
    const lines = this.#lines;
    const line = lines.get(authorization) ?? this.#open(authorization);
    const stop = line.source.listen(database, listener);
    lines.set(authorization, line);
    line.listeners.add(listener);
    const leave = () => {
      stop();
      if (line.listeners.delete(listener) && line.listeners.size === 0) lines.delete(authorization);
    };
    return [line, leave];
  }

  #open(authorization: string): Line {
    const calls = this.#calls;
    const { token } = calls.options;
    const news = new News({
      open(body, signal, read) {
        const query = { heartbeat: calls.heartbeatMs({}), timeout: quietMsMax };
        const headers = token && { authorization };
        return calls.items({ path: '/_news', query, headers, body, signal, isLong: true }, read);
      },
      // The failure wakes the feeds, which renew their token and move to its line.
      outlasts: (error) => isPassing(error) || (authorization !== '' && hasStatus(error, 401)),
    });
    const alone: Source = {
      listen: (database, tell) => news.listen(database, undefined, tell),
      works: () => news.isOffered,
    };
    // The tabs of one person share a connection. A tab whose person is unknown waits alone.
    const person = token ? personIn(authorization) : '';
    const isShared = this.#tabs !== undefined && person !== undefined;
    const source = isShared ? new SharedLine(`tercet news ${this.#tabs}${person}`, alone) : alone;
    return { authorization, news, source, listeners: new Set() };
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
