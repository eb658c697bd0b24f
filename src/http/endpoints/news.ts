/**
 * `POST /_news`: one connection on which a client waits for all its feeds. Browsers open only six connections to a host.
 *
 *     {"databases": ["orders", "stock"]}   ─►   {"db_name":"orders"}   a line for each at once, and again after changes
 *
 * A line says only that the database may have changed. The client then reads `_changes`, where rights, consistency and the
 * strategy apply as always. The node keeps one name for each database, however slowly the client reads.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { failure } from '../../errors.ts';
import { inNextSlice } from '../../runtime/time-slices.ts';
import { readBody } from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { startFeed } from '../feeds/feed.ts';
import { asObject, member, parseJson } from '../input/json-guard.ts';
import { hasDatabaseLevel } from '../request/gate.ts';
import { watchRights } from '../request/open-rights.ts';

const databasesMax = 1_000;
const bodyBytesMax = 262_144;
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
  const names = await wantedNames(exchange);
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
  const elsewhere = [...readable].filter((name) => services.leaderless?.place(name)?.isOwner === false);
  const timer = elsewhere.length === 0 ? undefined : setInterval(() => elsewhere.forEach(note), elsewhereMs);
  const stops = names.map((name) => shared.updates.watch(name, note));
  watchRights(exchange, names, () => {
    for (const name of readable) if (!mayRead(exchange, name)) note(name);
  });
  const unreadable = names.length - readable.size;
  if (unreadable > unreadableFreeMax)
    stops.push(shared.answers.keep(exchange.request.socket, unreadable * nameBytes));
  feed.patience.addEventListener('abort', () => wake?.());
  try {
    feed.open();
    // A database may have changed or gone before this request. The lines tell no secret, because every name gets one.
    for (const name of names) feed.row(null, JSON.stringify({ db_name: name }));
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
        if (mayRead(exchange, name)) readable.add(name);
        else if (!readable.delete(name)) continue;
        feed.row(null, JSON.stringify({ db_name: name }));
      }
      changed.clear();
      await feed.flush();
      await sleep(gatherMs);
    }
    feed.answer.end();
  } finally {
    for (const stop of stops) stop();
    clearInterval(timer);
    feed.release();
  }
}

async function wantedNames(exchange: Exchange): Promise<readonly string[]> {
  // Anybody may send this request, so its body is small.
  const names = member(asObject(parseJson(await readBody(exchange, bodyBytesMax), 2)), 'databases');
  if (
    !Array.isArray(names) ||
    names.length > databasesMax ||
    !names.every((name) => typeof name === 'string')
  )
    throw failure('bad_request', `\`databases\` must be a list of at most ${databasesMax} names.`);
  return [...new Set(names)];
}

function mayRead(exchange: Exchange, name: string): boolean {
  const { databases } = exchange.services;
  return databases.has(name) && hasDatabaseLevel(exchange, databases.get(name), 'list');
}
