/** Tokens and shared databases in Chromium. An error that a page does not catch fails the test. */

import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Browser, BrowserContext, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { serve } from '../client/faulty-line.ts';
import { bundle, root } from '../end-to-end/build.ts';
import { launchChromium } from '../end-to-end/chromium.ts';
import { endedToken, newcomer, PeopleWorld, tokenFor } from './people-world.ts';

const world = new PeopleWorld([undefined]);
let browser: Browser;
beforeAll(async () => {
  browser = await launchChromium();
}, 120_000);
afterAll(() => browser?.close());

const shown = (page: Page, expression: string) => expect.poll(() => page.evaluate(expression));

/** Builds a program in chunks, and serves it with a service worker that the page may register. Gives the address. */
async function site(program: string, isServed = (_: string) => true): Promise<string> {
  const outdir = mkdtempSync(join(tmpdir(), 'tercet-site-'));
  const alias = {
    react: 'preact/compat',
    'react-dom': 'preact/compat',
    'tercet/device': './src/device/device.ts',
    'tercet/react': './src/react/react.ts',
  };
  const stdin = {
    contents: program.replace('http://127.0.0.1:5984', world.urls[0]!),
    resolveDir: root,
    loader: 'tsx',
  };
  const forPages = {
    platform: 'browser',
    target: 'es2022',
    packages: 'bundle',
    format: 'esm',
    jsx: 'automatic',
  };
  bundle({ ...forPages, stdin, alias, absWorkingDir: root, outdir, splitting: true });
  const files = new Map(readdirSync(outdir).map((name) => [`/${name}`, readFileSync(join(outdir, name), 'utf8')]));
  rmSync(outdir, { recursive: true });
  files.set('/', '<meta charset="utf-8"><body><script type="module" src="/stdin.js"></script>');
  files.set(
    '/worker.js',
    `oninstall = (event) => event.waitUntil(caches.open('app').then((cache) => cache.addAll(${JSON.stringify([...files.keys()])})));
    onfetch = (event) => { if (event.request.url.startsWith(origin)) event.respondWith(caches.match(event.request)); };`,
  );
  const server = await serve(async (url) => {
    const { pathname } = new URL(String(url));
    const text = isServed(pathname) ? files.get(pathname) : undefined;
    const headers = { 'content-type': pathname === '/' ? 'text/html' : 'text/javascript' };
    return new Response(text, { status: text ? 200 : 404, headers });
  });
  onTestFinished(() => void server.close());
  return server.url;
}

/** The browser of one person. */
async function profile(): Promise<BrowserContext & { open(url: string): Promise<Page> }> {
  const context = await browser.newContext();
  const errors: string[] = [];
  context.on('weberror', (thrown) => errors.push(thrown.error().message));
  context.on('dialog', (dialog) => {
    errors.push(dialog.message());
    void dialog.dismiss();
  });
  onTestFinished(async () => {
    await context.close();
    expect(errors).toEqual([]);
  });
  async function open(url: string): Promise<Page> {
    const page = await context.newPage();
    await page.goto(url);
    return page;
  }
  return Object.assign(context, { open });
}

it('runs the team lists of the manual', async () => {
  const manual = readFileSync(join(root, 'docs/apps/team-lists.md'), 'utf8');
  const program = /^```tsx\n(.*?)^```/ms.exec(manual)![1]!;
  expect(program.trimEnd().split('\n').length).toBeLessThan(100);
  await world.template('list', JSON.parse(/_design\/list -d '(.*)'/.exec(manual)![1]!));
  const url = await site(program);
  const click = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click();
  const items = (page: Page) => expect.poll(() => page.locator('label').allTextContents());
  async function signUp(name: string, link: string) {
    const page = await (await profile()).open(link);
    await page.getByPlaceholder('Name').fill(name);
    await page.getByPlaceholder('Password').fill('a long password');
    await click(page, 'Sign up');
    await page.getByText('Sign out').waitFor();
    return page;
  }
  async function add(page: Page, text: string): Promise<void> {
    await page.getByPlaceholder('Item').fill(text);
    await click(page, 'Add');
    await items(page).toContain(text);
    await expect.poll(() => page.getByPlaceholder('Item').inputValue()).toBe('');
  }
  async function invite(page: Page): Promise<string> {
    const link = () => page.locator('output').textContent();
    const before = await link();
    await click(page, 'Invite');
    await expect.poll(link).not.toBe(before);
    return (await link())!;
  }

  const ann = await signUp('ann', url);
  await ann.context().setOffline(true);
  await click(ann, 'New list');
  await add(ann, 'milk');
  await ann.context().setOffline(false);
  const ben = await signUp('ben', await invite(ann));
  await items(ben).toEqual(['milk']);
  await add(ben, 'tea');
  await ann.getByLabel('tea').click();
  await expect.poll(() => ben.getByLabel('tea').isChecked()).toBe(true);

  await ben.context().setOffline(true);
  await add(ben, 'cake');
  await click(ann, 'People');
  await click(ann, 'Remove ben');
  await ann.getByText('Remove ben').waitFor({ state: 'detached' });
  await ben.context().setOffline(false);
  await ben.getByText('You have lost this list').waitFor();
  await ben.getByText('Not saved: cake').waitFor();
  await items(ben).toEqual([]);
  await items(ann).toEqual(['milk', 'tea']);

  const again = await (ben.context() as Awaited<ReturnType<typeof profile>>).open(await invite(ann));
  await click(again, 'Send again');
  await items(ann).toEqual(['milk', 'tea', 'cake']);
  await items(ben).toEqual(['milk', 'tea', 'cake']);

  // The list stays with Ben, who now manages it. With his account it goes.
  const lists = async () => (await world.root.databaseNames()).filter((name) => name.startsWith('list-'));
  await click(ann, 'Delete account');
  await items(ann).toEqual([]);
  await again.getByText('Invite').waitFor();
  await again.getByPlaceholder('Password').fill('a long password');
  await click(again, 'Delete account');
  await items(ben).toEqual([]);
  await expect.poll(lists).toEqual([]);
});

/** The provider's library is two texts in `localStorage`. */
const withToken = `
  import { openDevice } from 'tercet/device';
  const token = ({ fresh }) => (fresh ? (localStorage.kept = localStorage.fresh) : localStorage.kept);
  window.tercet = openDevice('http://127.0.0.1:5984', { token });
  window.ids = async (notes, query = {}) => (await Array.fromAsync(notes.find(query))).map(({ _id }) => _id);
  window.follow = async () => { for await (window.lists of tercet.shared()); };`;

async function signIn(page: Page, subject: string): Promise<void> {
  await page.evaluate(`localStorage.kept = '${tokenFor(subject)}', tercet.signIn()`);
}

it('a page of another site starts offline, takes edits, and sends them when it comes online with an ended token', async () => {
  const subject = newcomer();
  const { name, notes } = await world.hosted('multi-leader', subject);
  await notes.put({ _id: 'a', n: 1 });
  const context = await profile();
  const page = await context.open((await site(withToken)).replace('127.0.0.1', 'localhost'));
  await signIn(page, subject);
  await page.evaluate(`follow(), tercet.database('${name}').synced()`);
  await shown(page, 'window.lists?.length').toBe(1);
  await page.evaluate(
    "navigator.serviceWorker.register('/worker.js').then(() => navigator.serviceWorker.ready).then(() => {})",
  );
  await page.evaluate(
    `Object.assign(localStorage, { kept: '${endedToken(subject)}', fresh: '${tokenFor(subject)}' }), 0`,
  );

  await context.setOffline(true);
  await page.reload();
  await page.evaluate('void follow()');
  await shown(page, 'window.lists').toMatchObject([{ name, right: 'write' }]);
  await page.evaluate("(window.notes = tercet.database(lists[0].name)).put({ _id: 'b', n: 2 })");
  expect(await page.evaluate('ids(notes, { selector: { n: { $gt: 0 } } })')).toEqual(['a', 'b']);
  await shown(page, 'notes.sync.state').toBe('offline');
  await context.setOffline(false);
  await page.evaluate('notes.synced()');
  expect([await notes.get('b'), await context.cookies()]).toMatchObject([{ n: 2 }, []]);
});

it('creates a database and sends its edits although no chunk can be loaded', async () => {
  const url = await site(withToken, (path) => /^\/($|stdin|chunk)/.test(path));
  const page = await (await profile()).open(url);
  await signIn(page, newcomer());
  const name = await page.evaluate("(window.notes = tercet.database(tercet.newDatabase('multi-leader'))).name");
  await page.evaluate("notes.put({ _id: 'a' }).then(() => notes.synced())");
  expect(await page.evaluate('ids(notes)')).toEqual(['a']);
  expect(await world.root.database(name as string).get('a')).toBeDefined();
  await expect(page.evaluate('notes.invite()')).rejects.toThrow('dynamically imported module');
});

it('tabs share one list and one connection, and another tab follows the list when the first one closes', async () => {
  const subject = newcomer();
  const { name, notes } = await world.hosted('multi-leader', subject);
  await notes.put({ _id: 'a' });
  const [context, url] = [await profile(), await site(withToken)];
  const waiting = new Set<unknown>();
  context.on('request', (request) => request.url().includes('/_news') && waiting.add(request));
  context.on('requestfailed', (request) => waiting.delete(request));
  const first = await context.open(url);
  await signIn(first, subject);
  await first.evaluate('void follow()');
  await shown(first, 'window.lists?.length').toBe(1);
  const [second, third] = [await context.open(url), await context.open(url)];
  await second.evaluate(`follow(), (window.notes = tercet.database('${name}')).synced()`);
  const made = await third.evaluate("follow(), tercet.newDatabase('multi-leader')");
  for (const tab of [first, second, third])
    await shown(tab, 'window.lists').toContainEqual({
      name: made,
      template: 'multi-leader',
      right: 'manage',
    });
  await expect.poll(() => waiting.size).toBe(1);

  await first.close();
  await notes.setRight(`test:${subject}`, 'none');
  await shown(second, 'ids(notes)').toEqual([]);
  await world.client(subject).deleteDatabase(made as string);
  for (const tab of [second, third]) await shown(tab, 'lists').toEqual([]);
});
