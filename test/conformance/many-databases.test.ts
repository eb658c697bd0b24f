/** What whole nodes spend on databases that nobody uses, also when a node returns, and the limit of their number. */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import type { NodeOptions } from '../../src/core/config/config.ts';
import { forEachConcurrently } from '../../src/core/runtime/bounded-concurrency.ts';
import { openNode, type TercetNode } from '../../src/node.ts';
import { decodeMerkleTreeRequest } from '../../src/replication/leaderless/messages/merkle-tree-codec.ts';
import { multiLeaderStreamPeerRequests } from '../../src/replication/multi-leader/stream/codec.ts';
import { peerMessageRegistry } from '../../src/replication/peers/messages.ts';
import { PeerLink } from '../../src/replication/peers/peer-link.ts';
import { Databases } from '../../src/storage/database/databases.ts';
import { freePorts } from '../network/ports.ts';
import { casesOfRun, sizeOfRun } from '../runner/cases.ts';

const waitOptions = { timeout: 40_000, interval: 20 };
const strategies = ['single-leader', 'multi-leader', 'leaderless'];
const perStrategy = 20;
const returningPerStrategy = sizeOfRun(30, 2_000);
const design = {
  validate_doc_update: 'function (doc) { if (doc.bad) throw { forbidden: "bad" }; }',
  views: { all: { map: 'function (doc) { emit(doc._id); }' } },
};

const nodes: TercetNode[] = [];
let directory = '';

afterEach(async () => {
  vi.restoreAllMocks();
  await Promise.all(nodes.splice(0).map((node) => node.close()));
  await rm(directory, { recursive: true });
});

/** Returns a function that starts one of the nodes again. */
async function start(options: readonly Partial<NodeOptions>[]) {
  directory = await mkdtemp(join(tmpdir(), 'tercet-many-'));
  const ports = await freePorts(options.length);
  const peers = Object.fromEntries(ports.map((port, at) => [`n${at}`, `http://127.0.0.1:${port}`]));
  const open = (own: Partial<NodeOptions>, at: number) =>
    openNode({
      dataDirectory: join(directory, `${at}`),
      name: `n${at}`,
      listen: `127.0.0.1:${ports[at]}`,
      peers,
      logLevel: 'silent',
      ...own,
    });
  nodes.push(...(await Promise.all(options.map(open))));
  await vi.waitUntil(() => nodes.every(({ databases }) => databases.has('_users')), waitOptions);
  const voters = [{ kind: 'voter' }, { kind: 'voter' }];
  if ('region' in options[0]!)
    await vi.waitFor(
      async () => expect((await ask('GET', '_cluster')).json).toMatchObject({ region: { nodes: voters } }),
      waitOptions,
    );
  return (at: number) => open(options[at]!, at);
}

async function ask(method: string, path: string, body?: object, at = 0) {
  const response = await fetch(`${nodes[at]?.url}/${path}`, {
    method,
    ...(body && { body: JSON.stringify(body) }),
  });
  return { status: response.status, json: (await response.json()) as Record<string, unknown> };
}

function countOpen(kind: 'Timeout' | 'TCPSocketWrap'): number {
  return process.getActiveResourcesInfo().filter((resource) => resource === kind).length;
}

/** Counts what the nodes do while each asks both others twice for their regions, which they do once a second. */
async function idleWork() {
  const looks = (['get', 'has', 'names', 'replication'] as const).map((method) =>
    vi.spyOn(Databases.prototype, method),
  );
  const { calls } = vi.spyOn(PeerLink.prototype, 'request').mock;
  const regular = () => calls.filter(([kind]) => kind === peerMessageRegistry.regionStatus.kind).length;
  await vi.waitUntil(() => regular() >= 12, waitOptions);
  const work = {
    looks: looks
      .flatMap(({ mock }) => mock.calls.map(([name]) => name ?? 'all'))
      .filter((name) => !name.startsWith('_')),
    requests: calls.length - regular(),
  };
  vi.restoreAllMocks();
  return work;
}

type Layout = readonly [name: string, nodes: readonly Partial<NodeOptions>[]];
const withoutRegions: Layout = ['without regions', [{}, {}, {}]];
const inRegions: Layout = ['in two regions', [{ region: 'seoul' }, { region: 'seoul' }, { region: 'oregon' }]];

test.each(casesOfRun([inRegions], [withoutRegions]))(
  'unused databases with a view and a validation cost no timer, connection or request, %s',
  async (_, options) => {
    await start(options);
    const before = { timers: countOpen('Timeout'), sockets: countOpen('TCPSocketWrap') };
    const lists = vi.spyOn(Databases.prototype, 'names');
    const names = Array.from({ length: 3 * perStrategy }, (_, at) => `person-${at}`);
    await forEachConcurrently(names.entries(), 3, async ([at, name]) => {
      expect(await ask('PUT', `${name}?strategy=${strategies[at % 3]}`)).toMatchObject({ status: 201 });
      for (const [id, body] of Object.entries({ '_design/app': design, note: {}, '_local/phone': {} }))
        expect(await ask('PUT', `${name}/${id}`, body)).toMatchObject({ status: 201 });
      expect((await ask('GET', `${name}/_design/app/_view/all`)).json.total_rows).toBe(1);
    });
    // Nodes list their databases a few times after they have met, but not for each creation or write.
    expect(lists.mock.calls.length).toBeLessThan(perStrategy);
    lists.mockRestore();
    const hasAll = ({ databases }: TercetNode) =>
      names.every((name) => databases.has(name) && databases.get(name).documentCount() === 2);
    await vi.waitUntil(() => nodes.every(hasAll), waitOptions);

    await vi.waitFor(async () => {
      const { looks, requests } = await idleWork();
      expect(looks).toEqual([]);
      expect(requests).toBeLessThan(perStrategy);
      expect(countOpen('Timeout') - before.timers).toBeLessThan(perStrategy);
      expect(countOpen('TCPSocketWrap') - before.sockets).toBeLessThan(perStrategy);
    }, waitOptions);
  },
  120_000,
);

/** Spies on the requests that concern one database, and gives the identities of those databases. */
function watchComparedDatabases(): () => ReadonlySet<string> {
  const { calls } = vi.spyOn(PeerLink.prototype, 'request').mock;
  const identitiesIn = ([kind, body]: (typeof calls)[number]): readonly string[] => {
    const bytes = Buffer.concat([body].flat());
    if (kind === peerMessageRegistry.replicaCompare.kind) return [decodeMerkleTreeRequest(bytes).identity];
    const { streamBatch } = multiLeaderStreamPeerRequests;
    return kind === streamBatch.kind ? [streamBatch.request.decode(bytes).database] : [];
  };
  return () => new Set(calls.flatMap(identitiesIn));
}

async function countCheckpoints(name: string, at: number): Promise<number> {
  return ((await ask('GET', `${name}/_local_docs`, undefined, at)).json.rows as unknown[]).length;
}

/** The number of anti-entropy rounds that have found two replicas equal. */
async function countEqualRounds(at: number): Promise<number> {
  const metrics = await (await fetch(`${nodes[at]?.url}/metrics`)).text();
  return Number(/^tercet_anti_entropy_rounds_total\{outcome="equal"\} (\d+)/m.exec(metrics)?.[1]);
}

test.each(casesOfRun([withoutRegions], [inRegions]))(
  'under steady writes, a returning node asks only about changed databases and an emptied one is ready with all, %s',
  async (layout, options) => {
    const startAgain = await start(options);
    const [pulled, compared] = ['multi-leader', 'leaderless'].map((strategy) =>
      Array.from({ length: returningPerStrategy }, (_, at) => `${strategy}_${at}`),
    ) as [string[], string[]];
    const names = [...pulled, ...compared];
    await forEachConcurrently(names, 16, async (name) => {
      expect(await ask('PUT', `${name}?strategy=${name.split('_')[0]}`)).toMatchObject({ status: 201 });
      expect(await ask('PUT', `${name}/note`, {})).toMatchObject({ status: 201 });
    });
    const links = layout === 'without regions' ? 2 : 1;
    for (const at of nodes.keys())
      for (const name of pulled)
        await vi.waitUntil(async () => (await countCheckpoints(name, at)) === links, waitOptions);
    // In two regions, this node is a whole region.
    const away = 2;
    const busy = [pulled[0]!, compared[0]!];
    const written = new Map(names.map((name) => [name, 1]));
    const write = async () => {
      for (const name of busy) {
        expect(await ask('PUT', `${name}/note-${written.get(name)}`, {})).toMatchObject({ status: 201 });
        written.set(name, written.get(name)! + 1);
      }
    };
    const lacking = (counts: ReadonlyMap<string, number>) =>
      names.filter((name) => nodes[away]!.databases.get(name).documentCount() < counts.get(name)!);
    const terms = async () => {
      const { region, term } = (await ask('GET', '_cluster')).json as { term: number; region?: { term: number } };
      return [term, region?.term];
    };

    for (const isEmptied of [false, true]) {
      await nodes[away]!.close();
      if (isEmptied) await rm(join(directory, `${away}`), { recursive: true });
      await write();
      await vi.waitUntil(async () => (await ask('GET', 'readyz')).status === 200, waitOptions);
      const [termsBefore, missed, comparedDatabases] = [await terms(), new Map(written), watchComparedDatabases()];
      nodes[away] = await startAgain(away);
      const isReady = async () => (await ask('GET', 'readyz', undefined, away)).status === 200;
      await vi.waitUntil(() => write().then(isReady), { ...waitOptions, interval: 100, timeout: 200_000 });
      expect(lacking(missed)).toEqual([]);
      await vi.waitFor(() => expect(lacking(written)).toEqual([]), waitOptions);
      if (!isEmptied) {
        await vi.waitUntil(async () => (await countEqualRounds(away)) >= 2 * (compared.length - 1), waitOptions);
        expect(comparedDatabases().size).toBeLessThanOrEqual(busy.length);
      }
      expect(await terms()).toEqual(termsBefore);
      vi.restoreAllMocks();
    }
  },
  600_000,
);

test('a cluster takes as many databases as its limit says, also at once, and another one after a deletion', async () => {
  await start([{ limits: { databasesMax: 5 } }]);
  const answers = await Promise.all(
    Array.from({ length: 12 }, (_, at) => ask('PUT', `person-${at}?strategy=${strategies[at % 3]}`)),
  );
  expect(answers.map(({ status }) => status).sort()).toEqual([...Array(5).fill(201), ...Array(7).fill(403)]);
  expect((await ask('PUT', 'late')).json.reason).toContain('limit of 5 databases (databasesMax)');
  const made = `person-${answers.findIndex(({ status }) => status === 201)}`;
  expect((await ask('PUT', made)).status).toBe(412);
  await ask('DELETE', made);
  expect((await ask('PUT', 'late')).status).toBe(201);
}, 60_000);
