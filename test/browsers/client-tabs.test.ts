/** Twenty tabs of one origin in Chromium, over HTTP/1.1 and without TLS. */

import type { Page } from 'playwright-core';
import { expect, it, onTestFinished } from 'vitest';
import { openNode } from '../../src/node.ts';
import { connect } from '../../src/sdk/client/client.ts';
import { testProvider } from '../../src/testing.ts';
import { serve } from '../client/faulty-line.ts';
import { pageBundle } from '../client/page-bundle.ts';
import { upTo } from '../client/scene.ts';
import { ask } from '../conformance/node-requests.ts';
import { launchHeadlessShell } from '../end-to-end/chromium.ts';
import { sizeOfRun } from '../runner/cases.ts';

/** A feed also looks by itself every 12 seconds. Timers of over five seconds never fire here, so only news wakes it. */
const program = `
  import { connect } from './src/sdk/client/client.ts';
  const start = setTimeout;
  globalThis.setTimeout = (work, ms) => (ms > 5_000 ? 0 : start(work, ms));
  const db = (globalThis.db = connect(location.origin).database(location.hash.slice(1)));
  const seen = (globalThis.seen = [0, 0]);
  (async () => { for await (const all of db.live({})) seen[0] = all.length; })();
  (async () => { for await (const _ of db.changes({ live: true })) seen[1]++; })();`;

// A browser opens six connections to a host.
const tabCount = sizeOfRun(8, 20);

it(`lets ${tabCount} tabs wait on one connection, also when its holder closes or stands still`, async () => {
  const node = await openNode({ memory: true, listen: false, logLevel: 'error' });
  onTestFinished(() => node.close());
  const names = ['even', 'odd'];
  for (const name of names) await connect(node).createDatabase(name);
  const html = `<script>${pageBundle(program, {})}</script>`;
  let waiting = 0;
  const site = await serve(async (url, init) => {
    const { pathname } = new URL(String(url));
    if (pathname === '/app') return new Response(html, { headers: { 'content-type': 'text/html' } });
    if (pathname === '/_news') {
      waiting++;
      init!.signal!.addEventListener('abort', () => waiting--);
    }
    return node.fetch(url, init);
  });
  onTestFinished(() => site.close());
  const browser = await launchHeadlessShell();
  onTestFinished(() => browser.close());
  const context = await browser.newContext();
  // A page without TLS has no locks.
  await context.addInitScript('delete Navigator.prototype.locks');
  const tabs: Page[] = [];
  for (const at of upTo(tabCount)) {
    tabs.push(await context.newPage());
    await tabs[at]!.goto(`${site.url}/app#${names[at % 2]}`);
  }
  let rounds = 0;
  async function expectNews(): Promise<void> {
    rounds++;
    for (const tab of tabs.slice(-2)) await tab.evaluate('db.add({})');
    const seen = () => Promise.all(tabs.map((tab) => tab.evaluate('seen')));
    await expect.poll(seen, { timeout: 30_000 }).toEqual(tabs.map(() => [rounds, rounds]));
  }
  await expectNews();
  await expect.poll(() => waiting, { timeout: 30_000 }).toBe(1);

  const stopped = await context.newCDPSession(tabs.shift()!);
  await stopped.send('Debugger.enable');
  await stopped.send('Debugger.pause');
  await expectNews();
  await stopped.send('Debugger.disable');
  await expect.poll(() => waiting, { timeout: 30_000 }).toBe(1);

  await context.pages()[0]!.close();
  await expectNews();
  await expect.poll(() => waiting, { timeout: 30_000 }).toBe(1);
}, 120_000);

const withTokens = `
  import { connect } from './src/sdk/client/client.ts';
  const start = setTimeout;
  globalThis.setTimeout = (work, ms) => (ms > 5_000 ? 0 : start(work, ms));
  const tercet = connect(new URLSearchParams(location.search).get('node'), { token: () => token });
  globalThis.follow = (name, given) => {
    globalThis.stopping?.abort();
    Object.assign(globalThis, { token: given, seen: 0, stopping: new AbortController() });
    const { signal } = stopping;
    (async () => { for await (const _ of tercet.database(name).changes({ live: true, signal })) seen++; })();
  };`;

it('gives each person with a token a connection of his own, from a page of another site', async () => {
  const html = `<script>${pageBundle(withTokens, {})}</script>`;
  const site = await serve(async () => new Response(html, { headers: { 'content-type': 'text/html' } }));
  onTestFinished(() => site.close());
  const origin = site.url.replace('127.0.0.1', 'localhost');
  const { providers, tokenFor } = testProvider();
  const options = { passwordIterations: 10, admins: { root: 'word' }, corsOrigins: [origin], providers };
  const node = await openNode({ memory: true, listen: false, logLevel: 'error', ...options });
  onTestFinished(() => node.close());
  const admin = (line: string, body?: object) => ask(node, line, body, { authorization: `Basic ${btoa('root:word')}` });
  for (const name of ['anna', 'ben']) {
    await admin(`PUT /${name}`);
    await admin(`PUT /${name}/_security`, { members: { names: [`test:${name}`] } });
  }
  const waiting = new Set<RequestInit>();
  const door = await serve(async (url, init) => {
    if (String(url).includes('/_news') && init!.method === 'POST') {
      waiting.add(init!);
      init!.signal!.addEventListener('abort', () => waiting.delete(init!));
    }
    return node.fetch(url, init);
  });
  onTestFinished(() => door.close());
  const browser = await launchHeadlessShell();
  onTestFinished(() => browser.close());
  const context = await browser.newContext();
  const tabs = await Promise.all(upTo(4).map(() => context.newPage()));
  for (const tab of tabs) await tab.goto(`${origin}/?node=${door.url}`);
  const follow = (at: number, name: string) =>
    tabs[at]!.evaluate(`follow('${name}', '${tokenFor(name, [], { jti: at })}')`);
  let rounds = 0;
  async function expectNews(lines: readonly string[]): Promise<void> {
    await expect
      .poll(() => [...waiting].map(({ body }) => JSON.parse(String(body)).databases.join()).sort())
      .toEqual(lines);
    rounds++;
    for (const name of ['anna', 'ben']) await admin(`POST /${name}`, {});
    await expect.poll(() => Promise.all(tabs.map((tab) => tab.evaluate('seen')))).toEqual(tabs.map(() => rounds));
  }
  for (const [at, name] of ['anna', 'anna', 'ben', 'ben'].entries()) await follow(at, name);
  await expectNews(['anna', 'ben']);
  // Ben signs in at Anna's tabs, first at the one that holds her line.
  await follow(0, 'ben');
  await expectNews(['anna', 'ben']);
  await follow(1, 'ben');
  await expectNews(['ben']);
}, 120_000);
