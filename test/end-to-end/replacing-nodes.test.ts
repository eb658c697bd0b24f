/** All nodes of a cluster are replaced, one step typed after the other, and everything that was written is there afterwards. */

import { afterAll, expect, test } from 'vitest';
import { sizeOfRun } from '../runner/cases.ts';
import { waitUntil } from '../support/waiting.ts';
import { openHarness, type TestNode } from './harness.ts';
import { ask, createDatabase, untilStatus } from './single-leader-cluster.ts';

const harness = openHarness();
afterAll(() => harness.close());

/**
 * Many more make the same test a trial. The calendar has more changes than a node may still lack when another one leaves, and
 * the ledger more than a new voter may.
 */
const documents = sizeOfRun(3_000, 30_000);
const databases = {
  calendar: { strategy: 'multi-leader', count: documents },
  ledger: { strategy: 'single-leader', count: documents / 2 },
  carts: { strategy: 'leaderless', count: documents / 2 },
};
const batch = 1_500;

async function tercet(...words: readonly string[]): Promise<string> {
  const command = harness.run(words);
  const code = await command.exited;
  if (code !== 0) throw new Error(`tercet ${words.join(' ')} ended with ${code}:\n${command.output()}`);
  return command.output();
}

async function fill(node: TestNode, database: string, count: number): Promise<void> {
  for (let first = 0; first < count; first += batch) {
    const docs = Array.from({ length: Math.min(batch, count - first) }, (_, at) => ({
      _id: `d${first + at}`,
      at,
    }));
    // On a busy machine an election may come between; what was written already is a conflict then.
    await waitUntil(`${database} takes documents from ${first} on`, async () => {
      const answer = await fetch(`${node.url}/${database}/_bulk_docs`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ docs }),
      });
      await answer.arrayBuffer();
      return answer.status === 201;
    });
  }
}

async function countOn(node: TestNode, database: string): Promise<unknown> {
  return (await untilStatus(200, 'GET', `${node.url}/${database}`)).json.doc_count;
}

test('every node is replaced without a pause, and nothing that was written is gone', async () => {
  const founders = await harness.startCluster(3);
  for (const [name, { strategy }] of Object.entries(databases))
    await createDatabase(founders, name, `strategy=${strategy}`);
  for (const [name, { count }] of Object.entries(databases)) await fill(founders[0]!, name, count);

  let seed = founders[0]!;
  for (const [at, old] of founders.entries()) {
    const name = `n${at + 4}`;
    const next = await harness.startNode({ name, flags: ['--join', seed.url] });
    await tercet(
      'node',
      'replace',
      old.name,
      `${name}=${next.url}`,
      '--url',
      next.url === seed.url ? old.url : seed.url,
    );
    // Whoever goes is gone for good at once.
    await old.kill();
    seed = next;
    for (const [database, { count }] of Object.entries(databases)) {
      const isThere = async () => (await countOn(next, database)) === count;
      await waitUntil(`${name} has ${database}`, isThere, 120_000);
    }
  }
  expect((await ask('GET', `${seed.url}/_cluster`))?.json.nodes).toHaveLength(3);
}, 600_000);
