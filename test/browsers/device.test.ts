/** A device in each engine, with its data on the disk, under the faults of a phone. */

import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { collect, Scene, upTo } from '../client/scene.ts';
import { patch } from '../device/world.ts';
import type { Tab } from '../engines/engine.ts';
import { type EngineName, engines, TestBrowser } from '../engines/engines.ts';
import { isLong, sizeOfRun } from '../runner/cases.ts';
import { BrowserWorld, focus, noise, pageOf, sentence, shown, signIn } from './browser-world.ts';

const world = new BrowserWorld();
/** A browser has six connections to a host. */
const tabCount = sizeOfRun(7, 20);
const field = "document.querySelector('textarea').value";
/** A tab asks for the syncing one when the person turns to it. */
const switchTo = (tab: Tab) => tab.evaluate("dispatchEvent(new Event('visibilitychange'))");

/** Gives a function that lets the tab go on. Only Chromium can be paused: elsewhere, a tab that sends nothing stands in. */
async function hang(tab: Tab): Promise<() => Promise<unknown>> {
  const page = pageOf(tab);
  if (!page) {
    await tab.evaluate(`notes.synced().then(() => {
      const [send, { postMessage }] = [fetch, BroadcastChannel.prototype];
      const woken = new Promise((resolve) => (window.wake = resolve));
      window.fetch = (...request) => woken.then(() => send(...request));
      BroadcastChannel.prototype.postMessage = function (message) {
        // The page may have closed the channel meanwhile.
        woken.then(() => postMessage.call(this, message)).catch(() => {});
      };
    })`);
    return () => tab.evaluate('wake()');
  }
  const session = await page.context().newCDPSession(page);
  await session.send('Debugger.enable');
  const paused = new Promise((resolve) => session.once('Debugger.paused', resolve));
  // A tab that hangs inside a transaction holds the storage of all tabs, which has a test of its own.
  await tab.evaluate(`notes.synced().then(() => setTimeout(function pause() {
    if (openTransactions > 0) setTimeout(pause);
    else debugger;
  }))`);
  await paused;
  return () => session.detach();
}

describe.each(engines)('%s', (engine) => {
  const browser = new TestBrowser(engine);
  const app = (query?: string) => world.app(browser, query);
  beforeAll(async () => void (await browser.engine()), 120_000);
  afterEach(() => browser.closeTabs());
  afterAll(() => browser.close());
  /** For a test that meets nothing special in the other engines, which repeat it only in a long run. */
  const runsIn = (...usual: EngineName[]) => isLong || usual.includes(engine);

  it('keeps every letter when the tab is reloaded or closed in the middle of a sentence', async () => {
    const { stored, syncedTab, tab } = await app();
    const page = await syncedTab();
    await page.type(sentence);
    await page.reload();
    await shown(page, 'draft.value?.text').toBe(sentence);
    await focus(page);
    // On a busy machine, a closing page of WebKit does not always hear these events.
    if (engine === 'webkit')
      await page.evaluate(`['pagehide', 'visibilitychange'].forEach((event) =>
        addEventListener(event, (heard) => heard.stopImmediatePropagation(), { capture: true }))`);
    await page.type(sentence);
    await page.close();
    await tab();
    await stored().toBe(sentence + sentence);
  });

  it('keeps the person, typed text and half of a first sync when the browser is killed', async () => {
    const { name, remote, stored, tab } = await app();
    await remote.bulk(noise(2_000));
    const page = await tab();
    await shown(page, 'notes.sync.state').toBe('signed-out');
    await new Scene([world.node]).order({ path: `/${name}/_sync`, faults: ['stall'] });
    await signIn(page);
    await shown(page, 'count()').toBeGreaterThan(500);
    await page.type(sentence);
    await shown(page, 'draft.isSaved').toBe(true);
    await browser.kill();
    world.requests.length = 0;
    const later = await tab();
    await shown(later, '[device.user, draft.value?.text]').toEqual(['ann', sentence]);
    // The browser may not have written the cookie yet.
    await signIn(later);
    await stored().toBe(sentence);
    await shown(later, 'count()').toBe(2_001);
    expect(world.requests.filter((request) => /_sync.*"ann"/.test(request) && !request.includes('position'))).toEqual(
      [],
    );
  });

  if (runsIn('chromium'))
    it('names both people when the session ended offline and another one changed the text', async () => {
      const { name, remote, syncedTab } = await app();
      await remote.put({ _id: 'a', text: '' });
      const page = await syncedTab();
      await world.setOffline(page, true);
      await page.type(sentence);
      await shown(page, 'notes.sync').toMatchObject({ state: 'offline', unsent: 1 });
      const ben = world.phone('ben', name).notes;
      await ben.synced();
      await ben.update('a', patch({ text: 'Nothing' }));
      const endSession = `fetch('${world.node}/_session', { method: 'DELETE', credentials: 'include' })`;
      await (pageOf(page)?.context().clearCookies() ?? page.evaluate(endSession));
      await world.setOffline(page, false);
      await shown(page, 'notes.sync').toMatchObject({ state: 'signed-out', unsent: 1 });
      await signIn(page);
      const sides = async () =>
        (await collect(ben.conflicts()))[0]?.sides.map(({ document, user }) => `${user}: ${document.text}`).sort();
      await expect.poll(sides).toEqual([`ann: ${sentence}`, 'ben: Nothing']);
      expect(await page.evaluate(field)).toBe(sentence);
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
    const wake = await hang(first);
    // Only in Chromium the test waits until the tab asks by itself, which takes seconds.
    if (engine !== 'chromium') await switchTo(second);
    await second.evaluate('notes.add({}).then(() => notes.sent())');
    await wake();
    await second.close();
    await remote.add({});
    await shown(first, 'count()').toBe(4);
    await (await tab()).evaluate('device.signOut()');
    await shown(first, 'count().then((count) => [count, notes.sync.state])').toEqual([0, 'signed-out']);
    const session = `fetch('${world.node}/_session', { credentials: 'include' }).then((answer) => answer.json())`;
    expect(await first.evaluate(session)).toMatchObject({ userCtx: { name: null } });
    expect((await pageOf(first)?.context().cookies()) ?? []).toEqual([]);
  });

  // Only Chromium can change its quota while it runs. device-storage.test.ts fills the others.
  if (engine === 'chromium')
    it('says that it is full, keeps typed text through a reload, and goes on when there is room', async () => {
      const { origin, remote, stored, tab } = await app();
      await remote.bulk(noise(2_000));
      const blank = pageOf(await browser.open('about:blank'))!;
      const session = await blank.context().newCDPSession(blank);
      await session.send('Storage.overrideQuotaForOrigin', { origin, quotaSize: 1_000_000 });
      const page = await tab();
      await signIn(page);
      await shown(page, 'notes.sync.state').toBe('full');
      expect(await page.evaluate('count()')).toBeGreaterThan(0);
      await session.send('Storage.overrideQuotaForOrigin', { origin, quotaSize: 1 });
      await shown(page, "notes.add({ text: 'x'.repeat(50000) }).catch(({ name }) => name)").toBe('StorageFullError');
      await page.type(sentence);
      await shown(page, 'draft.error?.name').toBe('StorageFullError');
      await page.reload();
      await shown(page, '[notes.sync.state, draft.value?.text]').toEqual(['full', sentence]);
      await session.send('Storage.overrideQuotaForOrigin', { origin });
      await stored().toBe(sentence);
      await shown(page, 'notes.sync').toMatchObject({ state: 'synced', isFilled: true });
    });

  if (runsIn('chromium'))
    it('syncs the documents of all tabs, when each has another selector', async () => {
      const { name, remote, tab } = await app('&own=unused');
      await remote.bulk([0, 1, 2].map((n) => ({ _id: `${n}`, n })));
      const syncedIds = (options: object) => `(async (view) => {
      await view.synced();
      return Array.fromAsync(view.all(), ({ _id }) => _id);
    })(device.database('${name}', ${JSON.stringify(options)}))`;
      const first = await tab();
      await signIn(first);
      expect(await first.evaluate(syncedIds({ selector: { n: 0 } }))).toEqual(['0']);
      expect(await (await tab()).evaluate(syncedIds({ selector: { n: 1 } }))).toEqual(['1']);
      expect(await (await tab()).evaluate(syncedIds({}))).toEqual(['0', '1', '2']);
      expect(await first.evaluate(syncedIds({ selector: { n: 0 } }))).toEqual(['0']);
    });

  it('fills itself again when the browser deletes its storage, and keeps what an open tab has not sent', async () => {
    const { name, origin, remote, syncedTab } = await app();
    await remote.bulk(noise(5));
    const page = await syncedTab();
    await world.setOffline(page, true);
    await page.evaluate('notes.add({})');
    // Chromium aborts an opening that comes while it is still deleting. This stands in for that short moment.
    await page.evaluate(`void (IDBDatabase.prototype.createObjectStore = new Proxy(IDBDatabase.prototype.createObjectStore, {
      apply(create, database, [name]) {
        const store = create.call(database, name);
        if (name === 'files' && !window.hasAborted) (window.hasAborted = true), store.transaction.abort();
      },
    }))`);
    const session = await pageOf(page)?.context().newCDPSession(pageOf(page)!);
    // Only Chromium can be told to clear an origin. Elsewhere the page deletes the database.
    await (session?.send('Storage.clearDataForOrigin', { origin, storageTypes: 'indexeddb' }) ??
      page.evaluate(`new Promise((done) => (indexedDB.deleteDatabase('${name}').onsuccess = () => done()))`));
    await page.evaluate('notes.add({})');
    expect(await page.evaluate('count()')).toBe(2);
    await world.setOffline(page, false);
    await page.evaluate('notes.synced()');
    expect([await page.evaluate('count()'), (await collect(remote.all())).length]).toEqual([7, 7]);
  });

  if (engine === 'chromium')
    it('ends the writes that were under way when the browser deleted its storage, and goes on', async () => {
      const { origin, syncedTab } = await app();
      const page = await syncedTab();
      const session = await pageOf(page)!.context().newCDPSession(pageOf(page)!);
      await page.evaluate(`void (window.writing = (async () => {
        const failures = [];
        while (!window.stops) await notes.add({}).catch((error) => failures.push(String(error)));
        return failures;
      })())`);
      await session.send('Storage.clearDataForOrigin', { origin, storageTypes: 'indexeddb' });
      expect(String(await page.evaluate('(window.stops = true) && writing'))).not.toContain('does not answer');
      expect(await page.evaluate('outcome(notes.add({}))')).toBe('stored');
    });

  if (runsIn('chromium'))
    it('follows more databases than a browser has connections', async () => {
      const page = await (await app()).syncedTab();
      const made = await Promise.all(upTo(8).map(() => world.database()));
      const each = (call: string) =>
        `Promise.all(${JSON.stringify(made.map(({ name }) => name))}.map((name) => device.database(name).${call}))`;
      await page.evaluate(each('synced()'));
      for (const { remote } of made) await remote.put({ _id: 'a', n: 1 });
      await shown(page, each("get('a')")).toMatchObject(made.map(() => ({ n: 1 })));
    });

  it('stores writes at once after the person has followed a link, and after Back and Forward', async () => {
    const { remote, syncedTab, tab, url } = await app();
    const page = await syncedTab();
    const add = (where: Tab) => where.evaluate('notes.add({}).then(() => notes.sent())');
    await page.goto(`${url}&second`);
    await add(page);
    for (const way of ['back', 'forward'] as const) {
      // The page is left in the middle of its writes. It counts those that resolve, and stops when it is shown again.
      await page.evaluate(`void (window.writing = (async () => {
        let added = 0;
        addEventListener('pageshow', () => (window.stops = true));
        for (; !window.stops; added++) await notes.update('${way}', (now) => ({ n: (now?.n ?? 0) + 1 }));
        return added;
      })())`);
      await shown(page, `notes.get('${way}')`).toBeDefined();
      await page.go(way);
      await shown(page, "window.notes && location.search.includes('second')").toBe(way === 'forward');
      await add(page);
    }
    await add(await tab());
    expect(await collect(remote.all())).toHaveLength(6);
    // The other engines load a page again that uses its storage when it is left.
    if (engine !== 'webkit') return;
    expect(await page.evaluate('writing')).toBe((await remote.get('back'))?.n);
    await page.go('back');
    const added = await page.evaluate('writing');
    await page.evaluate('notes.sent()');
    expect(await remote.get('forward')).toMatchObject({ n: added });
  });

  if (runsIn('chromium', 'webkit'))
    it('stores writes after the person has left a page that was still creating the storage', async () => {
      const { tab, url } = await app();
      const page = await tab();
      // Reads without end stand in for a slow disk.
      await page.evaluate(`new Promise((begun) => {
      const { createObjectStore } = IDBDatabase.prototype;
      IDBDatabase.prototype.createObjectStore = function (name) {
        const store = createObjectStore.call(this, name);
        const read = () => (store.count().onsuccess = read);
        begun(void read());
      };
      otherNotes();
    })`);
      await page.goto(`${url}&second`);
      expect(await page.evaluate('outcome(otherNotes().add({}))')).toBe('stored');
    });

  if (runsIn('chromium'))
    it(`works in ${tabCount} tabs as in one, without locks and without a digest of the browser, as over plain HTTP`, async () => {
      const { name, remote, stored, syncedTab, tab } = await app('&plain=yes');
      const tabs = [await syncedTab()];
      while (tabs.length < tabCount) tabs.push(await tab());
      const [first, last] = [tabs[0]!, tabs.at(-1)!];
      const add = () => last.evaluate('notes.add({}).then(() => notes.sent())');
      await last.type(sentence);
      await stored().toBe(sentence);
      await remote.attach(await remote.put({ _id: 'b' }), 'photo', new Blob(['pixels']));
      await shown(first, "notes.attachment('b', 'photo').then((file) => file?.text())").toBe('pixels');
      for (const each of tabs) await shown(each, `count().then((count) => [count, ${field}])`).toEqual([2, sentence]);
      // A draft whose saves are slow leaves them in the notes. One tab takes them up, or twenty would make the storage slower still.
      const note = JSON.stringify([{ id: 'c', seen: '{}', wanted: '{"n":1}', step: ['slow', 1] }]);
      const countWrites = `void (window.writes = 0, (IDBObjectStore.prototype.put = new Proxy(IDBObjectStore.prototype.put, {
      apply: (put, store, given) => ((writes += Number(given[0].text.includes('"slow"'))), put.apply(store, given)),
    })))`;
      for (const each of tabs) await each.evaluate(countWrites);
      await last.evaluate(`localStorage.setItem('${name}/saves ["ann","${name}"]slow', ${JSON.stringify(note)})`);
      await expect.poll(() => remote.get('c')).toMatchObject({ n: 1 });
      const writers = (await Promise.all(tabs.map((each) => each.evaluate('writes')))).filter(Boolean);
      expect(writers.length).toBeLessThan(tabCount / 2);
      // On a busy machine a tab may miss the holder's answer, and sync for a moment. So one edit has to be sent just once, not each.
      const pushes = async () => {
        world.requests.length = 0;
        await add();
        return world.requests.filter((request) => request.startsWith(`/${name}/_bulk_docs`)).length;
      };
      await expect.poll(pushes).toBe(1);
      await expect.poll(() => world.waiting).toBe(1);
      const wake = await hang(first);
      await switchTo(last);
      await add();
      await wake();
      await expect.poll(() => world.waiting).toBe(1);
      for (const each of tabs.slice(0, -1)) await each.close();
      await add();
    }, 120_000);

  if (runsIn('chromium'))
    it(`waits on one connection in ${tabCount} tabs that each follow another database`, async () => {
      const { remote, syncedTab, tab } = await app();
      const followers = [{ remote, page: await syncedTab() }];
      while (followers.length < tabCount) {
        const own = await world.database();
        followers.push({ remote: own.remote, page: await tab(`&own=${own.name}`) });
      }
      for (const { page, remote } of followers) {
        await remote.add({});
        await shown(page, 'count()').toBe(1);
      }
      await expect.poll(() => world.waiting).toBe(1);
      await followers[0]!.page.close();
      const { page, remote: last } = followers.at(-1)!;
      await last.add({});
      await shown(page, 'count()').toBe(2);
    }, 120_000);

  if (runsIn('chromium'))
    it(`waits on one connection in ${tabCount} tabs that each have a storage in memory`, async () => {
      const { remote, syncedTab } = await app('&memory=true');
      const tabs: Tab[] = [];
      while (tabs.length < tabCount) tabs.push(await syncedTab());
      await tabs.at(-1)!.evaluate('notes.add({})');
      for (const each of tabs) await shown(each, 'count()').toBe(1);
      await expect.poll(() => world.waiting).toBe(1);
      await tabs.shift()!.close();
      await remote.add({});
      for (const each of tabs) await shown(each, 'count()').toBe(2);
    }, 120_000);

  if (runsIn('chromium'))
    it('stores the batches that reach another tab, and makes no request', async () => {
      const { syncedTab, tab } = await app();
      // This tab holds the connection, and does not open the second tab's database.
      await syncedTab();
      await expect.poll(() => world.waiting).toBe(1);
      const { name, remote } = await world.database();
      const second = await tab(`&own=${name}`);
      await second.evaluate('notes.synced()');
      let n = 0;
      const pullsForAnEdit = async () => {
        world.requests.length = 0;
        await remote.update('b', patch({ n: ++n }));
        await shown(second, "notes.get('b').then((note) => note?.n)").toBe(n);
        return world.requests.filter((request) => request.startsWith(`/${name}/_sync`)).length;
      };
      await expect.poll(pullsForAnEdit).toBe(0);
      for (const _ of upTo(3)) expect(await pullsForAnEdit()).toBe(0);
      // A new tab has a connection until it hears of the older claim.
      await expect.poll(() => world.waiting).toBe(1);
    });

  if (runsIn('chromium'))
    it('gives up a write that waits for a storage which another page holds, and stores nothing of it', async () => {
      const { name, syncedTab } = await app();
      const page = await syncedTab();
      await page.evaluate(`new Promise((done) => (indexedDB.open('${name}').onsuccess = ({ target }) => {
    const pages = target.result.transaction('pages', 'readwrite').objectStore('pages');
    const hold = () => done(window.isFree || void (pages.get(0).onsuccess = hold));
    hold();
    // The device's patience passes a hundred times as fast.
    const usual = setInterval;
    window.setInterval = (tick, ms) => usual(tick, window.isFree ? ms : ms / 100);
  }))`);
      expect(await page.evaluate('notes.add({}).catch((error) => [error.name, error.writeOutcome])')).toEqual([
        'StorageLostError',
        'did_not_happen',
      ]);
      expect(await page.evaluate('notes.sync.state')).toBe('needs-reload');
      await page.evaluate('(window.isFree = true) && notes.add({}).then(() => notes.synced())');
      expect(await page.evaluate('count()')).toBe(1);
    });

  if (runsIn('chromium', 'webkit'))
    it('says "reload" when it has lost its storage, and has the typed text afterwards', async () => {
      const { stored, syncedTab } = await app();
      const page = await syncedTab();
      await page.type(sentence);
      await shown(page, 'draft.isSaved').toBe(true);
      // Only WebKit has a process to end for this. Elsewhere, a storage that throws as WebKit's does stands in.
      await ((await browser.engine()).killNetwork?.() ??
        page.evaluate(`IDBFactory.prototype.open = IDBDatabase.prototype.transaction = () => {
      throw new DOMException('Connection to Indexed Database server lost.', 'UnknownError');
    }`));
      expect(await page.evaluate('notes.add({}).catch(String)')).toMatch(/^StorageLostError: .*reload/i);
      expect(await page.evaluate('notes.sync')).toMatchObject({
        state: 'needs-reload',
        reason: expect.stringMatching(/reload/i),
      });
      await page.reload();
      await signIn(page);
      await stored().toBe(sentence);
      expect(await page.evaluate('count()')).toBe(1);
    });
});
