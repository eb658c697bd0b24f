import { getEventListeners } from 'node:events';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import { readResponseLines } from '../../src/sdk/client/requests/response-lines.ts';
import { openDevice } from '../../src/sdk/device/device.ts';
import { parseRequestJson } from '../../src/server/http/input/request-json.ts';
import { admin, collect, Scene, upTo } from './scene.ts';

let node: TercetNode;
beforeAll(async () => {
  node = await openNode({
    memory: true,
    listen: false,
    passwordIterations: 10,
    admins: { [admin.name]: admin.password },
    logLevel: 'error',
  });
});
afterAll(() => node.close());

function anonymousNews(databases: unknown) {
  const headers = { 'content-type': 'application/json' };
  return node.fetch('/_news', { method: 'POST', headers, body: JSON.stringify({ databases }) });
}

it('names each database once, then only those that the user may read, and ends with the last of them', async () => {
  const scene = new Scene([node]);
  const [open, closed] = [await scene.database(), await scene.database()];
  await open.items.setAccess({ members: {} });
  const names = [closed.name, open.name, 'missing', '_users', ''];
  const answer = await anonymousNews(names);
  const lines = readResponseLines(answer.body!) as AsyncGenerator<string>;
  const line = JSON.stringify({ db_name: open.name });
  for (const db_name of names) expect(JSON.parse((await lines.next()).value)).toEqual({ db_name });
  for (const { items } of [closed, open]) await items.add({ n: 1 });
  expect((await lines.next()).value).toBe(line);
  await open.items.setAccess({ members: { roles: ['staff'] } });
  for (const n of upTo(3)) await open.items.add({ n });
  expect(await collect(lines)).toEqual([line, '']);
});

it('refuses anything but a list of names', async () => {
  for (const databases of [undefined, 'a', [1], upTo(1_001).map(String)])
    expect(await (await anonymousNews(databases)).json()).toMatchObject({ error: 'bad_request' });
  expect((await anonymousNews(['a'.repeat(300_000)])).status).toBe(413);
});

it('wakes all feeds of a client through one request, which ends with their signal', async () => {
  const fetch = vi.fn(node.fetch);
  const { items } = await new Scene([{ fetch }]).database();
  const requestsTo = (path: string) => fetch.mock.calls.filter(([url]) => String(url).includes(path));
  const stop = new AbortController();
  const feeds = upTo(20).map(() => items.changes({ live: true, signal: stop.signal })[Symbol.asyncIterator]());
  const changes = Promise.all(feeds.map((feed) => feed.next()));
  await expect.poll(() => [requestsTo('/_changes').length, requestsTo('/_news').length]).toEqual([20, 1]);
  await items.add({ n: 1 });
  expect((await changes).map(({ value }) => value.document.n)).toEqual(feeds.map(() => 1));
  expect(getEventListeners(stop.signal, 'abort')).toHaveLength(1);
  stop.abort();
  await expect.poll(() => requestsTo('/_news').map(([, init]) => init?.signal?.aborted)).toEqual([true]);
});

it('asks for changes in a body that nodes of 0.4.0 can parse, from a client and from a device', async () => {
  const bodies: string[] = [];
  const fetch: typeof node.fetch = (url, init) => {
    if (String(url).includes('/_news')) bodies.push(String(init?.body));
    return node.fetch(url, init);
  };
  const { items, name } = await new Scene([{ fetch }]).database();
  const stop = new AbortController();
  const results = collect(items.live({ selector: { n: { $gt: 1 } } }, { signal: stop.signal }));
  const device = openDevice({ fetch }, { credentials: admin });
  device.database(name);
  await expect.poll(() => bodies.length).toBeGreaterThanOrEqual(2);
  stop.abort();
  await Promise.all([results, device.close()]);
  for (const body of bodies) expect(parseRequestJson(Buffer.from(body), 2)).toHaveProperty('subscriptions');
});
