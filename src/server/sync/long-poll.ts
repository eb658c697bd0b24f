/** Opens the feed of `_news` or `_template_updates`, as a stream or as a long poll (core/sync/long-polls.ts). */

import { failure } from '../../core/errors/errors.ts';
import type { LongPollEndLine } from '../../core/sync/long-polls.ts';
import type { HttpExchange } from '../http/exchange/exchange.ts';
import { type ChangesFeedResponse, startFeedResponse } from '../http/feeds/feed.ts';
import { integerQueryParameter } from '../http/input/query-parameters.ts';
import { ownJsonField, requireJsonObject } from '../operations/json-arguments.ts';

/** Undefined for HEAD. @throws TercetError for invalid parameters */
export function startStreamOrLongPoll(exchange: HttpExchange): ChangesFeedResponse | undefined {
  const query = new Map([...exchange.query, ['feed', 'continuous']]);
  const waitMs = integerQueryParameter(query, 'longpoll');
  if (waitMs !== undefined) query.set('timeout', String(waitMs));
  // A quiet client makes no other request, so its next connection has to renew a short login in time.
  const { principal, services } = exchange;
  const loginMs = principal.by === 'cookie' ? services.access.sessionMsOf?.(principal.name!) : undefined;
  if (loginMs !== undefined && (integerQueryParameter(query, 'timeout') ?? 0) > loginMs / 2)
    query.set('timeout', String(Math.ceil(loginMs / 2)));
  return startFeedResponse(exchange, query);
}

/**
 * This node's part of a request's `continuations`. It is empty if the node has given none, and undefined for a stream.
 * @throws TercetError `bad_request`
 */
export function ownContinuationOf({ query, services }: HttpExchange, continuations: unknown = {}): string | undefined {
  if (!query.has('longpoll')) return undefined;
  const reason = '`continuations` must be a JSON object with a string for each node.';
  const own = ownJsonField(requireJsonObject(continuations, reason), services.node.name) ?? '';
  if (typeof own !== 'string') throw failure('bad_request', reason);
  return own;
}

export function addLongPollEnd({ services }: HttpExchange, feed: ChangesFeedResponse, continuation: string): void {
  feed.row(null, JSON.stringify({ node: services.node.name, continuation } satisfies LongPollEndLine));
}
