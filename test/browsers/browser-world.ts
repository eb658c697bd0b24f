/** A node, and a small app on the device for real browsers. An error that a page does not catch fails the test. */

import { randomBytes } from 'node:crypto';
import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, onTestFailed } from 'vitest';
import { FaultyLine, serve } from '../client/faulty-line.ts';
import { pageBundle } from '../client/page-bundle.ts';
import { upTo } from '../client/scene.ts';
import { relayNews } from '../device/news-relay.ts';
import { DeviceWorld, password } from '../device/world.ts';
import type { ChromiumTab } from '../engines/chromium.ts';
import type { Tab } from '../engines/engine.ts';
import type { TestBrowser } from '../engines/engines.ts';

const program = `
  import { memoryStorage, openDevice } from './src/sdk/device/device.ts';
  const { memory, name, node, own, plain, version } = Object.fromEntries(new URLSearchParams(location.search));
  for (const kind of ['error', 'unhandledrejection'])
    addEventListener(kind, (event) => fetch('/error', { method: 'POST', body: String(event.message ?? event.reason) }));
  if (plain) delete Navigator.prototype.locks, delete Crypto.prototype.subtle;
  window.openTransactions = 0;
  const { transaction } = IDBDatabase.prototype;
  IDBDatabase.prototype.transaction = function (...given) {
    const begun = transaction.apply(this, given);
    openTransactions += 1;
    for (const end of ['abort', 'complete']) begun.addEventListener(end, () => (openTransactions -= 1));
    return begun;
  };
  window.device = openDevice(node, { name, storage: memory && memoryStorage(), app: version && { name: 'shop', version: Number(version) } });
  window.openDevice = openDevice;
  window.otherNotes = () => openDevice(node, { name: 'other' }).database(name);
  window.notes = device.database(own ?? name);
  window.draft = notes.draft('a');
  window.count = async () => (await Array.fromAsync(notes.all())).length;
  window.outcome = (write) => write.then(() => 'stored', (error) => error?.name ?? String(error));
  // Browsers compress what they store.
  window.noise = (length) =>
    Array.from({ length: length / 1000 }, () => btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(750))))).join('');
  const field = document.querySelector('textarea');
  field.oninput = () => draft.change({ text: field.value });
  draft.subscribe(() => (field.value = draft.value?.text ?? ''));`;

export const sentence = 'Buy tea, 우유 and bread';
export const shown = (tab: Tab, expression: string) => expect.poll(() => tab.evaluate(expression));
export const signIn = (tab: Tab) => tab.evaluate(`device.signIn('ann', '${password}')`);
export const noise = (count: number) => upTo(count).map(() => ({ text: randomBytes(500).toString('hex') }));
export const focus = (tab: Tab) => tab.evaluate("draft.ready.then(() => document.querySelector('textarea').focus())");
/** Playwright's view of a tab, which only Chromium has. */
export const pageOf = (tab: Tab): Page | undefined => (tab as Partial<ChromiumTab>).page;

export class BrowserWorld extends DeviceWorld {
  /** The path and body of each POST to the node. */
  readonly requests: string[] = [];
  /** The number of connections that wait for news. */
  waiting = 0;
  node!: string;
  readonly #errors: string[] = [];
  readonly #servers: { close(): void }[] = [];
  #html!: string;
  #isCut = false;

  constructor() {
    super(1);
    beforeAll(async () => {
      const line = new FaultyLine().to(this.cluster.nodes[0]!.fetch);
      this.node = await this.#serve(async (url, init) => {
        const checkLine = () => {
          if (this.#isCut) throw new TypeError('no network');
        };
        if (init?.method !== 'DELETE' && init?.method !== 'OPTIONS') checkLine();
        if (init?.method === 'POST') this.requests.push(`${new URL(String(url)).pathname} ${init.body}`);
        // A tab that gives up its claim may be gone before its request is read.
        if (init?.method === 'POST' && String(url).includes('/_news') && !init.signal!.aborted) {
          this.waiting += 1;
          init.signal!.addEventListener('abort', () => (this.waiting -= 1));
        }
        return relayNews(url, await line(url, init), checkLine);
      });
      const script = pageBundle(program, { minify: true });
      this.#html = `<meta charset="utf-8"><textarea></textarea><script>${script}</script>`;
    });
    afterEach(() => {
      this.#isCut = false;
      expect(this.#errors.splice(0)).toEqual([]);
    });
    afterAll(() => {
      for (const server of this.#servers) server.close();
    });
  }

  /** A database, and an origin of its own for the app. */
  async app(browser: TestBrowser, query = '', workerScript = '') {
    const { name, remote } = await this.database({ strategy: 'multi-leader', resolver: 'keep' });
    const origin = await this.#serve(async (url, init) => {
      const { pathname } = new URL(String(url));
      if (pathname === '/error') this.#errors.push(String(init?.body));
      if (pathname === '/worker.js')
        return new Response(workerScript, { headers: { 'content-type': 'text/javascript' } });
      return new Response(pathname === '/' ? this.#html : '', { headers: { 'content-type': 'text/html' } });
    });
    const url = `${origin}/?name=${name}&node=${this.node}${query}`;
    async function tab(more = ''): Promise<Tab> {
      const opened = await browser.open(url + more);
      await focus(opened);
      return opened;
    }
    async function syncedTab(): Promise<Tab> {
      const opened = await tab();
      await signIn(opened);
      await opened.evaluate('notes.synced()');
      return opened;
    }
    const stored = () =>
      expect.poll(() => remote.get('a', { conflicts: true }).then((found) => found?._conflicts ?? found?.text));
    return { name, origin, remote, stored, syncedTab, tab, url };
  }

  /** Only Chromium can be taken off the network. For the others, the line to the node breaks, and the page gets the event. */
  async setOffline(tab: Tab, isOffline: boolean): Promise<void> {
    const page = pageOf(tab);
    if (page) {
      // The tests share a browser, and one that fails offline must not take the others along.
      if (isOffline) onTestFailed(() => page.context().setOffline(false));
      return page.context().setOffline(isOffline);
    }
    this.#isCut = isOffline;
    await tab.evaluate(`dispatchEvent(new Event('${isOffline ? 'offline' : 'online'}'))`);
  }

  async #serve(answer: typeof fetch): Promise<string> {
    const server = await serve(answer);
    this.#servers.push(server);
    return server.url;
  }
}
