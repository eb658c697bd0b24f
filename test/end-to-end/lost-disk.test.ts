/**
 * A reader of the manual loses no acknowledged write with one disk. Three processes start from the `node.json` of
 * docs/operating/deploying.md, with a database of each strategy and of each template that the pages show. One node is cut off, is asked
 * to write to all of them, and loses its disk.
 */

import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { replicationStrategyNames } from '../../src/core/config/strategies.ts';
import { userDatabase } from '../../src/sdk/device/device.ts';
import { loadAppSpec } from '../../src/tools/push/config-file.ts';
import { waitUntil } from '../support/waiting.ts';
import { root } from './build.ts';
import { startCuttableCluster } from './cuttable-network.ts';
import { openHarness, type TestNode } from './harness.ts';
import { withLocalValues } from './recipes.ts';
import { ask } from './single-leader-cluster.ts';

/** A node that is cut off takes seconds to refuse a write. */
vi.setConfig({ testTimeout: 120_000 });

const read = (page: string) => readFileSync(join(root, page), 'utf8');
const nodeJson = /node\.json >\/dev\/null <<EOF\n(.*?)^EOF/ms.exec(read('docs/operating/deploying.md'))![1]!;
const [, name, json] = /_templates\/_design\/(\w+)[^']*'([^']*)'/.exec(read('docs/apps/shared-databases.md'))!;
const apps = await Promise.all(
  ['docs/apps', 'examples'].map((folder) => loadAppSpec(join(root, folder, 'tercet.config.ts'))),
);
const templates = [{ name: name!, document: JSON.parse(json!) as object }, ...apps.map((app) => app.templates[0]!)];
const sharedDatabase = (template: string) =>
  `${template}-${createHash('sha256').update('ben').digest('hex').slice(0, 32)}-main`;
const databases = [
  ...replicationStrategyNames,
  ...templates.map(({ name }) => sharedDatabase(name)),
  userDatabase('ben'),
];

const askAs = (user: string, method: string, { url }: TestNode, path: string, body?: object) =>
  ask(method, `${url}/${path}`, body, { authorization: `Basic ${btoa(`${user}:secret`)}` });

/** An attempt without an answer may have succeeded, and then the next one finds its result. */
const untilStored = (node: TestNode, path: string, body?: object, user = 'anna') =>
  waitUntil(`${node.name} has stored ${path}`, async () =>
    [201, 409, 412].includes((await askAs(user, 'PUT', node, path, body))?.status ?? 0),
  );

async function deploy(recipe: string) {
  const harness = openHarness();
  onTestFinished(() => harness.close());
  const folder = await harness.temporaryDirectory();
  const [secret, config] = [join(folder, 'secret'), join(folder, 'node.json')];
  await writeFile(secret, 's'.repeat(64));
  // The harness gives names, addresses and directories as flags, which win over the file.
  const configure = (text: string) =>
    writeFile(config, withLocalValues(text, { '"/etc/tercet/secret"': JSON.stringify(secret), $password: 'secret' }));
  await configure(recipe);
  const flags = ['--config', config, '--per-user', 'on', '--per-user-strategy', 'multi-leader'];
  const cluster = await startCuttableCluster(harness, 3, { flags });
  onTestFinished(() => cluster.close());
  const { nodes } = cluster;
  const [first] = nodes as [TestNode];

  for (const strategy of replicationStrategyNames) await untilStored(first, `${strategy}?strategy=${strategy}`);
  await untilStored(first, '_users/org.couchdb.user:ben', { name: 'ben', password: 'secret', roles: [], type: 'user' });
  await untilStored(first, '_templates');
  for (const { name, document } of templates) {
    await untilStored(first, `_templates/_design/${name}`, document);
    await untilStored(first, sharedDatabase(name), undefined, 'ben');
  }

  const acknowledged: string[] = [];
  let writes = 0;
  const newPaths = () => databases.map((database) => `${database}/write-${writes++}`);
  async function writeAt(node: TestNode): Promise<void> {
    const paths = newPaths();
    await Promise.all(paths.map((path) => untilStored(node, path, {})));
    acknowledged.push(...paths);
  }

  async function status(): Promise<string> {
    const command = harness.run(['status', '--url', first.url, '--user', 'anna:secret']);
    await command.exited;
    return command.output();
  }

  return {
    nodes,
    configure,
    writeAt,
    /** Waits for the line that the manual tells its reader to wait for, and gives the region's leader. */
    async untilOneRegion(): Promise<TestNode> {
      const line = /^Region main: (n\d) leads \(n\d, n\d, n\d\)$/m;
      const leader = await waitUntil('the region has all nodes', async () => line.exec(await status())?.[1]);
      return nodes.find(({ name }) => name === leader)!;
    },
    /** Ends when the node runs again with an empty directory, and all nodes are ready. */
    async loseDiskOf(victim: TestNode): Promise<void> {
      for (const node of nodes) await writeAt(node);
      cluster.isolate(victim);
      await Promise.all([
        ...nodes.filter((node) => node !== victim).map(writeAt),
        ...newPaths().map(async (path) => {
          if ((await askAs('anna', 'PUT', victim, path, {}))?.status === 201) acknowledged.push(path);
        }),
      ]);
      await victim.kill();
      cluster.dropConnections(victim);
      await rm(victim.dataDirectory, { recursive: true });
      cluster.heal(victim);
      await victim.start();
      await Promise.all(nodes.map(untilReady));
    },
    /** The acknowledged writes that some node does not give. */
    async missing(): Promise<readonly string[]> {
      const lacking = new Set<string>();
      for (const path of acknowledged)
        for (const node of nodes) if ((await askAs('anna', 'GET', node, path))?.status !== 200) lacking.add(path);
      return [...lacking].sort();
    },
  };
}

const untilReady = (node: TestNode) =>
  waitUntil(`${node.name} is ready`, async () => (await ask('GET', `${node.url}/readyz`))?.status === 200);

test("the manual's cluster keeps every acknowledged write when its leader is cut off and loses its disk", async () => {
  const cluster = await deploy(nodeJson);
  await cluster.loseDiskOf(await cluster.untilOneRegion());
  await expect.poll(cluster.missing).toEqual([]);
});

test('without a region, multi-leader databases lose writes, until a rolling restart has given the nodes one', async () => {
  const cluster = await deploy(withLocalValues(nodeJson, { '"region": "main",': '' }));
  await cluster.loseDiskOf(cluster.nodes[2]!);
  // The writes just before the cut may be lost too, so their number varies.
  await expect
    .poll(async () => new Set((await cluster.missing()).map((path) => path.split('/')[0])))
    .toEqual(new Set([sharedDatabase('board'), 'multi-leader', userDatabase('ben')]));
  const lost = await cluster.missing();

  await cluster.configure(nodeJson);
  for (const node of cluster.nodes) {
    expect(await node.stop()).toBe(0);
    for (const other of cluster.nodes) if (other !== node) await cluster.writeAt(other);
    await node.start();
    await untilReady(node);
  }
  await cluster.loseDiskOf(await cluster.untilOneRegion());
  await expect.poll(async () => (await cluster.missing()).filter((path) => !lost.includes(path))).toEqual([]);
});
