/** A long poll of `_news` or `_template_updates` begins with all that has happened since the former one, and with nothing else. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import { newSharedDatabaseName } from '../../src/sdk/client/people/shared-database-names.ts';
import { until } from './linked-nodes.ts';
import { admin, loginOf } from './news-subscriber.ts';
import { ask } from './node-requests.ts';

let node: TercetNode;
beforeAll(async () => {
  const logins = { admins: { admin: 'secret' }, passwordIterations: 10 };
  node = await openNode({ ...logins, memory: true, listen: false, logLevel: 'error' });
  await until(async () => (await ask(node, 'GET /_users', undefined, admin)).status === 200);
  await send('PUT /_users/org.couchdb.user:ann', { name: 'ann', password: 'secret', roles: [], type: 'user' });
  await send('PUT /_templates');
  await send('PUT /_templates/_design/board', {});
});
afterAll(() => node.close());

async function send(line: string, body?: unknown, login = admin) {
  const { json, status } = await ask(node, line, body, login);
  expect(status, JSON.stringify(json)).toBeLessThan(300);
  return json;
}

async function linesOf(request: Promise<Response>) {
  const lines = (await (await request).text()).split('\n').flatMap((line) => (line ? [JSON.parse(line)] : []));
  const end = lines.pop();
  return { told: lines.map((line) => line.db_name ?? line.kind), next: { [String(end.node)]: end.continuation } };
}

function postNews(databases: readonly string[], continuations: unknown, longpoll: unknown = 0) {
  const headers = { 'content-type': 'application/json', ...loginOf('ann') };
  const body = JSON.stringify({ databases, continuations });
  return node.fetch(`/_news?longpoll=${longpoll}`, { method: 'POST', headers, body });
}

function getUpdates(continuations: unknown) {
  const query = new URLSearchParams({ template: 'board', longpoll: '0', continuations: JSON.stringify(continuations) });
  return node.fetch(`/_template_updates?${query}`, { headers: admin });
}

test('`_news` names a database after each kind of event between two polls, and only once', async () => {
  const open = (name: string) => send(`PUT /${name}/_security`, { members: { names: ['ann'] } });
  await send('PUT /quiet').then(() => open('quiet'));
  const databases = ['quiet', 'tea', '_shared'];
  const first = await linesOf(postNews(databases, {}));
  expect(first.told).toEqual(databases);
  let { next } = first;
  const events: readonly (readonly [string, () => Promise<unknown>, ...told: string[]])[] = [
    ['a database that Ann may not read', () => send('PUT /tea').then(() => send('PUT /tea/secret', {}))],
    ['a gained right', () => open('tea'), 'tea'],
    ['a write', () => send('POST /tea/_bulk_docs', { new_edits: false, docs: [{ _id: 'a', _rev: '1-a' }] }), 'tea'],
    ['a purge', () => send('POST /tea/_purge', { a: ['1-a'] }), 'tea'],
    [
      'a new database of that name',
      () =>
        send('DELETE /tea')
          .then(() => send('PUT /tea'))
          .then(() => open('tea')),
      'tea',
    ],
    ['a lost right', () => send('PUT /tea/_security', { members: { names: ['bob'] } }), 'tea'],
    [
      'a shared database',
      () => send(`PUT /${newSharedDatabaseName('board', 'ann', 'a')}`, {}, loginOf('ann')),
      '_shared',
    ],
    ['a template', () => send('PUT /_templates/_design/list', {}), '_shared'],
    ['nothing', async () => {}],
  ];
  for (const [event, cause, ...told] of events) {
    await cause();
    // This read waits until the log has applied the write.
    await send('GET /tea');
    const poll = await linesOf(postNews(databases, next));
    expect(poll.told, event).toEqual(told);
    ({ next } = poll);
  }
  expect((await linesOf(postNews(databases, { other: next.n1 }))).told).toEqual(databases);
  const waiting = await postNews(databases, next, 60_000);
  await send('PUT /quiet/a', {});
  expect((await linesOf(Promise.resolve(waiting))).told).toEqual(['quiet']);
});

test('`_template_updates` lists the databases again only for a worker that has lost an answer', async () => {
  const name = newSharedDatabaseName('board', 'ann', 'b');
  const first = await linesOf(getUpdates({}));
  expect(first.told.at(-1)).toBe('listed');
  await send(`PUT /${name}`, {}, loginOf('ann'));
  const second = await linesOf(getUpdates(first.next));
  expect(second.told).toEqual([name]);
  expect((await linesOf(getUpdates(second.next))).told).toEqual([]);
  expect((await linesOf(getUpdates(first.next))).told).toEqual(expect.arrayContaining([name, 'listed']));
});

test.each([[[]], ['n1'], [{ n1: 7 }]])('refuses %j as `continuations`', async (continuations) => {
  for (const answer of [await postNews(['tea'], continuations), await getUpdates(continuations)])
    expect([answer.status, await answer.text()]).toEqual([400, expect.stringContaining('`continuations` must be')]);
});

test('refuses a `longpoll` that is no number', async () => {
  expect(await (await postNews(['tea'], {}, 'soon')).json()).toMatchObject({ error: 'query_parse_error' });
});
