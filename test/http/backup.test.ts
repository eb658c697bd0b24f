/** `GET /_backup`, beside what else happens on the node. */

import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { failure } from '../../src/core/errors/errors.ts';
import { startTestApp, type TestApp } from '../conformance/http-app.ts';

let app: TestApp;

beforeAll(async () => {
  app = await startTestApp();
  await app.request('PUT', '/notes');
});
afterAll(async () => {
  expect(app.defects).toEqual([]);
  await app.close();
});

const linesOf = (text: string) =>
  text
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line));

test('the metrics tell the moment of the last backup of all databases', async () => {
  const name = 'tercet_last_backup_timestamp_seconds';
  await app.request('GET', '/_backup?database=notes');
  expect((await app.request('GET', '/metrics')).text).not.toContain(name);
  const [head] = linesOf((await app.request('GET', '/_backup')).text);
  const seconds = Math.floor(Date.parse(head.made_at) / 1_000);
  expect((await app.request('GET', '/metrics')).text).toContain(`\n${name} ${seconds}\n`);
});

test('a local document is left out only when it is a checkpoint of a replicator', async () => {
  const history = [{ session_id: 's', last_seq: 7 }];
  const documents = {
    reader: { last_seq: 'page 7' },
    login: { session_id: 'kim' },
    pouchdb: { session_id: 's', last_seq: 7, history, version: 1, replicator: 'pouchdb' },
    couchdb: { session_id: 's', source_last_seq: '7-x', history, replication_id_version: 4 },
  };
  for (const [name, body] of Object.entries(documents)) await app.request('PUT', `/notes/_local/${name}`, body);
  const lines = linesOf((await app.request('GET', '/_backup?database=notes')).text);
  const locals = lines.flatMap(({ local }) => (local === undefined ? [] : [local]));
  expect(locals).toEqual([
    { _id: '_local/login', session_id: 'kim' },
    { _id: '_local/reader', last_seq: 'page 7' },
  ]);
});

test('a database that is deleted while a backup begins is not in it, and holds nothing up', async () => {
  await app.request('PUT', '/passing');
  // The backup looks for unfinished restores after it has chosen its databases.
  const held = vi.spyOn(app.databases.get('_users'), 'localDocuments').mockImplementation(async function* () {
    await app.request('DELETE', '/passing');
    yield [];
  });
  const { status, text } = await app.request('GET', '/_backup');
  held.mockRestore();
  expect([status, linesOf(text)[0].databases]).toEqual([200, ['_replicator', '_users', 'notes']]);
  const { rev } = (await app.request('PUT', '/notes/a', { n: 1 })).json;
  await app.request('PUT', '/notes/a', { _rev: rev, n: 2 });
  await app.request('POST', '/notes/_compact', {});
  await expect.poll(async () => (await app.request('GET', `/notes/a?rev=${rev}`)).status).toBe(404);
});

test('a database that cannot be read is left to other nodes, and the metric does not count the backup', async () => {
  const broken = await startTestApp();
  onTestFinished(() => broken.close());
  for (const name of ['damaged', 'sound']) await broken.request('PUT', `/${name}`);
  await broken.databases.get('damaged').retire(failure('damaged_data'));
  const [head] = linesOf((await broken.request('GET', '/_backup')).text);
  expect([head.databases, head.elsewhere]).toEqual([['_replicator', '_users', 'sound'], { damaged: [head.node] }]);
  expect((await broken.request('GET', '/metrics')).text).not.toContain('last_backup');
});

test('only a moment that has passed counts as that of a backup', async () => {
  for (const made_at of [undefined, 7, 'yesterday', '2999-01-01T00:00:00.000Z'])
    expect((await app.request('POST', '/_backup', { made_at })).status).toBe(400);
});
