/** Tabs of two versions of an app share one replica. */

import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { admin } from '../client/scene.ts';
import { TestBrowser } from '../engines/engines.ts';
import { BrowserWorld, shown } from './browser-world.ts';

const world = new BrowserWorld();
const browser = new TestBrowser('chromium');
beforeAll(async () => void (await browser.engine()), 120_000);
afterEach(() => browser.closeTabs());
afterAll(() => browser.close());

it.each([
  ['with locks', ''],
  ['without locks', '&plain=yes'],
])('the new tab syncs, and only the old one is outdated, %s', async (_, query) => {
  const { name, remote, syncedTab, tab } = await world.app(browser, `&version=1${query}`);
  const operator = world.phone(undefined, name, { credentials: admin }).device;
  const retireBefore = (version: number) =>
    operator.request('/_node/_local/_config/app_version_min/shop', { method: 'PUT', body: `"${version}"` });
  await retireBefore(1);
  const old = await syncedTab();
  await retireBefore(2);
  await old.evaluate("notes.put({ _id: 'old' })");
  await shown(old, 'notes.sync').toMatchObject({ state: 'outdated', unsent: 1 });

  const newer = await tab('&version=2');
  await newer.evaluate('void notes.subscribe(() => (window.wasOutdated ||= notes.sync.state === "outdated"))');
  await shown(newer, 'notes.sync').toMatchObject({ state: 'synced', unsent: 0 });
  expect(await remote.get('old')).toBeDefined();
  await remote.put({ _id: 'news' });
  await shown(newer, 'count()').toBe(2);
  await shown(old, 'notes.sync').toMatchObject({ state: 'outdated', unsent: 0 });

  // The old tab makes no request of its own now.
  await retireBefore(1);
  await shown(old, 'notes.sync.state').toBe('synced');
  await retireBefore(2);
  await shown(old, 'notes.sync.state').toBe('outdated');
  expect(await newer.evaluate('window.wasOutdated')).toBeFalsy();
});
