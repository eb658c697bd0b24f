/** `/_cluster/overview`, `/_cluster/events` and `/_cluster/traces`. */

import { failure } from '../../errors/errors.ts';
import { Ticker } from '../../runtime/ticker.ts';
import type { Watching } from '../../services/watching.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { sendJson } from '../exchange/respond.ts';
import { startFeed } from '../feeds/feed.ts';
import { count } from '../input/query.ts';

const heartbeatMsDefault = 15_000;
const lookMs = 1_000;

export async function showOverview(exchange: Exchange, watching: Watching): Promise<void> {
  const { query } = exchange;
  const wish = { limit: count(query, 'limit'), events: count(query, 'events') };
  sendJson(exchange, 200, await watching.overview(wish));
}

export async function showTrace(exchange: Exchange): Promise<void> {
  const trace = await exchange.services.traces?.read(exchange.segments[2] ?? '');
  if (trace === undefined)
    throw failure('not_found', 'No node in reach has begun this trace. A node keeps its last 100 for a minute.');
  sendJson(exchange, 200, trace);
}

export async function streamEvents(exchange: Exchange, { events, look }: Watching): Promise<void> {
  const query = new Map([['heartbeat', String(heartbeatMsDefault)], ...exchange.query, ['feed', 'eventsource']]);
  const feed = startFeed(exchange, query);
  if (feed === undefined) return;
  let last = feed.since === 'now' ? events.after(undefined).at(-1)?.id : feed.since;
  let wake = () => {};
  const stop = events.onEvent(() => wake());
  const ticker = new Ticker(exchange.services.clock, lookMs, () => {
    look();
    return 'again';
  });
  ticker.start();
  feed.patience.addEventListener('abort', () => wake());
  try {
    feed.open();
    while (!feed.patience.aborted) {
      const news = new Promise<void>((resolve) => {
        wake = resolve;
      });
      for (const { id, kind, ...data } of events.after(last)) {
        feed.answer.text(`event: ${kind}\n`);
        feed.row(id, JSON.stringify(data));
        last = id;
      }
      await feed.flush();
      await news;
    }
    feed.answer.end();
  } finally {
    stop();
    ticker.close();
    feed.release();
  }
}
