/**
 * `POST /_news`: one connection on which a client waits for all its feeds. Browsers open only six connections to a host.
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
import { failure, TercetError } from '../../errors/errors.ts';
import { pause } from '../../runtime/pause.ts';
import { Ticker } from '../../runtime/ticker.ts';
import { inNextSlice, yieldIfDue } from '../../runtime/time-slices.ts';
import type { JsonObject } from '../../services/services.ts';
import { firstPosition, isAtEnd } from '../devices/sync-position.ts';
import { readBody } from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { startFeed } from '../feeds/feed.ts';
import { asObject, member, parseJson } from '../input/json-guard.ts';
import { hasDatabaseLevel } from '../request/gate.ts';
import { watchRights } from '../request/open-rights.ts';

const databasesMax = 1_000;
const bodyBytesMax = 1_048_576;
const sharedList = '_shared';
/** Approximate memory for watching a name that nobody else watches. */
const nameBytes = 512;
/** A client may wait for a few databases that it cannot read yet. More names count as memory, because it can invent them. */
const unreadableFreeMax = 10;
/** Changes within this time share a line. */
const gatherMs = 10;
/** A node without a replica hears of no changes, so it names the database at this pace. */
const elsewhereMs = 500;

export async function news(exchange: Exchange): Promise<void> {
  const { query, services, shared } = exchange;
  const { names, positions } = await readWish(exchange);
  if (services.cluster?.hasDocuments() === false)
    throw failure('not_implemented', 'This node is a witness and hears of no changes: ask another node.');
  const feed = startFeed(exchange, new Map([...query, ['feed', 'continuous']]));
  if (feed === undefined) return;
  const readable = new Set(names.filter((name) => mayRead(exchange, name)));
  const changed = new Set<string>();
  let wake: (() => void) | undefined;
  const note = (name: string): void => {
    changed.add(name);
    wake?.();
  };
  const elsewhere = new Set<string>();
  const ticker = new Ticker(services.clock, elsewhereMs, () => {
    elsewhere.forEach(note);
    return 'again';
  });
  // A database may become readable later, as when this node hears late that the client has created or joined it.
  const noteReadable = (name: string): void => {
    readable.add(name);
    if (services.leaderless?.place(name)?.isOwner !== false) return;
    elsewhere.add(name);
    ticker.start();
  };
  readable.forEach(noteReadable);
  const stops = names.map((name) => shared.updates.watch(name, note));
  const list = names.includes(sharedList) ? watchList(exchange, () => note(sharedList)) : undefined;
  if (list !== undefined) stops.push(list.stop);
  watchRights(exchange, names, () => {
    list?.followRoles();
    for (const name of names) if (mayRead(exchange, name) !== readable.has(name)) note(name);
  });
  const unreadable = names.length - readable.size;
  if (unreadable > unreadableFreeMax) stops.push(shared.answers.keep(exchange.request.socket, unreadable * nameBytes));
  feed.patience.addEventListener('abort', () => wake?.());
  try {
    feed.open();
    // A database may have changed or gone before this request. The lines tell no secret, because every unreadable name gets one.
    for (const name of names) {
      const position = readable.has(name) ? member(positions, name) : undefined;
      if (position === undefined || !hasReadAll(exchange, name, position))
        feed.row(null, JSON.stringify({ db_name: name }));
      if (position !== undefined) await yieldIfDue(exchange.tenant);
    }
    await feed.flush();
    // A client that may read nothing gets no lasting connection.
    while (readable.size > 0 && !feed.patience.aborted) {
      await new Promise<void>((resolve) => {
        wake = () => {
          wake = undefined;
          // One write may wake thousands of these.
          inNextSlice(exchange.tenant, resolve);
        };
        if (changed.size > 0) wake();
      });
      for (const name of changed) {
        // A client that has lost the database gets one last line, and learns the cause when it reads.
        if (mayRead(exchange, name)) noteReadable(name);
        else if (!readable.delete(name)) continue;
        feed.row(null, JSON.stringify({ db_name: name }));
      }
      changed.clear();
      await feed.flush();
      await pause(services.clock, gatherMs);
    }
    feed.answer.end();
  } finally {
    for (const stop of stops) stop();
    ticker.close();
    feed.release();
  }
}

async function readWish(
  exchange: Exchange,
): Promise<{ readonly names: readonly string[]; readonly positions: JsonObject }> {
  // Anybody may send this request, so its body is small.
  const body = asObject(parseJson(await readBody(exchange, bodyBytesMax), 2));
  const names = member(body, 'databases');
  if (!Array.isArray(names) || names.length > databasesMax || !names.every((name) => typeof name === 'string'))
    throw failure('bad_request', `\`databases\` must be a list of at most ${databasesMax} names.`);
  const positions = asObject(member(body, 'positions') ?? {}, '`positions` must be a JSON object.');
  return { names: [...new Set(names)], positions: (await hasLeaders(exchange)) ? positions : {} };
}

/** A node that is cut off cannot tell whether a database has changed. The client's read then fails, and leads it to another node. */
async function hasLeaders({ services: { cluster, region } }: Exchange): Promise<boolean> {
  const places = [await cluster?.leader(0), region?.status() && (await region.leadership.leader(0))];
  return places.every((place) => place?.kind !== 'none' && place?.kind !== 'removed');
}

/** Whether `_sync` without a selector would bring nothing from this position, and give no other one that matters. */
function hasReadAll(exchange: Exchange, name: string, position: unknown): boolean {
  const { databases, leaderless } = exchange.services;
  if (!databases.has(name) || leaderless?.place(name)?.isOwner === false) return false;
  const database = databases.get(name);
  try {
    return isAtEnd(database, position, firstPosition(exchange, database, undefined));
  } catch (cause) {
    // The client hears the cause from `_sync`.
    if (cause instanceof TercetError) return false;
    throw cause;
  }
}

/** Calls back when the user's list of shared databases may have changed. That includes a change of the user's roles. */
function watchList(exchange: Exchange, onChange: () => void) {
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

function mayRead(exchange: Exchange, name: string): boolean {
  const { databases } = exchange.services;
  if (name === sharedList) return exchange.principal.name !== undefined;
  return databases.has(name) && hasDatabaseLevel(exchange, databases.get(name), 'list');
}
