/**
 * Six nodes in three regions, as real processes: three, two and one. The links between the regions are cut while clients write in
 * each of them, and the leader of the largest one dies.
 */

import PouchDB from 'pouchdb';
import memoryAdapter from 'pouchdb-adapter-memory';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { sizeOfRun } from '../runner/cases.ts';
import { waitUntil } from '../support/waiting.ts';
import { startBalancer } from './balancer.ts';
import { type CuttableCluster, startCuttableCluster } from './cuttable-network.ts';
import { openHarness, type TestNode } from './harness.ts';
import { remotePouchDB } from './remote-pouchdb.ts';
import { type Acknowledged, ask, createDatabase, missingOn, untilStatus } from './single-leader-cluster.ts';

PouchDB.plugin(memoryAdapter);

const cutMs = sizeOfRun(3_000, 30_000);
/** Six writers without a rest would take the processor time that the nodes need to follow. */
const writingEveryMs = 50;
const regionOf: Readonly<Record<string, string>> = {
  n1: 'seoul',
  n2: 'seoul',
  n3: 'seoul',
  n4: 'oregon',
  n5: 'oregon',
  n6: 'paris',
};

const harness = openHarness();
let cluster: CuttableCluster;
let regions: readonly (readonly TestNode[])[];

beforeAll(async () => {
  cluster = await startCuttableCluster(harness, 6, { flagsOf: (name) => ['--region', regionOf[name]!] });
  regions = ['seoul', 'oregon', 'paris'].map((region) => cluster.nodes.filter(({ name }) => regionOf[name] === region));
  await createDatabase(cluster.nodes, 'ledger', 'strategy=multi-leader');
  for (const region of regions) await leaderOf(region);
}, 90_000);
afterAll(async () => {
  await harness.close();
  await cluster.close();
});

interface RegionView {
  readonly leader: string | null;
  readonly has_quorum: boolean | null;
  readonly nodes: readonly { readonly name: string; readonly kind: string }[];
}

async function regionAt(node: TestNode): Promise<RegionView | null> {
  const view = await ask('GET', `${node.url}/_cluster`);
  return (view?.json.region ?? null) as RegionView | null;
}

/** The leader of a region, once all its nodes are voters and follow it. A node alone leads itself. */
function leaderOf(region: readonly TestNode[]): Promise<TestNode> {
  return waitUntil(`${region.map(({ name }) => name).join(', ')} have a leader`, async () => {
    if (region.length === 1) return region[0]!;
    const views = await Promise.all(region.map(regionAt));
    const leader = views[0]?.leader;
    const isWhole = views.every((view) => {
      const voters = view?.nodes.filter(({ kind }) => kind === 'voter') ?? [];
      return view?.leader === leader && voters.length === region.length;
    });
    return isWhole && (region.find(({ name }) => name === leader) ?? false);
  });
}

/** Writes new documents, and edits of common ones, at all nodes until it is stopped. */
function writeEverywhere(nodes: readonly TestNode[], prefix: string) {
  const acknowledged: (Acknowledged & { readonly node: string; readonly at: number })[] = [];
  const refused: string[] = [];
  let isStopped = false;
  const writers = nodes.map(async ({ name, url }) => {
    for (let n = 0; !isStopped; n += 1) {
      const id = n % 5 === 0 ? `${prefix}-common-${n % 4}` : `${prefix}-${name}-${n}`;
      const known = n % 5 === 0 ? await ask('GET', `${url}/ledger/${id}`) : undefined;
      const rev = known?.status === 200 ? { _rev: known.json._rev } : {};
      const reply = await ask('PUT', `${url}/ledger/${id}`, { by: name, n, ...rev });
      if (reply?.status === 201)
        acknowledged.push({ id, rev: String(reply.json.rev), node: name, at: performance.now() });
      else if (reply?.status !== 409) refused.push(`${name} ${id}: ${reply?.status} ${reply?.json.reason}`);
      await new Promise((resolve) => setTimeout(resolve, writingEveryMs));
    }
  });
  return {
    acknowledged,
    refused,
    stop: async () => {
      isStopped = true;
      await Promise.all(writers);
    },
  };
}

/** Leaves and winners of all documents, in the order of their ids. */
async function leavesAt(node: TestNode): Promise<string> {
  const { json } = await untilStatus(200, 'GET', `${node.url}/ledger/_changes?style=all_docs`);
  const rows = json.results as { id: string; changes: { rev: string }[] }[];
  const leaves = rows.map(({ id, changes }) => `${id} ${changes.map(({ rev }) => rev).join(' ')}`);
  return leaves.toSorted().join('\n');
}

async function untilEqual(nodes: readonly TestNode[], acknowledged: readonly Acknowledged[]): Promise<void> {
  await waitUntil('all nodes have the same leaves and winners', async () => {
    const [first, ...others] = await Promise.all(nodes.map(leavesAt));
    return others.every((other) => other === first);
  });
  for (const node of nodes) expect(await missingOn(node, acknowledged), node.name).toEqual({});
}

test(
  'regions go on writing while all links between them are cut, and are equal again after that',
  async () => {
    const anna = { name: 'anna', password: 'a long password' };
    const user = { _id: 'org.couchdb.user:anna', type: 'user', roles: [], ...anna };
    await untilStatus(201, 'PUT', `${cluster.nodes[0]!.url}/_users/${user._id}`, user);
    for (const { url } of cluster.nodes) await untilStatus(200, 'POST', `${url}/_session`, anna);
    await createDatabase(cluster.nodes, 'plans', 'strategy=multi-leader&resolver=merge');
    const [seoul, oregon] = regions.map(([node]) => node) as [TestNode, TestNode];
    const { json } = await untilStatus(201, 'PUT', `${seoul.url}/plans/trip`, { to: 'Busan', on: 'Monday' });
    for (const { url } of cluster.nodes) await untilStatus(200, 'GET', `${url}/plans/trip`);
    const writing = writeEverywhere(cluster.nodes, 'cut');
    await waitUntil('clients write', () => writing.acknowledged.length > 50);
    cluster.separate(regions);
    const cutAt = performance.now();
    const change = (node: TestNode, fields: object) =>
      untilStatus(201, 'PUT', `${node.url}/plans/trip?rev=${json.rev}`, fields);
    await change(seoul, { to: 'Jeju', on: 'Monday' });
    await change(oregon, { to: 'Busan', on: 'Friday' });
    for (const { url } of cluster.nodes) expect((await ask('POST', `${url}/_session`, anna))?.status).toBe(200);
    const created = await ask('PUT', `${cluster.nodes[5]!.url}/new-one?strategy=multi-leader`);
    // A leader that does not answer may still have the request.
    expect(created?.status).toBe(503);
    expect(['no_leader', 'write_outcome_unknown']).toContain(created?.json.error);
    await waitUntil('the cut has lasted long enough', () => performance.now() - cutAt >= cutMs, 2 * cutMs + 20_000);
    const during = writing.acknowledged.filter(({ at }) => at > cutAt + cutMs / 3);
    cluster.healAll();
    const healedAt = performance.now();
    await writing.stop();
    expect(writing.refused).toEqual([]);
    expect(new Set(during.map(({ node }) => node)).size).toBe(cluster.nodes.length);
    await untilEqual(cluster.nodes, writing.acknowledged);
    for (const { url } of cluster.nodes) {
      await waitUntil('both changes of the plan are merged', async () => {
        const plan = (await ask('GET', `${url}/plans/trip?conflicts=true`))?.json;
        return plan?.to === 'Jeju' && plan.on === 'Friday' && plan._conflicts === undefined;
      });
    }
    console.info(`equal ${Math.round(performance.now() - healedAt)} ms after a cut of ${cutMs} ms`);
  },
  120_000 + 2 * cutMs,
);

test('a leader that dies is followed by another one, which copies from and to other regions where that one was', async () => {
  const [seoul, oregon] = regions as [readonly TestNode[], readonly TestNode[]];
  const store = async (node: TestNode, region: string) => {
    const docs = Array.from({ length: 600 }, (_, n) => ({ _id: `${region}-${n}`, n }));
    const headers = { 'content-type': 'application/json' };
    const body = JSON.stringify({ docs });
    const answer = await fetch(`${node.url}/ledger/_bulk_docs`, { method: 'POST', headers, body });
    expect(answer.status).toBe(201);
  };
  await Promise.all([store(seoul[0]!, 'seoul'), store(oregon[0]!, 'oregon')]);
  const last = ['seoul-599', 'oregon-599'];
  for (const { url } of cluster.nodes) for (const id of last) await untilStatus(200, 'GET', `${url}/ledger/${id}`);
  // A link writes its checkpoint some seconds after a batch.
  await untilSaved(cluster.nodes);

  const dead = await leaderOf(seoul);
  const killedAt = Date.now();
  await dead.kill();
  const [next] = seoul.filter((node) => node !== dead) as [TestNode];
  await untilStatus(201, 'PUT', `${next.url}/ledger/after-the-leader`, { by: next.name });
  await untilStatus(201, 'PUT', `${oregon[0]!.url}/ledger/meanwhile`, {});
  for (const node of cluster.nodes.filter((one) => one !== dead))
    for (const id of ['after-the-leader', 'meanwhile']) await untilStatus(200, 'GET', `${node.url}/ledger/${id}`);
  const links = await untilSaved(cluster.nodes.filter((one) => one !== dead));
  await dead.start();
  const begun = links.filter(({ started_on }) => started_on >= Math.floor(killedAt / 1_000));
  expect(begun.length).toBeGreaterThanOrEqual(2);
  // Each link compares the two documents that came meanwhile, and none of those before.
  for (const { revisions_checked } of begun) expect(revisions_checked).toBeLessThanOrEqual(2);
  await untilEqual(cluster.nodes, []);
}, 120_000);

interface LinkTask {
  readonly source: string;
  readonly target: string;
  readonly started_on: number;
  readonly revisions_checked: number;
  readonly checkpointed_source_seq: string | null;
}

/** Waits until each of the three regions has a checkpoint at the end of the ledgers of the two others. */
function untilSaved(nodes: readonly TestNode[]): Promise<readonly LinkTask[]> {
  const placeOf = (sequence: unknown) => Number.parseInt(String(sequence), 10);
  const isSaved = async ({ checkpointed_source_seq, source }: LinkTask) =>
    placeOf(checkpointed_source_seq) === placeOf((await ask('GET', source))?.json.update_seq);
  return waitUntil('all links have a checkpoint', async () => {
    const answers = await Promise.all(nodes.map(({ url }) => ask('GET', `${url}/_active_tasks`)));
    const tasks = answers.flatMap((answer) => (answer?.json ?? []) as readonly LinkTask[]);
    const links = tasks.filter(({ target }) => target === 'ledger');
    return links.length === 6 && (await Promise.all(links.map(isSaved))).every(Boolean) && links;
  });
}

test('a phone goes on at another node of the region, where it does not begin again', async () => {
  const [[first, second]] = regions as [[TestNode, TestNode]];
  const phone = new PouchDB('phone-of-a-region', { adapter: 'memory' });
  const smallBatches = { batch_size: 500 };
  await phone.replicate.from(remotePouchDB(`${first.url}/ledger`), smallBatches);
  await first.kill();
  await untilStatus(201, 'PUT', `${second.url}/ledger/while-it-is-away`, {});
  const counted = await startBalancer([second]);
  const { docs_written } = await phone.replicate.from(remotePouchDB(`${counted.url}/ledger`), smallBatches);
  expect(docs_written).toBe(1);
  expect(counted.requests.filter((request) => /_changes.*since=0(&|$)/.test(request))).toEqual([]);
  await counted.close();
  await first.start();
}, 60_000);

test('a region that does not answer is named, with the time since its last change arrived', async () => {
  const [seoul, , [paris]] = regions as [readonly TestNode[], unknown, readonly [TestNode]];
  /** As the leader tells it: the others have no links. */
  const linkToParis = async (): Promise<Partial<ShownLink>> => {
    const views = await Promise.all(seoul.map(({ url }) => ask('GET', `${url}/_cluster`)));
    const links = views.flatMap((view) => (view?.json.links ?? []) as readonly ShownLink[]);
    return links.find(({ from }) => from === paris.name) ?? {};
  };
  await waitUntil('everything is here', async () => (await linkToParis()).lag_ms === 0);
  await paris.kill();
  await waitUntil('the link tells what it lacks', async () => {
    const { changes_pending, error, lag_ms } = await linkToParis();
    return changes_pending === null && typeof error === 'string' && (lag_ms ?? 0) > 0;
  });
  await paris.start();
  await waitUntil('everything is here again', async () => {
    const { error, lag_ms } = await linkToParis();
    return error === null && lag_ms === 0;
  });
}, 60_000);

interface ShownLink {
  readonly from: string;
  readonly changes_pending: number | null;
  readonly lag_ms: number;
  readonly error: string | null;
}
