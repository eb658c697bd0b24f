/** Nodes with data are given `--region`, one after the other, while clients write. Later one of them changes its region. */

import { afterEach, beforeEach, expect, test } from 'vitest';
import type { TercetNode } from '../../src/node.ts';
import { freePorts } from '../network/ports.ts';
import { call, contentOf, eventually, fillWithEverything, ok, openWorld, type World } from './replication-world.ts';

interface Member {
  readonly url: string;
  node: TercetNode;
  restart(region: string): Promise<void>;
}

let world: World;
let members: readonly Member[];

beforeEach(async () => {
  world = openWorld();
  const names = ['n1', 'n2', 'n3'];
  const ports = await freePorts(names.length);
  const peers = Object.fromEntries(names.map((name, index) => [name, `http://127.0.0.1:${ports[index]}`]));
  members = await Promise.all(
    names.map(async (name, index): Promise<Member> => {
      const dataDirectory = await world.directory();
      const open = (region?: string) =>
        world.openNode(name, {
          dataDirectory,
          listen: `127.0.0.1:${ports[index]}`,
          peers,
          ...(region && { region }),
        });
      const member: Member = {
        url: peers[name]!,
        node: await open(),
        restart: async (region) => {
          await member.node.close();
          member.node = await open(region);
        },
      };
      return member;
    }),
  );
});
afterEach(() => world.close());

async function regionOf({ url }: Member) {
  const { region } = await ok(url, 'GET', '/_cluster');
  return region as { leader: string | null; nodes: { name: string; kind: string }[] } | null;
}

function untilRegionHas(count: number, ...nodes: readonly Member[]): Promise<void> {
  return eventually(async () => {
    const regions = await Promise.all(nodes.map(regionOf));
    return regions.every((region) => region?.nodes.filter(({ kind }) => kind === 'voter').length === count);
  }, `a region of ${count} voters`);
}

async function untilEqual(): Promise<void> {
  await eventually(async () => {
    const [first, ...others] = await Promise.all(members.map(({ url }) => contentOf(`${url}/notes`)));
    const sorted = (content: object) => JSON.stringify(Object.entries(content).sort(([a], [b]) => (a < b ? -1 : 1)));
    return others.every((other) => sorted(other) === sorted(first!));
  }, 'all nodes have the same');
}

async function createOnAllNodes(name: string): Promise<void> {
  const create = () => call(members[0]!.url, 'PUT', `/${name}?strategy=multi-leader`);
  await eventually(async () => (await create()).status === 201, 'a leader');
  await eventually(async () => members.every(({ node }) => node.databases.has(name)), 'it is there');
}

function untilAllHaveMoved(remainingNames: string): Promise<void> {
  return eventually(async () => {
    const names = await Promise.all(members.map(({ url }) => ok(url, 'GET', '/_all_dbs')));
    return names.every((each) => each.join() === remainingNames);
  }, 'every node has brought its own documents into the region');
}

/** Writes at a node until stopped, and remembers what was acknowledged. A node that restarts answers nothing for a moment. */
function writeAt({ url }: Member, prefix: string) {
  const written: string[] = [];
  let isStopped = false;
  const running = (async () => {
    for (let n = 0; !isStopped; n += 1) {
      const id = `${prefix}-${n}`;
      const reply = await call(url, 'PUT', `/notes/${id}`, { n }).catch(() => undefined);
      if (reply?.status === 201) written.push(id);
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  })();
  return async () => {
    isStopped = true;
    await running;
    return written;
  };
}

/** Takes a node out of the cluster, once the others have everything that it has. */
function remove(name: string, { url }: Member): Promise<void> {
  return eventually(async () => {
    const { body, status } = await call(url, 'DELETE', `/_cluster/nodes/${name}`);
    if (status !== 200 && status !== 503) throw new Error(`${name} stays: ${JSON.stringify(body)}`);
    return status === 200;
  }, `${name} is removed`);
}

async function mustHave(ids: readonly string[], nodes = members): Promise<void> {
  for (const { url } of nodes) {
    const { rows } = await ok(url, 'POST', '/notes/_all_docs', { keys: ids });
    expect(rows.filter((row: { error?: string }) => row.error !== undefined)).toEqual([]);
  }
}

test('nodes with data become one region, one after the other, and one leaves it: nothing is lost', async () => {
  const [n1, n2, n3] = members as [Member, Member, Member];
  await eventually(async () => (await call(n1.url, 'PUT', '/notes?strategy=multi-leader')).status === 201, 'a leader');
  for (const { url } of members)
    await eventually(async () => (await call(url, 'GET', '/notes')).status === 200, 'it is there');
  await fillWithEverything(`${n1.url}/notes`);
  await ok(n1.url, 'PUT', '/notes/_security', {
    admins: { names: ['anna'], roles: [] },
    members: { names: [], roles: [] },
  });
  await untilEqual();
  const before = Object.keys(await contentOf(`${n1.url}/notes`));
  const writers = members.map((member, at) => writeAt(member, `by-n${at + 1}`));
  for (const [at, member] of members.entries()) {
    await member.restart('seoul');
    if (at > 0) await untilRegionHas(at + 1, ...members.slice(0, at + 1));
  }
  const written = (await Promise.all(writers.map((stop) => stop()))).flat();
  expect(written.length).toBeGreaterThan(20);
  await untilAllHaveMoved('_replicator,_users,notes');
  await untilEqual();
  await mustHave([...before, ...written]);
  const infos = await Promise.all(members.map(({ url }) => ok(url, 'GET', '/notes')));
  expect(new Set(infos.map(({ update_seq }) => update_seq)).size).toBe(1);
  expect(await ok(n3.url, 'GET', '/notes/_security')).toMatchObject({ admins: { names: ['anna'] } });

  await n3.restart('oregon');
  await untilRegionHas(2, n1, n2);
  await ok(n3.url, 'PUT', '/notes/in-oregon', {});
  await ok(n1.url, 'PUT', '/notes/in-seoul', {});
  await untilEqual();
  await mustHave([...before, ...written, 'in-oregon', 'in-seoul']);

  await ok(n3.url, 'PUT', '/notes/last-in-oregon', {});
  await remove('n3', n1);
  await remove('n2', n1);
  await untilRegionHas(1, n1);
  await ok(n1.url, 'PUT', '/notes/n1-alone', {});
  const all = [...before, ...written, 'in-oregon', 'in-seoul', 'last-in-oregon', 'n1-alone'];
  await mustHave(all, [n1]);
}, 90_000);

test('of two nodes that enter a region at once, neither replaces a later local document of the other', async () => {
  const [n1, ...others] = members as [Member, Member, Member];
  await createOnAllNodes('notes');
  await n1.restart('seoul');
  const ids = Array.from({ length: 300 }, (_, at) => `_local/${at}`);
  for (const [at, { node }] of others.entries()) {
    const write = (id: string, place: number) => {
      const isLater = place % 2 === at;
      const body = Buffer.from(JSON.stringify({ isLater }));
      return node.databases.get('notes').replaceLocal({ id, named: isLater ? '0-9' : '0-1', body });
    };
    await Promise.all(ids.map(write));
  }
  await Promise.all(others.map((member) => member.restart('seoul')));
  await untilRegionHas(3, ...members);
  await untilAllHaveMoved('_replicator,_users,notes');
  const { rows } = await ok(n1.url, 'POST', '/notes/_local_docs?include_docs=true', { keys: ids });
  expect(rows.filter(({ doc }: { doc: { isLater: boolean } }) => doc.isLater)).toHaveLength(ids.length);
}, 90_000);

test('a region gets the latest version of each local document, also of a database without other documents', async () => {
  const { url } = members[0]!;
  const names = ['filled', 'empty'];
  for (const name of names) await createOnAllNodes(name);
  await ok(url, 'PUT', '/filled/a', {});
  // Over HTTP, a node would pass a local document on to the others that it reaches.
  for (const [at, { node }] of members.entries())
    for (const name of names) {
      const write = (id: string, earlierWrites: number) =>
        node.databases
          .get(name)
          .replaceLocal({ id, named: `0-${earlierWrites}`, body: Buffer.from(JSON.stringify({ at })) });
      await write(`_local/of n${at + 1}`, 0);
      await write('_local/shared', [1, 3, 2][at]!);
    }
  for (const [at, member] of members.entries()) {
    await member.restart('seoul');
    if (at > 0) await untilRegionHas(at + 1, ...members.slice(0, at + 1));
  }
  await untilAllHaveMoved('_replicator,_users,empty,filled');
  for (const name of names) {
    for (const at of [0, 1, 2]) expect(await ok(url, 'GET', `/${name}/_local/of%20n${at + 1}`)).toMatchObject({ at });
    expect(await ok(url, 'GET', `/${name}/_local/shared`)).toMatchObject({ at: 1, _rev: '0-4' });
  }
}, 90_000);
