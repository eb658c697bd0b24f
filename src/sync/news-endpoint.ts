/**
 * HTTP handler (routes.ts) of `POST /_news`: one connection on which a client learns of changes in many databases.
 * Browsers open only six connections to a host.
 *
 *     {"databases": ["orders", "stock"]}   ─►   {"db_name":"orders"}   a line for each at once, and again after changes
 *
 * A line says only that the database may have changed. The client then reads `_changes`, where rights, consistency and the
 * strategy apply as always. The node keeps one name for each database, however slowly the client reads.
 *
 * The name `_shared` stands for the user's list of shared databases. A device with many databases sends its `positions` from `_sync`,
 * and gets no first line for a database in which it has read everything.
 */

import { isDeepStrictEqual } from 'node:util';
import type { JsonObject } from '../document/json/json-values.ts';
import { failure, TercetError } from '../errors/errors.ts';
import type { HttpExchange } from '../http/exchange/exchange.ts';
import { readRequestBody } from '../http/exchange/request-body.ts';
import { startFeedResponse } from '../http/feeds/feed.ts';
import { ownJsonField, parseRequestJson, requireJsonObject } from '../http/input/request-json.ts';
import { hasDatabaseAccessLevel } from '../http/request/access-control.ts';
import { watchAccessChanges } from '../http/request/revoke-open-requests.ts';
import { sleepOnClock } from '../runtime/sleep.ts';
import { Ticker } from '../runtime/ticker.ts';
import { queueForNextTimeSlice, yieldIfTimeSliceOver } from '../runtime/time-slices.ts';
import { initialSyncPosition, isSyncPositionCaughtUp } from './sync-position.ts';

const databasesMax = 1_000;
const bodyBytesMax = 1_048_576;
const sharedList = '_shared';
/** Approximate memory for watching a name that nobody else watches. */
const nameBytes = 512;
/** A client may wait for a few databases that it cannot read yet. More names count as memory, because it can invent them. */
const unreadableFreeMax = 10;
/** Changes within this time share a line. */
const batchMs = 10;
/** A node without a replica hears of no changes, so it names the database at this pace. */
const nonOwnerNotifyMs = 500;

export async function handleMultiDatabaseChangeFeed(exchange: HttpExchange): Promise<void> {
  const { query, services, shared } = exchange;
  const { names, positions } = await readSubscription(exchange);
  if (services.cluster?.hasDocuments() === false)
    throw failure('not_implemented', 'This node is a witness and hears of no changes: ask another node.');
  const feed = startFeedResponse(exchange, new Map([...query, ['feed', 'continuous']]));
  if (feed === undefined) return;
  const readable = new Set(names.filter((name) => mayRead(exchange, name)));
  const changed = new Set<string>();
  let wake: (() => void) | undefined;
  const notify = (name: string): void => {
    changed.add(name);
    wake?.();
  };
  const elsewhere = new Set<string>();
  const ticker = new Ticker(services.clock, nonOwnerNotifyMs, () => {
    elsewhere.forEach(notify);
    return 'again';
  });
  // A database may become readable later, as when this node hears late that the client has created or joined it.
  const recordReadable = (name: string): void => {
    readable.add(name);
    if (services.leaderless?.placementOf(name)?.isOwner !== false) return;
    elsewhere.add(name);
    ticker.start();
  };
  readable.forEach(recordReadable);
  const stops = names.map((name) => shared.updates.watch(name, notify));
  const list = names.includes(sharedList) ? watchList(exchange, () => notify(sharedList)) : undefined;
  if (list !== undefined) stops.push(list.stop);
  watchAccessChanges(exchange, names, () => {
    list?.followRoles();
    for (const name of names) if (mayRead(exchange, name) !== readable.has(name)) notify(name);
  });
  const unreadable = names.length - readable.size;
  if (unreadable > unreadableFreeMax)
    stops.push(shared.responseMemory.keep(exchange.request.socket, unreadable * nameBytes));
  feed.waitSignal.addEventListener('abort', () => wake?.());
  try {
    feed.open();
    // A database may have changed or gone before this request. The lines tell no secret, because every unreadable name gets one.
    for (const name of names) {
      const position = readable.has(name) ? ownJsonField(positions, name) : undefined;
      if (position === undefined || !hasReadAll(exchange, name, position))
        feed.row(null, JSON.stringify({ db_name: name }));
      if (position !== undefined) await yieldIfTimeSliceOver(exchange.tenant);
    }
    await feed.flush();
    // A client that may read nothing gets no lasting connection.
    while (readable.size > 0 && !feed.waitSignal.aborted) {
      await new Promise<void>((resolve) => {
        wake = () => {
          wake = undefined;
          // One write may wake thousands of these.
          queueForNextTimeSlice(exchange.tenant, resolve);
        };
        if (changed.size > 0) wake();
      });
      for (const name of changed) {
        // A client that has lost the database gets one last line, and learns the cause when it reads.
        if (mayRead(exchange, name)) recordReadable(name);
        else if (!readable.delete(name)) continue;
        feed.row(null, JSON.stringify({ db_name: name }));
      }
      changed.clear();
      await feed.flush();
      await sleepOnClock(services.clock, batchMs);
    }
    feed.stream.end();
  } finally {
    for (const stop of stops) stop();
    ticker.close();
    feed.release();
  }
}

async function readSubscription(
  exchange: HttpExchange,
): Promise<{ readonly names: readonly string[]; readonly positions: JsonObject }> {
  // Anybody may send this request, so its body is small.
  const body = requireJsonObject(parseRequestJson(await readRequestBody(exchange, bodyBytesMax), 2));
  const names = ownJsonField(body, 'databases');
  if (!Array.isArray(names) || names.length > databasesMax || !names.every((name) => typeof name === 'string'))
    throw failure('bad_request', `\`databases\` must be a list of at most ${databasesMax} names.`);
  const positions = requireJsonObject(ownJsonField(body, 'positions') ?? {}, '`positions` must be a JSON object.');
  return { names: [...new Set(names)], positions: (await hasLeaders(exchange)) ? positions : {} };
}

/** A node that is cut off cannot tell whether a database has changed. The client's read then fails, and leads it to another node. */
async function hasLeaders({ services: { cluster, region } }: HttpExchange): Promise<boolean> {
  const leaders = [await cluster?.leader(0), region?.status() && (await region.leadership.leader(0))];
  return leaders.every((leader) => leader?.kind !== 'none' && leader?.kind !== 'removed');
}

/** Whether `_sync` without a selector would bring nothing from this position, and give no other one that matters. */
function hasReadAll(exchange: HttpExchange, name: string, position: unknown): boolean {
  const { databases, leaderless } = exchange.services;
  if (!databases.has(name) || leaderless?.placementOf(name)?.isOwner === false) return false;
  const database = databases.get(name);
  try {
    return isSyncPositionCaughtUp(database, position, initialSyncPosition(exchange, database, undefined));
  } catch (cause) {
    // The client hears the cause from `_sync`.
    if (cause instanceof TercetError) return false;
    throw cause;
  }
}

/** Calls back when the user's list of shared databases may have changed. That includes a change of the user's roles. */
function watchList(exchange: HttpExchange, onChange: () => void) {
  const { sharing } = exchange.services;
  let watched = exchange.principal;
  let stop = sharing?.watch(watched, onChange);
  return {
    stop: () => stop?.(),
    followRoles(): void {
      if (isDeepStrictEqual(exchange.principal.roles, watched.roles)) return;
      stop?.();
      watched = exchange.principal;
      stop = sharing?.watch(watched, onChange);
      onChange();
    },
  };
}

function mayRead(exchange: HttpExchange, name: string): boolean {
  const { databases } = exchange.services;
  if (name === sharedList) return exchange.principal.name !== undefined;
  return databases.has(name) && hasDatabaseAccessLevel(exchange, databases.get(name), 'list');
}
