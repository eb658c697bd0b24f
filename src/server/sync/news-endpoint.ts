/**
 * HTTP handler (routes.ts) of `POST /_news`: one connection on which a client learns of changes in many databases.
 * Browsers open only six connections to a host.
 *
 *     {"databases": ["orders", "stock"]}   ─►   {"db_name":"orders"}   a line for each at once, and again after changes
 *
 * A name says only that the database may have changed. The client then reads `_changes` or `_sync`, where rights, consistency and the
 * strategy apply as always. With `subscriptions`, a client gets the changes themselves where the node can send them (broadcast/).
 *
 * The name `_shared` stands for the user's list of shared databases. A device with many databases sends its `positions` from `_sync`,
 * and gets no first line for a database in which it has read everything. A long poll leaves out those that the former poll has told of.
 */

import { isDeepStrictEqual } from 'node:util';
import { failure, TercetError } from '../../core/errors/errors.ts';
import { yieldIfTimeSliceOver } from '../../core/runtime/time-slices.ts';
import type { HttpExchange } from '../http/exchange/exchange.ts';
import { appVersionMinOf } from '../http/request/retired-apps.ts';
import { watchAccessChanges } from '../http/request/revoke-open-requests.ts';
import { ownJsonField } from '../operations/json-arguments.ts';
import { subscribeToChanges } from './broadcast/database-broadcast.ts';
import { sendFirstBatches } from './broadcast/first-batches.ts';
import { startStreamOrLongPoll } from './long-poll.ts';
import { NewsConnection } from './news-connection.ts';
import { type NewsRequest, readNewsRequest, sharedListName } from './news-request.ts';
import { initialSyncPosition, isSyncPositionCaughtUp, type StreamTopic, syncEpochOf } from './sync-position.ts';

/** Approximate memory for watching a name that nobody else watches, for a stream of its own, and for each character of a selector. */
const bytesOf = { name: 512, stream: 1_536, selectorCharacter: 16 };
/** A client may wait for a few databases that it cannot read yet, and have a few selectors. More count, because it can invent them. */
const freeBytesMax = 65_536;

export async function handleMultiDatabaseChangeFeed(exchange: HttpExchange): Promise<void> {
  const stops: (() => void)[] = [];
  try {
    await (await openConnection(exchange, stops))?.sendNamesUntilEnd();
  } finally {
    for (const stop of stops) stop();
  }
}

/** A function of its own, so that the open connection does not keep the request's body in memory. */
async function openConnection(exchange: HttpExchange, stops: (() => void)[]): Promise<NewsConnection | undefined> {
  const { services, shared } = exchange;
  const request = await readNewsRequest(exchange);
  const isInTouch = await hasLeaders(exchange);
  const isPoll = request.continuation !== undefined;
  const lacksSetting =
    request.appVersionMin !== undefined && request.appVersionMin !== (appVersionMinOf(exchange) ?? 0);
  const positions = isInTouch && !(isPoll && lacksSetting) ? request.positions : {};
  if (services.cluster?.hasDocuments() === false)
    throw failure('not_implemented', 'This node is a witness and hears of no changes: ask another node.');
  const feed = startStreamOrLongPoll(exchange);
  if (feed === undefined) return undefined;
  const connection = new NewsConnection(exchange, feed, request);
  stops.push(connection.close.bind(connection), watchRights(exchange, connection, request.names));
  const bytes = estimateInventedBytes(connection, request);
  if (bytes > freeBytesMax) stops.push(shared.responseMemory.keep(exchange.request.socket, bytes));
  feed.open();
  // A name without cursors makes the device pull, and so learn the present setting.
  if (lacksSetting && !isPoll) for (const name of request.names) feed.row(null, JSON.stringify({ db_name: name }));
  for (const name of request.names) {
    const topics = connection.hasLoginEnded ? undefined : request.topics.get(name);
    if (topics === undefined || isPoll) stops.push(shared.updates.watch(name, connection.notify));
    else for (const [index, topic] of topics) stops.push(subscribeToChanges(shared, topic, connection, index));
    // A database may have changed or gone before this request. The lines tell no secret, because every unreadable name gets one.
    const position = connection.isReaderOf(name) ? ownJsonField(positions, name) : undefined;
    const hasBegun = isPoll
      ? connection.hasTold(name)
      : isInTouch && request.wantsFirstBatches && topics && sendFirstBatches(services, connection, name, topics);
    if (!hasBegun && (position === undefined || !hasReadAll(exchange, name, position, topics)))
      connection.addName(name);
    if (isPoll || position !== undefined || topics !== undefined) await yieldIfTimeSliceOver(exchange.tenant);
  }
  await feed.flush();
  return connection;
}

function estimateInventedBytes(connection: NewsConnection, { names, topics }: NewsRequest): number {
  let bytes = 0;
  for (const name of names) {
    const isReadable = connection.isReaderOf(name);
    if (!isReadable) bytes += bytesOf.name;
    for (const { selector = '' } of topics.get(name)?.values() ?? [])
      if (selector !== '' || !isReadable) bytes += bytesOf.stream + selector.length * bytesOf.selectorCharacter;
  }
  return bytes;
}

/** A node that is cut off cannot tell whether a database has changed. The client's read then fails, and leads it to another node. */
async function hasLeaders({ services: { cluster, region } }: HttpExchange): Promise<boolean> {
  const leaders = [await cluster?.leader(0), region?.status() && (await region.leadership.leader(0))];
  return leaders.every((leader) => leader?.kind !== 'none' && leader?.kind !== 'removed');
}

/** Whether `_sync` with the first topic's selector would bring nothing from this position, and give no other one that matters. */
function hasReadAll(
  { services }: HttpExchange,
  name: string,
  position: unknown,
  topics?: Map<number, StreamTopic>,
): boolean {
  const { databases, leaderless } = services;
  if (!databases.has(name) || leaderless?.placementOf(name)?.isOwner === false) return false;
  const database = databases.get(name);
  try {
    const selector = topics?.values().next().value?.selector;
    const initial = initialSyncPosition(database, syncEpochOf(services, database), selector && JSON.parse(selector));
    return isSyncPositionCaughtUp(database, position, initial);
  } catch (cause) {
    // The client hears the cause from `_sync`.
    if (cause instanceof TercetError) return false;
    throw cause;
  }
}

/** Names the databases that the user gains or loses, and the list of shared ones when it may have changed. The result stops that. */
function watchRights(exchange: HttpExchange, connection: NewsConnection, names: readonly string[]): () => void {
  const sharing = names.includes(sharedListName) ? exchange.services.sharing : undefined;
  const onListChange = () => connection.notify(sharedListName);
  let watched = exchange.principal;
  let stop = sharing?.watch(watched, onListChange);
  watchAccessChanges(exchange, names, () => {
    if (names.includes(sharedListName) && !isDeepStrictEqual(exchange.principal.roles, watched.roles)) {
      stop?.();
      watched = exchange.principal;
      stop = sharing?.watch(watched, onListChange);
      onListChange();
    }
    for (const name of names) connection.notifyIfRightChanged(name);
  });
  return () => stop?.();
}
