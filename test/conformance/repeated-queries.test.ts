/** A query outlasts the replacement of its replica. */

import { expect, onTestFinished, test, vi } from 'vitest';
import { openNode } from '../../src/node.ts';
import { ReplicaChangesFeed } from '../../src/storage/database/feed/replica-feed.ts';

test.each([
  ['_find', { selector: { year: 1851 } }, { docs: [{ year: 1851 }] }],
  ['_design/d/_view/v', { key: [1851] }, { rows: [{ value: 1 }] }],
])(
  '%s is answered although its replica is replaced while it waits for the index',
  async (path, query, answer) => {
    const node = await openNode({ memory: true, listen: false, logLevel: 'silent' });
    onTestFinished(() => node.close());
    const { databases } = node;
    const headers = { 'Content-Type': 'application/json' };
    const post = (to: string, body: object) => node.fetch(to, { method: 'POST', headers, body: JSON.stringify(body) });
    await node.fetch('/books?strategy=multi-leader', { method: 'PUT' });
    await post('/books', { year: 1851 });
    await post('/books/_index', { index: { fields: ['year'] }, ddoc: 'd', name: 'v' });
    const replica = databases.get('books');
    const place = replica.indexedNow();
    vi.spyOn(ReplicaChangesFeed.prototype, 'indexedNow').mockImplementationOnce(() => {
      // An exchange that is not committed opens the same data as a new replica.
      void databases.exchange({ placed: [], dropped: ['books'] }, async () => false);
      return place;
    });
    expect(await (await post(`/books/${path}`, query)).json()).toMatchObject(answer);
    expect(databases.get('books') === replica).toBe(false);
  },
  60_000,
);
