/** The client as a server's bundler builds it. */

import { createRequire } from 'node:module';
import { compileFunction } from 'node:vm';
import { expect, it, onTestFinished, vi } from 'vitest';
import { openNode } from '../../src/node.ts';
import type { connect } from '../../src/sdk/client/client.ts';
import { pageBundle } from './page-bundle.ts';

it('feeds and live queries work in a CommonJS bundle', async () => {
  const code = pageBundle("export { connect } from './src/sdk/client/client.ts'", { format: 'cjs' });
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
  await expect.poll(() => fetch.mock.calls.map(([url]) => url).join()).toContain('/_news');
  await notes.put({ _id: 'a', n: 1 });
  expect(await next).toMatchObject([{ value: { id: 'a' } }, { value: [{ _id: 'a' }] }]);
  expect(onFault).not.toHaveBeenCalled();
  await Promise.all([feed.return!(), results.return!()]);
});
