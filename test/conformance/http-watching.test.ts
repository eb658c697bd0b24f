/** The ways to the console, the overview, the events and the dry run of a removal, over three nodes in this process. */

import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { openNode } from '../../src/node.ts';
import { openSite, type Site } from '../console/site.ts';

const authorization = `Basic ${btoa('anna:secret')}`;
const browser = 'text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8';
let site: Site;

beforeAll(async () => {
  site = await openSite({ admins: { anna: 'secret' } });
});
afterAll(() => site.close());

const json = async (method: string, path: string) => JSON.parse(await site.call(method, path, undefined, 1));
const get = (path: string, headers = {}) => fetch(site.urls[1] + path, { headers });

test.each(['/', '/_utils', '/_utils/', '/_utils/index.html', '/_console'])(
  'a browser gets from %s to the console, also below a prefix',
  async (path) => {
    for (const base of [site.urls[0], site.proxied]) {
      const { status, url } = await fetch(base + path, { headers: { accept: browser } });
      expect([status, url]).toEqual([200, `${base}/_console/`]);
    }
  },
);

test.each(['*/*', 'text/html, application/json', 'text/html, image/gif, image/jpeg, */*; q=0.2'])(
  'a program that accepts %s gets JSON',
  async (accept) => {
    expect(await (await get('/', { accept })).json()).toMatchObject({ couchdb: 'Welcome' });
    expect((await get('/_utils/', { accept })).status).toBe(404);
  },
);

test('the page has a strict policy and is never cached, and its files are compressed and cached for ever', async () => {
  const page = await get('/_console/');
  expect(page.headers.get('cache-control')).toBe('private, no-store');
  expect(page.headers.get('content-security-policy')).toMatch(
    new RegExp(
      `^default-src 'none'; script-src 'self';.* connect-src 'self' ${site.urls[0]} ${site.urls[2]} ${site.urls[1]};`,
    ),
  );
  const path = `/_console/${/assets\/[^"]+\.js/.exec(await page.text())}`;
  const [packed, plain] = [await get(path), await get(path, { 'accept-encoding': 'identity' })];
  expect([packed, plain].map(({ headers }) => headers.get('content-encoding'))).toEqual(['gzip', null]);
  expect(packed.headers.get('cache-control')).toContain('immutable');
  expect(await packed.text()).toBe(await plain.text());
});

test.each(['..%2F..%2Fpackage.json', 'assets', 'none.js', 'a%00.js'])('the console has no file %s', async (name) => {
  expect((await get(`/_console/${name}`)).status).toBe(404);
});

test('a lone node without the console answers JSON to browsers, and has an overview', async () => {
  const node = await openNode({ memory: true, listen: false, console: false });
  onTestFinished(() => node.close());
  const ask = async (path: string) => (await node.fetch(path, { headers: { accept: browser } })).json();
  expect(await Promise.all(['/', '/_utils/', '/_console/', '/_cluster/overview'].map(ask))).toMatchObject([
    { couchdb: 'Welcome' },
    { error: 'not_found' },
    { error: 'not_found' },
    { nodes: [{ name: 'n1', answers: true }] },
  ]);
});

test.each([
  ['/team/db/', '/team/db'],
  ['/a; Domain=example.com', '/'],
])('behind the prefix %s the path of the cookie is %s', async (prefix, path) => {
  const { headers } = await fetch(`${site.urls[0]}/_session`, {
    method: 'POST',
    headers: { 'x-forwarded-prefix': prefix },
    body: new URLSearchParams({ name: 'anna', password: 'secret' }),
  });
  expect(headers.get('set-cookie')).toContain(`; Path=${path}; HttpOnly`);
});

test.each(['overview', 'events', 'nodes/n1/removal'])('/_cluster/%s is for admins', async (path) => {
  expect((await get(`/_cluster/${path}`)).status).toBe(401);
});

test('a follower shows what only the leader knows, and counts databases with equal needs together', async () => {
  for (const name of ['a', 'b']) await site.call('PUT', `/${name}?strategy=single-leader&ack=sync`);
  const { node, nodes } = await json('GET', '/_cluster/overview?limit=0');
  expect([node, nodes.length]).toEqual(['n2', 3]);
  expect(nodes[0].cluster).toMatchObject({ role: 'leader', quorum: { in_touch: 3 } });
  expect(nodes[0].health.needs).toEqual([{ followers: 'all', databases: 2, example: 'a' }]);
});

test('the dry run of a removal changes nothing, and names a database that would be lost', async () => {
  const plan = { ok: true, hands_over: true, quorum_after: { voters: 2, needed: 2, in_touch: 2 } };
  expect(await json('DELETE', '/_cluster/nodes/n1?dry_run=true')).toMatchObject(plan);
  expect(await json('GET', '/_cluster/nodes')).toMatchObject({ leader: 'n1', nodes: { length: 3 } });
  await site.call('PUT', '/only?strategy=leaderless&n=1&r=1&w=1');
  const [owner] = (await json('GET', '/only/_replication')).owners;
  expect((await json('GET', `/_cluster/nodes/${owner}/removal`)).refused).toContain('alone holds only');
  expect((await json('GET', `/_cluster/nodes/${owner}/removal?force=true`)).ok).toBe(true);
});

/** Returns a function that gives the text so far. */
async function follow(headers = {}): Promise<() => string> {
  const ending = new AbortController();
  const answer = await get('/_cluster/events', { authorization, ...headers });
  expect(answer.headers.get('x-accel-buffering')).toBe('no');
  const pieces: Uint8Array[] = [];
  const reading = answer.body!.pipeTo(new WritableStream({ write: (piece) => void pieces.push(piece) }), ending);
  onTestFinished(async () => {
    ending.abort();
    await expect(reading).rejects.toThrow('aborted');
  });
  return () => Buffer.concat(pieces).toString();
}

test('events tell of a conflict, a lost link and a new leader, and go on after the last id', async () => {
  const text = await follow();
  await site.call('PUT', '/notes?strategy=multi-leader');
  const docs = ['1-a', '1-b'].map((_rev) => ({ _id: 'note', _rev }));
  await site.call('POST', '/notes/_bulk_docs', { docs, new_edits: false });
  await expect.poll(text).toMatch(/event: conflict\ndata: .*"database":"notes","open":true}\nid: .*\n/);
  const later = await follow({ 'last-event-id': /id: (.*)\n\n$/.exec(text())![1] });
  await site.nodes[0]!.close();
  await expect.poll(later).toMatch(/event: role\ndata: .*"leader":"n[23]"/);
  await expect.poll(later).toContain('"peer":"n1","up":false');
  expect(later()).not.toContain('conflict');
  expect((await json('GET', '/_cluster/overview')).nodes[0]).toMatchObject({ name: 'n1', answers: false });
  expect((await json('GET', '/_cluster/nodes/n3/removal')).refused).toContain('too few voters');
});
