/** What an indexed `_find` gives when documents change after the index has been read. */

import { expect, onTestFinished, test, vi } from 'vitest';
import { IndexManager } from '../../src/indexes/index-manager.ts';
import { startTestApp } from './http-app.ts';

test('a query gives no document twice, no deleted one, and none that has stopped matching', async () => {
  const app = await startTestApp({ hasIndexes: true });
  onTestFinished(() => app.close());
  await app.request('PUT', '/db');
  await app.request('POST', '/db/_index', { index: { fields: ['n'] } });
  const docs = ['moved', 'deleted', 'changed', 'kept'].map((_id, n) => ({ _id, n }));
  const saved = await app.request('POST', '/db/_bulk_docs', { docs });
  const changes = [{ n: 9 }, { _deleted: true }, { n: -1 }];
  const edits = changes.map((change, at) => ({ ...docs[at], _rev: saved.json[at].rev, ...change }));
  const find = async () =>
    (await app.request('POST', '/db/_find', { selector: { n: { $gte: 0 } }, limit: 4 })).json.docs;
  const spy = vi.spyOn(IndexManager.prototype, 'open').mockImplementation(async function (
    this: IndexManager,
    ...given
  ) {
    spy.mockRestore();
    const index = await this.open(...given);
    return {
      ...index,
      async *rows(query) {
        yield* index.rows(query);
        await app.request('POST', '/db/_bulk_docs', { docs: edits.splice(0) });
        // Another query updates the index.
        await find();
      },
    };
  });
  expect(await find()).toMatchObject([{ _id: 'moved', n: 9 }, { _id: 'kept' }]);
});
