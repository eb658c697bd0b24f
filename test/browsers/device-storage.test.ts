/** In each engine, a write that resolved is stored, and one that failed has left the old version: with little room, and in private. */

import { randomBytes } from 'node:crypto';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { Tab } from '../engines/engine.ts';
import { engines, TestBrowser } from '../engines/engines.ts';
import { BrowserWorld, shown } from './browser-world.ts';

const world = new BrowserWorld();

describe.each(engines)('%s with a quota of 2.2 MB', (engine) => {
  const browser = new TestBrowser(engine, { quotaBytes: 2_200_000 });
  let page: Tab;
  beforeAll(async () => void (await browser.engine()), 120_000);
  // In Firefox, all ports of a host share one quota.
  afterEach(async () => {
    for (const tab of browser.tabs) await tab.evaluate('device.close()');
    await page.evaluate(`new Promise((done) => {
      indexedDB.deleteDatabase(new URLSearchParams(location.search).get('name')).onsuccess = () => done();
    })`);
    await browser.closeTabs();
  });
  afterAll(() => browser.close());

  it('keeps the old version of a document whose edit finds no room', async () => {
    page = await (await world.app(browser)).tab();
    await page.evaluate("notes.put({ _id: 'b', n: 1, text: noise(900_000) })");
    const edit = "outcome(notes.update('b', () => ({ n: 2, text: noise(3_000_000) })))";
    expect(await page.evaluate(edit)).toBe('StorageFullError');
    expect(await page.evaluate('notes.sync.state')).toBe('full');
    await page.reload();
    expect(await page.evaluate("notes.get('b').then((found) => found?.n)")).toBe(1);
  });

  it('sends the content of an attachment that it has taken, and refuses one that finds no room', async () => {
    const { remote, syncedTab } = await world.app(browser);
    page = await syncedTab();
    const attach = (content: string) =>
      page.evaluate(`outcome(notes.put({ _id: 'b', _attachments: { file: { data: new Blob([${content}]) } } }))`);
    // WebKit counts a Blob only after it has stored it.
    if (engine !== 'webkit') expect(await attach('noise(3_000_000)')).toBe('StorageFullError');
    expect(await attach('noise(300_000)')).toBe('stored');
    await page.evaluate('notes.sent()');
    expect((await remote.attachment('b', 'file'))?.size).toBe(300_000);
  });

  it('sends an edit although it has no room left to record that', async () => {
    const { name, remote, syncedTab } = await world.app(browser);
    page = await syncedTab();
    await world.setOffline(page, true);
    await shown(page, 'notes.sync.state').toBe('offline');
    await page.evaluate("device.close().then(() => notes.put({ _id: 'b', text: noise(500_000) }))");
    await page.evaluate(`new Promise((filled) => (indexedDB.open('${name}').onsuccess = async ({ target: { result } }) => {
      const add = (length) => new Promise((resolve) => {
        const transaction = result.transaction('files', 'readwrite');
        transaction.objectStore('files').put(noise(length), crypto.randomUUID());
        transaction.oncomplete = transaction.onabort = ({ type }) => resolve(type === 'complete');
      });
      // After a refusal, Firefox throws at the next attempt.
      for (const length of [200_000, 200_000, 20_000, 20_000, 1_000, 1_000]) while (await add(length).catch(() => false));
      filled(result.close());
    }))`);
    await world.setOffline(page, false);
    await page.reload();
    await expect.poll(() => remote.get('b')).toBeDefined();
    expect(await page.evaluate('Object.keys(localStorage)')).toContain(`${name}/offered ["ann","${name}"]`);
  });

  it('says that it is full when a document of the node finds no room', async () => {
    const { remote, syncedTab } = await world.app(browser);
    page = await syncedTab();
    await remote.add({ text: randomBytes(2_250_000).toString('base64') });
    await shown(page, 'notes.sync.state').toBe('full');
  });

  it('stores each of many writes, and says that it is full only after fetched attachments have made way', async () => {
    const { remote, syncedTab, tab } = await world.app(browser);
    await remote.attach(await remote.put({ _id: 'b' }), 'photo', new Blob([randomBytes(500_000)]));
    page = await syncedTab();
    const size = "notes.attachment('b', 'photo').then((file) => file.size, () => 'gone')";
    await page.evaluate(size);
    await world.setOffline(page, true);
    expect(await page.evaluate(size)).toBe(500_000);
    const each = (call: string) => `Array.fromAsync({ length: 15 }, (_, n) => ${call})`;
    const outcomes = (await page.evaluate(
      each("outcome(notes.put({ _id: 'n' + n, text: noise(200_000) }))"),
    )) as string[];
    expect(new Set(outcomes)).toEqual(new Set(['stored', 'StorageFullError']));
    expect(await page.evaluate(size)).toBe('gone');
    await world.setOffline(page, false);
    expect(await (await tab()).evaluate(each("notes.get('n' + n).then(Boolean)"))).toEqual(
      outcomes.map((outcome) => outcome === 'stored'),
    );
  });
});

describe.each(engines)('a private window of %s', (engine) => {
  const browser = new TestBrowser(engine, { isPrivate: true });
  beforeAll(async () => void (await browser.engine()), 120_000);
  afterAll(() => browser.close());

  it('keeps fetched attachments through a reload, and keeps and sends its own', async () => {
    const { remote, syncedTab } = await world.app(browser);
    await remote.attach(await remote.put({ _id: 'b' }), 'file', new Blob(['theirs'], { type: 'text/csv' }));
    const page = await syncedTab();
    const read = (id: string) =>
      page.evaluate(`notes.attachment('${id}', 'file').then(async (file) => [file.type, await file.text()])`);
    await read('b');
    await page.reload();
    await world.setOffline(page, true);
    await page.evaluate(
      "notes.put({ _id: 'c', _attachments: { file: { content_type: 'text/html', data: btoa('mine') } } })",
    );
    expect([await read('b'), await read('c')]).toEqual([
      ['text/csv', 'theirs'],
      ['text/html', 'mine'],
    ]);
    await world.setOffline(page, false);
    await page.evaluate('notes.sent()');
    expect(await (await remote.attachment('c', 'file'))?.text()).toBe('mine');
  });
});
