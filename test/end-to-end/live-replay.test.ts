import { afterAll, beforeAll, expect, test } from 'vitest';
import { skipUnlessLong } from '../runner/cases.ts';
import { type CuttableCluster, startCuttableCluster } from './cuttable-network.ts';
import { type EditingTrace, readTrace, type } from './editing-trace.ts';
import { type Harness, openHarness } from './harness.ts';
import { openEditor } from './live-editors.ts';
import { createDatabase, untilStatus } from './single-leader-cluster.ts';

let harness: Harness;
let cluster: CuttableCluster;
let trace: EditingTrace;

beforeAll(async () => {
  harness = openHarness();
  cluster = await startCuttableCluster(harness, 3);
  trace = readTrace();
}, 120_000);
afterAll(async () => {
  await harness.close();
  await cluster.close();
});

/** Longer than nodes take to see that a link is silent. */
const cutMs = 5_000;
const database = 'minutes';

test('a real session with each person at another leader ends in the same text everywhere, although one is cut off in the middle', async (context) => {
  skipUnlessLong(context);
  const { nodes } = cluster;
  await createDatabase(nodes, database, 'strategy=multi-leader');
  const editors = nodes.map(({ url }) => openEditor(url, database, 'page'));
  for (const { provider } of editors) await expect.poll(() => provider.synced).toBe(true);
  const { edits, endContent } = trace;
  const cutAt = Math.floor(edits.length / 3);
  let typed = 0;
  const onTyped = () => {
    typed += 1;
    if (typed !== cutAt) return;
    cluster.isolate(nodes[1]!);
    setTimeout(() => cluster.heal(nodes[1]!), cutMs);
  };
  await Promise.all(
    editors.map(({ doc }, person) =>
      type(
        doc,
        edits.filter(({ agent }) => agent === person),
        onTyped,
      ),
    ),
  );
  for (const { read } of editors) await expect.poll(() => read() === endContent, { timeout: 60_000 }).toBe(true);
  for (const { url } of nodes) {
    const stored = async () => {
      const { json } = await untilStatus(200, 'GET', `${url}/${database}/page?conflicts=true`);
      return json.text === endContent && json._conflicts === undefined;
    };
    await expect.poll(stored, { timeout: 60_000 }).toBe(true);
  }
  const { json } = await untilStatus(200, 'GET', `${nodes[0]!.url}/${database}/page`);
  // A revision for each keystroke would be 23,136.
  expect(Number(String(json._rev).split('-')[0])).toBeLessThan(100);
  for (const editor of editors) editor.close();
}, 120_000);
