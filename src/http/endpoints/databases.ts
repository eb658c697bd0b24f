/** Lists of databases: `/_all_dbs`, `/_dbs_info`, `/_db_updates`. */

import { isLogged } from '../../config/strategies.ts';
import { failure } from '../../errors/errors.ts';
import { readJsonObject } from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { sendJson } from '../exchange/respond.ts';
import { startStream } from '../exchange/streamed-answer.ts';
import { startFeed } from '../feeds/feed.ts';
import { idRange } from '../input/id-range.ts';
import { member } from '../input/json-guard.ts';
import { count, type Query } from '../input/query.ts';
import { settleRead } from '../request/single-leader.ts';
import { databaseInfo } from './database.ts';

const databasesInfoKeysMax = 1_000;

export async function allDatabases(exchange: Exchange): Promise<void> {
  await exchange.services.wholeness?.admitAll('names');
  sendJson(exchange, 200, selectNames(exchange.services.databases.names(), exchange.query));
}

/** Applies `startkey`, `endkey`, `key`, `descending`, `skip` and `limit` to the names. */
function selectNames(names: readonly string[], query: Query): string[] {
  const inRange = namesInRange(names, query);
  const skip = count(query, 'skip') ?? 0;
  return inRange.slice(skip, skip + (count(query, 'limit') ?? inRange.length));
}

export function namesInRange(names: readonly string[], query: Query): string[] {
  const range = idRange(query);
  if (range.kind === 'nothing') return [];
  const { descending, endKey, inclusiveEnd, startKey } = range;
  const sorted = names.toSorted();
  if (descending) sorted.reverse();
  const inOrder = (a: string, b: string): boolean => (descending ? a >= b : a <= b);
  return sorted
    .filter((name) => startKey === undefined || inOrder(startKey, name))
    .filter((name) => endKey === undefined || (inOrder(name, endKey) && (inclusiveEnd || name !== endKey)));
}

export async function databasesInfo(exchange: Exchange): Promise<void> {
  const { cluster, databases } = exchange.services;
  await exchange.services.wholeness?.admitAll('contents');
  const names = await wantedNames(exchange);
  // The figures have the same consistency as those of `GET /{db}`.
  if (cluster !== undefined && names.some((name) => isLogged(databases.replication(name)))) {
    exchange.terms = await settleRead(exchange, cluster);
  }
  const answer = startStream(exchange);
  if (answer === undefined) return;
  let separator = '[';
  for (const name of names) {
    const row = { key: name, ...(await infoOrError(exchange, name)) };
    answer.text(`${separator}${JSON.stringify(row)}`);
    separator = ',\n';
    if (answer.isFull) await answer.flush();
  }
  answer.text(separator === '[' ? '[]\n' : ']\n');
  answer.end();
}

async function infoOrError(exchange: Exchange, name: string): Promise<object> {
  const { databases, leaderless } = exchange.services;
  if (!databases.has(name)) return { error: 'not_found' };
  const place = leaderless?.place(name);
  if (place?.isOwner === true && !place.isWhole) return { error: 'service_unavailable' };
  return { info: await databaseInfo(exchange, databases.get(name)) };
}

async function wantedNames(exchange: Exchange): Promise<readonly string[]> {
  if (exchange.method !== 'POST') return selectNames(exchange.services.databases.names(), exchange.query);
  const keys = member(await readJsonObject(exchange), 'keys');
  if (keys === undefined) throw failure('bad_request', '`keys` member must exist.');
  if (!Array.isArray(keys)) throw failure('bad_request', '`keys` member must be an array.');
  if (keys.length > databasesInfoKeysMax) throw failure('bad_request', '`keys` has too many items.');
  return keys.map(String);
}

export async function databaseUpdates(exchange: Exchange): Promise<void> {
  const { updates } = exchange.shared;
  await exchange.services.wholeness?.admitAll('names');
  const feed = startFeed(exchange);
  if (feed === undefined) return;
  const limit = count(exchange.query, 'limit') ?? Number.POSITIVE_INFINITY;
  let last = feed.since;
  let rows = 0;
  feed.open();
  try {
    while (!feed.signal.aborted) {
      const isLastLook = feed.patience.aborted;
      const news = updates.after(last);
      for (const update of news) {
        if (rows >= limit) break;
        last = updates.sequenceOf(update);
        feed.row(last, JSON.stringify({ db_name: update.name, type: update.kind, seq: last }));
        rows += 1;
      }
      if (news.length === 0) last = updates.lastSequence();
      await feed.flush();
      const hasWhatItPolledFor = feed.kind === 'longpoll' && rows > 0;
      if (rows >= limit || feed.kind === 'normal' || hasWhatItPolledFor || isLastLook) break;
      if (updates.after(last).length === 0) await updates.next(feed.patience);
    }
    feed.end(last, 0);
  } finally {
    feed.release();
  }
}
