/** A device in Chromium, with its data on the disk, under the faults of a phone. */

import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { BrowserContext, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { FaultyLine, serve } from '../client/faulty-line.ts';
import { pageBundle } from '../client/page-bundle.ts';
import { collect, Scene, upTo } from '../client/scene.ts';
import { killChromium, launchProfile } from '../end-to-end/chromium.ts';
import { DeviceWorld, password, patch } from './world.ts';

const program = `
  import { openDevice } from './src/device/device.ts';
  const { name, node, plain } = Object.fromEntries(new URLSearchParams(location.search));
  if (plain) delete Navigator.prototype.locks, delete Crypto.prototype.subtle;
  window.device = openDevice(node, { name });
  window.notes = device.database(name);
  window.draft = notes.draft('a');
  window.count = async () => (await Array.fromAsync(notes.all())).length;
  const field = document.querySelector('textarea');
  field.oninput = () => draft.change({ text: field.value });
  draft.subscribe(() => (field.value = draft.value?.text ?? ''));`;
const sentence = 'Buy tea, 우유 and bread';
const directory = mkdtempSync(join(tmpdir(), 'tercet-device-'));
const world = new DeviceWorld(1);
const requests: string[] = [];
const errors: Error[] = [];
const servers: { close(): void }[] = [];
let browser: BrowserContext;
let node: string;
let html: string;

async function served(answer: typeof fetch): Promise<string> {
  const server = await serve(answer);
  servers.push(server);
  return server.url;
}

beforeAll(async () => {
  const line = new FaultyLine().to(world.cluster.nodes[0]!.fetch);
  node = await served((url, init) => {
    if (init?.method === 'POST') requests.push(`${new URL(String(url)).pathname} ${init.body}`);
    return line(url, init);
  });
  html = `<meta charset="utf-8"><textarea></textarea><script>${pageBundle(program, {})}</script>`;
  browser = await launchProfile(directory);
});
afterEach(async () => {
  for (const page of browser.pages().slice(1)) await page.close();
  expect(errors.splice(0)).toEqual([]);
});
afterAll(async () => {
  await browser?.close();
  for (const server of servers) server.close();
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
});

const shown = (page: Page, expression: string) => expect.poll(() => page.evaluate(expression));
const signIn = (page: Page) => page.evaluate(`device.signIn('ann', '${password}')`);
const noise = (count: number) => upTo(count).map(() => ({ text: randomBytes(500).toString('hex') }));

/** A database, and an origin of its own for the app. */
async function app(query = '') {
  const { name, remote } = await world.database({ strategy: 'multi-leader', resolver: 'keep' });
  const origin = await served(async () => new Response(html, { headers: { 'content-type': 'text/html' } }));
  async function tab(): Promise<Page> {
    const page = await browser.newPage();
    page.on('pageerror', (error) => errors.push(error));
    await page.goto(`${origin}/?name=${name}&node=${node}${query}`);
    await page.evaluate('draft.ready');
    await page.focus('textarea');
    return page;
  }
  async function syncedTab(): Promise<Page> {
    const page = await tab();
    await signIn(page);
    await page.evaluate('notes.synced()');
    return page;
  }
  const stored = () =>
    expect.poll(() => remote.get('a', { conflicts: true }).then((found) => found?._conflicts ?? found?.text));
  return { name, origin, remote, stored, syncedTab, tab };
}

it('keeps every letter when the tab is reloaded or closed in the middle of a sentence', async () => {
  const { stored, syncedTab, tab } = await app();
  const page = await syncedTab();
  await page.keyboard.type(sentence);
  await page.reload();
  await shown(page, 'draft.value?.text').toBe(sentence);
  await page.press('textarea', 'End');
  await page.keyboard.type(sentence);
  await page.close();
  await tab();
  await stored().toBe(sentence + sentence);
});

it('keeps the person, typed text and half of a first sync when the browser is killed', async () => {
  const { name, remote, stored, tab } = await app();
  await remote.bulk(noise(2_000));
  const page = await tab();
  await shown(page, 'notes.sync.state').toBe('signed-out');
  await new Scene([node]).order({ path: `/${name}/_sync`, faults: ['stall'] });
  await signIn(page);
  await shown(page, 'count()').toBeGreaterThan(500);
  await page.keyboard.type(sentence);
  await shown(page, 'draft.isSaved').toBe(true);
  await killChromium(browser);
  browser = await launchProfile(directory);
  requests.length = 0;
  const later = await tab();
  await shown(later, '[device.user, draft.value?.text]').toEqual(['ann', sentence]);
  // Chromium may not have written the cookie yet.
  await signIn(later);
  await stored().toBe(sentence);
  await shown(later, 'count()').toBe(2_001);
  expect(requests.filter((request) => /_sync.*"ann"/.test(request) && !request.includes('position'))).toEqual(
    [],
  );
});

it('names both people when the session ended offline and another one changed the text', async () => {
  const { name, remote, syncedTab } = await app();
  await remote.put({ _id: 'a', text: '' });
  const page = await syncedTab();
  await browser.setOffline(true);
  await page.keyboard.type(sentence);
  await shown(page, 'notes.sync').toMatchObject({ state: 'offline', unsent: 1 });
  const ben = world.phone('ben', name).notes;
  await ben.synced();
  await ben.update('a', patch({ text: 'Nothing' }));
  await browser.clearCookies();
  await browser.setOffline(false);
  await shown(page, 'notes.sync').toMatchObject({ state: 'signed-out', unsent: 1 });
  await signIn(page);
  const sides = async () =>
    (await collect(ben.conflicts()))[0]?.sides
      .map(({ document, user }) => `${user}: ${document.text}`)
      .sort();
  await expect.poll(sides).toEqual([`ann: ${sentence}`, 'ben: Nothing']);
  expect(await page.inputValue('textarea')).toBe(sentence);
});

it('shares one replica between tabs, goes on when the syncing one hangs or closes, and signs all out', async () => {
  const { remote, syncedTab, tab } = await app();
  const [first, second] = [await syncedTab(), await tab()];
  const countUp =
    "Promise.all(Array.from({ length: 10 }, () => notes.update('n', (now) => ({ n: (now?.n ?? 0) + 1 }))))";
  await Promise.all([first, second].map((page) => page.evaluate(`${countUp}.then(() => notes.synced())`)));
  expect(await remote.get('n')).toMatchObject({ n: 20 });
  await remote.add({});
  for (const page of [first, second]) await shown(page, 'count()').toBe(2);
  const session = await browser.newCDPSession(first);
  await session.send('Debugger.enable');
  const paused = new Promise((resolve) => session.once('Debugger.paused', resolve));
  await first.evaluate('notes.synced().then(() => setTimeout(() => { debugger; }))');
  await paused;
  await second.evaluate('notes.add({}).then(() => notes.sent())');
  await session.detach();
  await second.close();
  await remote.add({});
  await shown(first, 'count()').toBe(4);
  await (await tab()).evaluate('device.signOut()');
  await shown(first, 'count().then((count) => [count, notes.sync.state])').toEqual([0, 'signed-out']);
  expect(await browser.cookies()).toEqual([]);
});

it('works in tabs without locks and without a digest of the browser, as over plain HTTP', async () => {
  const { remote, stored, syncedTab, tab } = await app('&plain=yes');
  const [first, second] = [await syncedTab(), await tab()];
  await second.keyboard.type(sentence);
  await stored().toBe(sentence);
  await remote.attach(await remote.put({ _id: 'b' }), 'photo', new Blob(['pixels']));
  await shown(first, "notes.attachment('b', 'photo').then((file) => file?.text())").toBe('pixels');
  expect(await first.inputValue('textarea')).toBe(sentence);
});

it('says that it is full, keeps typed text through a reload, and goes on when there is room', async () => {
  const { origin, remote, stored, tab } = await app();
  await remote.bulk(noise(2_000));
  const session = await browser.newCDPSession(browser.pages()[0]!);
  await session.send('Storage.overrideQuotaForOrigin', { origin, quotaSize: 1_000_000 });
  const page = await tab();
  await signIn(page);
  await shown(page, 'notes.sync.state').toBe('full');
  expect(await page.evaluate('count()')).toBeGreaterThan(0);
  await session.send('Storage.overrideQuotaForOrigin', { origin, quotaSize: 1 });
  await shown(page, "notes.add({ text: 'x'.repeat(50000) }).catch(({ name }) => name)").toBe(
    'StorageFullError',
  );
  await page.keyboard.type(sentence);
  await shown(page, 'draft.error?.name').toBe('StorageFullError');
  await page.reload();
  await shown(page, '[notes.sync.state, draft.value?.text]').toEqual(['full', sentence]);
  await session.send('Storage.overrideQuotaForOrigin', { origin });
  await stored().toBe(sentence);
  await shown(page, 'notes.sync').toMatchObject({ state: 'synced', isFilled: true });
});

it('fills itself again when the browser deletes its storage, and keeps what an open tab has not sent', async () => {
  const { origin, remote, syncedTab } = await app();
  await remote.bulk(noise(5));
  const page = await syncedTab();
  await browser.setOffline(true);
  await page.evaluate('notes.add({})');
  await (await browser.newCDPSession(page)).send('Storage.clearDataForOrigin', {
    origin,
    storageTypes: 'indexeddb',
  });
  await page.evaluate('notes.add({})');
  expect(await page.evaluate('count()')).toBe(2);
  await browser.setOffline(false);
  await page.evaluate('notes.synced()');
  expect([await page.evaluate('count()'), (await collect(remote.all())).length]).toEqual([7, 7]);
});

it('follows more databases than a browser has connections', async () => {
  const page = await (await app()).syncedTab();
  const made = await Promise.all(upTo(8).map(() => world.database()));
  const each = (call: string) =>
    `Promise.all(${JSON.stringify(made.map(({ name }) => name))}.map((name) => device.database(name).${call}))`;
  await page.evaluate(each('synced()'));
  for (const { remote } of made) await remote.put({ _id: 'a', n: 1 });
  await shown(page, each("get('a')")).toMatchObject(made.map(() => ({ n: 1 })));
});
