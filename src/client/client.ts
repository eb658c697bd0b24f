/**
 * The typed client: one fetch-based module for browsers and Node, for Tercet and anything else that speaks CouchDB. It finds a
 * node, repeats what is safe to repeat, and says what happened. For offline storage and two-way sync, use `tercet/device`.
 */

import { Calls } from './calls.ts';
import { hasStatus, isPassing } from './client-errors.ts';
import { creationBody } from './creation.ts';
import { DatabaseClient, type Shared } from './database-client.ts';
import { HttpRequests } from './http-requests.ts';
import { News } from './news.ts';
import type { Call, ClientOptions, Settings } from './shapes.ts';
import { Turns } from './turns.ts';

// biome-ignore lint/performance/noBarrelFile: this is an entry of the package, which must name what callers need.
export { ExactNumber } from '../document/json/exact-number.ts';
export { ConflictError, NoAnswerError, RequestError, TercetError } from './client-errors.ts';
export { QuorumError } from './quorum-error.ts';
export { connectReplicas } from './replicas.ts';
export type * from './shapes.ts';

import { Together } from './together.ts';

export { DatabaseClient };

export type Database<Body extends object> = DatabaseClient<Body>;

/** The URL of a node, or a node in this process. */
export type Address = string | { readonly fetch: typeof fetch };

/** A quiet connection for news is renewed, because its node may be cut off from the others. */
const quietMsMax = 60_000;

let clients = 0;

/**
 * A client of a cluster. It asks the first address, and the next one when that fails. It opens no connection before the first call.
 * @example
 * const tercet = connect(['https://n1.example', 'https://n2.example'], { strict: true });
 * const inTests = connect(await openNode({ memory: true, listen: false }), { strict: true });
 */
export function connect(to: Address | readonly Address[], options: ClientOptions = {}): TercetClient {
  const addresses = [to].flat();
  if (addresses.length === 0 || addresses.some((each) => typeof each !== 'string' && !each?.fetch))
    throw new TypeError('connect needs a URL, an open node, or a list of them.');
  const requests = addresses.map((each) =>
    typeof each === 'string'
      ? new HttpRequests(each, options)
      : new HttpRequests('http://localhost', { ...options, fetch: each.fetch }),
  );
  return new TercetClient(new Calls(requests, options));
}

export class TercetClient {
  readonly #calls: Calls;
  readonly #shared: Shared;

  /** Use {@link connect}. */
  constructor(calls: Calls) {
    this.#calls = calls;
    this.#shared = {
      key: String(++clients),
      calls,
      news: new News({
        open(body, signal, read) {
          const query = { heartbeat: calls.heartbeatMs({}), timeout: quietMsMax };
          return calls.items({ path: '/_news', query, body, signal, isLong: true }, read);
        },
        outlasts: isPassing,
      }),
      turns: new Turns(),
      together: new Together(calls),
    };
  }

  /**
   * The positions that this client has seen, as at most 1 KB of text that fits a cookie.
   * @example const later = connect(urls, { session: tercet.session });
   */
  get session(): string {
    return this.#calls.session.token;
  }

  /**
   * The answer of `GET /`: version, vendor, the cluster's uuid.
   * @example const { uuid } = await tercet.info();
   */
  info(options: Call = {}): Promise<{
    readonly uuid: string;
    readonly version: string;
    readonly vendor: { readonly name: string };
  }> {
    return this.#calls.json({ ...options, path: '/' });
  }

  /**
   * The names of all databases, for admins.
   * @example console.log(await tercet.databaseNames());
   */
  databaseNames(options: Call = {}): Promise<readonly string[]> {
    return this.#calls.json({ ...options, path: '/_all_dbs' });
  }

  /**
   * Creates a database, by default a single-leader one. With `ifAbsent`, a database of this name stays as it is.
   * @throws RequestError 412 `file_exists`
   * @example await tercet.createDatabase('carts', { strategy: 'leaderless', w: 2, ifAbsent: true });
   */
  async createDatabase(
    name: string,
    options: Settings & Call & { readonly ifAbsent?: boolean } = {},
  ): Promise<void> {
    const { deadlineMs, ifAbsent, signal, ...settings } = options;
    const body = creationBody(settings);
    try {
      await this.#calls.json({
        method: 'PUT',
        database: name,
        body,
        deadlineMs,
        signal,
        write: 'idempotent',
      });
    } catch (error) {
      if (!ifAbsent || !hasStatus(error, 412)) throw error;
    }
  }

  /**
   * Deletes a database. A lost answer is an error, because a repeat could hit a new database of the same name.
   * @throws RequestError 404
   * @example await tercet.deleteDatabase('carts');
   */
  async deleteDatabase(name: string, options: Call = {}): Promise<void> {
    await this.#calls.json({ ...options, method: 'DELETE', database: name, write: 'once', mayBeOld: true });
  }

  /**
   * The database with this name, which need not exist yet. `Body` is the type that its documents are assumed to have;
   * nothing checks it.
   * @example const notes = tercet.database<{ text: string }>('notes');
   */
  database<Body extends object = Record<string, unknown>>(name: string): DatabaseClient<Body> {
    return new DatabaseClient<Body>(this.#shared, name);
  }
}
