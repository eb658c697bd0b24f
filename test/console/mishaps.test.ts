/** The pages about data when sessions end, others write, data is large and nodes stop; and their pictures. */

import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { launchHeadlessShell } from '../end-to-end/chromium.ts';
import { isLong, sizeOfRun } from '../runner/cases.ts';
import { type Hands, handsOn } from './hands.ts';
import { addRevision, createConflict, createOrders, longNumber } from './orders.ts';
import { openSite, type Site } from './site.ts';
import { inspect, newVisitor, signIn, type Visitor, visit } from './visit.ts';

let browser: Browser;
let site: Site;
let admin: Visitor;
let isSignedIn = false;

beforeAll(async () => {
  browser = await launchHeadlessShell();
  site = await openSite({ admins: { root: 'secret' }, corsOrigins: ['loopback'] });
  admin = await newVisitor(browser);
  await createOrders(site, 'orders');
  await createOrders(site, 'notes', 'multi-leader');
  await createOrders(site, 'carts', 'leaderless');
  await createConflict(site, 'notes', 'dinner');
  await site.call('PUT', '/_users/org.couchdb.user:anna', {
    type: 'user',
    name: 'anna',
    roles: ['staff'],
    password: 'sesame',
  });
  await site.call('PUT', '/orders/_security', { members: { roles: ['staff'] } });
  await site.call('PUT', '/_replicator/archive', { source: 'orders', target: 'archive', create_target: true }, 2);
  await site.call(
    'PUT',
    '/_replicator/imports',
    { source: 'inbox', target: 'orders', continuous: true, tercet_node: 'n3' },
    2,
  );
});
afterAll(() => Promise.all([browser?.close(), site?.close()]));

const addressOf = (place: string) => `${site.proxied}/_console/#/${place}`;

async function open(place: string, expected?: RegExp): Promise<Hands> {
  const page = await admin.open(addressOf(place), expected);
  if (!isSignedIn) await signIn(page, 'root', 'secret');
  isSignedIn = true;
  return handsOn(page, 'mouse');
}

test('the first view has less than 60 kB', async () => {
  const { page } = await open('');
  await page.getByRole('heading', { level: 1 }).waitFor({ state: 'attached' });
  const sizes = await page.evaluate<number[]>(
    'performance.getEntries().filter(({ name }) => name.includes("/_console/")).map((file) => file.encodedBodySize)',
  );
  expect(sizes.filter((size) => size > 0).length).toBeGreaterThan(2);
  expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(60_000);
});

/** Each page, with an element that it has when it is whole. */
const pictures = [
  ['databases', 'databases', 'td .leaderless'],
  ['documents', 'documents?db=orders&fields=total,address.city', 'td.mono'],
  ['document', 'document?db=notes&id=dinner', '.graph a'],
  ['changes', 'changes?db=carts', 'td:text-is("60")'],
  ['conflict', 'conflicts?db=notes&id=dinner', '.sides'],
  ['conflicts', 'conflicts', 'td a.badge'],
  ['replications', 'replications', 'th :text("inbox").error'],
  ['members', 'members?db=orders', 'main:has(textarea) tbody th'],
  ['access', 'access', 'td :text("staff")'],
  ['cluster', 'cluster', '.cluster-events li'],
] as const;

test.each(['en', 'ko'])('the pages have no barriers in the language %s', { timeout: 120_000 }, async (locale) => {
  const { page, press } = await open('databases');
  if (locale === 'ko') await press('한국어');
  // The languages and the screens share the pages, unless all pictures are wanted.
  const own = pictures.filter((_, at) => isLong || (at % 2 === 0) === (locale === 'en'));
  for (const [at, [name, place, sign]] of own.entries()) {
    await page.goto(addressOf(place));
    await page.locator(sign).first().waitFor();
    await inspect(page, `console/${name}-${locale}`, [at % 2 === 0 ? 'desktop' : 'phone']);
  }
  if (locale === 'en') {
    await page.goto(addressOf('document?db=notes&id=dinner'));
    await page.locator('.graph a').first().click();
    await page.locator('ins').first().waitFor();
    await inspect(page, 'console/comparison-en', ['phone']);
  } else {
    await page.goto(addressOf('trace?db=carts'));
    await press('쓰고 추적하기');
    await page.locator('.trace-steps').waitFor();
    await inspect(page, 'console/trace-ko', ['phone']);
    await page.goto(addressOf('databases'));
    await page.getByRole('button', { name: '새 데이터베이스' }).click();
    await inspect(page, 'console/new-database-ko', ['phone']);
    await page.keyboard.press('Escape');
    await press('English');
  }
});

test('the sentence stays in view, names the tab, leads to the cause, and does not outlast the session', async () => {
  const { page, follow, see } = await open('documents?db=orders');
  await see('order-124');
  await page.getByRole('link', { name: 'Next' }).scrollIntoViewIfNeeded();
  expect((await page.locator('.headline').boundingBox())?.y).toBeGreaterThan(0);
  await expect.poll(() => page.title()).toBe('⚠️ A replication fails on n3. · orders · Databases · Tercet');
  await follow('Replications of n3');
  await see('db_not_found');
  await page.route(/_cluster\/overview/, (route) => route.fulfill({ status: 401, json: {} }));
  await page.getByRole('dialog').waitFor();
  await page.locator('.headline', { hasText: 'Your login has ended.' }).waitFor();
  await page.unrouteAll({ behavior: 'wait' });
  await signIn(page, 'root', 'secret');
  await see('All databases take writes');
});

test.each([
  [404, 'routes'],
  [200, 'routes'],
  [413, 'limit on request bodies'],
])(
  'a page of a proxy with status %d is named, and not taken for a document or its absence',
  async (status, setting) => {
    const { page, follow, see } = await open('documents?db=orders', /status of 4/);
    const answer = { status, headers: { server: 'nginx' }, contentType: 'text/html', body: '<h1>No</h1>' };
    await page.route(/orders\/order-124\?/, (route) => route.fulfill(answer));
    await follow('order-124');
    await see(new RegExp(`A proxy \\(nginx\\) answered ${status} .*${setting}`));
  },
);

test('the form of a replication tries names and credentials first, and shows no password again', async () => {
  await site.call('PUT', '/offsite');
  const { page, press, follow, type, see } = await open('replications');
  await press('New replication');
  await type('Name', 'nightly');
  await type('Source', 'cartz');
  await see('There is no such database here. Did you mean carts?');
  await type('Source', 'carts');
  await type('Target', `${site.urls[0]}/offsite`);
  await type('User there', 'root');
  await type('Password there', 'not-the-password');
  await press('Start');
  await page.getByText(/Target: .* 401/).waitFor();
  await inspect(page, 'console/new-replication-en', ['phone']);
  await type('Password there', 'secret');
  await press('Start');

  await press('Edit nightly');
  await page.getByLabel('Runs at').selectOption('n1');
  expect(await page.getByLabel('Password there').inputValue()).toBe('');
  await press('Save');
  await see('at n1');
  await follow('nightly');
  await see('This document has credentials.');
  expect(await page.content()).not.toContain('secret');
  await press('Show it');
  await page.getByText('"secret"').waitFor();
});

test('a text outlasts a fault in it, another page, the end of the session and the edit of somebody else', async () => {
  const { page, press, follow, type, see } = await open(
    'documents?db=orders&selector={"total":{"$gte":100}}&fields=rev',
  );
  await follow('Next');
  expect(await page.getByRole('row', { name: 'order-136' }).innerText()).toMatch(/"a field"\s+1-/);
  const secondPage = page.url();
  await follow('order-136');
  await type('JSON', '{"total": 1,}');
  await press('Save');
  await see(/not JSON.*comma/);
  await type('JSON', '{"total": 1}');
  await follow('Documents');
  expect(page.url()).toBe(secondPage);
  await follow('order-136');
  await see('Not saved');
  await see(/^current$/);

  const stored = () => site.call('GET', '/orders/order-136');
  await site.call('PUT', '/orders/order-136', { ...JSON.parse(await stored()), note: 'urgent' });
  // The session ends exactly at this write, whatever else the page asks meanwhile.
  await page.route(
    (url) => url.pathname.endsWith('/orders') && url.search === '',
    async (route) => {
      await page.context().clearCookies();
      const refusal = await fetch(route.request().url(), { method: 'POST' });
      await route.fulfill({ status: refusal.status, json: await refusal.json() });
    },
    { times: 1 },
  );
  await press('Save');
  await signIn(page, 'root', 'secret');
  await see('urgent');
  expect(await stored()).toContain('urgent');
  await press('Save my text anyway');
  await expect.poll(stored).toContain('"total":1}');
});

test('a side that the person has not seen is not settled, and a deleted document comes back', async () => {
  await createConflict(site, 'orders', 'late');
  const { press, follow, see } = await open('conflicts?db=orders&id=late');
  await see('Keep side 2');
  await addRevision(site, 'orders', 'late', ['9', '0'], { title: 'Breakfast' });
  await press('Keep side 2');
  await see('nothing was written');
  await press('Keep side 3');
  await see('Resolved.');
  await follow('Open the document');
  await press('Delete late');
  await press('Delete');
  await follow(/^4-.*deleted/);
  await see('_deleted');
  await follow(/^2-9/);
  await see('guests');
  await press('Copy to the editor');
  await press('Save');
  await expect
    .poll(() => site.call('GET', '/orders/late?conflicts=true'))
    .toContain(`","account":${longNumber},"title":"Breakfast"}`);
});

test('a conflict shows the corrected type of a file, and a merge by hand keeps it', async () => {
  const menuOf = (type: string) => ({ _attachments: { menu: { content_type: type, data: btoa('soup') } } });
  await addRevision(site, 'orders', 'menu', ['0'], menuOf('text/plain'));
  await addRevision(site, 'orders', 'menu', ['b', '0'], { guests: 6, ...menuOf('text/plain') });
  await addRevision(site, 'orders', 'menu', ['a', '0'], menuOf('text/csv'));
  const { page, press, see } = await open('conflicts?db=orders&id=menu');
  await see('Keep side 2');
  expect(await page.getByRole('region', { name: 'Side 2' }).locator('ins').innerText()).toContain('csv');
  await press('Merge by hand');
  await press('Resolve with this text');
  await see('Resolved.');
  await expect
    .poll(async () => JSON.parse(await site.call('GET', '/orders/menu')))
    .toMatchObject({ guests: 6, _attachments: { menu: { content_type: 'text/csv' } } });
});

test('a document of 5 MB is listed without its body, and keeps every value that was not edited', async () => {
  const rows = Array.from({ length: 5_000 }, (_, at) => ({ at, text: `가\n"${'word '.repeat(200)}` }));
  const fields = `"id":${longNumber},"part":0.10000000000000000001,"rows":${JSON.stringify(rows)}}`;
  await site.call('PUT', '/orders/large', `{${fields}`);
  const { page, follow, see } = await open('databases');
  const list = page.waitForResponse(/_all_docs/);
  await page.goto(addressOf('documents?db=orders'));
  expect(await (await list).text()).toMatch(/^[^가]*"id":"large"[^가]*$/);
  await follow('large');
  await page.getByLabel('JSON').press('ArrowRight');
  expect(await page.locator('.cm-line').count()).toBeLessThan(500);
  await page.keyboard.insertText('"a": 1,');
  await page.keyboard.press('ControlOrMeta+s');
  await see(/^Saved$/);
  expect((await site.call('GET', '/orders/large')).includes(`"a":1,${fields}`)).toBe(true);
});

test('a user sees only what a user may do, and the reason of a refusal', async () => {
  const { page, press, follow, type, see } = handsOn(await visit(browser, addressOf('')), 'mouse');
  await signIn(page, 'anna', 'sesame');
  expect(await page.getByRole('navigation').getByRole('link').allInnerTexts()).toEqual([
    'Databases',
    'Access',
    'Laboratory',
  ]);
  await type('Name', 'notes');
  await press('Open');
  await see('You are not allowed to access this db.');
  await page.goto(addressOf('members?db=orders'));
  await see('Admins of this database');
  expect(await page.getByRole('main').getByRole('button').count()).toBe(0);
  await follow('Access');
  await press('Change my password');
  await type('New password', 'barley');
  await press('Save');
  await see(/^Saved$/);
  await press('Sign out');
  await signIn(page, 'anna', 'barley');
});

test('counts documents that only other nodes hold, and edits a design document there', async () => {
  for (const db of ['la', 'lb', 'lc']) {
    await site.call('PUT', `/${db}?strategy=leaderless&n=1`, undefined, 2);
    await expect.poll(() => site.call('PUT', `/${db}/_design/by%20day`, {}, 2)).toContain('"ok"');
  }
  const { page, press, follow, type, see } = await open('databases?prefix=l');
  await expect.poll(() => page.locator('td:nth-child(3)').allInnerTexts()).toEqual(['1', '1', '1']);
  await follow('lb');
  await follow('_design/by day');
  await type('JSON', '{"views": {}}');
  await press('Save');
  await see(/^2-/);
});

test('one database among many is found and deleted, and the list asks only for a page', {
  timeout: 120_000,
}, async () => {
  const count = sizeOfRun(50, 10_000);
  for (let first = 0; first < count; first += 50)
    await Promise.all(Array.from({ length: 50 }, (_, at) => site.call('PUT', `/team-${first + at}`)));
  const { page, press, follow, type, see } = await open('access');
  const [list] = await Promise.all([page.waitForResponse(/_dbs_info/), page.goto(addressOf('databases'))]);
  expect(await list.json()).toHaveLength(26);
  const db = `team-${count - 1}`;
  await type('Name or title…', db);
  await follow(db);
  await follow('Settings');
  await press(`Delete ${db}`);
  await type('Type its name', 'team');
  await press('Delete');
  await see('That is not the name');
  await type('Type its name', db);
  await press('Delete');
  await see('New database');
  await expect(site.call('GET', `/${db}`)).rejects.toThrow('404');
});

test('a text is saved at another node when the serving one stops, and further pages come from there', async () => {
  const page = await admin.open(`${site.urls[1]}/_console/#/replications`, /ERR_|status of 503/);
  const { press, follow, type, see } = handsOn(page, 'mouse');
  await signIn(page, 'root', 'secret');
  await see('Open at');
  await page.goto(`${site.urls[1]}/_console/#/document?db=orders&id=order-100`);
  await type('JSON', '{"total": 7}');
  await Promise.all([
    page.waitForResponse((answer) => !answer.url().startsWith(site.urls[1]!) && answer.url().includes('/_cluster/')),
    site.nodes[1]!.close(),
  ]);
  await press('Save');
  await see(/^Saved$/);
  expect(await site.call('GET', '/orders/order-100')).toContain('"total":7}');
  await follow('Members');
  await see('Admins of this database');
});

test('the trace of a write that waits in vain names the node that has stopped', async () => {
  await site.call('PUT', '/strict?strategy=single-leader&ack=sync&ack_timeout_ms=200');
  const { page, press, see } = await open('trace?db=strict', /ERR_|status of 503/);
  await press('Write and trace');
  await see('Steps of n2 are missing');
  await page.getByRole('alert').getByText('not acknowledged in time').waitFor();
  await inspect(page, 'console/trace-failed-en', ['desktop']);
});
