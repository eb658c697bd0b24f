/** What requests hand on to the log of a group, and say when it fails them. */

import { afterAll, beforeAll, expect, it } from 'vitest';
import { failure } from '../../src/core/errors/errors.ts';
import { type FakeNode, startFakeNode } from '../conformance/fake-cluster.ts';

let node: FakeNode;

beforeAll(async () => {
  node = await startFakeNode('n1');
  expect((await node.app.request('PUT', '/ledger?strategy=single-leader')).status).toBe(201);
});
afterAll(async () => {
  await node.app.close();
  expect(node.app.defects).toEqual([]);
});

it('a bulk write that fails behind its _local documents is not taken for one that was not begun', async () => {
  node.group.refusal = failure('not_leader');
  const post = async (...docs: object[]) => {
    const { status, headers } = await node.outwait(() => node.app.request('POST', '/ledger/_bulk_docs', { docs }));
    return [status, headers.get('tercet-write'), headers.has('tercet-leader')];
  };
  expect(await post({ _id: 'x' })).toEqual([503, 'did_not_happen', true]);
  expect(await post({ _id: '_local/a' }, { _id: 'x' })).toEqual([503, 'unknown', false]);
  node.group.refusal = undefined;
});

it('what a request wants of its own write also counts for local documents, purges and attachments', async () => {
  const { requestedAcks } = node.group;
  const acksOf = async (method: string, path: string, body?: unknown, headers?: Record<string, string>) => {
    requestedAcks.length = 0;
    const { status } = await node.app.request(method, `/ledger/${path}ack=sync&on_timeout=degrade`, body, headers);
    return [status, ...requestedAcks.map((ack) => `${ack?.policy} ${ack?.onTimeout}`)];
  };
  const requested = 'sync degrade';
  expect(await acksOf('PUT', '_local/l?', {})).toEqual([201, requested]);
  expect(await acksOf('DELETE', '_local/l?rev=0-1&')).toEqual([200, requested]);
  expect(await acksOf('POST', '_bulk_docs?', { docs: [{ _id: '_local/b' }] })).toEqual([201, requested]);
  expect(await acksOf('POST', '_purge?', { x: ['1-a'] })).toEqual([201, requested]);
  const inline = { _attachments: { file: { data: 'aGVsbG8=' } } };
  expect(await acksOf('PUT', 'with-inline?', inline)).toEqual([201, requested, requested]);
  expect(await acksOf('PUT', 'with-file/file?', 'hello')).toEqual([201, requested, requested]);
});

it.each([
  ['ack=sync&followers=1', { ack: 'sync', followers: 1 }],
  ['ack=async&followers=majority', { ack: 'async', followers: 'majority' }],
])('a database is not set to what would be ignored: %s', async (query, settings) => {
  const created = await node.app.request('PUT', `/ignored?strategy=single-leader&${query}`);
  expect([created.status, created.json.error]).toEqual([400, 'query_parse_error']);
  const configured = await node.app.request('PUT', '/ledger/_replication', settings);
  expect([configured.status, configured.json.error]).toEqual([400, 'bad_request']);
});

it('a database that is set to a number of followers is semi-sync from then on', async () => {
  expect((await node.app.request('PUT', '/weak?strategy=single-leader&ack=async')).status).toBe(201);
  expect((await node.app.request('PUT', '/weak/_replication', { followers: 1 })).status).toBe(200);
  const { json } = await node.app.request('GET', '/weak/_replication');
  expect(json).toMatchObject({ ack: 'semi-sync', followers: 1 });
});
