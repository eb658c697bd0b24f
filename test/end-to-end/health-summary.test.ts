/**
 * The sentence on top, for faults of real nodes. Wherever it promises writes, the test makes them. Most faults take seconds to
 * show, so only a long run has them. It prints each sentence.
 */

import { rm } from 'node:fs/promises';
import { afterEach, expect, onTestFinished, type TestFunction, test } from 'vitest';
import { englishClusterHealthTexts } from '../../src/core/overview/health-messages.ts';
import { type ClusterHealthSummary, summarizeClusterHealth } from '../../src/core/overview/health-summary.ts';
import type { ClusterOverview } from '../../src/core/overview/overview.ts';
import { freePorts } from '../network/ports.ts';
import { isLong, onlyInLongRuns } from '../runner/cases.ts';
import { startCuttableCluster } from './cuttable-network.ts';
import { type NodeOptions, openHarness, type TestNode } from './harness.ts';
import { agreedLeader, ask, createDatabase, regionViewOf, untilStatus } from './single-leader-cluster.ts';
import { buildFailingDisk } from './store-faults-world.ts';

const harness = openHarness();
afterEach(() => harness.close());

const slow = (name: string, run: TestFunction) =>
  test(name, (context) => (isLong ? run(context) : context.skip(onlyInLongRuns)));
const strategies = ['single-leader', 'multi-leader', 'leaderless'];
type Three = readonly [TestNode, TestNode, TestNode];

async function says(node: TestNode, cause: ClusterHealthSummary['cause'], effect = ''): Promise<void> {
  let text = '';
  const read = async () => {
    const overview = (await ask('GET', `${node.url}/_cluster/overview`))?.json as ClusterOverview | undefined;
    const summary = summarizeClusterHealth(overview, englishClusterHealthTexts, () => 'then');
    text = [
      `${summary.cause}:`,
      summary.what,
      summary.effect,
      summary.action,
      ...summary.others.map(({ what }) => `Also: ${what}`),
    ].join(' ');
    return text;
  };
  await expect.poll(read, { interval: 200 }).toMatch(new RegExp(`^${cause}: .*${effect}`));
  if (isLong) process.stdout.write(`${node.name} ${text}\n`);
  const isAllPromised = new RegExp(`All databases take writes(\\.| through [^.]*${node.name})`).test(text);
  const remaining = text.includes(englishClusterHealthTexts.multiLeaderWrites(node.name)) ? ['multi-leader'] : [];
  for (const name of isAllPromised ? strategies : remaining)
    expect((await ask('POST', `${node.url}/${name}`, {}))?.status, `${name}: ${text}`).toBe(201);
}

async function starter(): Promise<(name: string, options?: NodeOptions) => Promise<TestNode>> {
  const ports = new Map((await freePorts(3)).map((port, at) => [`n${at + 1}`, port]));
  const peers = Object.fromEntries([...ports].map(([name, port]) => [name, `http://127.0.0.1:${port}`]));
  return (name, options) => harness.startNode({ name, port: ports.get(name)!, peers, ...options });
}

/** Makes the databases. The leader comes first in the result. */
async function prepared(nodes: readonly TestNode[]): Promise<Three> {
  for (const name of strategies) await createDatabase(nodes, name, `strategy=${name}`);
  const { leader } = await agreedLeader(nodes);
  await says(leader, 'well');
  return [leader, ...nodes.filter((node) => node !== leader)] as unknown as Three;
}

async function loseDisk(node: TestNode): Promise<void> {
  await node.kill();
  await rm(node.dataDirectory, { recursive: true });
}

test('tercet status says what the console says, from the founding to a lost majority', async () => {
  const start = await starter();
  const first = await start('n1');
  await says(first, 'founding');
  const [leader, second, third] = await prepared([first, ...(await Promise.all([start('n2'), start('n3')]))]);
  await third.kill();
  await says(second, 'silent', 'All databases take writes.');
  await createDatabase([leader, second], 'strict', 'strategy=single-leader&ack=sync');
  await says(second, 'silent', 'confirm writes to strict');
  await leader.kill();
  await says(second, 'minority', englishClusterHealthTexts.multiLeaderWrites(second.name));
  const status = harness.run(['status', '--url', second.url]);
  expect([await status.exited, status.stdout()]).toEqual([1, expect.stringMatching(/^No majority in reach: /)]);
});

slow('lost disks, one and most, and the forced leader', async () => {
  const [leader, ...others] = await prepared(await harness.startCluster(3));
  await loseDisk(others[0]);
  await others[0].start();
  await expect.poll(async () => (await ask('GET', `${others[0].url}/_cluster`))?.json.kind).toBe('voter');
  await says(others[0], 'well');
  await Promise.all(others.map(loseDisk));
  await Promise.all(others.map((node) => node.start()));
  for (const node of [leader, others[0]]) await says(node, 'lostVotes', `promote ${leader.name} --force`);
  await Promise.all(others.map((node) => node.kill()));
  await untilStatus(200, 'POST', `${leader.url}/_cluster/promote`, { node: leader.name, force: true });
  await says(leader, 'leftBehind');
});

slow('a frozen node, a broken link, and both sides of a cut', async () => {
  const network = await startCuttableCluster(harness, 3);
  onTestFinished(network.close);
  const [leader, second, third] = await prepared(network.nodes);
  process.kill(third.pid, 'SIGSTOP');
  await says(second, 'late');
  await says(second, 'silent');
  process.kill(third.pid, 'SIGCONT');
  await says(second, 'well');
  network.isolate(leader);
  network.heal(second);
  for (const node of [leader, second, third]) await says(node, 'cut');
  network.isolate(leader);
  await says(leader, 'minority', `through ${leader.name}`);
  await says(second, 'silent', 'All databases take writes.');
});

slow('a silent disk, a failing disk, and another secret', async (context) => {
  const disk = await buildFailingDisk(await harness.temporaryDirectory());
  if (typeof disk === 'string') return context.skip(disk);
  const start = await starter();
  const [n1, n2, n3] = await Promise.all([start('n1'), start('n2'), start('n3', disk)]);
  await prepared([n1, n2, n3]);
  for (const [calls, cause] of [
    [['hang'], 'diskSilent'],
    [['fsync', 'fdatasync'], 'diskFailed'],
  ] as const) {
    await disk.fail(calls);
    await ask('POST', `${n1.url}/leaderless`, {});
    for (const node of [n1, n3]) await says(node, cause, 'through n1, n2');
    await disk.heal();
    await says(n3, 'well');
  }
  await n3.stop();
  const stranger = await start('n3', {
    dataDirectory: n3.dataDirectory,
    environment: { TERCET_SECRET: 'another secret than theirs' },
  });
  for (const node of [n1, stranger]) await says(node, 'refused', 'secret');
});

slow('a node that waits to be added, a witness that is left alone, and a removed node', async () => {
  const [leader, second, third] = await prepared(await harness.startCluster(3));
  const witness = await harness.startNode({ name: 'w', flags: ['--join', leader.url] });
  await says(witness, 'notAdded');
  await untilStatus(201, 'POST', `${leader.url}/_cluster/nodes`, {
    name: 'w',
    url: witness.url,
    kind: 'witness',
  });
  await says(witness, 'well');
  const dryRun = harness.run(['node', 'remove', third.name, '--dry-run', '--url', second.url]);
  expect([await dryRun.exited, dryRun.output()]).toEqual([0, expect.stringContaining('Voters afterwards: 3')]);
  await untilStatus(200, 'DELETE', `${leader.url}/_cluster/nodes/${third.name}`);
  await says(third, 'removed');
  await Promise.all([leader.kill(), second.kill()]);
  await says(witness, 'onlyWitnesses');
});

slow('a region that is silent, and one without a majority', async () => {
  const start = await starter();
  const inRegion = (name: string, region: string) => start(name, { flags: ['--region', region] });
  const [n1, n2, n3] = await Promise.all([inRegion('n1', 'seoul'), inRegion('n2', 'seoul'), inRegion('n3', 'oregon')]);
  await expect.poll(() => regionViewOf(n2)).toMatchObject({ nodes: [{ kind: 'voter' }, { kind: 'voter' }] });
  await prepared([n1, n2, n3]);
  await n3.kill();
  await says(n1, 'regionSilent', 'All databases take writes.');
  await n3.start();
  await n2.kill();
  await says(n3, 'regionMinority', 'seoul');
});

slow('an appointed leader that dies', async () => {
  const start = await starter();
  const nodes = await Promise.all(
    ['n1', 'n2', 'n3'].map((name) => start(name, { flags: ['--leader-choice', 'appointed'] })),
  );
  await expect
    .poll(async () => (await ask('POST', `${nodes[0]!.url}/_cluster/promote`, { node: 'n1' }))?.json.ok)
    .toBe(true);
  const [leader, second] = await prepared(nodes);
  await leader.kill();
  await says(second, 'notAppointed');
});

slow('nodes that ran alone', async () => {
  const start = await starter();
  const joinLate = async (name: string) => {
    const alone = await start(name, { peers: {}, flags: ['--cluster', 'shop'] });
    await createDatabase([alone], 'own', '');
    await alone.stop();
    return start(name, { dataDirectory: alone.dataDirectory, flags: ['--cluster', 'shop'] });
  };
  for (const node of await Promise.all(['n1', 'n2'].map(joinLate))) await says(node, 'split');
});
