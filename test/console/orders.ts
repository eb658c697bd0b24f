/** Data for the pages. */

import { createHash } from 'node:crypto';
import { expect, vi } from 'vitest';
import type { Site } from './site.ts';

/** JavaScript would round it. */
export const longNumber = '9007199254740993123';

/** Creates a database with sixty orders, and waits until the last node has them. */
export async function createOrders(site: Site, db: string, strategy = 'single-leader'): Promise<void> {
  await site.call('PUT', `/${db}?strategy=${strategy}`);
  const docs = Array.from({ length: 60 }, (_, at) => ({
    _id: `order-${100 + at}`,
    address: { city: ['서울', 'Lisbon', 'Nairobi'][at % 3] },
    rev: 'a field',
    total: at * 10,
  }));
  await site.call('POST', `/${db}/_bulk_docs`, { docs });
  await vi.waitFor(
    async () => expect(await site.call('GET', `/${db}`, undefined, 2)).toContain('"doc_count":60'),
    20_000,
  );
}

/** Gives a document three revisions. The sides clash in `title`, and the loser alone has changed `guests` and attached a file. */
export async function createConflict(site: Site, db: string, id: string): Promise<void> {
  const base = { title: 'Dinner on Friday', guests: 4, place: 'at home' };
  const _attachments = { 'menu.txt': { content_type: 'text/plain', data: btoa('soup') } };
  await addRevision(site, db, id, ['0'], base);
  await addRevision(site, db, id, ['b', '0'], {
    ...base,
    title: 'Dinner on Sunday',
    place: 'at the harbour',
  });
  await addRevision(site, db, id, ['a', '0'], { ...base, title: 'Lunch on Friday', guests: 6, _attachments });
}

/** Writes at the last node. @param path the first letter of each digest, the latest revision first */
export async function addRevision(
  site: Site,
  db: string,
  id: string,
  path: readonly string[],
  body: object,
): Promise<void> {
  const ids = path.map((letter) => letter + createHash('md5').update(letter).digest('hex').slice(1));
  const text = JSON.stringify({ _id: id, _revisions: { start: ids.length, ids }, ...body });
  await site.call(
    'POST',
    `/${db}/_bulk_docs`,
    `{"new_edits":false,"docs":[{"account":${longNumber},${text.slice(1)}]}`,
    2,
  );
}
