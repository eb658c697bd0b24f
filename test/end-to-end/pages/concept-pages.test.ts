/**
 * The pages about the strategies, conflicts and upgrades, and the reference. Other tests hold these:
 *
 *   docs/reference/sync-protocol.md        test/conformance/sync-protocol-page.test.ts
 *   docs/reference/couchdb-divergence.md   test/conformance/divergence.test.ts
 */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { replay } from '../../../simulation/laboratory/replay.ts';
import { freePorts } from '../../network/ports.ts';
import { builtMain, lastReleaseVersion, releasedMain, root } from '../build.ts';
import { type SetUp, stageOf, testPages, threeNodes } from './run-page.ts';

/** The page starts its node itself. */
const freePort: SetUp = async () => ({ values: { '127.0.0.1:5984': `127.0.0.1:${(await freePorts(1))[0]}` } });

/** Three nodes of the last release, where git has it. A small server stands in for `sudo` on the machine of n3. */
const earlierCluster: SetUp = async (harness) => {
  let main = releasedMain(lastReleaseVersion()) ?? builtMain();
  const flags = ['--admin', 'anna:secret', '--region', 'main'];
  const environment = { TERCET_SECRET: 'a secret of the nodes' };
  const nodes = await harness.startCluster(3, { main: () => main, flags, environment });
  const commands: Readonly<Record<string, () => unknown>> = {
    'sudo systemctl stop tercet': () => nodes[2]!.stop(),
    'sudo npm install --prefix /opt/tercet ~/tercet-setup/tercet.tgz': () => {
      main = builtMain();
    },
    'sudo systemctl start tercet': () => nodes[2]!.start(),
  };
  const machine = createServer(async (request, response) => {
    await Object.values(commands)[Number(request.url?.slice(1))]?.();
    response.end();
  }).listen(0, '127.0.0.1');
  onTestFinished(() => machine[Symbol.asyncDispose]());
  await once(machine, 'listening');
  const { port } = machine.address() as AddressInfo;
  const calls = Object.keys(commands).map((command, index) => [command, `curl http://127.0.0.1:${port}/${index}`]);
  const password = { '$(cat ~/tercet-setup/anna.password)': 'secret' };
  return { values: { ...stageOf(nodes).values, ...Object.fromEntries(calls), ...password } };
};

testPages({
  'docs/start/choosing.md': threeNodes,
  'docs/concepts/guarantees.md': threeNodes,
  'docs/concepts/single-leader.md': threeNodes,
  'docs/concepts/multi-leader.md': threeNodes,
  'docs/concepts/leaderless.md': threeNodes,
  'docs/concepts/conflicts.md': threeNodes,
  'docs/operating/upgrades.md': earlierCluster,
  'docs/reference/http-api.md': threeNodes,
  'docs/reference/options.md': freePort,
});

test('the links of docs/start/laboratory.md play, and its shared run kills n2', async () => {
  const links = readFileSync(join(root, 'docs/start/laboratory.md'), 'utf8').match(/#lab\?[^\s)]+/g) ?? [];
  const runs = await Promise.all(links.map((link) => replay(link)));
  expect(runs.at(-1)?.text).toMatch(/kill +{"node":"n2"}/);
}, 60_000);
