/** A device in a Web Worker and in a service worker of each engine, alone and beside a page of the same app. */

import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { pageBundle } from '../client/page-bundle.ts';
import { collect } from '../client/scene.ts';
import { password } from '../device/world.ts';
import { scripted } from '../engines/engine.ts';
import { engines, TestBrowser } from '../engines/engines.ts';
import { isLong } from '../runner/cases.ts';
import { BrowserWorld, pageOf, shown, signIn } from './browser-world.ts';

const world = new BrowserWorld();

/** The worker runs the scripts that it gets. `start` opens the device, so a script can use it before it has read anything. */
const program = `
  import { openDevice } from './src/sdk/device/device.ts';
  const { name, node } = Object.fromEntries(new URLSearchParams(location.search));
  for (const kind of ['error', 'unhandledrejection'])
    addEventListener(kind, (event) => fetch('/error', { method: 'POST', body: String(event.message ?? event.reason) }));
  self.requests = [];
  const send = (url, init) => (requests.push(init.credentials), fetch(url, init));
  self.start = () => (self.notes = (self.device = openDevice(node, { name, fetch: send })).database(name));
  self.ids = async (rows) => (await Array.fromAsync(rows)).map((row) => row._id ?? row.id);
  onmessage = (event) => {
    const answering = (0, eval)(event.data).then((answer) => event.ports[0].postMessage(answer));
    event.waitUntil?.(answering);
  };`;

const launchers = {
  'Web Worker': (url: string) => `new Worker('${url}')`,
  'service worker': (url: string) =>
    `navigator.serviceWorker.register('${url}').then(() => navigator.serviceWorker.ready).then(({ active }) => active)`,
};

let workerScript: string;
beforeAll(() => {
  workerScript = pageBundle(program, { minify: true });
});

describe.each(engines)('%s', (engine) => {
  const browser = new TestBrowser(engine);
  beforeAll(async () => void (await browser.engine()), 120_000);
  afterEach(() => browser.closeTabs());
  afterAll(() => browser.close());

  /** The worker belongs to a tab that has no device. */
  async function appWith(kind: keyof typeof launchers) {
    const app = await world.app(browser, '', workerScript);
    const host = await browser.open(`${app.origin}/blank`);
    const launch = launchers[kind](`/worker.js${new URL(app.url).search}`);
    await host.evaluate(`(async () => void (window.worker = await ${launch}))()`);
    const { evaluate } = scripted(
      (script) =>
        host.evaluate(`new Promise((resolve) => {
          const { port1, port2 } = new MessageChannel();
          port1.onmessage = ({ data }) => resolve(data);
          worker.postMessage(${JSON.stringify(script)}, [port2]);
        })`) as Promise<string>,
    );
    return { ...app, host, worker: { ...host, evaluate } };
  }

  it.each(['Web Worker', 'service worker'] as const)('a %s shares edits and person with a page', async (kind) => {
    const { remote, stored, syncedTab, tab, worker } = await appWith(kind);
    await (await syncedTab()).close();
    const first = await worker.evaluate(`Promise.all([
      start().put({ _id: 'b' }),
      (self.draft = notes.draft('a'), draft.change({ text: 'tea' }), draft.close()),
      notes.mayWrite({}),
      device.request('/_session').then((response) => response.json()),
    ])`);
    expect(first).toMatchObject([{ id: 'b' }, null, { allowed: true }, { userCtx: { name: 'ann' } }]);
    await stored().toBe('tea');
    expect(await remote.get('b')).toBeDefined();
    expect(await worker.evaluate('[device.user, ...new Set(requests)]')).toEqual(['ann', 'include']);

    const page = await tab();
    await shown(page, 'draft.value?.text').toBe('tea');
    const count = "Promise.all([1, 2, 3].map(() => notes.update('c', (now) => ({ n: (now?.n ?? 0) + 1 }))))";
    await Promise.all([page.evaluate(count), worker.evaluate(count)]);
    await expect.poll(() => remote.get('c')).toMatchObject({ n: 6 });

    await page.evaluate('device.signOut()');
    await shown(worker, 'ids(notes.all()).then((all) => [device.user, all])').toEqual([null, []]);
    await worker.evaluate(`device.signIn('ben', '${password}')`);
    await shown(page, 'count().then((all) => [device.user, all])').toEqual(['ben', 3]);
  });

  it('a page takes the sync from a service worker, which may then end', async () => {
    const { host, stored, tab, worker } = await appWith('service worker');
    await worker.evaluate(`(start(), device.signIn('ann', '${password}').then(() => notes.synced()))`);
    const holders = async () => {
      const { held } = (await host.evaluate('navigator.locks.query()')) as { held: { clientId: string }[] };
      return held.map(({ clientId }) => clientId);
    };
    const ofWorker = await holders();
    expect(ofWorker).toHaveLength(1);
    const page = await tab();
    await expect.poll(holders).toSatisfy((now: string[]) => now.length === 1 && now[0] !== ofWorker[0]);
    // Only Chromium ends a service worker on order.
    const session = await pageOf(page)?.context().newCDPSession(pageOf(page)!);
    await session?.send('ServiceWorker.enable');
    await session?.send('ServiceWorker.stopAllWorkers');
    await page.type('tea');
    await stored().toBe('tea');
  });

  // skip: these meet nothing special in the other engines, which repeat them in a long run.
  if (!isLong && engine !== 'chromium') return;

  it('a page gives no early edit to the person whom a worker has signed out', async () => {
    const { name, syncedTab, tab, worker } = await appWith('Web Worker');
    await (await syncedTab()).close();
    await worker.evaluate(`(start(), device.signOut().then(() => device.signIn('ben', '${password}')))`);
    const page = await tab();
    await page.evaluate(`localStorage.setItem('${name}/user', 'ann')`);
    const early = `openDevice('${world.node}', { name: '${name}' }).database('${name}').put({ _id: 'early' })`;
    expect(await page.evaluate(`${early}.catch(({ status }) => status)`)).toBe(401);
    await worker.evaluate('device.signOut()');
    await shown(page, `localStorage.getItem('${name}/user')`).toBe(null);
  });

  it('a sign-out clears a database that only the other side has opened', async () => {
    const { name, remote, tab, worker } = await appWith('Web Worker');
    await remote.put({ _id: 'a', text: 'secret' });
    const isStored = () =>
      worker.evaluate(`new Promise((resolve) => (indexedDB.open('${name}').onsuccess = ({ target: { result } }) =>
        (result.transaction('pages').objectStore('pages').getAll().onsuccess = ({ target }) =>
          resolve(JSON.stringify(target.result).includes('secret')))))`);
    const page = await tab();
    await signIn(page);
    await page.evaluate('notes.synced().then(() => notes.close())');
    expect(await isStored()).toBe(true);
    await worker.evaluate('start().close().then(() => device.signOut())');
    expect(await isStored()).toBe(false);

    await page.evaluate('localStorage.clear()');
    await worker.evaluate(`device.signIn('ann', '${password}').then(() => device.database('${name}').synced())`);
    await worker.evaluate('device.close()');
    expect(await isStored()).toBe(true);
    await shown(page, 'device.user').toBe('ann');
    await page.evaluate('device.signOut()');
    expect(await isStored()).toBe(false);
  });

  it("a page's unfinished sign-out leaves the login that a worker has made since", async () => {
    const { name, syncedTab, tab, worker } = await appWith('Web Worker');
    const page = await syncedTab();
    await page.evaluate(`device.signOut().then(() => localStorage.setItem('${name}/leaving', 'yes'))`);
    await page.close();
    await worker.evaluate(`(start(), device.signIn('ben', '${password}'))`);
    const next = await tab();
    await shown(next, '[device.user, notes.sync.state]').toEqual(['ben', 'synced']);
    const session = () => next.evaluate("device.request('/_session').then((response) => response.json())");
    expect(await session()).toMatchObject({ userCtx: { name: 'ben' } });
    await next.evaluate('device.close().then(() => device.signOut())');
    expect(await session()).toMatchObject({ userCtx: { name: null } });
  });

  it('a worker stores and sends nothing until it has read who is signed in', async () => {
    const { remote, syncedTab, worker } = await appWith('Web Worker');
    await (await syncedTab()).close();
    await worker.evaluate(`void (IDBKeyRange.bound = new Proxy(IDBKeyRange.bound, {
      apply(bound, _, range) {
        if (range[0][0] === 'owner' && !self.isReadable) throw new Error('unreadable');
        return bound(...range);
      },
    }))`);
    for (const call of ["start().put({ _id: 'a' })", "device.request('/_session')", 'device.shared().next()'])
      await expect(worker.evaluate(call)).rejects.toThrow(/threw Error: unreadable/);
    expect(await worker.evaluate('requests')).toEqual([]);
    await worker.evaluate("(self.isReadable = true, notes.put({ _id: 'b' }).then(() => notes.sent()))");
    expect(await collect(remote.all())).toMatchObject([{ _id: 'b' }]);
  });

  it('a worker says that the text of a draft is lost when its storage is full', async () => {
    const { worker } = await appWith('Web Worker');
    await worker.evaluate("(self.draft = start().draft('a')).ready");
    const closing = worker.evaluate(`(
      IDBObjectStore.prototype.put = () => { throw new DOMException('full', 'QuotaExceededError'); },
      draft.change({ text: 'tea' }),
      device.close()
    )`);
    await expect(closing).rejects.toThrow('no room left');
  });

  // Only Chromium can change its quota while it runs.
  if (engine === 'chromium')
    it('a vote counts once that a full page has sent, when a worker learns of the rules', async () => {
      const { host, name, origin, remote, syncedTab, worker } = await appWith('Web Worker');
      const votes = async () => ((await remote.get('b')) as { votes?: number }).votes;
      await remote.put({ _id: 'b', votes: 0 } as never);
      const session = await pageOf(host)!.context().newCDPSession(pageOf(host)!);
      await session.send('Storage.overrideQuotaForOrigin', { origin, quotaSize: 1_000_000 });
      const page = await syncedTab();
      await page.evaluate('device.close()');
      // A device that is closed before its sync stores the edit as an offline one, and does not try to send it.
      await worker.evaluate("(start(), device.close().then(() => notes.update('b', () => ({ votes: 1 }))))");
      await session.send('Storage.overrideQuotaForOrigin', { origin, quotaSize: 1 });
      // Chromium looks at the quota again only for a write that exceeds the former one.
      expect(await page.evaluate('outcome(notes.add({ text: noise(2_000_000) }))')).toBe('StorageFullError');
      await page.reload();
      await expect.poll(votes).toBe(1);
      await page.close();
      await session.send('Storage.overrideQuotaForOrigin', { origin });
      await world.scene.tercet.switchDatabase(name, {
        strategy: 'multi-leader',
        resolver: 'merge',
        fields: { votes: 'counter' },
      });
      await worker.evaluate('start().synced()');
      expect(await votes()).toBe(1);
    });

  it('a worker that starts again has its checkpoints, and forgets the right replica', async () => {
    const { remote, worker } = await appWith('Web Worker');
    const news = "ids(notes.changes({ checkpoint: 'badge' }))";
    // The node makes this one. The feed repeats a device's own edit when the node echoes it, which may be after `synced`.
    await remote.put({ _id: 'a' });
    await worker.evaluate(`(start(), device.signIn('ann', '${password}').then(() => notes.synced()))`);
    expect(await worker.evaluate(news)).toEqual(['a']);
    await worker.evaluate("device.close().then(() => notes.put({ _id: 'b' }))");
    expect(await worker.evaluate(`(start(), ${news})`)).toEqual(['b']);
    await worker.evaluate("device.close().then(() => notes.put({ _id: 'unsent' }))");
    await worker.evaluate('start().forget()');
    expect(await worker.evaluate("start().get('unsent')")).toBeUndefined();
  });
});
