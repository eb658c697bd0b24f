/** Tokens and shared databases in Chromium. An error that a page does not catch, or a line in its console, fails the test. */

import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Browser, BrowserContext, Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { loadAppSpec } from '../../src/tools/push/config-file.ts';
import { inspect } from '../apps/inspect.ts';
import { serve } from '../client/faulty-line.ts';
import { endedToken, newcomer, PeopleWorld, tokenFor } from '../device/people-world.ts';
import { bundle, root } from '../end-to-end/build.ts';
import { launchChromium } from '../end-to-end/chromium.ts';

const world = new PeopleWorld([undefined]);
let browser: Browser;
beforeAll(async () => {
  browser = await launchChromium();
}, 120_000);
afterAll(() => browser?.close());

const head = '<html lang="en"><meta charset="utf-8"><title>App</title><link rel="icon" href="data:,">';

const shown = (page: Page, expression: string) => expect.poll(() => page.evaluate(expression));

/** Builds a program in chunks, and serves it with a service worker that the page may register. Gives the address. */
async function site(program: string, isServed = (_: string) => true): Promise<string> {
  const outdir = mkdtempSync(join(tmpdir(), 'tercet-site-'));
  const alias = {
    'tercet/config': './src/sdk/config/config.ts',
    'tercet/device': './src/sdk/device/device.ts',
    'tercet/react': './src/sdk/react/react.ts',
  };
  const stdin = {
    contents: program.replace('http://127.0.0.1:5984', world.urls[0]!),
    resolveDir: join(root, 'docs/apps'),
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
  const style = files.has('/stdin.css') ? '<link rel="stylesheet" href="/stdin.css">' : '';
  files.set('/', `${head}${style}<body><script type="module" src="/stdin.js"></script>`);
  files.set(
    '/worker.js',
    `oninstall = (event) => event.waitUntil(caches.open('app').then((cache) => cache.addAll(${JSON.stringify([...files.keys()])})));
    onfetch = (event) => { if (event.request.url.startsWith(origin)) event.respondWith(caches.match(event.request)); };`,
  );
  const server = await serve(async (url) => {
    const { pathname } = new URL(String(url));
    const text = isServed(pathname) ? files.get(pathname) : undefined;
    const headers = {
      'content-type': pathname === '/' ? 'text/html' : pathname.endsWith('.css') ? 'text/css' : 'text/javascript',
    };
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
  context.on('console', (message) => {
    // Chromium itself reports each request that fails, as they do offline.
    if (!/^(Failed to load resource|WebSocket connection to)|React DevTools/.test(message.text()))
      errors.push(message.text());
  });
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

it('three people use the board of the manual, also offline', async () => {
  const program = readFileSync(join(root, 'docs/apps/board.tsx'), 'utf8');
  expect(program.trimEnd().split('\n').length).toBeLessThan(300);
  const { templates } = await loadAppSpec(join(root, 'docs/apps/tercet.config.ts'));
  await world.template('board', templates[0]!.document);
  const url = await site(program);
  const button = (within: Locator | Page, name: string | RegExp) => within.getByRole('button', { name, exact: true });
  const click = (within: Locator | Page, name: string | RegExp) => button(within, name).click();
  const card = (page: Page, name: string) => page.getByRole('listitem', { name, exact: true });
  /** The columns, with the title, votes and labels of each card. */
  const cards = (page: Page) =>
    shown(
      page,
      `[...document.querySelectorAll('ol')].map((column) => [...column.children].map((card) =>
        [...card.querySelectorAll('b, b + * > :first-child, [aria-pressed=true]')].map((each) => each.textContent).join(' ').replace('Vote ', '')))`,
    );
  const setOffline = (isOffline: boolean, ...pages: Page[]) =>
    Promise.all(pages.map((page) => page.context().setOffline(isOffline)));
  async function signUp(name: string, link: string) {
    const page = await (await profile()).open(link);
    await page.getByLabel('Name').fill(name);
    await page.getByLabel('Password').fill('a long password');
    await click(page, 'Sign up');
    await page.getByRole('main').waitFor();
    return page;
  }
  async function add(page: Page, title: string): Promise<void> {
    const field = page.getByRole('region', { name: 'To do' }).getByLabel('New card');
    await field.fill(title);
    await field.press('Enter');
    await card(page, title).waitFor();
    await expect.poll(() => field.inputValue()).toBe('');
  }
  async function invite(page: Page): Promise<string> {
    const link = () => page.locator('output').textContent();
    const before = await link();
    await click(page, 'Invite');
    await expect.poll(link).not.toBe(before);
    return (await link())!;
  }
  async function deleteAccount(page: Page): Promise<void> {
    await page.getByText('Account', { exact: true }).click();
    await page.getByLabel('Password').fill('a long password');
    await click(page, 'Delete account');
    await button(page, 'Sign up').waitFor();
  }

  const ann = await signUp('ann', url);
  await setOffline(true, ann);
  await ann.getByLabel('Board title').fill('Picnic');
  await click(ann, 'New board');
  for (const title of ['milk', 'tea', 'jam']) await add(ann, title);
  await setOffline(false, ann);
  const used = await invite(ann);
  const ben = await signUp('ben', used);
  await ben.getByRole('heading', { name: 'Picnic' }).waitFor();
  const cem = await signUp('cem', used);
  await cem.getByRole('alert').getByText('The invitation is wrong, has ended or is used up.').waitFor();
  await cem.getByText('ask somebody for an invitation').waitFor();
  await cem.goto(await invite(ann));
  const all = [ann, ben, cem];
  for (const page of all) await cards(page).toEqual([['milk 0', 'tea 0', 'jam 0'], [], []]);
  await ann.getByText('Here: ben, cem').waitFor();

  await setOffline(true, ...all);
  for (const page of [ann, ben, cem, cem]) await click(card(page, 'milk'), /^Vote/);
  await click(card(ann, 'milk'), 'urgent');
  await click(card(ben, 'milk'), 'idea');
  await click(card(ann, 'jam'), 'Move up');
  await cards(ann).toEqual([['milk 1 urgent', 'jam 0', 'tea 0'], [], []]);
  await ann.keyboard.press('Enter');
  await cards(ann).toEqual([['jam 0', 'milk 1 urgent', 'tea 0'], [], []]);
  await button(card(ben, 'tea'), 'Move right').press('Enter');
  await cards(ben).toEqual([['milk 1 idea', 'jam 0'], ['tea 0'], []]);
  await ben.keyboard.press('Enter');
  await cards(ben).toEqual([['milk 1 idea', 'jam 0'], [], ['tea 0']]);
  // Ben and Cem give one card different keys.
  await click(card(ben, 'tea'), 'Move left');
  await click(card(cem, 'tea'), 'Move right');
  await cem.getByText('offline, 2 unsent').waitFor();
  await setOffline(false, ...all);
  for (const page of all) await cards(page).toEqual([['jam 0', 'milk 4 idea urgent'], ['tea 0'], []]);

  await click(card(ann, 'milk'), 'Delete');
  await cards(ben).toEqual([['jam 0'], ['tea 0'], []]);
  await setOffline(true, ann);
  await click(ann, 'Undo deletion');
  await cards(ann).toEqual([['jam 0', 'milk 4 idea urgent'], ['tea 0'], []]);
  await setOffline(false, ann);
  await cards(cem).toEqual([['jam 0', 'milk 4 idea urgent'], ['tea 0'], []]);
  for (const name of ['Undo move', 'Undo vote']) await click(cem, name);
  for (const name of ['Undo move', 'Undo move', 'Undo label']) await click(ann, name);
  for (const page of all) await cards(page).toEqual([['milk 3 idea', 'tea 0', 'jam 0'], [], []]);
  await ann.setViewportSize({ width: 390, height: 844 });
  await ann.emulateMedia({ colorScheme: 'dark' });
  expect(await inspect(ann, 'board')).toEqual([]);
  const boards = async () => (await world.root.databaseNames()).filter((name) => name.startsWith('board-'));
  for await (const conflict of world.root.database((await boards())[0]!).conflicts()) expect.unreachable(conflict.id);
  await click(cem, 'Leave');
  await cards(cem).toEqual([]);

  await setOffline(true, ben);
  await add(ben, 'cake');
  await click(ann, 'People');
  await click(ann, 'Remove ben');
  await ann.getByText('Remove ben').waitFor({ state: 'detached' });
  await setOffline(false, ben);
  await ben.getByText('You have lost Picnic').waitFor();
  await ben.getByText('Not saved: cake').waitFor();
  await cards(ben).toEqual([[], [], []]);
  await cards(ann).toEqual([['milk 3 idea', 'tea 0', 'jam 0'], [], []]);

  const again = await (ben.context() as Awaited<ReturnType<typeof profile>>).open(await invite(ann));
  await click(again, 'Send again');
  for (const page of [ann, ben]) await cards(page).toEqual([['milk 3 idea', 'tea 0', 'jam 0', 'cake 0'], [], []]);

  // The board stays with Ben, who now manages it. With his account it goes.
  await deleteAccount(ann);
  await button(again, 'Invite').waitFor();
  await deleteAccount(again);
  await cards(ben).toEqual([]);
  await expect.poll(boards).toEqual([]);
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
  expect(await page.evaluate('notes.invite()')).toHaveProperty('code');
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
