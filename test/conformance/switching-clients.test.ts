/** What admins and each kind of client see of a switch. switching.test.ts has all directions under load. */

import { request } from 'node:http';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { packageVersion } from '../../src/core/runtime/version.ts';
import type { TercetNode } from '../../src/node.ts';
import { StrategySwitchCopier } from '../../src/replication/cluster/switching/switch-copier.ts';
import { PeerLink } from '../../src/replication/peers/peer-link.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { memoryStorage, openDevice } from '../../src/sdk/device/device.ts';
import { PerUserDatabases } from '../../src/server/per-user/per-user-databases.ts';
import { Database } from '../../src/storage/database/database.ts';
import { isStrategySwitchedError, StrategySwitchWriteGate } from '../../src/storage/database/write-gate.ts';
import { openLevelDbStore } from '../../src/storage/store/leveldb-store.ts';
import type { KeyValueStore } from '../../src/storage/store/store.ts';
import { openTestCluster } from '../../src/testing.ts';
import { idsIn, LoneNode } from '../device/lone-node.ts';
import { cuttable } from '../device/news-relay.ts';
import { openEditor } from '../end-to-end/live-editors.ts';
import { call, eventually, ok, openWorld } from './replication-world.ts';
import { openCluster, Reader, switchTo } from './switching-world.ts';

const waitOptions = { timeout: 30_000 };
const [single, multi, leaderless] = ['single-leader', 'multi-leader', 'leaderless'].map((strategy) => ({
  strategy,
})) as [object, object, object];
const world = openWorld();
let nodes: readonly TercetNode[];
let urls: readonly [string, string, string];
let made = 0;

beforeAll(async () => {
  nodes = await openCluster(world, [undefined, undefined, undefined]);
  urls = nodes.map(({ url }) => url) as [string, string, string];
}, 60_000);
afterEach(() => void vi.restoreAllMocks());
afterAll(() => world.close());

/** A new database that all nodes have. `at` are its URLs. */
async function create(replication: object) {
  made += 1;
  const name = `db${made}`;
  const at = urls.map((url) => `${url}/${name}`) as [string, string, string];
  await ok(at[0], 'PUT', '', { replication });
  for (const url of at) await ok(url, 'GET', '');
  return { name, at };
}

const allHave = (at: readonly string[], count: number) =>
  Promise.all(at.map((url) => expect.poll(async () => (await ok(url, 'GET', '')).doc_count, waitOptions).toBe(count)));

describe('an admin', { timeout: 90_000 }, () => {
  test('is told by a dry run what would be copied and promised, and nothing changes', async () => {
    const { at } = await create({ ...multi, resolver: 'keep' });
    const docs = ['a', 'b'].map((side) => ({ _id: 'contested', _rev: `1-${side}` }));
    await ok(at[0], 'POST', '/_bulk_docs', { docs, new_edits: false });
    await allHave(at, 1);
    const told = await ok(at[1], 'PUT', '/_replication', { ...single, ack: 'sync', dry_run: true });
    const copy = { node: expect.any(String), bytes: expect.any(Number), free_bytes: expect.any(Number) };
    expect(told).toMatchObject({
      from: multi,
      to: { ...single, ack: 'sync' },
      documents: 1,
      open_conflicts: 1,
      copies: [copy, copy],
      drops: [],
      hindrances: [],
    });
    expect(told.promises.map(({ code }: { code: string }) => code)).toEqual([
      'needs_majority',
      'reads_current',
      'conflicts_end',
      'conflicts_stay',
      'transactions_begin',
    ]);
    const fewer = await ok(at[1], 'PUT', '/_replication', { ...leaderless, n: 2, dry_run: true });
    expect([...fewer.to.owners, ...fewer.drops].toSorted()).toEqual(['n1', 'n2', 'n3']);
    expect(await ok(at[0], 'GET', '/_replication')).toEqual({ ...multi, resolver: 'keep' });
  });

  test('sees what a switch waits for, cannot begin a second one, and cancels it', async () => {
    const { at, name } = await create(multi);
    vi.spyOn(StrategySwitchCopier.prototype, 'progress').mockReturnValue({ hindrance: 'is slow' });
    const begun = await call(at[0], 'PUT', '/_replication', single);
    expect(begun).toEqual({ status: 202, body: { ok: true, id: expect.any(String) } });
    const { id } = begun.body;
    const blockers = expect.arrayContaining([{ code: 'busy', node: 'n3', text: 'n3 is slow.' }]);
    await expect
      .poll(() => ok(at[2], 'GET', '/_replication'), waitOptions)
      .toMatchObject({ ...multi, switch: { id, state: 'copying', to: single, tries: 0, hindrances: blockers } });
    const shown = { database: name, from: 'multi-leader', to: 'single-leader', state: 'copying' };
    expect(await ok(urls[2], 'GET', '/_active_tasks')).toContainEqual(
      expect.objectContaining({ type: 'switch', ...shown }),
    );
    expect((await call(at[1], 'PUT', '/_replication', leaderless)).status).toBe(409);
    await ok(at[1], 'PUT', '/meanwhile', {});
    await ok(at[1], 'DELETE', '/_replication');
    const last_switch = { id, outcome: 'taken_back', reason: 'An admin cancelled it.' };
    for (const url of at)
      await expect.poll(() => ok(url, 'GET', '/_replication'), waitOptions).toMatchObject({ ...multi, last_switch });
    expect((await call(at[1], 'DELETE', '/_replication')).status).toBe(404);
    await allHave(at, 1);
  });

  test.each([
    ['/_users', multi, /system database/],
    ['', { ...single, dry_run: true }, /`dry_run` is for another strategy/],
    ['', { ...multi, dry_run: 'yes' }, /true or false/],
    ['', { ...multi, ack: 'sync' }, /no setting "ack"/],
    ['', { ...leaderless, n: 4 }, /must not exceed/],
  ])('is refused %s %j', async (path, settings, reason) => {
    const url = path === '' ? (await create(single)).at[0] : `${urls[0]}${path}`;
    const refusal = { status: 400, body: { reason: expect.stringMatching(reason) } };
    await expect.poll(() => call(url, 'PUT', '/_replication', settings), waitOptions).toMatchObject(refusal);
  });

  test('is refused while a disk lacks room, and a switch is taken back when the room runs out', async () => {
    const { at } = await create(multi);
    const { info } = Database.prototype;
    const outgrowDisks = () =>
      vi.spyOn(Database.prototype, 'info').mockImplementation(async function (this: Database) {
        return { ...(await info.call(this)), fileBytes: 1e18 };
      });
    const lack = expect.stringMatching(/^n\d needs .* GB for its copy and has /);
    const refusal = (reason: unknown) => ({ status: 507, body: { error: 'insufficient_storage', reason } });
    outgrowDisks();
    expect(await call(at[0], 'PUT', '/_replication', single)).toMatchObject(refusal(lack));
    vi.restoreAllMocks();
    const store = await openLevelDbStore(await world.directory(), { createdBy: packageVersion });
    await store.close();
    const full = { kind: 'read_only', cause: 'disk_full', detail: '' } as const;
    vi.spyOn(Object.getPrototypeOf(store) as KeyValueStore, 'health').mockReturnValue(full);
    expect(await call(at[0], 'PUT', '/_replication', single)).toMatchObject(
      refusal(expect.stringContaining('n2 has a full disk.')),
    );
    vi.restoreAllMocks();

    const copy = { place: 0, counters: '' };
    vi.spyOn(StrategySwitchCopier.prototype, 'progress').mockReturnValue({ copy, hindrance: 'is slow' });
    const { id } = await ok(at[0], 'PUT', '/_replication', single);
    outgrowDisks();
    await expect
      .poll(() => ok(at[0], 'GET', '/_replication'), waitOptions)
      .toMatchObject({ ...multi, last_switch: { id, outcome: 'taken_back', reason: lack } });
    await ok(at[1], 'PUT', '/afterwards', {});
    await allHave(at, 1);
  });

  test('is refused while a node of an earlier release is a member', async () => {
    const { at } = await create(single);
    vi.spyOn(PeerLink.prototype, 'state', 'get').mockReturnValue({
      kind: 'up',
      sinceMs: 0,
      isOldest: true,
    });
    const { body, status } = await call(at[0], 'PUT', '/_replication', multi);
    expect([status, body.reason]).toEqual([412, expect.stringMatching(/^n\d runs an earlier release/)]);
  });

  test('keeps the rule for conflicts as far as the new strategy has it', async () => {
    const { at, name } = await create({ ...multi, resolver: 'text' });
    await switchTo(urls, name, leaderless);
    expect(await ok(at[0], 'GET', '/_replication')).toMatchObject({ resolver: 'merge' });
    await switchTo(urls, name, single);
    expect(await ok(at[0], 'GET', '/_replication')).toMatchObject({ resolver: 'merge' });
  });
});

describe('across a switch', { timeout: 90_000 }, () => {
  test('a write that waits for a try that fails is made, and the next try succeeds', async () => {
    const { at, name } = await create(single);
    let written: Promise<unknown> | undefined;
    vi.spyOn(StrategySwitchWriteGate.prototype, 'shut').mockImplementationOnce(() => {
      written = Promise.all(at.map((url) => ok(url, 'POST', '', {})));
      return new Promise(() => {});
    });
    await switchTo(urls, name, multi);
    await written;
    expect((await ok(at[0], 'GET', '/_replication')).last_switch.tries).toBeGreaterThan(1);
    await allHave(at, 3);
  });

  test('a transaction is stored whole or refused', async () => {
    const { at, name } = await create(single);
    let stored = 0;
    const clients = at.map(async (url, client) => {
      for (let round = 0; ; round++) {
        const docs = ['from', 'to'].map((side) => ({ _id: `${side}-${client}-${round}` }));
        const answer = await call(url, 'POST', '/_transact', { docs });
        if (answer.status !== 201) return answer;
        stored += docs.length;
      }
    });
    await switchTo(urls, name, multi);
    for (const refusal of await Promise.all(clients))
      expect(refusal).toMatchObject({
        status: 400,
        body: { reason: expect.stringMatching(/single-leader/) },
      });
    await allHave(at, stored);
  });

  test('a continuous feed ends with a sequence from which its reader goes on', async () => {
    const { at, name } = await create(single);
    await ok(at[0], 'PUT', '/before', {});
    const feed = await fetch(`${at[1]}/_changes?feed=continuous&since=now&heartbeat=1000`);
    await switchTo(urls, name, leaderless);
    const { last_seq: since } = JSON.parse(await feed.text());
    await ok(at[0], 'PUT', '/after', {});
    for (const url of at)
      expect((await ok(url, 'GET', `/_changes?feed=longpoll&since=${since}`)).results).toMatchObject([{ id: 'after' }]);
  });

  test('readers of feeds in different orders skip nothing, wherever they stood, and those at the end repeat nothing', async () => {
    const { at, name } = await create(multi);
    const docs = () => Array.from({ length: 10 }, () => ({}));
    for (let round = 0; round < 2; round++)
      await Promise.all(at.map((url) => ok(url, 'POST', '/_bulk_docs', { docs: docs() })));
    await allHave(at, 60);
    const readers = at.flatMap((url) => [5, 10, 25, 55, 60].map((limit) => ({ limit, reader: new Reader(url) })));
    for (const { limit, reader } of readers) await reader.read(`&limit=${limit}`);
    await switchTo(urls, name, single);
    for (const { limit, reader } of readers) {
      await reader.read();
      expect(reader.revisions.size).toBe(60);
      if (limit === 60) expect(reader.repeated.size).toBe(0);
    }
  });

  test('an upload that stalls holds nothing up, and is refused', async () => {
    const { at, name } = await create(multi);
    const upload = request(`${at[1]}/slow/file`, {
      method: 'PUT',
      headers: { 'content-length': 600_000, expect: '100-continue' },
    });
    const status = new Promise((resolve) =>
      upload.on('response', (answer) => resolve(answer.resume().statusCode)).on('error', resolve),
    );
    await new Promise((resolve) => upload.on('continue', resolve));
    upload.write(Buffer.alloc(300_000));
    await switchTo(urls, name, single);
    upload.end(Buffer.alloc(300_000));
    expect(await status).toBe(503);
    upload.destroy();
    await allHave(at, 0);
  });

  test('a replication goes on from its checkpoint', async () => {
    const [source, target] = [await create(multi), await create(single)];
    await ok(source.at[1], 'POST', '/_bulk_docs', { docs: Array.from({ length: 20 }, () => ({})) });
    await allHave(source.at, 20);
    const replicate = () => ok(urls[1], 'POST', '/_replicate', { source: source.at[1], target: target.at[1] });
    await replicate();
    await switchTo(urls, source.name, single);
    await switchTo(urls, target.name, multi);
    await ok(source.at[1], 'PUT', '/later', {});
    expect((await replicate()).history[0]).toMatchObject({ missing_checked: 1, docs_written: 1 });
  });

  test('devices send their edits, and neither begin a first sync nor compare', async ({ onTestFinished }) => {
    const { at, name } = await create(multi);
    const openings: { anew?: boolean; rewound?: boolean }[] = [];
    let isOnline = true;
    const databases = urls.map((url) => {
      const device = openDevice([url], {
        storage: memoryStorage(),
        async fetch(address, init) {
          const answer = await cuttable(() => !isOnline)(address, init);
          if (answer.ok && String(address).endsWith('_sync'))
            openings.push(JSON.parse((await answer.clone().text()).split('\n')[0]!));
          return answer;
        },
      });
      onTestFinished(() => device.close());
      return device.database(name);
    });
    let count = 0;
    async function allWrite(meanwhile: () => Promise<void>): Promise<void> {
      isOnline = false;
      for (const database of databases) await database.put({ _id: `note-${count++}` });
      await meanwhile();
      isOnline = true;
      await allHave(at, count);
      for (const database of databases)
        await eventually(async () => (await idsIn(database)).length === count, 'the device has all');
    }
    await allWrite(async () => {});
    openings.length = 0;
    for (const settings of [single, leaderless]) await allWrite(() => switchTo(urls, name, settings));
    expect(openings.length).toBeGreaterThan(0);
    expect(openings.filter(({ anew, rewound }) => anew || rewound)).toEqual([]);
  });

  test.each([[[leaderless]], [[leaderless, multi]]])(
    'a device that was away during %j hears of a deletion that was forgotten meanwhile',
    async (tour) => {
      const lone = new LoneNode();
      lone.node = await world.openNode('lone');
      const { url } = lone.node;
      await eventually(async () => (await call(url, 'PUT', '/notes')).status === 201, 'the node leads');
      const { rev } = await ok(url, 'PUT', '/notes/gone', {});
      const { notes, offline } = lone.phone('notes');
      await expect.poll(() => idsIn(notes), waitOptions).toEqual(['gone']);
      await offline(async () => {
        await notes.put({ _id: 'unsent' });
        await switchTo([url], 'notes', tour[0]!);
        const deletion = await ok(url, 'DELETE', `/notes/gone?rev=${rev}`);
        const dead = new Map([['gone', [deletion.rev]]]);
        expect(await lone.node.databases.get('notes').leaderless!.forgetTombstones(dead)).toEqual(['gone']);
        for (const settings of tour.slice(1)) await switchTo([url], 'notes', settings);
      });
      await expect.poll(() => idsIn(notes), waitOptions).toEqual(['unsent']);
      await expect.poll(() => notes.sync, waitOptions).toMatchObject({ state: 'synced', refused: [] });
      expect((await ok(url, 'GET', '/notes/_all_docs')).rows).toMatchObject([{ id: 'unsent' }]);
    },
  );

  test('live editors connect again, and all that they typed is stored once', async ({ onTestFinished }) => {
    const { at, name } = await create(single);
    const editors = [urls[0], urls[2]].map((url) => openEditor(url, name, 'page'));
    onTestFinished(() => editors.forEach((editor) => void editor.close()));
    await eventually(async () => editors.every(({ provider }) => provider.synced), 'the editors are connected');
    const typed: string[] = [];
    const type = () => editors[typed.push(`w${typed.length}`) % 2]!.text.insert(0, `${typed.at(-1)} `);
    const typing = setInterval(type, 20);
    await switchTo(urls, name, { ...multi, resolver: 'text' }).finally(() => clearInterval(typing));
    type();
    const stored = at.map((url) => async () => (await call(url, 'GET', '/page')).body.text ?? '');
    for (const read of [...editors.map((editor) => editor.read), ...stored])
      await expect.poll(async () => (await read()).match(/\S+/g)?.toSorted(), waitOptions).toEqual(typed.toSorted());
  });

  test('a node alone keeps its documents and its readers, also through a restart', async () => {
    const dataDirectory = await world.directory();
    let alone = await world.openNode('alone', { dataDirectory });
    await eventually(async () => (await call(alone.url, 'PUT', '/own')).status === 201, 'the node leads');
    await ok(alone.url, 'PUT', '/own/first', {});
    const { last_seq: since } = await ok(alone.url, 'GET', '/own/_changes');
    await switchTo([alone.url], 'own', leaderless);
    await alone.close();
    alone = await world.openNode('alone', { dataDirectory });
    await ok(alone.url, 'PUT', '/own/second', {});
    expect((await ok(alone.url, 'GET', `/own/_changes?since=${since}`)).results).toMatchObject([{ id: 'second' }]);
  });

  // It stops a node, so it comes last.
  test('an admin is refused while a node does not answer', async () => {
    const { at } = await create(multi);
    const { leader } = await ok(urls[0], 'GET', '/_cluster');
    const stopped = nodes.findLast(({ name }) => name !== leader)!;
    await stopped.close();
    const { body, status } = await call(at[0], 'PUT', '/_replication', single);
    expect([status, body.reason]).toEqual([412, expect.stringContaining(`${stopped.name} does not answer`)]);
  });
});

test('a user reads and writes the own database through its switches', { timeout: 90_000 }, async () => {
  const cluster = await openTestCluster({ admins: { root: 'word' }, nodes: 1, perUser: true });
  onTestFinished(cluster.close);
  const admin = connect(cluster.nodes, { credentials: { name: 'root', password: 'word' } });
  const anna = { _id: 'org.couchdb.user:anna', name: 'anna', password: 'word', roles: [], type: 'user' };
  await admin.database('_users').put(anna);
  const name = 'userdb-616e6e61';
  const headers = { authorization: `Basic ${btoa('anna:word')}`, 'content-type': 'application/json' };
  const statuses = new Set<number>();
  async function ask(init: RequestInit): Promise<void> {
    const answer = await fetch(`${cluster.urls[0]}/${name}`, { headers, ...init });
    statuses.add(answer.status);
    await answer.text();
  }
  // The old replica is retired while the batch of the exchange is on its way to the disk.
  const { retire } = Database.prototype;
  const during: Promise<void>[] = [];
  vi.spyOn(Database.prototype, 'retire').mockImplementation(async function (this: Database, reason) {
    await retire.call(this, reason);
    if (this.name !== name || !isStrategySwitchedError(reason)) return;
    const arrived = vi.spyOn(PerUserDatabases.prototype, 'whenReady').mockClear();
    during.push(ask({}), ask({ method: 'POST', body: '{}' }));
    await vi.waitFor(() => expect(arrived.mock.calls.length).toBeGreaterThanOrEqual(2), waitOptions);
  });
  await ask({});
  await admin.switchDatabase(name, { strategy: 'multi-leader' });
  expect(await Promise.all(during)).toHaveLength(2);
  expect([...statuses].sort()).toEqual([200, 201]);
  const fetchIfSingleLeader = (init: RequestInit) =>
    fetch(`${cluster.urls[0]}/${name}?if_strategy=single-leader`, init);
  // A stranger does not learn of the switch.
  expect([(await fetchIfSingleLeader({ headers })).status, (await fetchIfSingleLeader({})).status]).toEqual([400, 401]);
});
