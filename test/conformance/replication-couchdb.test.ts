/** Replication from a server that answers as CouchDB does, and what becomes of checkpoints when a database is not what it was. */

import { createHash } from 'node:crypto';
import { gunzipSync, gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { TercetNode } from '../../src/node.ts';
import { type CouchAttachment, type CouchDouble, startCouchDouble } from './couchdb-double.ts';
import { startJudge } from './remote-double.ts';
import { call, eventually, ok, openWorld, type World } from './replication-world.ts';

let world: World;
let here: TercetNode;
const closers: (() => Promise<void>)[] = [];
let copies = 0;

beforeAll(async () => {
  world = openWorld();
  here = await world.openNode('n1');
});

afterAll(async () => {
  for (const close of closers) await close();
  await world.close();
});

async function startSource(): Promise<CouchDouble> {
  const double = await startCouchDouble();
  closers.push(double.close);
  return double;
}

const newName = () => `copy-${++copies}`;
const uploaded: CouchAttachment = {
  ...{ contentType: 'a/b', content: 'uploaded '.repeat(50), compressedBy: 'client', revpos: 1 },
};
const text: CouchAttachment = {
  ...{ contentType: 'text/plain', content: 'text '.repeat(50), compressedBy: 'server', revpos: 1 },
};
const digest = (letter: string) => letter.repeat(32);

describe('a CouchDB source', () => {
  test('gives contents that it keeps compressed, and only those that are new', async () => {
    const source = await startSource();
    source.documents.push({ id: 'd', revisions: [digest('a')], attachments: { text, uploaded } });
    const target = newName();
    const pull = { source: `${source.url}/db`, target, create_target: true };
    const first = await ok(here.url, 'POST', '/_replicate', pull);
    expect(first.history[0]).toMatchObject({ docs_written: 1, doc_write_failures: 0 });
    for (const [name, { content }] of Object.entries({ text, uploaded })) {
      expect(await (await fetch(`${here.url}/${target}/d/${name}`)).text()).toBe(content);
    }
    const revisions = [digest('b'), digest('a')];
    const changed = { ...text, content: 'new', revpos: 2 };
    source.documents.splice(0, 1);
    source.documents.push({ id: 'other', revisions: [digest('c')], attachments: {} });
    source.documents.push({ id: 'd', revisions, attachments: { text, uploaded, changed } });
    source.reads.length = 0;
    expect((await ok(here.url, 'POST', '/_replicate', pull)).history[0].docs_written).toBe(2);
    expect(source.reads).toEqual(['changed']);
    expect(await (await fetch(`${here.url}/${target}/d/uploaded`)).text()).toBe(uploaded.content);
  });

  test('is copied to another CouchDB with contents as its clients had compressed them', async () => {
    const source = await startSource();
    source.documents.push({ id: 'd', revisions: [digest('a')], attachments: { uploaded } });
    const sent: string[] = [];
    const target = newName();
    const judge = await startJudge(here.url, ({ path, body }) => {
      if (path.endsWith('/d?new_edits=false')) sent.push(body);
      return undefined;
    });
    closers.push(judge.close);
    await ok(here.url, 'PUT', `/${target}`);
    const copied = await ok(here.url, 'POST', '/_replicate', {
      source: `${source.url}/db`,
      target: `${judge.url}/${target}`,
    });
    expect(copied.history[0]).toMatchObject({ docs_written: 1, doc_write_failures: 0 });
    const bytes = gzipSync(uploaded.content);
    const body = sent[0] ?? '';
    const [head = '', content = ''] = body
      .split(`\r\n${body.slice(0, body.indexOf('\r\n'))}`)
      .map((part) => part.slice(part.indexOf('\r\n\r\n') + 4));
    expect(JSON.parse(head)._attachments.uploaded).toEqual({
      ...{ content_type: 'a/b', revpos: 1, follows: true, encoding: 'gzip', encoded_length: bytes.length },
      digest: `md5-${createHash('md5').update(bytes).digest('base64')}`,
    });
    expect(gunzipSync(Buffer.from(content, 'latin1')).toString()).toBe(uploaded.content);
    expect(await (await fetch(`${here.url}/${target}/d/uploaded`)).text()).toBe(uploaded.content);
  });
});

describe('a running replication', () => {
  const countIn = async (name: string) => (await call(here.url, 'GET', `/${name}`)).body.doc_count;

  test.each([
    ['by name', (name: string) => name],
    ['by URL', (name: string) => `${here.url}/${name}`],
  ])('fills a target %s anew that was deleted and made again', async (_how, addressOf) => {
    const [source, target] = [newName(), newName()];
    for (const name of [source, target]) await ok(here.url, 'PUT', `/${name}?strategy=multi-leader`);
    await ok(here.url, 'POST', `/${source}/_bulk_docs`, { docs: [{ _id: 'a' }, { _id: 'b' }] });
    const request = { source, target: addressOf(target), continuous: true, checkpoint_interval: 100 };
    await ok(here.url, 'POST', '/_replicate', request);
    const ids = async () =>
      (await ok(here.url, 'GET', `/${target}/_local_docs`)).rows.map(({ id }: { id: string }) => id);
    const isCheckpoint = (id: string) => !id.endsWith('-anchor');
    await eventually(async () => (await ids()).some(isCheckpoint), 'a checkpoint is written');
    await ok(here.url, 'DELETE', `/${target}`);
    await ok(here.url, 'PUT', `/${target}?strategy=multi-leader`);
    await ok(here.url, 'PUT', `/${source}/c`, {});
    await eventually(async () => (await countIn(target)) === 3, 'all documents are there again');
    await ok(here.url, 'POST', '/_replicate', { ...request, cancel: true });
  });

  test("does not overwrite somebody else's checkpoint, but goes on from it", async () => {
    const [source, target] = [newName(), newName()];
    for (const name of [source, target]) await ok(here.url, 'PUT', `/${name}?strategy=multi-leader`);
    await ok(here.url, 'PUT', `/${source}/a`, {});
    const request = { source, target, continuous: true, checkpoint_interval: 100 };
    const id = encodeURIComponent((await ok(here.url, 'POST', '/_replicate', request))._local_id);
    const rows = async () => (await ok(here.url, 'GET', `/${target}/_local_docs`)).rows;
    await eventually(async () => (await rows()).length === 1, 'a checkpoint is written');
    const [{ id: checkpoint }] = await rows();
    await ok(here.url, 'PUT', `/${target}/${checkpoint}`, { session_id: 'other', history: [] });
    await ok(here.url, 'PUT', `/${source}/b`, {});
    const job = () => ok(here.url, 'GET', `/_scheduler/jobs/${id}`);
    const isNoticed = async () =>
      (await job()).history.some((event: { reason?: string }) => event.reason?.includes('checkpoint'));
    await eventually(isNoticed, 'the other checkpoint is noticed');
    await eventually(async () => (await countIn(target)) === 2, 'both documents are there');
    await ok(here.url, 'POST', '/_replicate', { ...request, cancel: true });
  });
});
