/** A replication ends with every document at its target or names the missing ones, and it runs only as long as its document asks. */

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { systemClock } from '../../src/core/runtime/system-clock.ts';
import { systemRandom } from '../../src/core/runtime/system-random.ts';
import type { TercetNode } from '../../src/node.ts';
import { HttpCheckpoints } from '../../src/replication/replicator/http-checkpoints.ts';
import { ReplicatorHttpClient } from '../../src/replication/replicator/http-client.ts';
import { RequestRetrier } from '../../src/replication/replicator/request-retrier.ts';
import { isReplicationCheckpoint } from '../../src/storage/database/backup/backed-up-locals.ts';
import { type Answer, type Double, startJudge } from './remote-double.ts';
import { call, eventually, ok, openWorld, type World } from './replication-world.ts';

let world: World;
let here: TercetNode;
let there: TercetNode;
let dataDirectory: string;
const doubles: Double[] = [];
let pairs = 0;

beforeAll(async () => {
  world = openWorld();
  dataDirectory = await world.directory();
  [here, there] = await Promise.all([world.openNode('n1', { dataDirectory }), world.openNode('n2')]);
  await call(here.url, 'PUT', '/_replicator');
});

afterAll(async () => {
  await Promise.all(doubles.map((double) => double.close()));
  await world.close();
});

type Judge = Parameters<typeof startJudge>[1];
const tooLarge: Answer = { status: 413, body: { error: 'too_large', reason: 'the proxy says no' } };

/** A database here with three documents, and an empty one there, behind a proxy that refuses the photo. */
async function openPair() {
  const name = `pair-${++pairs}`;
  const refusePhoto: Judge = ({ path, body }) =>
    path.endsWith('/_bulk_docs') && body.includes('"photo"') ? tooLarge : undefined;
  const proxy: { judge: Judge } = { judge: refusePhoto };
  const double = await startJudge(there.url, (request) => proxy.judge(request));
  doubles.push(double);
  await Promise.all([here, there].map(({ url }) => ok(url, 'PUT', `/${name}`)));
  await ok(here.url, 'POST', `/${name}/_bulk_docs`, { docs: ['a', 'photo', 'z'].map((_id) => ({ _id })) });
  const request = { source: name, target: `${double.url}/${name}`, checkpoint_interval: 100 };
  const row = async () => (await call(here.url, 'GET', `/_scheduler/docs/_replicator/${name}`)).body;
  return {
    name,
    proxy,
    request,
    row,
    acceptAll: () => Object.assign(proxy, { judge: () => undefined }),
    start: (options: object = { continuous: true }) =>
      ok(here.url, 'PUT', `/_replicator/${name}`, { ...request, ...options }),
    edit: async (fields: object) =>
      ok(here.url, 'PUT', `/_replicator/${name}`, {
        ...(await ok(here.url, 'GET', `/_replicator/${name}`)),
        ...fields,
      }),
    untilCopied: (count: number) =>
      eventually(
        async () => (await ok(there.url, 'GET', `/${name}`)).doc_count === count,
        `${count} documents are there`,
      ),
    untilMissing: (count: number | undefined) =>
      eventually(async () => {
        const { info } = await row();
        const isSaved =
          info?.checkpointed_source_seq?.length > 1 &&
          (info.through_seq ?? info.checkpointed_source_seq) === info.checkpointed_source_seq;
        return isSaved && info.missing?.count === count;
      }, `${count} documents are missing`),
  };
}

async function purge(database: string, id: string): Promise<void> {
  const { _rev } = await ok(here.url, 'GET', `/${database}/${id}`);
  await ok(here.url, 'POST', `/${database}/_purge`, { [id]: [_rev] });
}

async function restart(): Promise<void> {
  await here.close();
  here = await world.openNode('n1', { dataDirectory });
}

const missingPhoto = { count: 1, documents: [{ id: 'photo', reason: expect.stringContaining('413') }] };

describe('a document that the target refuses', () => {
  test('is named until it arrives, and is sent again after a pause', async () => {
    const pair = await openPair();
    await pair.start();
    await pair.untilMissing(1);
    expect((await pair.row()).info.missing).toEqual(missingPhoto);
    expect((await ok(here.url, 'GET', '/_cluster/overview')).nodes[0].health.missing_documents).toBe(1);
    expect(await (await here.fetch('/metrics')).text()).toContain('tercet_replication_missing_documents 1');
    const checkpoints = await ok(there.url, 'GET', `/${pair.name}/_local_docs?include_docs=true`);
    expect(JSON.stringify(checkpoints)).toMatch(/^(?!.*photo).*"count":1/);

    await pair.edit({ _replication_state: 'paused' });
    await eventually(async () => (await pair.row()).state === 'paused', 'it is paused');
    expect((await pair.row()).info).toEqual({ missing: missingPhoto });
    expect(await (await here.fetch('/metrics')).text()).toContain('tercet_replication_missing_documents 1');
    pair.acceptAll();
    await pair.edit({ _replication_state: undefined });
    await pair.untilCopied(3);
    await pair.untilMissing(undefined);
  });

  test('is named by a replication that fails afterwards, also when that is paused and the node restarts', async () => {
    const pair = await openPair();
    const refusePhoto = pair.proxy.judge;
    const locked = { status: 401, body: { error: 'unauthorized', reason: 'locked' } };
    pair.proxy.judge = (request) => (request.path.endsWith('/_ensure_full_commit') ? locked : refusePhoto(request));
    await pair.start({});
    const stored = () => ok(here.url, 'GET', `/_replicator/${pair.name}`);
    await eventually(async () => (await stored())._replication_state === 'failed', 'the end is written');
    expect((await pair.row()).info).toEqual({ error: expect.stringContaining('locked'), missing: missingPhoto });
    await pair.edit({ _replication_state: 'paused' });
    await restart();
    await eventually(async () => (await pair.row()).state === 'paused', 'it is paused');
    expect((await pair.row()).info.missing).toEqual(missingPhoto);
    await pair.edit({ _deleted: true });
  });

  test.each([true, false])(
    'is still tried after a one-shot replication has completed (checkpoints: %s)',
    async (use_checkpoints) => {
      const pair = await openPair();
      const stored = () => ok(here.url, 'GET', `/_replicator/${pair.name}`);
      await pair.start({ use_checkpoints });
      await eventually(async () => (await stored())._replication_state === 'completed', 'the end is written');
      expect(await pair.row()).toMatchObject({ state: 'completed', info: { docs_written: 2, missing: missingPhoto } });

      await ok(here.url, 'PUT', `/${pair.name}/later`, {});
      await here.close();
      pair.acceptAll();
      await restart();
      await eventually(async () => (await stored())._replication_stats.missing === undefined, 'the list is removed');
      expect(await stored()).toMatchObject({
        _replication_state: 'completed',
        _replication_stats: { docs_written: 2 },
      });
      const { rows } = await ok(there.url, 'GET', `/${pair.name}/_all_docs`);
      expect(rows).toMatchObject([{ id: 'a' }, { id: 'photo' }, { id: 'z' }]);
    },
  );

  test.each([
    ['is accepted', 3, (pair: Awaited<ReturnType<typeof openPair>>) => pair.acceptAll()],
    ['is purged', 2, ({ name }: { readonly name: string }) => purge(name, 'photo')],
    [
      'does not pass the selector any more',
      2,
      async ({ name }: { readonly name: string }) =>
        ok(here.url, 'PUT', `/${name}/photo`, { ...(await ok(here.url, 'GET', `/${name}/photo`)), secret: true }),
    ],
  ])('is named by each `_replicate` until it %s', async (_name, count, mend) => {
    const pair = await openPair();
    const replicate = () =>
      ok(here.url, 'POST', '/_replicate', { ...pair.request, selector: { secret: { $exists: false } } });
    expect((await replicate()).missing).toEqual(missingPhoto);
    expect((await replicate()).missing).toEqual(missingPhoto);
    await mend(pair);
    pair.acceptAll();
    expect((await replicate()).missing).toBeUndefined();
    expect((await ok(there.url, 'GET', `/${pair.name}`)).doc_count).toBe(count);
  });

  test('leaves the list when the selector of the manual excludes it', async () => {
    const pair = await openPair();
    await ok(here.url, 'PUT', `/${pair.name}/_design/photo`, {});
    pair.proxy.judge = ({ path, body }) =>
      path.endsWith('/_bulk_docs') && body.includes('_design/') ? tooLarge : undefined;
    await pair.start();
    await pair.untilMissing(1);
    await pair.edit({ selector: { _id: { $not: { $regex: '^_design/' } } } });
    await pair.untilMissing(undefined);
  });

  test('does not count as a broken target when a retry has only such documents', async () => {
    const pair = await openPair();
    await ok(here.url, 'PUT', `/${pair.name}/video`, {});
    const among = (body: string) => ['photo', 'video'].filter((id) => body.includes(`"${id}"`));
    pair.proxy.judge = ({ path, body }) =>
      path.endsWith('/_bulk_docs') && among(body).length > 0 ? tooLarge : undefined;
    await ok(here.url, 'POST', '/_replicate', pair.request);
    pair.proxy.judge = ({ path, body }) =>
      path.endsWith('/_bulk_docs')
        ? { status: 201, body: among(body).map((id) => ({ id, error: 'boom', reason: 'x' })) }
        : undefined;
    expect((await ok(here.url, 'POST', '/_replicate', pair.request)).missing.count).toBe(2);
  });
});

describe('a target', () => {
  test('that is created again before its first documents have a checkpoint gets all, also the second time', async () => {
    const pair = await openPair();
    let losses = 0;
    pair.proxy.judge = async ({ path }) => {
      if (!path.endsWith('/_ensure_full_commit') || ++losses > 2) return undefined;
      await ok(there.url, 'DELETE', `/${pair.name}`);
      await ok(there.url, 'PUT', `/${pair.name}`);
      return undefined;
    };
    await pair.start();
    await eventually(async () => losses > 2, 'the target was lost twice');
    await pair.untilCopied(3);
  });

  test('that is created again just before it takes a later checkpoint gets the earlier documents again', async () => {
    const pair = await openPair();
    pair.acceptAll();
    await pair.start();
    await pair.untilCopied(3);
    await pair.untilMissing(undefined);
    let isLost = false;
    pair.proxy.judge = async ({ body, path }) => {
      if (!path.includes('/_local/') || body === '' || isLost) return undefined;
      await ok(there.url, 'DELETE', `/${pair.name}`);
      await ok(there.url, 'PUT', `/${pair.name}`);
      isLost = true;
      return undefined;
    };
    await ok(here.url, 'PUT', `/${pair.name}/later`, {});
    await eventually(async () => isLost, 'the target was lost');
    await pair.untilCopied(4);
    // A restored target would be taken for the old one if its backup had the anchor.
    const { rows } = await ok(there.url, 'GET', `/${pair.name}/_local_docs?include_docs=true`);
    const bodies = rows.map(({ doc }: { doc: object }) => Buffer.from(JSON.stringify(doc)));
    expect(bodies.map(isReplicationCheckpoint)).toEqual([true, true]);
  });

  test('that is created again refuses a checkpoint that goes on from one under a former id', async () => {
    const { name } = await openPair();
    const retrier = new RequestRetrier({ clock: systemClock, mode: 'brief' });
    const address = { url: `${there.url}/${name}`, headers: {} };
    const client = new ReplicatorHttpClient(address, { idleMs: 10_000, connectionsMax: 1, retrier });
    onTestFinished(() => client.close());
    const [checkpoints, { signal }] = [new HttpCheckpoints(client, name, systemRandom), new AbortController()];
    await ok(there.url, 'PUT', `/${name}/_local/former`, {
      session_id: 'a',
      source_last_seq: '3',
      replication_id_version: 4,
      history: [],
    });
    await checkpoints.read('present', signal);
    const former = await checkpoints.read('former', signal);
    await ok(there.url, 'DELETE', `/${name}`);
    await ok(there.url, 'PUT', `/${name}`);
    await expect(checkpoints.write('present', former!, signal)).rejects.toMatchObject({ error: 'checkpoint_changed' });
  });

  test('that goes back to its last checkpoint after a write gets the document again', async () => {
    const pair = await openPair();
    let isLost = false;
    // The replication sees the same as after a restore: the write is acknowledged, the checkpoint is there, and the documents are not.
    pair.proxy.judge = ({ path }) => {
      if (!path.endsWith('/_bulk_docs') || isLost) return undefined;
      isLost = true;
      return { status: 201, body: [] };
    };
    await ok(here.url, 'POST', '/_replicate', pair.request);
    expect((await ok(there.url, 'GET', `/${pair.name}`)).doc_count).toBe(3);
  });

  test.each([false, true])('that forgets every checkpoint is filled (continuous: %s)', async (continuous) => {
    const pair = await openPair();
    pair.proxy.judge = ({ path, body }) =>
      path.includes('/_local/') && body !== '' ? { status: 201, body: { ok: true, rev: '0-1' } } : undefined;
    await (continuous ? pair.start() : ok(here.url, 'POST', '/_replicate', pair.request));
    await pair.untilCopied(3);
  });
});

test('a PouchDB source that is created again before its first documents have a checkpoint is read from its beginning', async () => {
  const { name } = await openPair();
  const pouch = await world.startPouchServer();
  const create = async (id: string) => {
    await ok(pouch, 'PUT', `/${name}`);
    await ok(pouch, 'PUT', `/${name}/${id}`, {});
  };
  await create('old');
  let isNew = false;
  const double = await startJudge(pouch, async ({ path }) => {
    if (!path.includes('_bulk_get') || isNew) return undefined;
    isNew = true;
    await ok(pouch, 'DELETE', `/${name}`);
    await create('new');
    return undefined;
  });
  doubles.push(double);
  await ok(here.url, 'POST', '/_replicate', { source: `${double.url}/${name}`, target: name });
  expect((await call(here.url, 'GET', `/${name}/new`)).status).toBe(200);
});

test('a source that refuses checkpoints is copied', async () => {
  const { name, proxy, request } = await openPair();
  proxy.judge = ({ path, body }) =>
    path.includes('/_local/') && body !== ''
      ? { status: 403, body: { error: 'forbidden', reason: 'read only' } }
      : undefined;
  await ok(there.url, 'PUT', `/${name}/theirs`, {});
  await ok(here.url, 'POST', '/_replicate', { source: request.target, target: name });
  expect((await call(here.url, 'GET', `/${name}/theirs`)).status).toBe(200);
});

test.each([
  ['is purged', (name: string) => purge('_replicator', name)],
  [
    'loses against a paused revision, which wins after a purge',
    async (name: string) => {
      const paused = { _id: name, _rev: `1-${'0'.repeat(32)}`, _replication_state: 'paused' };
      await ok(here.url, 'POST', '/_replicator/_bulk_docs', { new_edits: false, docs: [paused] });
      await purge('_replicator', name);
    },
  ],
  ['goes with its database', () => ok(here.url, 'DELETE', '/_replicator')],
])('a replication stops when its document %s', async (_name, remove) => {
  const pair = await openPair();
  const isRunning = async () =>
    (await ok(here.url, 'GET', '/_active_tasks')).some(({ doc_id: id }: { doc_id: string }) => id === pair.name);
  await pair.start();
  await eventually(isRunning, 'it runs');
  await remove(pair.name);
  await eventually(async () => !(await isRunning()), 'it has stopped');
  await eventually(async () => [undefined, 'paused'].includes((await pair.row()).state), 'it is not listed as running');
});
