/**
 * Lets a long poll of `_news` go on where the former one has ended, for news-connection.ts. The node keeps nothing between two polls.
 * A continuation has a digest of the state of each database, and the next poll begins with the databases whose digests differ.
 *
 * Invariant: a digest is taken when the client gets the name, or is known to lack nothing. A change after that moment gives another digest.
 */

import { TercetError } from '../../core/errors/errors.ts';
import { templatesDatabaseName } from '../../storage/database/databases.ts';
import type { HttpExchange } from '../http/exchange/exchange.ts';
import { appVersionMinOf } from '../http/request/retired-apps.ts';
import { sharedListName } from './news-request.ts';
import { digestOfJson, streamVersionOf, syncEpochOf } from './sync-position.ts';

/** A node without a replica hears of no changes, so it names the database at this pace. */
export const nonOwnerNotifyMs = 500;

export class NewsPoll {
  readonly #exchange: HttpExchange;
  readonly #former: ReadonlySet<string>;
  /** Devices learn of a new value by a pull. */
  readonly #appVersionMin: number | undefined;
  readonly #digests = new Map<string, string>();

  constructor(exchange: HttpExchange, continuation: string, namesMax: number) {
    this.#exchange = exchange;
    this.#appVersionMin = appVersionMinOf(exchange);
    this.#former = new Set(continuation.split(' ', namesMax));
  }

  get continuation(): string {
    return [...this.#digests.values()].join(' ');
  }

  /** Records the database's present state. False if a former poll has told of this state. */
  record(name: string, isReadable: boolean): boolean {
    const digest = digestOfJson([name, this.#appVersionMin, isReadable && this.#stateOf(name)]).slice(0, 12);
    this.#digests.set(name, digest);
    return !this.#former.has(digest);
  }

  #stateOf(name: string): unknown {
    const { principal, services } = this.#exchange;
    if (name === sharedListName)
      return [services.sharing?.databasesOf(principal), this.#stateOf(templatesDatabaseName)];
    if (!services.databases.has(name)) return 'missing';
    if (services.leaderless?.placementOf(name)?.isOwner === false)
      return Math.floor(services.clock.monotonic() / nonOwnerNotifyMs);
    try {
      const database = services.databases.get(name);
      const version = streamVersionOf(database, syncEpochOf(services, database));
      return [version, database.place, database.feed.visiblePosition().through];
    } catch (cause) {
      // The client hears the cause when it reads.
      if (cause instanceof TercetError) return 'unavailable';
      throw cause;
    }
  }
}
