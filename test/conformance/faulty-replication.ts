/**
 * The law of a lasting replication, tried through a proxy with random faults: it ends with every revision at the target, or names exactly
 * the documents that are missing until they arrive. And it does not fetch again what it has. The remote server is Tercet or CouchDB.
 */

import { randomBytes } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { expect } from 'vitest';
import type { Clock } from '../../src/core/runtime/ports.ts';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { openNode, type TercetNode } from '../../src/node.ts';
import { nodePlatformOf, withNodePlatform } from '../../src/server/wiring/host-machine.ts';
import { type FaultyProxy, type ProxiedRequest, startFaultyProxy } from '../network/faulty-proxy.ts';
import { waitUntil } from '../support/waiting.ts';
import { startProxy } from './remote-double.ts';
import { call, contentOf, fillWithEverything, ok } from './replication-world.ts';

const speed = 25;

/** The clock of the proxy and of the node that runs the replications. */
export const fastClock: Clock = {
  now: () => systemClock.now() + (speed - 1) * systemClock.monotonic(),
  monotonic: () => speed * systemClock.monotonic(),
  after: (delayMs, callback) => systemClock.after(delayMs / speed, callback),
};

/**
 * The node promises to keep an idle connection for 75 seconds, which on its clock are three. A request that reuses one just then fails.
 * So its `url` is that of a proxy in real time, which opens a new connection for each request.
 */
export async function openFastNode(): Promise<TercetNode> {
  const options = { memory: true, listen: '127.0.0.1:0', logLevel: 'silent', name: 'runner' } as const;
  const clock = { ...fastClock, now: () => Math.floor(fastClock.now()) };
  const node = await openNode(withNodePlatform({ ...nodePlatformOf(options), clock }, options));
  const proxy = await startProxy(node.url, () => 'forward');
  return { ...node, url: proxy.url, close: () => proxy.close().then(() => node.close()) };
}

export const anyProxyFaults = fc.record({
  seed: fc.nat(),
  faultRate: fc.constantFrom(0.1, 0.2, 0.3),
  requestsPerSecond: fc.constantFrom(5, 10, 1_000),
  overLimit: fc.constantFrom('429', '429-seconds', '429-date'),
  jitterMs: fc.constantFrom(0, 200),
  closesEarly: fc.boolean(),
});

export interface FaultyReplication {
  readonly direction: 'push' | 'pull' | 'remote to remote';
  readonly continuous: boolean;
  readonly faults: typeof anyProxyFaults extends fc.Arbitrary<infer Faults> ? Faults : never;
}

export interface ReplicationServers {
  readonly runner: TercetNode;
  /** An origin that asks for no login. */
  readonly remote: string;
}

/** The photo is larger, and so is a request with all thumbnails. */
const bodyBytesMax = 350_000;
const sizes = { photo: 400_000, scan: 280_000, 'thumbnail-1': 140_000, 'thumbnail-2': 140_000 };
let runs = 0;

export async function checkFaultyReplication(servers: ReplicationServers, run: FaultyReplication): Promise<void> {
  const { runner, remote } = servers;
  const { continuous, direction, faults } = run;
  const name = `faulty-${++runs}`;
  const rules = { ...faults, faultsInRowMax: 3, bodyBytesMax, answerMsMax: 60_000 };
  const proxy = await startFaultyProxy(remote, { clock: fastClock, rules, seed: faults.seed });
  const endOf = (database: string, isRemote: boolean) => ({
    url: `${isRemote ? remote : runner.url}/${database}`,
    address: isRemote ? `${proxy.url}/${database}` : database,
  });
  const source = endOf(`${name}-source`, direction !== 'push');
  const target = endOf(`${name}-target`, direction !== 'pull');
  await ok(source.url, 'PUT', '');
  await fill(source.url);
  const revisions = [...(await leavesOf(source.url)).values()].join().split(',').length;
  await ok(runner.url, 'PUT', `/_replicator/${name}`, {
    ...{ source: source.address, target: target.address, continuous, create_target: true },
    ...{ worker_batch_size: 25, checkpoint_interval: 1_000 },
  });
  try {
    await waitUntil('the copy begins', async () => (await call(target.url, 'GET', '')).body.doc_count > 0);
    const edited = await edit(source.url);
    const [wanted, wantedLeaves] = await Promise.all([contentOf(source.url), leavesOf(source.url)]);

    /** A replication that is not continuous may end before an edit. */
    const lacking = async () => {
      const found = await contentOf(target.url);
      const hasArrived = (id: string) =>
        isDeepStrictEqual(found[id], wanted[id]) || (!continuous && edited.includes(id));
      return Object.keys(wanted).filter((id) => !hasArrived(id));
    };
    const untilOnlyMissing = async (ids: readonly string[]) => {
      let row: Awaited<ReturnType<typeof ok>>;
      const isDone = async () => {
        row = await ok(runner.url, 'GET', `/_scheduler/docs/_replicator/${name}`);
        const named = row.info?.missing?.documents.map(({ id }: { id: string }) => id) ?? [];
        if (!isDeepStrictEqual(named, ids) || row.state !== (continuous ? 'running' : 'completed')) return false;
        if (!continuous) return true;
        // Reading all contents is costly, so it waits until the revisions are there.
        const has = await leavesOf(target.url);
        return [...wantedLeaves].every(([id, leaves]) => ids.includes(id) || has.get(id) === leaves);
      };
      await waitUntil(`only [${ids}] is missing`, isDone, 40_000).catch((error: Error) => {
        throw new Error(`${error.message}: ${JSON.stringify(row)}`, { cause: error });
      });
      expect(await lacking()).toEqual(ids);
    };
    await untilOnlyMissing(direction === 'pull' ? [] : ['photo']);
    expectNoWorkRepeated(proxy, revisions + edited.length);
    if (direction === 'pull') return;
    proxy.rules = faults;
    await untilOnlyMissing([]);
  } finally {
    const { _rev } = await ok(runner.url, 'GET', `/_replicator/${name}`);
    await ok(runner.url, 'DELETE', `/_replicator/${name}?rev=${_rev}`);
    await proxy.close();
  }
}

async function fill(database: string): Promise<void> {
  await fillWithEverything(database);
  const plain = Array.from({ length: 60 }, (_, number) => ({ _id: `note-${number}`, number }));
  const files = Object.entries(sizes).map(([_id, size]) => ({ _id, _attachments: fileOf(size) }));
  await ok(database, 'POST', '/_bulk_docs', { docs: [...plain, ...files] });
}

function fileOf(size: number): object {
  return { file: { content_type: 'image/png', data: randomBytes(size).toString('base64') } };
}

/** An edit, a deletion, a new attachment, a conflict and a new document. Returns their ids. */
async function edit(database: string): Promise<readonly string[]> {
  for (const [number, change] of [{ edited: true }, { _deleted: true }, { _attachments: fileOf(100) }].entries()) {
    const path = `/note-${number}`;
    await ok(database, 'PUT', path, { ...(await ok(database, 'GET', path)), ...change });
  }
  const docs = ['note-3', 'late'].map((_id) => ({ _id, _rev: `1-${'e'.repeat(32)}` }));
  await ok(database, 'POST', '/_bulk_docs', { new_edits: false, docs });
  return ['note-0', 'note-1', 'note-2', 'note-3', 'late'];
}

async function leavesOf(database: string): Promise<ReadonlyMap<string, string>> {
  const { results } = await ok(database, 'GET', '/_changes?style=all_docs');
  const rows = results as readonly { id: string; changes: { rev: string }[] }[];
  return new Map(rows.map(({ id, changes }) => [id, String(changes.map(({ rev }) => rev).sort())]));
}

/** Only a request that met a fault is sent again. The photo is left out, because it is tried until it arrives. */
function expectNoWorkRepeated({ requests }: FaultyProxy, revisions: number): void {
  const hasPassed = ({ fault }: ProxiedRequest) => fault === undefined;
  const idsIn = (path: string) =>
    requests
      .filter((request) => hasPassed(request) && request.path.includes(path))
      .flatMap(({ text }) => [...text.matchAll(/"_?id":"(.*?)"/g)].filter(([, id]) => id !== 'photo'));
  expect(idsIn('/_bulk_get').length).toBeLessThanOrEqual(revisions);
  expect(idsIn('/_bulk_docs').length).toBeLessThanOrEqual(revisions);
  expect(requests.filter(({ path }) => path.includes('open_revs'))).toEqual([]);
  for (const [id, size] of Object.entries(sizes).filter(([id]) => id !== 'photo')) {
    const own = requests.filter(({ path }) => path.includes(`/${id}`));
    const downloads = own.filter((request) => request.method === 'GET' && hasPassed(request));
    // A download that feeds an upload is needed again for each try of the upload.
    const uploads = own.filter(({ method }) => method === 'PUT');
    expect(downloads.reduce((sum, { receivedBytes }) => sum + receivedBytes, 0)).toBeLessThanOrEqual(
      size * Math.max(1, uploads.length),
    );
    expect(uploads.filter(hasPassed).length).toBeLessThanOrEqual(1);
  }
}
