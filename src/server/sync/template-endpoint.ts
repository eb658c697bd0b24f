/**
 * HTTP handler (routes.ts) of `GET /_template_updates?template=board`: one connection on which a worker learns which databases of a
 * template it has to read. core/sync/template-lines.ts has the lines.
 *
 * `_db_updates` would not do. It is silent about databases of which the node has no replica, and a worker that reads at another node
 * could not tell that this node lags behind.
 */

import { leaderWaitTimeoutMs } from '../../core/config/config.ts';
import { usesLogReplication } from '../../core/config/strategies.ts';
import { assert, failure } from '../../core/errors/errors.ts';
import { formatUnknownNameMessage } from '../../core/errors/nearest-name.ts';
import { feedPositionsInToken, parseSinceToken } from '../../core/replication/feed-position.ts';
import { formatSessionPositions } from '../../core/replication/session-positions.ts';
import { sleepOnClock, sleepUnlessAborted } from '../../core/runtime/sleep.ts';
import { yieldIfTimeSliceOver } from '../../core/runtime/time-slices.ts';
import type { TemplateLine } from '../../core/sync/template-lines.ts';
import type { NodeServices } from '../../replication/services/node-services.ts';
import type { TemplateDatabaseState, TemplateWatch } from '../../replication/services/template-updates.ts';
import type { HttpExchange } from '../http/exchange/exchange.ts';
import type { ResumableTemplateWatch } from '../http/exchange/paused-template-watches.ts';
import type { ChangesFeedResponse } from '../http/feeds/feed.ts';
import { parseRequestJson } from '../http/input/request-json.ts';
import { sessionIdentityOf } from '../http/request/session-consistency.ts';
import { addLongPollEnd, ownContinuationOf, startStreamOrLongPoll } from './long-poll.ts';

/** Changes within this time share a line. */
const gatherMs = 10;
/** How often a quiet connection checks that its node is in touch. */
const checkMs = 1_000;

export async function handleTemplateUpdates(exchange: HttpExchange): Promise<void> {
  const { query, services, shared } = exchange;
  const template = await requireTemplate(exchange);
  const continuations = Buffer.from(query.get('continuations') ?? '{}');
  const continuation = ownContinuationOf(exchange, parseRequestJson(continuations, services.http.limits.jsonDepthMax));
  const isPoll = continuation !== undefined;
  const feed = startStreamOrLongPoll(exchange);
  if (feed === undefined) return;
  const resumed = isPoll ? shared.templateWatches.resume(continuation, template) : undefined;
  const watching = resumed ?? watchTemplate(services, template);
  const { news, watch } = watching;
  const wake = () => news.change.abort();
  feed.waitSignal.addEventListener('abort', wake);
  let isPaused = false;
  try {
    feed.open();
    for (let isFirst = true; isFirst || !feed.waitSignal.aborted; isFirst = false) {
      news.change = new AbortController();
      const count = await sendChanged(exchange, feed, watch);
      const hasListed = isFirst && resumed === undefined;
      if (hasListed) feed.row(null, JSON.stringify({ kind: 'listed' } satisfies TemplateLine));
      if (isPoll && (hasListed || count > 0)) break;
      await feed.flush();
      await sleepOnClock(services.clock, gatherMs);
      await sleepUnlessAborted(services.clock, checkMs, news.change.signal);
      if (!feed.waitSignal.aborted) await requireLeaders(services);
    }
    isPaused = isPoll;
    if (isPoll) addLongPollEnd(exchange, feed, shared.templateWatches.pause(watching));
    feed.stream.end();
  } finally {
    feed.waitSignal.removeEventListener('abort', wake);
    if (!isPaused) watch.close();
    feed.release();
  }
}

function watchTemplate({ templateUpdates }: NodeServices, template: string): ResumableTemplateWatch {
  assert(templateUpdates !== undefined, 'a node that has templates can watch them');
  const news = { change: new AbortController() };
  return { template, news, watch: templateUpdates.watch(template, () => news.change.abort()) };
}

/** @throws TercetError `bad_request`, `not_found`, `service_unavailable` */
async function requireTemplate({ query, services: { cluster, readiness, sharing } }: HttpExchange): Promise<string> {
  const template = query.get('template');
  if (!template) throw failure('bad_request', '`template` must name a template.');
  if (cluster?.hasDocuments() === false)
    throw failure('service_unavailable', 'This node is a witness and hears of no changes: ask another node.');
  await readiness?.admitAll('names');
  // A worker deletes the positions of the databases that the first lines lack.
  await cluster?.readBarrier();
  const known = (await sharing?.templateNames()) ?? [];
  if (known.includes(template)) return template;
  if (known.length === 0) throw failure('not_found', `There is no template ${template}, and no other one.`);
  throw failure('not_found', formatUnknownNameMessage('template', template, known));
}

/** A node that is cut off hears of no changes. The broken connection leads the worker to another node. */
async function requireLeaders({ cluster, region }: NodeServices): Promise<void> {
  for (const leadership of [cluster, region?.status() && region.leadership]) {
    const leader = await leadership?.leader(leaderWaitTimeoutMs);
    if (leader?.kind === 'none' || leader?.kind === 'removed')
      throw failure('service_unavailable', 'This node knows no leader, and hears of no changes: ask another node.');
  }
}

/** Resolves with the number of lines. */
async function sendChanged(exchange: HttpExchange, feed: ChangesFeedResponse, watch: TemplateWatch): Promise<number> {
  const states = await watch.take();
  for (const state of states) {
    feed.row(null, JSON.stringify(lineOf(exchange.services, state)));
    if (feed.stream.isFull) await feed.flush();
    await yieldIfTimeSliceOver(exchange.tenant);
  }
  return states.length;
}

function lineOf({ databases, node, sessions }: NodeServices, state: TemplateDatabaseState): TemplateLine {
  if (state.kind !== 'end') return { kind: state.kind, db_name: state.name };
  const line = { kind: 'end', db_name: state.name, seq: state.sequence } as const;
  const replication = databases.replication(state.name);
  if (usesLogReplication(replication) || sessions === undefined) return line;
  const [end] = feedPositionsInToken(parseSinceToken(state.sequence));
  // A node without a replica has the sequence from a peer.
  if (end === undefined)
    throw failure('service_unavailable', `This node cannot read the sequence of ${state.name}: ask another node.`);
  const { incarnation, place } = end;
  const issuer = { database: sessionIdentityOf(replication), node: node.name, stamp: sessions.stamp };
  return { ...line, after: formatSessionPositions([{ kind: 'place', feed: incarnation, through: place }], issuer) };
}
