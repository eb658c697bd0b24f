/** HTTP handlers for monitoring, called by cluster.ts and routes.ts: the overview, events, write traces and refusals. */

import { failure } from '../../../core/errors/errors.ts';
import { Ticker } from '../../../core/runtime/ticker.ts';
import { type ClusterMonitoringService, listedAckPoliciesDefault } from '../../../replication/services/monitoring.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { sendJsonResponse } from '../exchange/respond.ts';
import { startFeedResponse } from '../feeds/feed.ts';
import { integerQueryParameter } from '../input/query-parameters.ts';

const heartbeatMsDefault = 15_000;
const pollMs = 1_000;

export async function handleClusterOverview(
  exchange: HttpExchange,
  monitoring: ClusterMonitoringService,
): Promise<void> {
  const { query } = exchange;
  const limit = integerQueryParameter(query, 'limit') ?? listedAckPoliciesDefault;
  const options = { limit, events: integerQueryParameter(query, 'events') };
  sendJsonResponse(exchange, 200, await monitoring.overview(options));
}

export async function handleListWriteRefusals(exchange: HttpExchange, database: Database): Promise<void> {
  const { monitoring } = exchange.services;
  if (monitoring === undefined) throw failure('not_found', 'missing');
  sendJsonResponse(exchange, 200, await monitoring.refusals(database));
}

export async function handleGetWriteTrace(exchange: HttpExchange): Promise<void> {
  const trace = await exchange.services.traces?.read(exchange.segments[2] ?? '');
  if (trace === undefined)
    throw failure('not_found', 'No node in reach has begun this trace. A node keeps its last 100 for a minute.');
  sendJsonResponse(exchange, 200, trace);
}

export async function handleClusterEventStream(
  exchange: HttpExchange,
  { events, poll }: ClusterMonitoringService,
): Promise<void> {
  const query = new Map([['heartbeat', String(heartbeatMsDefault)], ...exchange.query, ['feed', 'eventsource']]);
  const feed = startFeedResponse(exchange, query);
  if (feed === undefined) return;
  let last = feed.since === 'now' ? events.after(undefined).at(-1)?.id : feed.since;
  let wake = () => {};
  const stop = events.onEvent(() => wake());
  const ticker = new Ticker(exchange.services.clock, pollMs, () => {
    poll();
    return 'again';
  });
  ticker.start();
  feed.waitSignal.addEventListener('abort', () => wake());
  try {
    feed.open();
    while (!feed.waitSignal.aborted) {
      const nextEvent = new Promise<void>((resolve) => {
        wake = resolve;
      });
      for (const { id, kind, ...data } of events.after(last)) {
        feed.stream.text(`event: ${kind}\n`);
        feed.row(id, JSON.stringify(data));
        last = id;
      }
      await feed.flush();
      await nextEvent;
    }
    feed.stream.end();
  } finally {
    stop();
    ticker.close();
    feed.release();
  }
}
