/** The example apps in a real browser: each person has a browser profile of their own, and their own node. */

import { join } from 'node:path';
import axe from 'axe-core';
import type { Browser, BrowserContext, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { serveApps } from '../../src/cli/dev-apps.ts';
import { freePorts } from '../ports.ts';
import { root } from './build.ts';
import { launchChromium } from './chromium.ts';
import { openHarness, type TestNode } from './harness.ts';
import { makeExamples } from './sample.ts';

const harness = openHarness();
const patienceMs = 20_000;
let browser: Browser;
let nodes: readonly TestNode[];
let pages: string;

beforeAll(async () => {
  const flags = ['--cors-origins', 'loopback'];
  [nodes, browser] = await Promise.all([
    harness.startCluster(3, { flags }),
    launchChromium(),
    makeExamples(),
  ]);
  pages = await serve(nodes);
}, 120_000);

afterAll(async () => {
  await browser?.close();
  await harness.close();
});

/** Serves the apps for these nodes. @returns the address under which each app has a folder */
async function serve(forNodes: readonly TestNode[]): Promise<string> {
  const [port] = (await freePorts(1)) as [number];
  const apps = await serveApps({ directory: join(root, 'dist', 'examples'), port, nodes: forNodes });
  expect(apps.map(({ name }) => name)).toEqual(['calendar', 'memo', 'wiki']);
  return `http://127.0.0.1:${port}`;
}

interface Visitor {
  readonly context: BrowserContext;
  readonly page: Page;
}

/** Opens an app as this person, with a node by its name. */
async function visit(app: string, person: string, node: string): Promise<Visitor> {
  const context = await browser.newContext({ locale: 'en-US', viewport: desktop });
  context.setDefaultTimeout(patienceMs);
  await context.addInitScript(`localStorage.setItem('name', ${JSON.stringify(person)})`);
  const page = await context.newPage();
  await page.goto(`${pages}/${app}/?node=${node}`);
  // Now the browser has all files of the app.
  await page.evaluate('navigator.serviceWorker.ready.then(() => true)');
  return { context, page };
}

const phone = { width: 390, height: 780 };
const desktop = { width: 1200, height: 760 };

/** Pictures of the page on two devices, in light and dark, in dist/screenshots. @returns what keeps people from using it */
async function inspect(page: Page, name: string): Promise<readonly string[]> {
  const problems: string[] = [];
  await page.evaluate(axe.source);
  for (const [device, size] of Object.entries({ phone, desktop })) {
    await page.setViewportSize(size);
    for (const colorScheme of ['dark', 'light'] as const) {
      await page.emulateMedia({ colorScheme });
      await page.screenshot({
        path: join(root, 'dist', 'screenshots', `${name}-${device}-${colorScheme}.png`),
      });
      // A check takes a second, so each device has one colour scheme checked.
      if ((device === 'phone') === (colorScheme === 'dark'))
        problems.push(...(await page.evaluate(findBarriers)));
    }
  }
  return problems;
}

/** Runs in the page. */
async function findBarriers(): Promise<string[]> {
  interface Violation {
    readonly id: string;
    readonly impact: string;
    readonly nodes: readonly { readonly html: string }[];
  }
  const { axe: checker } = globalThis as unknown as {
    axe: { run(): Promise<{ violations: readonly Violation[] }> };
  };
  const { violations } = await checker.run();
  return violations
    .filter(({ impact }) => ['serious', 'critical'].includes(impact))
    .map(({ id, nodes: places }) => `${id}: ${places.map(({ html }) => html.slice(0, 160)).join(' ')}`);
}

test('two devices change a memo offline; a clash is settled by hand, and the rest merges by itself', async () => {
  const [anna, bruno] = await Promise.all([visit('memo', 'Anna', 'n1'), visit('memo', 'Bruno', 'n2')]);
  const text = ({ page }: Visitor) => page.getByRole('textbox', { name: 'Text' });
  await anna.page.getByRole('button', { name: 'New memo' }).click();
  await anna.page.getByRole('textbox', { name: 'Title' }).fill('Dinner');
  await text(anna).fill('Friday at seven, near the station.');
  await bruno.page.getByRole('link', { name: /Dinner.*near the station/ }).click();

  for (const { context, page } of [anna, bruno]) {
    await context.setOffline(true);
    await page.getByText('Offline').waitFor();
  }
  await text(anna).fill('Saturday at seven, near the station.');
  await text(bruno).fill('Friday at eight, near the station.');
  await bruno.page.getByRole('radio', { name: 'Green' }).check();
  await bruno.page.getByRole('button', { name: 'Pin' }).click();
  await bruno.page.getByRole('button', { name: 'Unpin' }).waitFor();
  // The page itself is there without a network, too, with what was typed last.
  await anna.page.getByRole('link', { name: /Saturday/ }).waitFor();
  await anna.page.reload();
  await anna.page.getByRole('link', { name: /Saturday/ }).waitFor();

  for (const { context } of [anna, bruno]) await context.setOffline(false);
  await anna.page.getByRole('button', { name: 'Conflicts: 1' }).click();
  const inbox = anna.page.getByRole('dialog', { name: 'Conflicts' });
  const versions = await inbox.locator('section').allInnerTexts();
  expect(versions.map((version) => version.replace(/\s+/g, ' '))).toEqual([
    'Before Friday at seven, near the station.',
    expect.stringMatching(/^Mine Anna .* FridaySaturday at seven, near the station\.$/),
    expect.stringMatching(/^Theirs Bruno .* Friday at seveneight, near the station\.$/),
  ]);
  expect(await inspect(anna.page, 'memo-conflict')).toEqual([]);
  await inbox.getByRole('button', { name: 'Combine by hand' }).click();
  await inbox.getByRole('textbox', { name: 'Text' }).fill('Saturday at eight, near the station.');
  await inbox.getByRole('button', { name: 'Save this' }).click();
  await bruno.page.getByRole('link', { name: /Saturday at eight/ }).waitFor();
  await bruno.page.getByRole('button', { name: 'Conflicts: 0' }).waitFor();
  await inbox.getByRole('button', { name: 'Close' }).click();
  // Bruno's other changes clashed with nothing.
  expect(await anna.page.getByRole('radio', { name: 'Green' }).isChecked()).toBe(true);
  await anna.page.getByRole('button', { name: 'Unpin' }).waitFor();
  expect(await inspect(anna.page, 'memo')).toEqual([]);
  await Promise.all([anna.context.close(), bruno.context.close()]);
}, 120_000);

test('two devices change an event offline, and both changes are kept', async () => {
  const year = new Date().getFullYear();
  const holidays = ['US', 'KR'].map((country) => ({
    _id: `${year}-12-25~${country}`,
    ...{ kind: 'holiday', date: `${year}-12-25`, days: 1, country, type: 'public' },
    name: { en: `Christmas in ${country}` },
  }));
  const database = `${nodes[0]!.url}/calendar`;
  await fetch(`${database}?strategy=multi-leader`, { method: 'PUT' });
  const headers = { 'Content-Type': 'application/json' };
  await fetch(`${database}/_bulk_docs`, {
    method: 'POST',
    headers,
    body: JSON.stringify({ docs: holidays }),
  });

  const [anna, bruno] = await Promise.all([
    visit('calendar', 'Anna', 'n2'),
    visit('calendar', 'Bruno', 'n3'),
  ]);
  const field = ({ page }: Visitor, name: string) =>
    page.getByRole('dialog').getByLabel(name, { exact: true });
  const save = ({ page }: Visitor) => page.getByRole('button', { name: 'Save' }).click();
  await anna.page.getByRole('button', { name: 'New event' }).click();
  await field(anna, 'Title').fill('Concert');
  await field(anna, 'Begins').fill(`${year}-12-24T19:00`);
  await field(anna, 'Ends').fill(`${year}-12-24T18:00`);
  await save(anna);
  await anna.page.getByText('The event must end after it begins.').waitFor();
  await field(anna, 'Ends').fill(`${year}-12-24T22:00`);
  await save(anna);

  const openConcert = async ({ page }: Visitor) => {
    await page.getByRole('searchbox', { name: 'Search' }).fill('concert');
    await page.getByRole('button', { name: /^Concert/ }).click();
  };
  await openConcert(bruno);
  for (const { context, page } of [anna, bruno]) {
    await context.setOffline(true);
    await page.getByText('Offline').waitFor();
  }
  await field(bruno, 'Place').fill('Town hall');
  await save(bruno);
  await openConcert(anna);
  await field(anna, 'Note').fill('Bring the tickets');
  await save(anna);
  for (const { context } of [anna, bruno]) await context.setOffline(false);
  await expect
    .poll(async () => {
      const answer = await fetch(`${database}/_find`, {
        method: 'POST',
        headers,
        body: JSON.stringify({ selector: { title: 'Concert' }, fields: ['place', 'note'], conflicts: true }),
      });
      return ((await answer.json()) as { docs: unknown }).docs;
    })
    .toEqual([{ place: 'Town hall', note: 'Bring the tickets' }]);

  // The other country's holidays are not even fetched.
  await anna.page.getByRole('searchbox', { name: 'Search' }).fill('christmas');
  await anna.page.getByRole('button', { name: /^Christmas in US/ }).waitFor();
  expect(await anna.page.getByRole('button', { name: /^Christmas in/ }).count()).toBe(1);
  await anna.page.getByRole('searchbox', { name: 'Search' }).fill('');
  expect(await inspect(anna.page, 'calendar')).toEqual([]);
  await anna.page.getByRole('button', { name: 'Week' }).click();
  expect(await anna.page.evaluate(findBarriers)).toEqual([]);
  await Promise.all([anna.context.close(), bruno.context.close()]);
}, 120_000);

test('two people at two nodes type into one page while a node is killed, and restore a version', async () => {
  const [anna, bruno] = await Promise.all([visit('wiki', 'Anna', 'n1'), visit('wiki', 'Bruno', 'n2')]);
  const text = ({ page }: Visitor) => page.getByRole('textbox', { name: 'Text of the page' });
  const view = ({ page }: Visitor, name: string) => page.getByRole('button', { name, exact: true }).click();
  await view(anna, 'Edit');
  await text(anna).pressSequentially('Meet at the [[Station]].');
  await bruno.page.getByRole('link', { name: 'Station' }).waitFor();
  await view(bruno, 'History');
  const versions = bruno.page.getByRole('list', { name: 'Versions' });
  const firstVersion = versions.getByRole('button', { name: /Anna/ }).last();
  await firstVersion.waitFor();

  await view(bruno, 'Edit');
  await text(bruno).press('Control+End');
  await text(anna).press('Control+Home');
  const typing = [
    text(anna).pressSequentially('Anna types while her node goes away. ', { delay: 20 }),
    text(bruno).pressSequentially(' Bruno does not notice.', { delay: 20 }),
  ];
  await nodes[0]!.kill();
  await Promise.all(typing);
  const whole = 'Anna types while her node goes away. Meet at the [[Station]]. Bruno does not notice.';
  const stored = async () => {
    const answer = await fetch(`${nodes[2]!.url}/wiki/page~Home`);
    return ((await answer.json()) as { text?: string }).text;
  };
  await expect.poll(stored).toBe(whole);
  expect(await inspect(anna.page, 'wiki-edit')).toEqual([]);

  await view(bruno, 'History');
  await firstVersion.click();
  expect(await inspect(bruno.page, 'wiki-history')).toEqual([]);
  await bruno.page.getByRole('button', { name: 'Restore this version' }).click();
  await expect.poll(stored).toBe('Meet at the [[Station]].');
  await bruno.page.getByRole('link', { name: 'Station' }).click();
  await bruno.page.getByRole('heading', { name: 'Station' }).waitFor();
  await Promise.all([anna.context.close(), bruno.context.close()]);
}, 120_000);

test('a page with line ends of Windows takes words at its end, until the person may only read', async () => {
  const node = await harness.startNode({ flags: ['--cors-origins', 'loopback'] });
  const put = (path: string, body: object) =>
    fetch(`${node.url}/wiki${path}`, { method: 'PUT', body: JSON.stringify(body) });
  await put('?strategy=multi-leader&resolver=text', {});
  await put('/page~Home', { text: 'one\r\ntwo\r\nthree' });
  const page = await browser.newPage({ locale: 'en-US' });
  page.setDefaultTimeout(patienceMs);
  await page.goto(`${await serve([node])}/wiki/`);
  const text = page.getByRole('textbox', { name: 'Text of the page' });
  const type = async (key: string) => {
    await page.getByRole('button', { name: 'Edit', exact: true }).click();
    await text.getByText('three').waitFor();
    await text.press('Control+End');
    await text.pressSequentially(key);
  };
  await type('!');
  const stored = async () => (await fetch(`${node.url}/wiki/page~Home`)).json();
  await expect.poll(stored).toMatchObject({ text: 'one\ntwo\nthree!' });

  await put('/_design/rules', { validate_doc_update: "function () { throw { forbidden: 'Only read.' }; }" });
  await page.reload();
  await type('?');
  await page.getByRole('alert').getByText('Your change is not stored: Only read.').waitFor();
  await expect.poll(() => text.getAttribute('aria-readonly')).toBe('true');
  await page.close();
}, 60_000);

test('a node that has users asks for a name and a password, and then the memos arrive', async () => {
  const node = await harness.startNode({ flags: ['--cors-origins', 'loopback', '--admin', 'anna:secret'] });
  const page = await browser.newPage({ locale: 'ko-KR' });
  page.setDefaultTimeout(patienceMs);
  await page.goto(`${await serve([node])}/memo/`);
  await page.getByRole('button', { name: '새 메모' }).click();
  await page.getByRole('textbox', { name: '제목' }).fill('로그인 전에 쓴 메모');
  const dialog = page.getByRole('dialog', { name: '로그인' });
  const send = async (password: string) => {
    await dialog.getByLabel('이름').fill('anna');
    await dialog.getByLabel('비밀번호').fill(password);
    await dialog.getByRole('button', { name: '로그인' }).click();
  };
  await page.getByRole('button', { name: '로그인' }).click();
  await send('wrong');
  await dialog.getByText('이름이나 비밀번호가 맞지 않습니다.').waitFor();
  await send('secret');
  await page.getByText('동기화됨').waitFor();
  const authorization = `Basic ${btoa('anna:secret')}`;
  const stored = async () =>
    (await fetch(`${node.url}/notes/_all_docs?include_docs=true`, { headers: { authorization } })).text();
  await expect.poll(stored).toContain('로그인 전에 쓴 메모');
  await page.close();
}, 60_000);
