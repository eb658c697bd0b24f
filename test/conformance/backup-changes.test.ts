/** `POST /_backup/changes` and `/_backup/targets` at one node: damage, removals, refusals, and answers that a node would not give. */

import { afterEach, beforeEach, expect, test } from 'vitest';
import { DatabaseKeyBuilder, databaseKeyKinds } from '../../src/storage/store/keys.ts';
import { createRunningNodeClient } from '../../src/tools/admin/running-node-client.ts';
import { linesByDatabase, MemoryChain } from '../support/memory-chain.ts';
import { startTestApp, type TestApp } from './http-app.ts';

let app: TestApp;
let chain: MemoryChain;

beforeEach(async () => {
  app = await startTestApp();
  await app.request('PUT', '/notes');
  await app.request('POST', '/notes/_bulk_docs', { docs: [{ _id: 'a' }, { _id: 'b' }] });
  chain = new MemoryChain(createRunningNodeClient(app.url));
});
afterEach(async () => {
  expect(app.defects).toEqual([]);
  await app.close();
});

const piecesOfNext = async () =>
  (await chain.take()).pieces.map(({ extent, stored }) => [
    extent,
    ...stored.slice(1).filter((line) => !line.includes('"origin"')),
  ]);

async function expectFullBackup(): Promise<void> {
  const full = linesByDatabase((await app.request('GET', '/_backup')).text);
  expect(await chain.linesOf('notes')).toEqual(full.get('notes'));
}

test('a point has only the changed local documents, and none for a checkpoint', async () => {
  await chain.take();
  await app.request('PUT', '/notes/_local/phone', { session_id: 's', last_seq: 1 });
  expect(await piecesOfNext()).toEqual([]);
  for (const id of ['x', 'y']) await app.request('PUT', `/notes/_local/${id}`, {});
  await chain.take();
  await app.request('DELETE', '/notes/_local/x?rev=0-1');
  expect(await piecesOfNext()).toEqual([['changes', '{"removed":"_local/x"}']]);
  await app.request('DELETE', '/notes/_local/y?rev=0-1');
  chain.restart();
  expect(await piecesOfNext()).toEqual([['changes', '{"all_locals":true}']]);
  await expectFullBackup();
});

test('a changed local document is not lost with a point that was not stored', async () => {
  await chain.take();
  for (const id of ['x', 'y']) {
    await app.request('PUT', `/notes/_local/${id}`, {});
    await chain.take({ isStored: id === 'x' });
  }
  await chain.take();
  await expectFullBackup();
});

test('an earlier stamp of a known revision reaches a point, also when the command has restarted', async () => {
  const arrive = (ms: number) =>
    app.request('POST', '/notes/_restore', {
      docs: [{ _id: 'c', _rev: '1-c' }],
      origins: [{ stamp: { ms, counter: 0, node: 'n9' } }],
    });
  await arrive(3_000);
  await chain.take();
  await arrive(2_000);
  expect(await chain.take()).toMatchObject({ pieces: [{ extent: 'changes' }] });
  await arrive(1_000);
  chain.restart();
  expect(await chain.take()).toMatchObject({ pieces: [{ extent: 'whole' }] });
  await expectFullBackup();
});

test('an id that begins with a byte-order mark keeps it', async () => {
  await app.request('POST', '/notes', { _id: '\ufeffa' });
  await chain.take();
  await app.request('POST', '/notes/_bulk_docs', { new_edits: false, docs: [{ _id: '\ufeffa', _rev: '1-a' }] });
  await chain.take();
  await expectFullBackup();
  expect((await chain.linesOf('notes')).filter((line) => line.includes('\ufeffa'))).toHaveLength(2);
});

test('damage is named in every point without sending the database again, and it goes whole after its repair', async () => {
  app.spoil(new DatabaseKeyBuilder(app.databases.numberOf('notes')).ofText(databaseKeyKinds.head, 'b'));
  expect((await chain.take()).lacks).toEqual([{ database: 'notes', lacks: expect.stringContaining('"b"') }]);
  expect(await chain.take()).toMatchObject({ pieces: [], lacks: [{ database: 'notes' }] });
  await app.request('PUT', '/notes/c', {});
  expect(await piecesOfNext()).toEqual([
    ['changes', expect.stringContaining('"c"'), expect.stringContaining('damaged')],
  ]);
  const { repairer } = app.databases.get('notes');
  await repairer.look();
  await repairer.mend('b', []);
  expect(await chain.take()).toMatchObject({ pieces: [{ extent: 'whole' }], lacks: [] });
  await expectFullBackup();
});

test('a damaged row of the changes feed hides no change', async () => {
  await chain.take();
  await app.request('POST', '/notes/_bulk_docs', { docs: [{ _id: 'z' }, { _id: '_design/y' }] });
  app.spoil(new DatabaseKeyBuilder(app.databases.numberOf('notes')).ofNumber(databaseKeyKinds.sequence, 3));
  expect(await piecesOfNext()).toEqual([
    ['changes', expect.stringContaining('_design/y'), expect.stringContaining('"z"')],
  ]);
});

test('a cursor counts once, and the oldest of five sessions begins again without a loss', async () => {
  const cursorOf = async (body: object) => {
    const { status, text } = await app.request('POST', '/_backup/changes', body);
    return status === 200 ? JSON.parse(text.split('\n')[0]!).cursor : status;
  };
  await chain.take();
  const cursor = await cursorOf({});
  expect([await cursorOf({ cursor }), await cursorOf({ cursor })]).toEqual([expect.any(String), 409]);
  for (const _ of [1, 2, 3]) await cursorOf({});
  await app.request('PUT', '/notes/c', {});
  expect(await piecesOfNext()).toEqual([['changes', expect.stringContaining('"c"')]]);
});

test.each([
  ['is cut', (text: string) => new Response(text.slice(0, text.indexOf('{"position"'))), 'broke off'],
  ['is changed', (text: string) => new Response(text.replace('"_id":"a"', '"_id":"A"')), 'not as a node'],
  [
    'is that of an older release',
    () =>
      Response.json(
        { error: 'not_found', reason: 'missing' },
        { status: 404, headers: { 'tercet-subcode': 'missing' } },
      ),
    'upgrade the nodes',
  ],
])('an answer that %s makes no point', async (_, spoil, says) => {
  const send: typeof fetch = async (url, init) => {
    const answer = await fetch(url, init);
    return String(url).includes('/_backup/') ? spoil(await answer.text()) : answer;
  };
  await expect(new MemoryChain(createRunningNodeClient(app.url, { fetch: send })).take()).rejects.toThrow(says);
});

test.each([
  ['POST', '/_backup/changes', { scope: 'some' }, 400],
  ['POST', '/_backup/changes', { positions: [['notes', 7]] }, 400],
  ['POST', '/_backup/changes', { positions: [['notes', '1 x %']] }, 200],
  ['POST', '/_backup/changes?node=other', {}, 503],
  ['GET', '/_backup/changes', undefined, 405],
  ['GET', '/_backup/other', undefined, 404],
  ['POST', '/_backup/targets', { target: '/b', made_at: 'today', complete: true }, 400],
  ['DELETE', '/_backup/targets?target=/b', undefined, 404],
])('%s %s with %j gets %i', async (method, path, body, status) => {
  expect((await app.request(method, path, body)).status).toBe(status);
});

test('commands for several targets report at once, and a point with gaps does not count as a whole backup', async () => {
  const report = (target: string, madeAt: string, isComplete: boolean) =>
    chain.capturer.report({ target, madeAt, intervalMs: undefined, isComplete });
  await Promise.all(['/a', '/b', '/c'].map((target) => report(target, '2020-01-01T00:00:00.000Z', true)));
  await report('/b', '2021-01-01T00:00:00.000Z', false);
  const { targets } = (await app.request('GET', '/_backup/targets')).json;
  expect(targets).toMatchObject([{ target: '/a' }, { target: '/b', complete: false }, { target: '/c' }]);
  const { text } = await app.request('GET', '/metrics');
  expect(text).toContain('\ntercet_last_backup_timestamp_seconds 1577836800\n');
  expect(text).toContain('\ntercet_backup_point_overdue{target="/b"} 0\n');
});

test('a single point in the target of a command with --every does not end its alert', async () => {
  for (const intervalMs of [60_000, undefined])
    await chain.capturer.report({ target: '/b', madeAt: '2020-01-01T00:00:00.000Z', intervalMs, isComplete: true });
  expect((await app.request('GET', '/metrics')).text).toContain('\ntercet_backup_point_overdue{target="/b"} 1\n');
});
