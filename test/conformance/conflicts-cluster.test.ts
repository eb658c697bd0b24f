/** Conflicts of a multi-leader database on three real nodes. */

import PouchDB from 'pouchdb';
import memoryAdapter from 'pouchdb-adapter-memory';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freePorts } from '../network/ports.ts';
import { call, contentOf, eventually, ok, openWorld } from './replication-world.ts';

PouchDB.plugin(memoryAdapter);

const world = openWorld();
let urls: readonly string[];

beforeAll(async () => {
  const names = ['n1', 'n2', 'n3'];
  const ports = await freePorts(names.length);
  const peers = Object.fromEntries(names.map((name, index) => [name, `http://127.0.0.1:${ports[index]}`]));
  const nodes = names.map((name, index) => world.openNode(name, { listen: `127.0.0.1:${ports[index]}`, peers }));
  urls = (await Promise.all(nodes)).map(({ url }) => url);
});

afterAll(() => world.close());

async function create(name: string, query = ''): Promise<void> {
  await eventually(async () => {
    const { status } = await call(urls[0]!, 'PUT', `/${name}?strategy=multi-leader${query}`);
    return status === 201 || status === 412;
  }, `${name} is created`);
  for (const url of urls)
    await eventually(async () => (await call(url, 'GET', `/${name}`)).status === 200, `${name} is everywhere`);
}

async function untilEqual(name: string): Promise<void> {
  await eventually(async () => {
    const contents = await Promise.all(urls.map((url) => contentOf(`${url}/${name}`)));
    return new Set(contents.map((content) => JSON.stringify(content))).size === 1;
  }, `${name} is equal on all nodes`);
}

/** Each node takes a first revision of its own before it hears of the others'; gives the document's id. */
async function collide(name: string, bodies: readonly object[]): Promise<string> {
  for (let attempt = 0; attempt < 50; attempt += 1) {
    const id = `d${attempt}`;
    const made = await Promise.all(bodies.map((body, at) => call(urls[at]!, 'PUT', `/${name}/${id}`, body)));
    if (made.every(({ status }) => status === 201)) return id;
  }
  throw new Error('no two nodes took a document at the same time');
}

test('every node explains a conflict alike, and one settles it for all', async () => {
  await create('notes');
  const id = await collide('notes', [{ by: 'anna' }, { by: 'ben' }]);
  await untilEqual('notes');
  const explained = await Promise.all(urls.map((url) => ok(url, 'GET', `/notes/${id}?explain_conflicts=true`)));
  expect(explained[1]).toEqual(explained[0]);
  expect(explained[2]).toEqual(explained[0]);
  const { sides } = explained[0];
  expect(sides.map(({ node }: { node: string }) => node).toSorted()).toEqual(['n1', 'n2']);

  const keep = sides[1].rev;
  const { rev } = await ok(urls[2]!, 'POST', `/notes/_conflicts/${id}`, { keep });
  await untilEqual('notes');
  for (const url of urls) {
    expect(await ok(url, 'GET', `/notes/${id}?conflicts=true`)).toMatchObject({ _rev: rev });
    expect(await ok(url, 'GET', '/notes/_conflicts')).toEqual({ total: 0, rows: [] });
    // All nodes know all parents, so none of the sides can come back.
    const { merged_from } = await ok(url, 'GET', `/notes/${id}?explain_conflicts=true`);
    expect(merged_from).toHaveLength(2);
  }
});

test.each(['merge', 'last-write-wins'])('nodes settle conflicts by %s, alike and each by itself', async (rule) => {
  const name = `by-${rule}`;
  await create(name, `&resolver=${rule}`);
  for (const url of urls) {
    const chosen = async () => (await ok(url, 'GET', `/${name}/_replication`)).resolver === rule;
    await eventually(chosen, `${url} knows the rule`);
  }
  const id = await collide(name, [{ first: 1 }, { second: 2 }, { third: 3 }]);
  await eventually(async () => {
    const shown = await Promise.all(urls.map((url) => ok(url, 'GET', `/${name}/${id}?conflicts=true`)));
    return (
      shown.every(({ _conflicts, _rev }) => _conflicts === undefined && _rev === shown[0]._rev) &&
      !shown[0]._rev.startsWith('1-')
    );
  }, 'all nodes have settled the document');
  await untilEqual(name);
  const { _id, _rev, ...body } = await ok(urls[2]!, 'GET', `/${name}/${id}`);
  if (rule === 'merge') expect(body).toEqual({ first: 1, second: 2, third: 3 });
  else expect(Object.keys(body)).toHaveLength(1);
  // Nobody goes on merging what is settled.
  await ok(urls[0]!, 'PUT', `/${name}/${id}`, { _rev, done: true });
  await untilEqual(name);
  expect(await ok(urls[1]!, 'GET', `/${name}/${id}?conflicts=true`)).toMatchObject({ done: true });
});

test('a phone with PouchDB sees the merged document and no conflict, and goes on from there', async () => {
  const name = 'phones';
  await create(name, '&resolver=merge');
  const [url] = urls as [string];
  const { rev } = await ok(url, 'PUT', `/${name}/plan`, { title: 'Plan' });
  const phone = new PouchDB('phone-in-conflict', { adapter: 'memory' });
  const remote = `${url}/${name}`;
  await phone.replicate.from(remote);
  await phone.put({ _id: 'plan', _rev: rev, title: 'Plan', phone: 1 });
  await ok(url, 'PUT', `/${name}/plan`, { _rev: rev, title: 'Plan', node: 1 });
  await phone.replicate.to(remote);
  const isResolved = async () => (await ok(url, 'GET', `/${name}/_conflicts`)).total === 0;
  await eventually(isResolved, 'the node has merged both edits');
  await phone.replicate.from(remote);
  const merged = await phone.get('plan', { conflicts: true });
  expect(merged).toEqual({ _id: 'plan', _rev: merged._rev, title: 'Plan', phone: 1, node: 1 });
  await phone.put({ ...merged, title: 'Both' });
  await phone.replicate.to(remote);
  await untilEqual(name);
  expect(await ok(urls[2]!, 'GET', `/${name}/plan?conflicts=true`)).toMatchObject({
    title: 'Both',
    phone: 1,
  });
  expect(await ok(urls[2]!, 'GET', `/${name}/_conflicts`)).toEqual({ total: 0, rows: [] });
  await phone.destroy();
});
