/** HTTP handlers (routes.ts) over all databases of a node: `/_all_dbs`, `/_dbs_info` and the feed `/_db_updates`. */

import { usesLogReplication } from '../../../core/config/strategies.ts';
import { failure } from '../../../core/errors/errors.ts';
import { ownJsonField } from '../../operations/json-arguments.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { readJsonObjectBody } from '../exchange/request-body.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { startStreamedResponse } from '../exchange/streamed-response.ts';
import { startFeedResponse } from '../feeds/feed.ts';
import { parseDocumentIdRange } from '../input/id-range.ts';
import { integerQueryParameter, type QueryParameters } from '../input/query-parameters.ts';
import { awaitReadConsistency } from '../request/single-leader.ts';
import { databaseInfoToJson } from './database.ts';

const databasesInfoKeysMax = 1_000;

export async function handleListDatabases(exchange: HttpExchange): Promise<void> {
  await exchange.services.readiness?.admitAll('names');
  sendJsonResponse(exchange, 200, selectNames(exchange.services.databases.names(), exchange.query));
}

/** Applies `startkey`, `endkey`, `key`, `descending`, `skip` and `limit` to the names. */
function selectNames(names: readonly string[], query: QueryParameters): string[] {
  const inRange = databaseNamesInRange(names, query);
  const skip = integerQueryParameter(query, 'skip') ?? 0;
  return inRange.slice(skip, skip + (integerQueryParameter(query, 'limit') ?? inRange.length));
}

export function databaseNamesInRange(names: readonly string[], query: QueryParameters): string[] {
  const range = parseDocumentIdRange(query);
  if (range.kind === 'nothing') return [];
  const { descending, endKey, inclusiveEnd, startKey } = range;
  const sorted = names.toSorted();
  if (descending) sorted.reverse();
  const inOrder = (a: string, b: string): boolean => (descending ? a >= b : a <= b);
  return sorted
    .filter((name) => startKey === undefined || inOrder(startKey, name))
    .filter((name) => endKey === undefined || (inOrder(name, endKey) && (inclusiveEnd || name !== endKey)));
}

export async function handleDatabasesInfo(exchange: HttpExchange): Promise<void> {
  const { cluster, databases } = exchange.services;
  await exchange.services.readiness?.admitAll('contents');
  const names = await requestedNames(exchange);
  // The counts have the same consistency as those of `GET /{db}`.
  if (cluster !== undefined && names.some((name) => usesLogReplication(databases.replication(name)))) {
    exchange.handling = await awaitReadConsistency(exchange, cluster);
  }
  const stream = startStreamedResponse(exchange);
  if (stream === undefined) return;
  let separator = '[';
  for (const name of names) {
    const row = { key: name, ...(await infoOrError(exchange, name)) };
    stream.text(`${separator}${JSON.stringify(row)}`);
    separator = ',\n';
    if (stream.isFull) await stream.flush();
  }
  stream.text(separator === '[' ? '[]\n' : ']\n');
  stream.end();
}

async function infoOrError(exchange: HttpExchange, name: string): Promise<object> {
  const { databases, leaderless } = exchange.services;
  if (!databases.has(name)) return { error: 'not_found' };
  const placement = leaderless?.placementOf(name);
  if (placement?.isOwner === true && !placement.isCaughtUp) return { error: 'service_unavailable' };
  return { info: await databaseInfoToJson(exchange, databases.get(name)) };
}

async function requestedNames(exchange: HttpExchange): Promise<readonly string[]> {
  if (exchange.method !== 'POST') return selectNames(namesFoundBySearch(exchange), exchange.query);
  const keys = ownJsonField(await readJsonObjectBody(exchange), 'keys');
  if (keys === undefined) throw failure('bad_request', '`keys` member must exist.');
  if (!Array.isArray(keys)) throw failure('bad_request', '`keys` member must be an array.');
  if (keys.length > databasesInfoKeysMax) throw failure('bad_request', '`keys` has too many items.');
  return keys.map(String);
}

/** The names that begin with the parameter `search`, or whose title contains it, in any case of the letters. */
function namesFoundBySearch({ query, services: { databases, sharing } }: HttpExchange): readonly string[] {
  const fold = (text = '') => text.normalize().toLowerCase();
  const search = fold(query.get('search'));
  return databases.names().filter((name) => name.startsWith(search) || fold(sharing?.titleOf(name)).includes(search));
}

export async function handleDatabaseUpdatesFeed(exchange: HttpExchange): Promise<void> {
  const { updates } = exchange.shared;
  await exchange.services.readiness?.admitAll('names');
  const feed = startFeedResponse(exchange);
  if (feed === undefined) return;
  const limit = integerQueryParameter(exchange.query, 'limit') ?? Number.POSITIVE_INFINITY;
  let last = feed.since;
  let rows = 0;
  feed.open();
  try {
    while (!feed.signal.aborted) {
      const isLastPoll = feed.waitSignal.aborted;
      const newUpdates = updates.after(last);
      for (const update of newUpdates) {
        if (rows >= limit) break;
        last = updates.sequenceOf(update);
        feed.row(last, JSON.stringify({ db_name: update.name, type: update.kind, seq: last }));
        rows += 1;
      }
      if (newUpdates.length === 0) last = updates.lastSequence();
      await feed.flush();
      const hasWhatItPolledFor = feed.kind === 'longpoll' && rows > 0;
      if (rows >= limit || feed.kind === 'normal' || hasWhatItPolledFor || isLastPoll) break;
      if (updates.after(last).length === 0) await updates.next(feed.waitSignal);
    }
    feed.end(last, 0);
  } finally {
    feed.release();
  }
}
