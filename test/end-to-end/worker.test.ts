/** The program of docs/apps/workers.md as a process of its own, with `kill -9` in the middle of its work. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/sdk/client/client.ts';
import { openTestCluster } from '../../src/testing.ts';
import { waitUntil } from '../support/waiting.ts';
import { bundle, root } from './build.ts';
import { openHarness } from './harness.ts';

const harness = openHarness();
afterAll(() => harness.close());

test('a killed worker goes on at another node, skips nothing, and repeats at most one change', async () => {
  const cluster = await openTestCluster({ admins: { admin: 'secret' } });
  onTestFinished(() => cluster.close());
  const tercet = connect(cluster.urls, { credentials: { name: 'admin', password: 'secret' } });
  await tercet.createDatabase('_templates');
  await tercet.database('_templates').put({ _id: '_design/board' });
  const expected: string[] = [];
  const addBoard = async () => {
    const name = await tercet.newDatabase('board');
    const cards = Array.from({ length: 60 }, (_, at) => ({ _id: `card-${at}` }));
    await tercet.database(name).bulk(cards);
    expected.push(...cards.map(({ _id }) => `${name} ${_id} written`));
  };
  const [, program = ''] = /^```ts\n([\s\S]*?)^```/m.exec(readFileSync(join(root, 'docs/apps/workers.md'), 'utf8'))!;
  const startWorker = async (url: string) => {
    const main = join(await harness.temporaryDirectory(), 'worker.mjs');
    const contents = program.replace(/'tercet\/(\w+)'/g, "'./src/sdk/$1/$1.ts'").replace('http://127.0.0.1:5984', url);
    bundle({ stdin: { contents, resolveDir: root, loader: 'ts' }, outfile: main, format: 'esm' });
    return harness.run([], { main });
  };

  await Promise.all([addBoard(), addBoard()]);
  const first = await startWorker(cluster.urls[0]!);
  await waitUntil('the worker has begun', () => first.stdout().split('\n').length > 20);
  first.child.kill('SIGKILL');
  await first.exited;
  await addBoard();
  const second = await startWorker(cluster.urls[1]!);
  const printed = () => (first.stdout() + second.stdout()).trimEnd().split('\n');
  await waitUntil('the workers have printed all changes', () => new Set(printed()).size >= expected.length);
  second.child.kill('SIGKILL');
  expect(new Set(printed())).toEqual(new Set(expected));
  expect(printed().length - expected.length).toBeLessThanOrEqual(1);
});
