/** The client loads a part of its code with the first live feed. Its feeds work however a bundler treats that part. */

import { createRequire } from 'node:module';
import { compileFunction } from 'node:vm';
import { expect, it, onTestFinished, vi } from 'vitest';
import { openNode } from '../../src/node.ts';
import type { connect } from '../../src/sdk/client/client.ts';
import { pageBundle } from './page-bundle.ts';

it.each([
  ['in one file', [], '/_news'],
  ['without the part that it loads on demand', ['*/database-change-watcher.ts'], 'feed=longpoll'],
])('feeds and live queries work in a CommonJS bundle %s', async (_, external, waiting) => {
  const options = { format: 'cjs', external, supported: { 'dynamic-import': false } };
  const code = pageBundle("export { connect } from './src/sdk/client/client.ts'", options);
  const module = { exports: {} as { connect: typeof connect } };
  compileFunction(code, ['module', 'require'])(module, createRequire(import.meta.url));
  const node = await openNode({ memory: true, listen: false, logLevel: 'error' });
  onTestFinished(() => node.close());
  const [fetch, onFault] = [vi.fn(node.fetch), vi.fn()];
  const tercet = module.exports.connect({ fetch }, { onFault });
  await tercet.createDatabase('notes');
  const notes = tercet.database('notes');
  const feed = notes.changes({ live: true })[Symbol.asyncIterator]();
  const results = notes.live({ selector: { n: 1 } })[Symbol.asyncIterator]();
  expect((await results.next()).value).toEqual([]);
  const next = Promise.all([feed.next(), results.next()]);
  await expect.poll(() => fetch.mock.calls.map(([url]) => url).join()).toContain(waiting);
  await notes.put({ _id: 'a', n: 1 });
  expect(await next).toMatchObject([{ value: { id: 'a' } }, { value: [{ _id: 'a' }] }]);
  expect(onFault).toHaveBeenCalledTimes(2 * external.length);
  await Promise.all([feed.return!(), results.return!()]);
});
