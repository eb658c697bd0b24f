/** A follower that the log no longer reaches, or that has lost its disk, catches up among many databases while writes go on. */

import { randomUUID } from 'node:crypto';
import { setImmediate as nextTick } from 'node:timers/promises';
import { afterEach, expect, test, vi } from 'vitest';
import type { ClusterStatusResponse } from '../../src/core/overview/status-responses.ts';
import { forEachConcurrently } from '../../src/core/runtime/bounded-concurrency.ts';
import { openNode, type TercetNode } from '../../src/node.ts';
import { clusterRaftGroupNumber, regionRaftGroupNumber } from '../../src/replication/log/group/group-numbers.ts';
import { raftLogKeyRange } from '../../src/replication/log/group/log-storage.ts';
import { raftGroupDefaults } from '../../src/replication/log/group/settings.ts';
import { SnapshotServer } from '../../src/replication/log/state-transfer/snapshot-server.ts';
import { nodePlatformOf, withNodePlatform } from '../../src/server/wiring/host-machine.ts';
import { Databases } from '../../src/storage/database/databases.ts';
import { createMemoryStore } from '../../src/storage/store/memory-store.ts';
import type { KeyValueStore } from '../../src/storage/store/store.ts';
import { freePorts } from '../network/ports.ts';
import { isLong, sizeOfRun } from '../runner/cases.ts';

const sizes = isLong ? [2_000, 20_000] : [40];
const waitOptions = { timeout: sizeOfRun(30_000, 400_000), interval: 20 };
const logEntriesMax = 10;
const names = ['n1', 'n2', 'n3'];

const nodes = new Map<string, TercetNode>();

afterEach(async () => {
  vi.restoreAllMocks();
  await Promise.all([...nodes.values()].map((node) => node.close()));
  nodes.clear();
});

function createDisk() {
  return { store: createMemoryStore({ sync: () => nextTick() }), identity: randomUUID() };
}

/** The nodes share one process. One that read all its databases without a pause would stop the leader, which then steps down. */
function withPausesInScans<Store extends KeyValueStore>(store: Store): Store {
  const scan = store.scan.bind(store);
  async function* withPauses(chunks: ReturnType<typeof scan>) {
    let isFirst = true;
    for await (const chunk of chunks) {
      if (!isFirst) await nextTick();
      isFirst = false;
      yield chunk;
    }
  }
  store.scan = (...call) => withPauses(scan(...call));
  return store;
}

async function ask(node: string, method: string, path: string) {
  const response = await nodes.get(node)!.fetch(path, { method, ...(method === 'PUT' && { body: '{}' }) });
  return { status: response.status, json: await response.json() };
}

async function statusOf(node: string): Promise<ClusterStatusResponse> {
  return (await ask(node, 'GET', '/_cluster?limit=0')).json as ClusterStatusResponse;
}

async function startCluster(region: string | undefined) {
  vi.spyOn(raftGroupDefaults, 'logEntriesKept', 'get').mockReturnValue(2);
  vi.spyOn(raftGroupDefaults, 'logEntriesMax', 'get').mockReturnValue(logEntriesMax);
  const ports = await freePorts(names.length);
  const peers = Object.fromEntries(names.map((name, at) => [name, `http://127.0.0.1:${ports[at]}`]));
  const disks = new Map(names.map((name) => [name, createDisk()]));
  const common = { memory: true, peers, cluster: randomUUID(), logLevel: 'silent', ...(region && { region }) } as const;
  const start = async (name: string) => {
    const disk = disks.get(name)!;
    disk.store = withPausesInScans(disk.store.crash());
    const machine = { ...nodePlatformOf(common), openStore: async () => Object.assign(disk.store, disk) };
    nodes.set(name, await openNode(withNodePlatform(machine, { ...common, name, listen: new URL(peers[name]!).host })));
  };
  await Promise.all(names.map(start));
  await untilAllServe(region);
  return { disks, start };
}

async function untilAllServe(region: string | undefined): Promise<void> {
  const voters = names.map(() => ({ kind: 'voter' }));
  await vi.waitFor(async () => {
    for (const name of names) {
      expect((await ask(name, 'GET', '/readyz')).status).toBe(200);
      expect(await statusOf(name)).toMatchObject({ nodes: voters, ...(region && { region: { nodes: voters } }) });
    }
  }, waitOptions);
}

async function logLengthOf(store: KeyValueStore, group: number): Promise<number> {
  let length = 0;
  for await (const entries of store.scan(raftLogKeyRange(group))) length += entries.length;
  return length;
}

/** Holds back the records of the next snapshots until `release`, and notes how many databases each one lists. */
function watchTransfers() {
  const { serve } = SnapshotServer.prototype;
  const listed: number[] = [];
  let release = () => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const watch = { listed, release, isHolding: false };
  const spy = vi.spyOn(SnapshotServer.prototype, 'serve');
  spy.mockImplementation(async function (this: SnapshotServer, from, request) {
    if (request.op === 'next') {
      watch.isHolding = true;
      await released;
    }
    const response = await serve.call(this, from, request);
    if (request.op === 'begin') listed.push(0);
    if (request.op === 'list')
      listed.push(listed.pop()! + JSON.parse(Buffer.from(response).toString()).databases.length);
    return response;
  });
  return Object.assign(watch, { stop: () => spy.mockRestore() });
}

test.each(
  sizes.flatMap((size) => [[size, 'single-leader', undefined] as const, [size, 'multi-leader', 'seoul'] as const]),
)(
  'among %i %s databases, a follower fetches one snapshot of what it lacks, is not ready before, and no term changes',
  async (size, strategy, region) => {
    const { disks, start } = await startCluster(region);
    const before = await statusOf('n1');
    const leader = before.region?.leader ?? before.leader!;
    const follower = names.find((name) => name !== leader && name !== before.leader)!;
    let written = 0;
    const write = async (database: number) =>
      expect((await ask(leader, 'PUT', `/person-${database}/${written++}`)).status).toBe(201);
    const outgrowLog = async () => {
      for (let count = 0; count < 3 * logEntriesMax; count += 1) await write(count % 3);
    };
    const documentsAt = (name: string) => {
      const { databases } = nodes.get(name)!;
      const people = databases.names().filter((each) => each.startsWith('person-'));
      return people.reduce((sum, each) => sum + databases.get(each).documentCount(), 0);
    };
    await forEachConcurrently(Array(size).keys(), 16, async (database) => {
      expect((await ask(leader, 'PUT', `/person-${database}?strategy=${strategy}`)).status).toBe(201);
      await write(database);
    });
    await vi.waitUntil(() => documentsAt(follower) === written, waitOptions);

    const bringBack = async () => {
      const transfers = watchTransfers();
      await start(follower);
      const loads = vi.spyOn(Databases.prototype, 'load');
      await vi.waitUntil(() => transfers.isHolding, waitOptions);
      await outgrowLog();
      // A leader looks at its log several times a second.
      const looks = vi.spyOn(SnapshotServer.prototype, 'servedIndexOf');
      await vi.waitUntil(() => looks.mock.calls.length >= 3, waitOptions);
      looks.mockRestore();
      const { json, status } = await ask(follower, 'GET', '/readyz');
      const reasons = Object.values((json as { checks: object }).checks).join();
      expect([status, reasons]).toEqual([503, expect.stringContaining('catching up with the leader')]);
      transfers.release();
      while ((await ask(follower, 'GET', '/readyz')).status !== 200) await write(written % 3);
      await vi.waitUntil(() => documentsAt(follower) === written, waitOptions);
      const reopened = loads.mock.calls.length;
      loads.mockRestore();
      transfers.stop();
      return { listed: transfers.listed, reopened };
    };

    await nodes.get(follower)!.close();
    await outgrowLog();
    const group = region === undefined ? clusterRaftGroupNumber : regionRaftGroupNumber;
    await vi.waitUntil(
      async () => (await logLengthOf(disks.get(leader)!.store, group)) < 2 * logEntriesMax,
      waitOptions,
    );
    expect(await bringBack()).toEqual({ listed: [3], reopened: 3 });

    await nodes.get(follower)!.close();
    disks.set(follower, createDisk());
    const all = nodes.get(leader)!.databases.count;
    expect((await bringBack()).listed).toEqual(region === undefined ? [all] : [all, size]);
    await untilAllServe(region);
    expect(nodes.get(follower)!.databases.count).toBe(all);
    const after = await statusOf(leader);
    expect([after.term, after.region?.term]).toEqual([before.term, before.region?.term]);
  },
  4 * waitOptions.timeout,
);
