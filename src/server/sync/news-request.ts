/** Reads and checks the body of `POST /_news`, for news-endpoint.ts. */

import type { JsonObject } from '../../core/document/json/json-values.ts';
import { failure, TercetError } from '../../core/errors/errors.ts';
import { isSystemDatabase } from '../../storage/database/databases.ts';
import type { HttpExchange } from '../http/exchange/exchange.ts';
import { readRequestBody } from '../http/exchange/request-body.ts';
import { parseRequestJson } from '../http/input/request-json.ts';
import { ownJsonField, requireJsonObject } from '../operations/json-arguments.ts';
import { ownContinuationOf } from './long-poll.ts';
import { type StreamTopic, streamTopicKeyOf } from './sync-position.ts';

const databasesMax = 1_000;
const subscriptionsMax = 1_000;
const bodyBytesMax = 1_048_576;
/** The node keeps a selector for as long as the connection lasts. A longer one gets names. */
const selectorLengthMax = 65_536;
/** The levels of nesting around a selector. */
const envelopeDepth = 3;

/** The name that stands for the user's list of shared databases. */
export const sharedListName = '_shared';

export interface NewsRequest {
  readonly names: readonly string[];
  readonly positions: JsonObject;
  /** The subscriptions of the databases that get batches, each by its index in the request. */
  readonly topics: Map<string, Map<number, StreamTopic>>;
  /** See broadcast/first-batches.ts. */
  readonly wantsFirstBatches: boolean;
  /** As the device's last pull has named it, or 0. Only a device with the option `app` sends it. */
  readonly appVersionMin: unknown;
  /** Undefined for a stream. See news-poll.ts. */
  readonly continuation: string | undefined;
}

/** @throws TercetError `bad_request`, `too_large` */
export async function readNewsRequest(exchange: HttpExchange): Promise<NewsRequest> {
  const depthMax = exchange.services.http.limits.jsonDepthMax + envelopeDepth;
  // Anybody may send this request, so its body is small.
  const body = requireJsonObject(parseRequestJson(await readRequestBody(exchange, bodyBytesMax), depthMax));
  const listed = ownJsonField(body, 'databases');
  if (!Array.isArray(listed) || listed.length > databasesMax || !listed.every((name) => typeof name === 'string'))
    throw failure('bad_request', `\`databases\` must be a list of at most ${databasesMax} names.`);
  const names = new Set<string>(listed);
  const positions = requireJsonObject(ownJsonField(body, 'positions') ?? {}, '`positions` must be a JSON object.');
  // This list is a JSON text, because nodes of 0.4.0 refuse a body with objects in a list.
  const text = ownJsonField(body, 'subscriptions') ?? '[]';
  if (typeof text !== 'string')
    throw failure('bad_request', '`subscriptions` must be a string with the JSON of a list.');
  const subscriptions = parseRequestJson(Buffer.from(text), depthMax);
  const wantsFirstBatches = booleanField(body, 'first_batches');
  const appVersionMin = ownJsonField(body, 'app_version_min');
  return {
    names: [...names],
    positions,
    topics: parseSubscriptions(subscriptions, names),
    wantsFirstBatches,
    appVersionMin,
    continuation: ownContinuationOf(exchange, ownJsonField(body, 'continuations')),
  };
}

/** A name wakes all subscriptions of its database. So a database gets batches only if each of them can have a stream of its own. */
function parseSubscriptions(subscriptions: unknown, names: ReadonlySet<string>): NewsRequest['topics'] {
  if (!Array.isArray(subscriptions) || subscriptions.length > subscriptionsMax)
    throw failure('bad_request', `\`subscriptions\` must be a list of at most ${subscriptionsMax} objects.`);
  const topics: NewsRequest['topics'] = new Map();
  const [keys, named] = [new Set<string>(), new Set<string>()];
  for (const [index, subscription] of subscriptions.entries()) {
    const { database, topic } = parseSubscription(subscription, `subscriptions[${index}]`, names);
    if (topic === undefined || keys.has(streamTopicKeyOf(topic))) named.add(database);
    else {
      keys.add(streamTopicKeyOf(topic));
      topics.set(database, (topics.get(database) ?? new Map()).set(index, topic));
    }
  }
  for (const database of named) topics.delete(database);
  return topics;
}

function parseSubscription(value: unknown, path: string, names: ReadonlySet<string>) {
  const subscription = requireJsonObject(value, `\`${path}\` must be a JSON object.`);
  const [database, format, selector] = ['database', 'format', 'selector'].map((field) =>
    ownJsonField(subscription, field),
  );
  if (typeof database !== 'string' || !names.has(database))
    throw failure('bad_request', `\`${path}.database\` must be one of \`databases\`.`);
  if (format !== undefined && format !== 'changes' && format !== 'sync')
    throw failure('bad_request', `\`${path}.format\` must be "changes" or "sync".`);
  const includesDocuments = booleanField(subscription, 'include_docs', `${path}.`) && format === 'changes';
  const includesOtherIds = booleanField(subscription, 'other_ids', `${path}.`) && format === 'changes';
  // Hooks show each person other documents of a system database, and a batch is the same for all.
  if (format === undefined || isSystemDatabase(database) || database === sharedListName) return { database };
  const text = selector === undefined ? undefined : selectorTextOf(selector);
  if (selector !== undefined && text === undefined) return { database };
  return {
    database,
    topic: { database, format, includesDocuments, includesOtherIds, selector: text } satisfies StreamTopic,
  };
}

function booleanField(object: JsonObject, name: string, prefix = ''): boolean {
  const value = ownJsonField(object, name) ?? false;
  if (typeof value !== 'boolean') throw failure('bad_request', `\`${prefix}${name}\` must be true or false.`);
  return value;
}

/** Undefined if the node does not keep this selector. The client's own request says what is wrong with it, if anything is. */
function selectorTextOf(selector: unknown): string | undefined {
  try {
    const text = JSON.stringify(selector);
    return text.length <= selectorLengthMax ? text : undefined;
  } catch (error) {
    // It has a number that JavaScript cannot write.
    if (error instanceof TercetError) return undefined;
    throw error;
  }
}
