/** Documents of `_replicator` in a cluster: every node shows them, one runs each, and the next leader goes on. */

import { expect, type TestContext, test, vi } from 'vitest';
import { openNode, type TercetNode } from '../../src/node.ts';
import { hasSequenceReached } from '../../src/replication/replicator/sequences.ts';
import { alone, create, inRegions, openNodes, timeout, until } from './linked-nodes.ts';
import { call, ok, openWorld } from './replication-world.ts';

const soon = <Result>(check: () => Promise<Result>) => vi.waitFor(check, { timeout });
const docs = Array.from({ length: 20 }, (_, number) => ({ _id: `d${number}` }));
const lasting = { continuous: true, checkpoint_interval: 100 };

async function openOutside({ onTestFinished }: TestContext, admins?: Record<string, string>): Promise<TercetNode> {
  const node = await openNode({
    memory: true,
    listen: '127.0.0.1:0',
    logLevel: 'silent',
    ...(admins && { admins }),
  });
  onTestFinished(() => node.close());
  return node;
}

async function openCluster(context: TestContext, regions: typeof alone) {
  const nodes = await openNodes(context, regions, '/ledger');
  for (const { url } of nodes)
    await until(async () => (await call(url, 'GET', '/_replicator')).body.replication?.strategy === 'single-leader');
  return nodes;
}

async function lead(nodes: readonly TercetNode[], { name }: TercetNode): Promise<void> {
  await until(async () => {
    const views = await Promise.all(nodes.map(({ url }) => ok(url, 'GET', '/_cluster')));
    if (views.every(({ leader }) => leader === name)) return true;
    await call(nodes[0]!.url, 'POST', '/_cluster/transfer', { node: name });
    return false;
  });
}

const rowAt = ({ url }: TercetNode, id: string) => ok(url, 'GET', `/_scheduler/docs/_replicator/${id}`);

/** Waits until the node runs the replication, and has saved a checkpoint of all that it has read. */
const untilCheckpointedAt = (node: TercetNode, id: string, asked = node) =>
  soon(async () => {
    const row = await rowAt(asked, id);
    expect(row).toMatchObject({ node: node.name, state: 'running', info: { changes_pending: 0 } });
    expect(row.info.checkpointed_source_seq).toBe(row.info.source_seq);
    return row.info;
  });

const untilCount = ({ url }: TercetNode, name: string, count: number) =>
  until(async () => (await call(url, 'GET', `/${name}`)).body.doc_count === count);

test.for([
  ['nodes alone', alone, 'strategy=leaderless&n=2'],
  ['regions', inRegions, 'strategy=leaderless&n=3'],
] as const)(
  'the next leader goes on with the replications of every strategy, among %s',
  { timeout: 4 * timeout },
  async ([, regions, ofCarts], context) => {
    const [nodes, outside] = await Promise.all([openCluster(context, regions), openOutside(context)]);
    const [n1, n2, n3] = nodes;
    await lead(nodes, n2);
    const queries = { ledger: '', notes: 'strategy=multi-leader', carts: ofCarts };
    const names = Object.keys(queries);
    for (const [name, query] of Object.entries(queries)) {
      await create(nodes, `/${name}-out?${query}`);
      await create(nodes, `/${name}-in?${query}`);
      await ok(n1.url, 'POST', `/${name}-out/_bulk_docs`, { docs });
      const there = `${outside.url}/${name}`;
      await ok(outside.url, 'PUT', `/${name}`);
      await ok(n1.url, 'PUT', `/_replicator/${name}-out`, {
        ...lasting,
        source: `${name}-out`,
        target: there,
      });
      await ok(n3.url, 'PUT', `/_replicator/${name}-in`, { ...lasting, source: there, target: `${name}-in` });
    }
    const ids = names.flatMap((name) => [`${name}-in`, `${name}-out`]).toSorted();
    const expectOnceAt = async (runner: TercetNode, count: number) => {
      for (const node of nodes) for (const name of names) await untilCount(node, `${name}-in`, count);
      for (const id of ids) await untilCheckpointedAt(runner, id, n1);
      for (const { url } of nodes) {
        await soon(async () => {
          const { jobs } = await ok(url, 'GET', '/_scheduler/jobs?limit=100');
          for (const rows of [jobs, await ok(url, 'GET', '/_active_tasks')] as {
            doc_id?: string;
            node: string;
          }[][]) {
            const running = rows.filter(({ doc_id }) => doc_id).map(({ doc_id, node }) => `${doc_id} ${node}`);
            expect(running.toSorted()).toEqual(ids.map((id) => `${id} ${runner.name}`));
          }
        });
      }
    };
    await expectOnceAt(n2, docs.length);
    const sequenceAt = async ({ url }: TercetNode) => (await ok(url, 'GET', '/notes-in')).update_seq;
    await until(async () => hasSequenceReached(await sequenceAt(n3), await sequenceAt(n2)));

    await lead(nodes, n3);
    for (const name of names) await ok(n1.url, 'PUT', `/${name}-out/later`, {});
    await expectOnceAt(n3, docs.length + 1);
    // The feed of another replica may begin earlier, so only sources that count alike on both nodes are checked.
    const counted = ids.filter(
      (id) => id.endsWith('-in') || id === 'ledger-out' || (id === 'notes-out' && regions === inRegions),
    );
    for (const id of counted)
      expect((await untilCheckpointedAt(n3, id)).revisions_checked, id).toBeLessThan(docs.length);

    await lead(nodes, n1);
    for (const name of names) await ok(n3.url, 'PUT', `/${name}-out/last`, {});
    await expectOnceAt(n1, docs.length + 2);
  },
);

test('every node names a missing document after a failover and in a pause, until it arrives', {
  timeout: 4 * timeout,
}, async (context) => {
  const [nodes, outside] = await Promise.all([openCluster(context, alone), openOutside(context)]);
  const [n1, n2, n3] = nodes;
  const edit = async (url: string, path: string, fields: object) =>
    ok(url, 'PUT', path, { ...(await ok(url, 'GET', path)), ...fields });
  const expectNamed = (state: string) =>
    soon(async () => {
      const missing = { documents: [{ id: 'photo', reason: expect.stringContaining('no photos') }] };
      for (const node of nodes) expect(await rowAt(node, 'out')).toMatchObject({ state, info: { missing } });
    });
  await lead(nodes, n1);
  await ok(outside.url, 'PUT', '/copy');
  const rule = 'function (doc) { if (doc._id === "photo") throw { forbidden: "no photos" }; }';
  await ok(outside.url, 'PUT', '/copy/_design/rule', { validate_doc_update: rule });
  await ok(n1.url, 'PUT', '/ledger/photo', {});
  await ok(n1.url, 'PUT', '/_replicator/out', { ...lasting, source: 'ledger', target: `${outside.url}/copy` });
  await untilCheckpointedAt(n1, 'out');
  await lead(nodes, n2);
  await untilCheckpointedAt(n2, 'out', n3);
  await expectNamed('running');
  await edit(n2.url, '/_replicator/out', { _replication_state: 'paused' });
  await expectNamed('paused');
  await edit(outside.url, '/copy/_design/rule', { _deleted: true });
  await edit(n2.url, '/_replicator/out', { _replication_state: undefined });
  await soon(() => ok(outside.url, 'GET', '/copy/photo'));
});

test('a document may name its node, and every node tells of a replication that fails', {
  timeout: 4 * timeout,
}, async (context) => {
  const [nodes, outside] = await Promise.all([
    openCluster(context, alone),
    openOutside(context, { anna: 'right-word' }),
  ]);
  const [n1, n2, n3] = nodes;
  await lead(nodes, n1);
  const tied = { source: 'ledger', create_target: true, tercet_node: 'n3' };
  await ok(n2.url, 'PUT', '/_replicator/once', { ...tied, target: 'first' });
  await until(async () => (await ok(n2.url, 'GET', '/_replicator/once'))._replication_state === 'completed');
  await ok(n2.url, 'PUT', '/_replicator/tied', { ...tied, ...lasting, target: 'second' });
  await soon(async () => expect(await rowAt(n2, 'tied')).toMatchObject({ node: 'n3', state: 'running' }));

  const signedIn = (password: string) => ({
    url: `${outside.url}/copy`,
    auth: { basic: { username: 'anna', password } },
  });
  const trial = (options: object) => ok(n2.url, 'POST', '/_scheduler/trial', { source: 'ledger', ...options });
  expect(await trial({ target: signedIn('right-word'), create_target: true })).toEqual({ ok: true });
  expect(await trial({ target: signedIn('right-word') })).toMatchObject({
    ok: false,
    target: { error: 'db_not_found' },
  });
  const refused = await trial({ source: 'ledgr', target: signedIn('wrong-word') });
  expect(refused).toMatchObject({ source: { error: 'db_not_found' }, target: { error: 'unauthorized' } });

  await ok(n2.url, 'PUT', '/_replicator/refused', {
    ...lasting,
    source: 'ledger',
    target: signedIn('wrong-word'),
  });
  await n3.close();
  await soon(async () => {
    expect(await rowAt(n2, 'refused')).toMatchObject({ node: 'n1', state: 'crashing' });
    expect(await rowAt(n2, 'tied')).toMatchObject({
      state: 'crashing',
      info: { error: expect.stringContaining('does not answer') },
    });
    expect(await (await n1.fetch('/metrics')).text()).toContain('tercet_replications{state="crashing"} 2');
    expect((await ok(n2.url, 'GET', '/_cluster/overview')).nodes[0].health.failing_replications).toBe(2);
  });
  const lists = ['/_scheduler/docs', '/_scheduler/jobs', '/_active_tasks', '/_cluster/overview?events=100'];
  const shown = JSON.stringify([refused, await Promise.all(lists.map((path) => ok(n2.url, 'GET', path)))]);
  for (const secret of ['wrong-word', btoa('anna:wrong-word')]) expect(shown).not.toContain(secret);

  // Without a majority, the former leader could not hear that a document is deleted.
  await n2.close();
  await soon(async () => expect((await ok(n1.url, 'GET', '/_scheduler/jobs')).jobs).toEqual([]));
});

test("a multi-leader _replicator, as a restore made it, becomes the cluster's with its checkpoints", async ({
  onTestFinished,
}) => {
  const world = openWorld();
  onTestFinished(() => world.close());
  const dataDirectory = await world.directory();
  const first = await world.openNode('n1', { dataDirectory });
  await ok(first.url, 'DELETE', '/_replicator');
  await ok(first.url, 'PUT', '/_replicator?strategy=multi-leader');
  await ok(first.url, 'PUT', '/a');
  await ok(first.url, 'POST', '/a/_bulk_docs', { docs });
  await ok(first.url, 'PUT', '/_replicator/copy', {
    ...lasting,
    source: 'a',
    target: 'b',
    create_target: true,
  });
  await untilCount(first, 'b', docs.length);
  await untilCheckpointedAt(first, 'copy');
  await first.close();

  const second = await world.openNode('n1', { dataDirectory });
  await ok(second.url, 'PUT', '/a/later', {});
  await untilCount(second, 'b', docs.length + 1);
  expect(await untilCheckpointedAt(second, 'copy')).toMatchObject({ revisions_checked: 1 });
  expect((await ok(second.url, 'GET', '/_replicator')).replication.strategy).toBe('single-leader');
  await soon(async () => expect(await ok(second.url, 'GET', '/_all_dbs')).toEqual(['_replicator', '_users', 'a', 'b']));
});
