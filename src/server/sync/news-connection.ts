/**
 * Writes the lines of one open `_news` request, for news-endpoint.ts and the broadcasts, and checks the client's right to each.
 * The connection has no queue. However slowly the client reads, the node keeps one name for each database.
 *
 * A batch does not restart the feed's `timeout`. A client that gets only batches makes no other request, and the next connection
 * renews its session and finds a node that is cut off. A long poll gets only names, and ends after the first ones.
 */

import { assert, TercetError } from '../../core/errors/errors.ts';
import { sleepOnClock } from '../../core/runtime/sleep.ts';
import { Ticker } from '../../core/runtime/ticker.ts';
import { queueForNextTimeSlice, type Tenant } from '../../core/runtime/time-slices.ts';
import type { NameLine } from '../../core/sync/change-batches.ts';
import type { Principal } from '../../replication/services/node-services.ts';
import type { Database } from '../../storage/database/database.ts';
import type { SecurityObject } from '../../storage/database/model.ts';
import type { HttpExchange } from '../http/exchange/exchange.ts';
import type { ChangesFeedResponse } from '../http/feeds/feed.ts';
import { hasDatabaseAccessLevel } from '../http/request/access-control.ts';
import type { BatchConnection } from './broadcast/change-stream.ts';
import { addLongPollEnd } from './long-poll.ts';
import { announcedCursorsOf } from './name-cursors.ts';
import { NewsPoll, nonOwnerNotifyMs } from './news-poll.ts';
import { type NewsRequest, sharedListName } from './news-request.ts';

/** Changes within this time share a name. */
const gatherMs = 10;

export class NewsConnection implements BatchConnection {
  readonly #exchange: HttpExchange;
  readonly #feed: ChangesFeedResponse;
  readonly #topics: NewsRequest['topics'];
  /** The databases that the client could read at their last name. */
  readonly #readable = new Set<string>();
  readonly #changed = new Set<string>();
  readonly #elsewhere = new Set<string>();
  readonly #ticker: Ticker;
  /** Undefined for a stream. */
  readonly #poll: NewsPoll | undefined;
  #hasNamed = false;
  /** After this time the credentials of the request do not count for batches. Undefined: they do not expire. */
  #loginEndMs: number | undefined;
  readonly #stopWatchingSignOuts: (() => void) | undefined;
  #wake: (() => void) | undefined;
  /** The results of earlier checks: the account after so many changes of rights, and the `_security` objects that let it read. */
  #checked: { changes: number; readonly principal: Principal; readonly allowed: WeakSet<SecurityObject> } | undefined;

  constructor(exchange: HttpExchange, feed: ChangesFeedResponse, { continuation, names, topics }: NewsRequest) {
    const { principal, services } = exchange;
    this.#exchange = exchange;
    this.#feed = feed;
    this.#topics = topics;
    this.#poll = continuation === undefined ? undefined : new NewsPoll(exchange, continuation, names.length);
    this.#ticker = new Ticker(services.clock, nonOwnerNotifyMs, () => {
      this.#elsewhere.forEach(this.notify);
      return 'again';
    });
    // This answer renews an old cookie. The client has to come again while the new one counts.
    const sessionMs = principal.name && services.access.sessionMsOf?.(principal.name);
    this.#loginEndMs =
      principal.by === 'cookie' && sessionMs ? services.clock.now() + sessionMs / 2 : principal.untilMs;
    if (principal.by === 'cookie') {
      assert(principal.name !== undefined, 'a cookie belongs to an account');
      this.#stopWatchingSignOuts = services.signOuts?.watch(principal.name, () => {
        this.#loginEndMs = -Infinity;
      });
    }
    for (const name of names) if (this.#mayRead(name)) this.#recordReadable(name);
    feed.waitSignal.addEventListener('abort', () => this.#wake?.());
  }

  get tenant(): Tenant {
    return this.#exchange.tenant;
  }

  /** True from the start for a token that the node has accepted only by its tolerance for clocks. */
  get hasLoginEnded(): boolean {
    return this.#loginEndMs !== undefined && this.#exchange.services.clock.now() >= this.#loginEndMs;
  }

  isReaderOf(name: string): boolean {
    return this.#readable.has(name);
  }

  /** Sends the name soon, if the client may read the database or has just lost it. */
  readonly notify = (name: string): void => {
    this.#changed.add(name);
    this.#wake?.();
  };

  notifyIfRightChanged(name: string): void {
    if (this.#mayRead(name) !== this.#readable.has(name)) this.notify(name);
  }

  sendNameForBatch(name: string): void {
    if (this.#readable.has(name)) this.#exchange.shared.counters.newsBatches.name += 1;
    this.notify(name);
  }

  sendBatch(database: Database, lines: readonly Uint8Array[]): boolean {
    const { response, shared } = this.#exchange;
    if (!this.#readable.has(database.name) || this.#changed.has(database.name)) return false;
    if (this.hasLoginEnded) {
      // The client connects again, with new credentials.
      shared.feeds.get(response)?.();
      return false;
    }
    if (!this.#mayReadNow(database) || !this.#feed.stream.sendUnlessBehind(lines)) return false;
    shared.counters.newsBatches.changes += 1;
    return true;
  }

  /** Whether a former poll has told of the database's present state. A client that may read nothing must not poll in silence. */
  hasTold(name: string): boolean {
    return this.#poll?.record(name, this.#readable.has(name)) === false && this.#readable.size > 0;
  }

  addName(name: string): void {
    this.#hasNamed = true;
    const topics = this.#readable.has(name) ? this.#topics.get(name) : undefined;
    const cursors = topics && announcedCursorsOf(this.#exchange.services, name, topics);
    this.#feed.row(null, JSON.stringify({ db_name: name, cursors } satisfies NameLine));
  }

  /** Ends the answer when the feed's time is over. A client that may read nothing gets no lasting connection. */
  async sendNamesUntilEnd(): Promise<void> {
    while (this.#readable.size > 0 && !this.#feed.waitSignal.aborted && !(this.#poll && this.#hasNamed)) {
      await new Promise<void>((resolve) => {
        this.#wake = () => {
          this.#wake = undefined;
          // One write may wake thousands of these.
          queueForNextTimeSlice(this.tenant, resolve);
        };
        if (this.#changed.size > 0) this.#wake();
      });
      for (const name of this.#changed) {
        // A client that has lost the database gets one last line, and learns the cause when it reads.
        if (this.#mayRead(name)) this.#recordReadable(name);
        else if (!this.#readable.delete(name)) continue;
        this.#poll?.record(name, this.#readable.has(name));
        this.addName(name);
      }
      this.#changed.clear();
      await this.#feed.flush();
      await sleepOnClock(this.#exchange.services.clock, gatherMs);
    }
    if (this.#poll) addLongPollEnd(this.#exchange, this.#feed, this.#poll.continuation);
    this.#feed.stream.end();
  }

  close(): void {
    this.#stopWatchingSignOuts?.();
    this.#ticker.close();
    this.#feed.release();
  }

  /** A database may become readable later, as when this node hears late that the client has created or joined it. */
  #recordReadable(name: string): void {
    this.#readable.add(name);
    if (this.#exchange.services.leaderless?.placementOf(name)?.isOwner !== false) return;
    this.#elsewhere.add(name);
    this.#ticker.start();
  }

  #mayRead(name: string): boolean {
    const { principal, services } = this.#exchange;
    if (name === sharedListName) return principal.name !== undefined;
    return services.databases.has(name) && hasDatabaseAccessLevel(this.#exchange, services.databases.get(name), 'list');
  }

  /** The monitor of rights tells a request of a loss a moment later, which is too late for a batch. */
  #mayReadNow(database: Database): boolean {
    const allowed = this.#refreshAccount();
    if (allowed === undefined || database.isRetired) return false;
    const security = database.security();
    if (!allowed.has(security) && hasDatabaseAccessLevel(this.#exchange, database, 'list')) allowed.add(security);
    return allowed.has(security);
  }

  /** Undefined: the account has ended, or cannot be read. The monitor of rights then ends the connection. */
  #refreshAccount(): WeakSet<SecurityObject> | undefined {
    const exchange = this.#exchange;
    const { changes } = exchange.shared.grants;
    try {
      // The accounts of admins are in memory, and may change a moment after their commit.
      if (changes !== this.#checked?.changes || exchange.principal.isAdmin)
        exchange.principal = exchange.services.access.refreshPrincipal(exchange.principal);
    } catch (error) {
      if (error instanceof TercetError) return undefined;
      throw error;
    }
    const { principal } = exchange;
    if (this.#checked?.principal !== principal) this.#checked = { changes, principal, allowed: new WeakSet() };
    this.#checked.changes = changes;
    return this.#checked.allowed;
  }
}
