/** An open text loses the words of a purged document, so that the next key does not store them again. */

import { afterAll, beforeAll, expect, it } from 'vitest';
import { openNode } from '../../src/node.ts';
import { SharedText } from '../../src/sdk/device/text/text.ts';
import { LoneNode } from './lone-node.ts';
import type { Note } from './world.ts';

const lone = new LoneNode();
const soon = { interval: 2, timeout: 5_000 };

beforeAll(async () => {
  lone.node = await openNode({ memory: true, listen: false, logLevel: 'error' });
});
afterAll(() => lone.node.close());

it.each([
  { name: 'selected', selector: { title: 'open' }, before: undefined },
  { name: 'deleted', selector: undefined, before: { _deleted: true } },
  { name: 'selected-and-deleted', selector: { title: 'open' }, before: { _deleted: true } },
  { name: 'unselected', selector: { title: 'open' }, before: { title: 'archived' } },
])('empties the text of a document that was $name before its purge', async ({ before, name, selector }) => {
  await lone.client.createDatabase(name, { strategy: 'multi-leader', resolver: 'text' });
  const remote = lone.client.database<Note>(name);
  let { rev } = await remote.put({ _id: 'a', title: 'open', text: 'secret' });
  const { notes } = lone.phone(name, selector ? { selector } : {});
  await notes.synced();
  const draft = notes.draft('a');
  await draft.ready;
  const text = new SharedText(draft, { author: () => 'Ann' });
  if (before) {
    ({ rev } = await remote.put({ ...(await remote.get('a'))!, ...before }));
    await expect.poll(() => draft.value, soon).toBeUndefined();
    await notes.put({ _id: 'b', title: 'open' });
    await notes.synced();
  }
  expect(String(text.shared)).toBe('secret');
  await lone.post(`/${name}/_purge`, { a: [rev] });
  await expect.poll(() => String(text.shared), soon).toBe('');
  text.shared.insert(0, 'new');
  await draft.close();
  await notes.sent();
  const stored = (await lone.client.database<{ text: string; yjs: string }>(name).get('a'))!;
  expect(stored.text).toBe('new');
  expect(atob(stored.yjs)).not.toContain('secret');
});
