/** Nodes that were emptied, away or cut off never answer with a part of a database, and lose no write that they acknowledge. */

import { setTimeout } from 'node:timers/promises';
import { type TestContext, test } from 'vitest';
import { WebSocket } from 'ws';
import { TercetError } from '../../src/core/errors/errors.ts';
import type { TercetNode } from '../../src/node.ts';
import { freePorts } from '../network/ports.ts';
import { call, eventually, ok, openWorld, type Reply } from './replication-world.ts';

interface Member {
  readonly url: string;
  node: TercetNode;
  open(options?: { readonly isEmptied?: boolean; readonly region?: string }): Promise<void>;
}

const documents = 300;
/** Views and queries show all documents but this one. */
const design = { _id: '_design/all', views: { ids: { map: 'function (doc) { emit(doc._id); }' } } };
const docs = Array.from({ length: documents }, (_, at) => (at === 0 ? design : { _id: `d${at}` }));
const timeoutMs = 90_000;

async function openThree({ onTestFinished }: TestContext, regionOfAll?: string) {
  const world = openWorld();
  onTestFinished(() => world.close(), timeoutMs);
  const ports = await freePorts(3);
  const peers = Object.fromEntries(ports.map((port, at) => [`n${at + 1}`, `http://127.0.0.1:${port}`]));
  const members = await Promise.all(
    Object.entries(peers).map(async ([name, url]) => {
      let dataDirectory = await world.directory();
      const open = (region = regionOfAll) =>
        world.openNode(name, { dataDirectory, listen: new URL(url).host, peers, ...(region && { region }) });
      const member: Member = {
        url,
        node: await open(),
        open: async ({ isEmptied, region } = {}) => {
          await member.node.close();
          if (isEmptied) dataDirectory = await world.directory();
          member.node = await open(region);
        },
      };
      return member;
    }),
  );
  for (const member of members) await untilOk(member, 'GET', '/_users');
  return members as [Member, Member, Member];
}

function untilOk({ url }: Member, method: string, path: string): Promise<void> {
  return eventually(async () => (await call(url, method, path)).status < 300, `${method} ${path}`);
}

function untilVoters(count: number, { url }: Member): Promise<void> {
  return eventually(async () => {
    const { region } = await ok(url, 'GET', '/_cluster');
    return region?.nodes.filter(({ kind }: { kind: string }) => kind === 'voter').length === count;
  }, `a region of ${count} voters`);
}

async function createAgain(member: Member, name: string, strategy: string): Promise<void> {
  await untilOk(member, 'DELETE', `/${name}`);
  await ok(member.url, 'PUT', `/${name}?strategy=${strategy}`);
}

/** The first answer that is no refusal, asked for without a pause. */
async function firstAnswer({ url }: Member, method: string, path: string, body?: unknown): Promise<Reply> {
  for (;;) {
    const reply = await call(url, method, path, body);
    if (reply.status !== 503) return reply;
  }
}

async function firstEmbeddedCount({ node }: Member, name: string): Promise<number> {
  for (;;) {
    try {
      return node.databases.get(name).documentCount();
    } catch (error) {
      if (!(error instanceof TercetError) || error.status !== 503) throw error;
    }
    await setTimeout(1);
  }
}

/** The number of documents that the node has when it first lets an editor in. */
async function countAtFirstEditor({ node, url }: Member, name: string): Promise<number> {
  for (;;) {
    const socket = new WebSocket(`${url.replace('http', 'ws')}/${name}/_collaborate/d299`);
    const error = await new Promise<Error | undefined>((resolve) => socket.on('open', resolve).on('error', resolve));
    socket.terminate();
    if (error === undefined) return node.databases.get(name).documentCount();
    if (!error.message.includes('503')) throw error;
  }
}

const keptAt = ({ node }: Member) => node.databases.names().filter((name) => name.includes('-local-'));

test.concurrent.for([{ region: undefined }, { region: 'seoul' }])(
  'the first answers of an emptied node are whole, in region $region',
  { timeout: timeoutMs },
  async ({ region }, context) => {
    const { expect } = context;
    const [n1, n2, n3] = await openThree(context, region);
    if (region !== undefined) await untilVoters(3, n1);
    const strategies = { notes: 'multi-leader', carts: 'leaderless', ledger: 'single-leader' };
    for (const [name, strategy] of Object.entries(strategies)) {
      await ok(n1.url, 'PUT', `/${name}?strategy=${strategy}`);
      await createAgain(n1, name, strategy);
      await ok(n1.url, 'POST', `/${name}/_bulk_docs${name === 'carts' ? '?w=3' : ''}`, { docs });
    }
    await ok(n1.url, 'PUT', '/inbox?strategy=multi-leader');
    await createAgain(n1, 'inbox', 'multi-leader');
    await eventually(async () => (await call(n3.url, 'GET', '/notes')).body.doc_count === documents, 'n3 has all');

    await n2.open({ isEmptied: true });
    const { checks } = (await (await n2.node.fetch('/readyz')).json()) as Reply['body'];
    expect(checks.data).toMatch(/^this node is bootstrapping/);
    await n2.node.databases.create('copy');
    const counts = Object.keys(strategies).flatMap((name) => [
      firstAnswer(n2, 'GET', `/${name}/_all_docs?consistency=eventual`).then(({ body }) => body.rows.length),
      firstAnswer(n2, 'GET', `/${name}/_changes?feed=longpoll`).then(({ body }) => body.results.length),
      firstAnswer(n2, 'POST', `/${name}/_find`, { selector: {}, limit: 999 }).then(({ body }) => body.docs.length + 1),
      firstAnswer(n2, 'GET', `/${name}/_design/all/_view/ids`).then(({ body }) => body.rows.length + 1),
      countAtFirstEditor(n2, name),
      firstEmbeddedCount(n2, name),
    ]);
    const [names, again, written, copied, ...counted] = await Promise.all([
      firstAnswer(n2, 'GET', '/_all_dbs'),
      firstAnswer(n2, 'PUT', '/notes/d299', { again: true }),
      firstAnswer(n2, 'PUT', '/inbox/first', {}),
      firstAnswer(n2, 'POST', '/_replicate', { source: 'notes', target: 'copy' }),
      ...counts,
    ]);
    expect(counted).toEqual(counts.map(() => documents));
    expect(names.body).toEqual(expect.arrayContaining(['carts', 'inbox', 'ledger', 'notes']));
    expect([again.status, written.status, copied.status]).toEqual([409, 201, 200]);
    expect(n2.node.databases.get('copy').documentCount()).toBe(documents);
    await untilOk(n2, 'GET', '/readyz');
    await untilOk(n1, 'GET', '/inbox/first');
    if (region === undefined) return;

    for (const id of ['second', 'third']) {
      await n2.open({ isEmptied: true });
      expect((await firstAnswer(n2, 'PUT', `/inbox/${id}`, {})).status).toBe(201);
      expect((await firstAnswer(n1, 'GET', `/inbox/${id}`)).status).toBe(200);
    }
  },
);

test.concurrent(
  'a node that is cut off takes writes, and keeps them when their database was deleted meanwhile',
  async (context) => {
    const { expect } = context;
    const [n1, n2, n3] = await openThree(context);
    const strategies = { notes: 'multi-leader', carts: 'leaderless', untouched: 'multi-leader' };
    for (const [name, strategy] of Object.entries(strategies)) {
      await ok(n1.url, 'PUT', `/${name}?strategy=${strategy}`);
      await ok(n1.url, 'PUT', `/${name}/before`, {});
      await untilOk(n3, 'GET', `/${name}/before`);
    }
    await n3.node.close();
    for (const [name, strategy] of Object.entries(strategies)) {
      await ok(n2.url, 'PUT', `/${name}/just-before`, {});
      await createAgain(n1, name, strategy);
      await ok(n2.url, 'PUT', `/${name}/just-after`, {});
      await untilOk(n1, 'GET', `/${name}/just-after`);
    }
    await Promise.all([n1.node.close(), n2.node.close()]);

    await n3.open();
    await ok(n3.url, 'PUT', '/notes/late', {});
    await ok(n3.url, 'PUT', '/carts/late?w=1', {});
    await n3.open();
    await Promise.all([n1.open(), n2.open()]);
    await untilOk(n3, 'GET', '/untouched/just-after');
    expect(keptAt(n3).map((name) => name.split('-')[0])).toEqual(['carts', 'notes']);
    for (const name of keptAt(n3)) await ok(n3.url, 'GET', `/${name}/late`);
    expect((await call(n1.url, 'GET', '/untouched/before')).status).toBe(404);
    expect([...keptAt(n1), ...keptAt(n2)]).toEqual([]);
  },
  timeoutMs,
);

test.concurrent(
  'a node that enters a region shows its own documents all the time, and takes no write by itself',
  async (context) => {
    const { expect } = context;
    const [n1, n2, n3] = await openThree(context, 'seoul');
    for (const name of ['inbox', 'notes']) await ok(n1.url, 'PUT', `/${name}?strategy=multi-leader`);
    await untilVoters(3, n1);
    await n3.open({ region: 'oregon' });
    await untilOk(n3, 'GET', '/notes');
    await untilVoters(2, n1);
    await Promise.all([n1.node.close(), n2.node.close()]);
    await ok(n3.url, 'POST', '/notes/_bulk_docs', { docs });
    await n3.node.close();
    await Promise.all([n1.open(), n2.open()]);
    await untilOk(n1, 'GET', '/notes');

    await n3.open();
    const writing = firstAnswer(n3, 'PUT', '/inbox/first', {}).then(({ status }) => [
      status,
      n3.node.databases.replication('inbox').region,
    ]);
    const counts = new Set<number>();
    const watch = async (count: () => Promise<number>) => {
      for (let isOver = false; !isOver; await setTimeout(1)) {
        const isInside = n3.node.databases.replication('notes').region !== undefined;
        counts.add(await count());
        isOver = isInside && keptAt(n3).length === 0;
      }
    };
    // Each way to read has its own loop, because a read that waits for the region would hide what the others show meanwhile.
    await Promise.all([
      watch(() => firstEmbeddedCount(n3, 'notes')),
      watch(async () => (await firstAnswer(n3, 'GET', '/notes')).body.doc_count),
      watch(async () => (await firstAnswer(n3, 'GET', '/notes?consistency=eventual')).body.doc_count),
    ]);
    expect([...counts]).toEqual([documents]);
    expect(await writing).toEqual([201, expect.any(String)]);
  },
  timeoutMs,
);
