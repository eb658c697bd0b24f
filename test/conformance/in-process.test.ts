import { existsSync } from 'node:fs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { type OpenOptions, openNode } from '../../src/node.ts';
import { openTestCluster } from '../../src/testing.ts';

async function open(options: Pick<OpenOptions, 'admins' | 'limits'> = {}) {
  const node = await openNode({ ...options, memory: true, listen: false });
  onTestFinished(() => node.close());
  return node;
}

const put = (value: object = {}) => ({ method: 'PUT', body: JSON.stringify(value) });
const servers = () => process.getActiveResourcesInfo().filter((kind) => kind === 'TCPServerWrap').length;

it.each(['single-leader', 'multi-leader', 'leaderless'])(
  'writes and queries a %s database without a folder or a port',
  async (strategy) => {
    const before = servers();
    const { fetch } = await open();
    expect((await fetch(`/shop?strategy=${strategy}`, { method: 'PUT' })).status).toBe(201);
    await fetch('/shop/lamp', put({ name: '전등' }));
    await fetch('/shop/_design/d', put({ views: { v: { map: 'function (doc) { emit(doc.name); }' } } }));
    expect(await (await fetch('/shop/_design/d/_view/v')).json()).toMatchObject({ rows: [{ key: '전등' }] });
    expect((await fetch('/shop/lamp', { method: 'HEAD' })).headers.get('etag')).toMatch(/^"1-/);
    expect(servers()).toBeLessThanOrEqual(before);
    expect(existsSync('(memory)')).toBe(false);
  },
);

it('carries a long body both ways, and refuses one beyond the limit', async () => {
  const { fetch } = await open({ limits: { requestBodyBytesMax: 1_000_000 } });
  const content = Buffer.alloc(3_000_000, 'abcdefg');
  await fetch('/shop', put());
  await fetch(new Request('http://localhost/shop/lamp/photo', { method: 'PUT', body: content }));
  expect(Buffer.from(await (await fetch('/shop/lamp/photo')).arrayBuffer()).equals(content)).toBe(true);
  const refused = await fetch('/shop/long', put({ text: content.toString() }));
  expect([refused.status, await refused.json()]).toMatchObject([413, { error: expect.any(String) }]);
});

it('streams a feed until its reader aborts, or the node closes', async () => {
  const { close, fetch } = await open();
  await fetch('/shop', put());
  const stop = new AbortController();
  const path = '/shop/_changes?feed=continuous&heartbeat=60000';
  await fetch('/shop/lamp', put());
  const [aborted, ended] = await Promise.all([fetch(path, { signal: stop.signal }), fetch(path)]);
  stop.abort(new Error('enough'));
  await expect(aborted.text()).rejects.toThrow('enough');
  await close();
  expect(await ended.text()).toMatch(/"lamp".*last_seq/s);
  await expect(fetch('/')).rejects.toMatchObject({ cause: { message: 'The node is closed.' } });
});

it('gives no more rights than the port does', async () => {
  expect((await (await open({ admins: { ann: 'secret' } })).fetch('/shop', put())).status).toBe(401);
  expect((await (await open()).fetch(new Request('http://shop.example/shop', put()))).status).toBe(403);
});

it('refuses options that contradict each other', async () => {
  await expect(openNode({} as OpenOptions)).rejects.toThrow('either `dataDirectory` or `memory: true`');
  await expect(openNode({ memory: true, listen: false, join: 'http://127.0.0.1:1' })).rejects.toThrow(
    '`listen: false`',
  );
});

it('opens three nodes that go on without their leader', async () => {
  const { close, nodes } = await openTestCluster();
  onTestFinished(close);
  await nodes[1]!.fetch('/shop', put());
  expect((await nodes[2]!.fetch('/shop/lamp', put({ left: 2 }))).status).toBe(201);
  await nodes[0]!.close();
  expect(await (await nodes[1]!.fetch('/shop/lamp')).json()).toMatchObject({ left: 2 });
});

it('leaves no timer that keeps the process alive after it has closed', async () => {
  const [set, clear] = [vi.spyOn(globalThis, 'setTimeout'), vi.spyOn(globalThis, 'clearTimeout')];
  const node = await open();
  set.mockClear();
  await node.close();
  const cleared = clear.mock.calls.flat();
  const left = set.mock.calls.filter((_, at) => !cleared.includes(set.mock.results[at]?.value));
  // Short timers have fired by themselves.
  expect(left.map(([, ms = 0]) => ms).filter((ms) => ms > 1_000)).toEqual([]);
});
