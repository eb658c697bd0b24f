/**
 * Three processes of a release become processes of the present sources, one after the other, while clients write to
 * databases of all strategies at all nodes. Two nodes form a region, so its log and the copying between regions both cross releases.
 *
 * Each mix of releases has to take writes everywhere and to bring them to all nodes. A check at the end alone would pass when
 * nothing is copied until the last node is upgraded.
 *
 * Under the rule `merge`, nodes of 0.3.0 do not know the marks of revisions, and merge the same document without them.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, type TestContext, test, vi } from 'vitest';
import { packageVersion } from '../../src/core/runtime/version.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { freePorts } from '../network/ports.ts';
import { casesOfRun } from '../runner/cases.ts';
import { waitUntil } from '../support/waiting.ts';
import { builtMain, lastReleaseVersion, releasedMain } from './build.ts';
import { openHarness, type TestNode } from './harness.ts';
import { strategies } from './rolling-clients.ts';
import {
  type Acknowledged,
  agreedLeader,
  ask,
  createDatabase,
  regionViewOf,
  untilStatus,
} from './single-leader-cluster.ts';

/** No operator has to pass through the last release. In a usual run, lasting-replications.test.ts upgrades the oldest one. */
const releases = casesOfRun([lastReleaseVersion(), '0.5.0', '0.4.0'], ['0.3.0']);
const regionOf = { n1: 'seoul', n2: 'seoul', n3: 'paris' };
/** Nine writers without a rest would take the processor time that a node needs to start. */
const pauseMs = 50;
/** A writer that has written enough for a check rests this many times as long. */
const pausesWhileEased = 20;
/** A node of 0.3.0 pays for each merge that a document has ever had, and would soon have no time for other writes. */
const roundsPerMerge = 8;
/** Enough for a writer to make each kind of write. */
const writesInStep = 6;
/** Copying between regions and hinted handoff wait longer after each failed attempt. */
const catchUpMsMax = 60_000;

const mergingStrategies: readonly string[] = ['multi-leader', 'leaderless'];

const harness = openHarness();
afterEach(() => harness.close());

interface Written extends Acknowledged {
  /** The document as it has to be read. Undefined: it is deleted, or other writers edit it too. */
  readonly lasting?: object;
}

interface Writer {
  readonly node: TestNode;
  readonly database: string;
  readonly acknowledged: Written[];
  /** The last value of its member that was acknowledged, where a rule merges. */
  ownField?: number;
}

/** Changes only the member of the writer's node, in a document that all nodes write. */
async function writeOwnField(writer: Writer, number: number): Promise<void> {
  const { database, node } = writer;
  const url = `${node.url}/merged-${database}/members`;
  const shown = await ask('GET', url);
  if (shown?.status !== 200) return;
  const reply = await ask('PUT', url, { ...shown.json, [node.name]: number });
  if (reply?.status === 201) writer.ownField = number;
}

/** Makes one write: mostly a new document with an attachment, at times an edit of a document of all writers, or a deletion. */
async function write({ acknowledged, database, node }: Writer, number: number): Promise<void> {
  const put = async (id: string, body: object, isLasting = false) => {
    const reply = await ask('PUT', `${node.url}/${database}/${id}`, body);
    if (reply?.status !== 201) return undefined;
    const rev = String(reply.json.rev);
    acknowledged.push({ id, rev, ...(isLasting && { lasting: { ...body, _rev: rev } }) });
    return rev;
  };
  const id = `${node.name}-${number}`;
  if (number % 4 === 0) {
    const common = await ask('GET', `${node.url}/${database}/common`);
    await put('common', { by: id, _rev: common?.json._rev });
  } else if (number % 4 === 1) {
    const rev = await put(id, { by: id });
    if (rev !== undefined) await put(id, { _rev: rev, _deleted: true });
  } else {
    const file = { content_type: 'application/octet-stream', data: btoa(id.repeat(50)) };
    await put(id, { by: id, ...(number % 4 === 2 && { _attachments: { file } }) }, true);
  }
}

/** One writer for each database at each node. A writer stays with its node, also while that is down. */
function startWriters(nodes: readonly TestNode[]) {
  const writers = nodes.flatMap((node) => strategies.map((database): Writer => ({ node, database, acknowledged: [] })));
  let isStopped = false;
  /** The counts of acknowledged writes from which the writers rest. */
  const goals = new Map<Writer, number>();
  const isEased = (writer: Writer) => writer.acknowledged.length >= (goals.get(writer) ?? Number.POSITIVE_INFINITY);
  const running = writers.map(async (writer) => {
    for (let number = 0; !isStopped; number += 1) {
      const isMerging = number % roundsPerMerge === 0 && mergingStrategies.includes(writer.database);
      await Promise.all([write(writer, number), isMerging && writeOwnField(writer, number)]);
      await sleep(pauseMs);
      for (let pauses = 1; isEased(writer) && pauses < pausesWhileEased; pauses += 1) await sleep(pauseMs);
    }
  });
  const stop = async () => {
    isStopped = true;
    await Promise.all(running);
  };
  /** The load becomes light once each writer has made its writes. */
  const ease = () => {
    for (const writer of writers) goals.set(writer, writer.acknowledged.length + writesInStep);
  };
  /** Checks under a light load. The full load is back before a node stops or is killed. */
  const checkAfterWrites = async (step: string, check: () => Promise<void>) => {
    ease();
    await untilEachWrites(writers, step);
    await check();
    goals.clear();
    await untilEachWrites(writers, step, 1);
  };
  return { writers, checkAfterWrites, ease, stop };
}

async function untilEachWrites(writers: readonly Writer[], step: string, count = writesInStep): Promise<void> {
  const progress = writers.map(({ acknowledged, database, node }) => {
    const goal = acknowledged.length + count;
    return waitUntil(`${node.name} takes writes to ${database} ${step}`, () => acknowledged.length >= goal);
  });
  await Promise.all(progress);
}

function acknowledgedIn(writers: readonly Writer[], database: string): readonly Written[] {
  return writers.filter((writer) => writer.database === database).flatMap(({ acknowledged }) => acknowledged);
}

/** Waits until each node's own replicas have all revisions that are acknowledged by now. */
async function expectNothingLost(nodes: readonly TestNode[], writers: readonly Writer[], step: string) {
  const checks = strategies.map(async (database) => {
    const revisions: Record<string, string[]> = {};
    for (const { id, rev } of acknowledgedIn(writers, database)) revisions[id] = [...(revisions[id] ?? []), rev];
    for (const { name, url } of nodes) {
      const lacking = async () =>
        (await untilStatus(200, 'POST', `${url}/${database}/_revs_diff?consistency=eventual`, revisions)).json;
      const message = `the revisions of ${database} that ${name} lacks ${step}`;
      await expect.poll(lacking, { message, timeout: catchUpMsMax, interval: 200 }).toEqual({});
    }
  });
  await Promise.all(checks);
}

/** The replicas of a log count alike, so a feed goes on at each of them from the place that another one has given. */
async function expectSequencesUsable(nodes: readonly TestNode[], database: string, step: string) {
  for (const giver of nodes) {
    const since = String((await untilStatus(200, 'GET', `${giver.url}/${database}`)).json.update_seq);
    for (const { name, url } of nodes) {
      const placeReached = async () => {
        const { json } = await untilStatus(200, 'GET', `${url}/${database}/_changes?limit=1&since=${since}`);
        return Number.parseInt(String(json.last_seq), 10);
      };
      // A replica that has not reached the place yet may begin again.
      const message = `the place in ${database} at ${name} after ${since} of ${giver.name} ${step}`;
      await expect
        .poll(placeReached, { message, timeout: catchUpMsMax })
        .toBeGreaterThanOrEqual(Number.parseInt(since, 10));
    }
  }
}

/** The leaves and the winner of each document in the node's own replica, by id. */
async function documentsAt({ url }: TestNode, database: string) {
  const query = 'style=all_docs&include_docs=true&attachments=true&consistency=eventual';
  const { json } = await untilStatus(200, 'GET', `${url}/${database}/_changes?${query}`);
  const rows = json.results as { id: string; changes: { rev: string }[]; doc: object }[];
  return Object.fromEntries(
    rows.map(({ changes, doc, id }) => [id, { leaves: changes.map(({ rev }) => rev).toSorted(), doc }]),
  );
}

async function expectEqualReplicas(nodes: readonly TestNode[], writers: readonly Writer[]): Promise<void> {
  for (const database of strategies) {
    const compare = async () => {
      const [first, ...others] = await Promise.all(nodes.map((node) => documentsAt(node, database)));
      for (const other of others) expect(other, database).toEqual(first);
      return first!;
    };
    const documents = await vi.waitFor(compare, { timeout: catchUpMsMax, interval: 200 });
    for (const { id, lasting } of acknowledgedIn(writers, database))
      if (lasting !== undefined) expect(documents[id]?.doc, `${database}/${id}`).toMatchObject(lasting);
  }
}

async function expectNoFieldLost(nodes: readonly TestNode[], writers: readonly Writer[]): Promise<void> {
  for (const strategy of mergingStrategies) {
    const sidesAt = async ({ url }: TestNode) => {
      const read = async (query: string) =>
        (await untilStatus(200, 'GET', `${url}/merged-${strategy}/members?consistency=eventual&${query}`)).json;
      const { _conflicts = [], ...winner } = await read('conflicts=true');
      return [winner, ...(await Promise.all((_conflicts as string[]).map((rev) => read(`rev=${rev}`))))];
    };
    const compare = async () => {
      const [sides, ...others] = await Promise.all(nodes.map(sidesAt));
      for (const other of others) expect(other, strategy).toEqual(sides);
      for (const { node, ownField } of writers.filter(({ database }) => database === strategy)) {
        // A later write may have been stored without an answer.
        const latest = Math.max(...sides!.map((side) => Number(side[node.name] ?? -1)));
        expect(latest, `the member of ${node.name}, ${strategy}`).toBeGreaterThanOrEqual(ownField!);
      }
    };
    await vi.waitFor(compare, { timeout: catchUpMsMax, interval: 200 });
  }
}

async function versionOf({ url }: TestNode): Promise<unknown> {
  return (await untilStatus(200, 'GET', `${url}/_cluster`)).json.version;
}

function makeLeader(nodes: readonly TestNode[], node: TestNode): Promise<unknown> {
  return waitUntil(`${node.name} leads`, async () => {
    const { leader } = await agreedLeader(nodes);
    if (leader !== node) await ask('POST', `${leader.url}/_cluster/transfer`, { node: node.name });
    return leader === node;
  });
}

async function upgradeFrom(release: string, context: TestContext): Promise<void> {
  const released = releasedMain(release);
  if (released === undefined)
    return context.skip('git has no history back to that release here: "git fetch --unshallow" brings it');
  const present = builtMain();
  const upgraded = new Set<string>();
  const ports = await freePorts(3);
  const peers = Object.fromEntries(
    Object.keys(regionOf).map((name, index) => [name, `http://127.0.0.1:${ports[index]}`]),
  );
  const nodes = await Promise.all(
    Object.entries(regionOf).map(([name, region], index) => {
      const main = () => (upgraded.has(name) ? present : released);
      return harness.startNode({ name, port: ports[index]!, peers, main, flags: ['--region', region] });
    }),
  );
  const [n1, n2, n3] = nodes as [TestNode, TestNode, TestNode];
  for (const strategy of strategies) await createDatabase(nodes, strategy, `strategy=${strategy}`);
  await agreedLeader([n1, n2], regionViewOf);
  for (const strategy of mergingStrategies) {
    await createDatabase(nodes, `merged-${strategy}`, `strategy=${strategy}&resolver=merge`);
    await untilStatus(201, 'PUT', `${n3.url}/merged-${strategy}/members`, {});
  }
  expect(await Promise.all(nodes.map(versionOf))).toEqual(nodes.map(() => release));

  const { checkAfterWrites, ease, stop, writers } = startWriters(nodes);
  context.onTestFinished(stop);
  const expectWorking = (step: string) =>
    checkAfterWrites(step, async () => {
      await expectNothingLost(nodes, writers, step);
      await expectSequencesUsable(nodes, 'single-leader', step);
      await expectSequencesUsable([n1, n2], 'multi-leader', step);
    });
  const upgrade = async (node: TestNode) => {
    expect(await node.stop()).toBe(0);
    ease();
    upgraded.add(node.name);
    await node.start();
    await untilStatus(200, 'GET', `${node.url}/readyz`);
    expect(await versionOf(node)).toBe(packageVersion);
    await expectWorking(`after the upgrade of ${node.name}`);
  };
  const killAsLeader = async (node: TestNode) => {
    await makeLeader(nodes, node);
    await expectWorking(`while ${node.name} leads`);
    await node.kill();
    ease();
    // The region of two takes no writes without one of its nodes.
    const others = writers.filter(
      (writer) => writer.node !== node && (writer.database !== 'multi-leader' || writer.node === n3),
    );
    await untilEachWrites(others, `while ${node.name} is dead`);
    await node.start();
    await expectWorking(`after the kill of ${node.name}`);
  };

  await expectWorking('before the upgrade');
  await upgrade(n1);
  // Two nodes of the old release follow an upgraded one, and then go on without it.
  await killAsLeader(n1);
  await makeLeader(nodes, n1);
  // Later releases can take part in a switch.
  if (release === '0.3.0') {
    const refusal = await untilStatus(412, 'PUT', `${n1.url}/leaderless/_replication`, {
      strategy: 'single-leader',
    });
    expect(refusal.json.reason).toContain('n2 runs an earlier release');
  }
  await upgrade(n3);
  // Now the other way round.
  await killAsLeader(n2);
  await upgrade(n2);
  await connect(n1.url).switchDatabase('multi-leader', { strategy: 'single-leader' });
  await expectWorking('after a switch of strategy');

  await stop();
  await expectNothingLost(nodes, writers, 'at the end');
  await expectEqualReplicas(nodes, writers);
  await expectNoFieldLost(nodes, writers);
  // A shape that is too strict for an older peer may only look like silence, which the checks above can outlast.
  expect(nodes.flatMap((node) => node.output().match(/.*malformed (request|response).*/g) ?? [])).toEqual([]);
  const counts = strategies.map((database) => `${acknowledgedIn(writers, database).length} ${database}`);
  console.info(`upgraded from ${release} with these acknowledged writes: ${counts.join(', ')}`);
}

test.for(releases)(
  'a rolling upgrade from %s loses no acknowledged write, with kills while releases are mixed',
  { timeout: 240_000 },
  upgradeFrom,
);
