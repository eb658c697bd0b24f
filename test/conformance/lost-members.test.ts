/** Nodes and whole regions are lost: what an operator is told, and what the remedies do to the others. */

import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { packageVersion } from '../../src/core/runtime/version.ts';
import { runClusterMembershipCommand } from '../../src/tools/cli/node.ts';
import { runStatusCommand } from '../../src/tools/cli/status.ts';
import { freePorts } from '../network/ports.ts';
import { call, eventually, ok, openWorld, type World } from './replication-world.ts';

let world: World;
beforeEach(() => {
  world = openWorld();
});
afterEach(() => world.close());

/** Starts a node for each name, in the given region. */
async function startCluster<Name extends string>(regions: Readonly<Record<Name, string | undefined>>) {
  const names = Object.keys(regions) as Name[];
  const ports = await freePorts(names.length);
  const urls = Object.fromEntries(names.map((name, at) => [name, `http://127.0.0.1:${ports[at]}`])) as Record<
    Name,
    string
  >;
  const nodes = await Promise.all(
    names.map((name) => {
      const region = regions[name];
      return world.openNode(name, {
        listen: new URL(urls[name]).host,
        peers: urls,
        ...(region && { region }),
      });
    }),
  );
  await ok(urls[names[0]!], 'PUT', '/notes?strategy=multi-leader');
  const stop = (name: Name) => nodes[names.indexOf(name)]!.close();
  return { urls, stop };
}

interface Group {
  readonly nodes: readonly { readonly name: string; readonly kind: string }[];
}

function votersIn(group: Group | null): string {
  const voters = group?.nodes.filter(({ kind }) => kind === 'voter') ?? [];
  return voters
    .map(({ name }) => name)
    .toSorted()
    .join();
}

const clusterAt = (url: string) => ok(url, 'GET', '/_cluster');
const metricsAt = async (url: string) => (await fetch(`${url}/metrics`)).text();

async function statusAt(url: string) {
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  try {
    const code = await runStatusCommand(['--url', url]);
    return { code, text: write.mock.calls.map(([text]) => text).join('') };
  } finally {
    write.mockRestore();
  }
}

test('a region loses its leader and falls silent; a forced leader leaves the other region as it is', async () => {
  const { stop, urls } = await startCluster({ o1: 'oregon', o2: 'oregon', s1: 'seoul', s2: 'seoul' });
  const { o1, s1, s2 } = urls;
  await eventually(async () => votersIn((await clusterAt(o1)).region) === 'o1,o2', 'oregon is whole');
  await eventually(async () => votersIn((await clusterAt(s2)).region) === 's1,s2', 'seoul is whole');
  await eventually(async () => (await statusAt(s1)).code === 0, 'all is well');
  expect((await statusAt(s1)).text).toContain(`${packageVersion}    oregon\n`);

  await stop('o2');
  const shortage = 'region oregon: 1 of 2 nodes answers, 2 are needed';
  await eventually(async () => (await statusAt(s1)).text.includes(shortage), 'oregon has no leader');
  const refusal = call(o1, 'PUT', '/notes/refused', {});
  expect((await statusAt(s1)).code).toBe(1);
  expect(await metricsAt(o1)).toContain('tercet_region_has_leader{region="oregon"} 0\n');
  expect(await metricsAt(s1)).toContain('tercet_region_silent_seconds{region="oregon"} 0\n');
  expect((await call(o1, 'GET', '/readyz')).body.checks.region).toContain(shortage);
  expect(await refusal).toMatchObject({ status: 503, body: { reason: expect.stringContaining(shortage) } });

  await stop('o1');
  await eventually(async () => (await clusterAt(s1)).silent_regions.length > 0, 'oregon is silent');
  const { text } = await statusAt(s1);
  expect(text).toMatch(/^Region oregon has not answered for \d+ s/m);
  expect(text).toMatch(/2 of 4 nodes answer, 3 are needed\. Bring back o1, o2, .* --force/);
  expect(await metricsAt(s1)).toMatch(/^tercet_region_silent_seconds\{region="oregon"\} [1-9]/m);
  expect((await call(s1, 'GET', '/readyz')).body.silent_regions).toMatchObject([{ name: 'oregon' }]);

  const before = (await clusterAt(s1)).region;
  const forced = await ok(s1, 'POST', '/_cluster/promote', { node: 's1', force: true });
  expect(forced).toMatchObject({ ok: true, goes_on_with: ['s2'], fenced: ['o1', 'o2'] });
  expect(votersIn(await clusterAt(s1))).toBe('s1,s2');
  await ok(s2, 'PUT', '/after');
  await eventually(async () => (await statusAt(s1)).code === 0, 'all is well again');
  const disks = before.nodes.map(({ id, kind }: { id: string; kind: string }) => ({ id, kind }));
  expect((await clusterAt(s1)).region.nodes).toMatchObject(disks);
}, 60_000);

test.each([
  { query: '?replaces=n3', voters: 'n1,n2,n4', warning: undefined },
  {
    query: '',
    voters: 'n1,n2,n4',
    warning: expect.stringContaining('n3 does not answer and has lost its vote'),
  },
])('a node is promoted right after n3 has stopped, with the query $query', async ({ query, voters, warning }) => {
  const { stop, urls } = await startCluster({ n1: undefined, n2: undefined, n3: undefined });
  const { url } = await world.openNode('n4', { join: urls.n1 });
  await ok(urls.n1, 'POST', '/_cluster/nodes', { name: 'n4', url });
  await stop('n3');
  await eventually(async () => {
    const reply = await call(urls.n1, 'POST', `/_cluster/nodes/n4/promote${query}`);
    if (reply.status === 200) expect(reply.body.warning).toEqual(warning);
    return reply.status === 200;
  }, 'n4 is promoted');
  await eventually(async () => votersIn(await clusterAt(urls.n1)) === voters, `${voters} vote`);
});

test('one voter becomes three in one change, and a witness beside a dead one of them may fail', async () => {
  const first = await world.openNode('n1');
  const join = (name: string) => world.openNode(name, { join: first.url });
  const [n2, n3, witness] = await Promise.all([join('n2'), join('n3'), join('w')]);
  const add = (body: object) => ok(first.url, 'POST', '/_cluster/nodes', body);
  await add({ name: 'n2', url: n2.url });
  await add({ name: 'n3', url: n3.url });
  await eventually(
    async () => (await runClusterMembershipCommand(['promote', 'n2', '--with', 'n3', '--url', first.url])) === 0,
    'both are promoted',
  );
  expect(votersIn(await clusterAt(first.url))).toBe('n1,n2,n3');

  await n3.close();
  expect((await add({ name: 'w', url: witness.url, kind: 'witness' })).warning).toContain('n3 does not answer');
  await witness.close();
  await ok(first.url, 'PUT', '/after');
});
