/** Who may do what, by database and by person. */

import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { databaseCreatorNameHashOf, sha256HexOfText } from '../../src/server/sharing/shared-database-names.ts';
import { launchHeadlessShell } from '../end-to-end/chromium.ts';
import { handsOn } from './hands.ts';
import { openSite, type Site } from './site.ts';
import { inspect, signIn, visit } from './visit.ts';

/** The person of a provider, with a name that is neither HTML nor a part of a path. */
const guest = 'auth:<b>민지/?#&%';
const list = `list-${databaseCreatorNameHashOf('anna')}-food`;
const annas = 'userdb-616e6e61';
const invitation = (secret: string) => `/${list}/_invitations/${sha256HexOfText(secret)}`;

let browser: Browser;
let site: Site;

beforeAll(async () => {
  [browser, site] = await Promise.all([
    launchHeadlessShell(),
    openSite({ nodes: 1, admins: { root: 'secret' }, perUser: true }),
  ]);
  await site.call('PUT', '/_templates');
  await site.call('PUT', '/_templates/_design/list', {});
  const anna = { type: 'user', name: 'anna', roles: ['staff'], password: 'sesame' };
  await site.call('PUT', '/_users/org.couchdb.user:anna', anna);
  await site.call('GET', `/${annas}`);
  const headers = { authorization: `Basic ${btoa('anna:sesame')}` };
  expect((await fetch(`${site.urls[0]}/${list}`, { method: 'PUT', headers })).status).toBe(201);
  await site.call('PUT', `/${list}/_people/${encodeURIComponent(guest)}`, { right: 'read' });
  await site.call('PUT', '/orders');
  await site.call('PUT', '/orders/_security', { members: { roles: ['staff'] } });
});
afterAll(() => Promise.all([browser?.close(), site?.close()]));

const read = async (path: string) => JSON.parse(await site.call('GET', path));

function rowsOf(page: Page) {
  const rows = page.locator('table').first().locator('tbody tr');
  return expect.poll(async () => (await rows.allInnerTexts()).map((row) => row.replace(/\s+/g, ' ').trim()));
}

/** An admin who uses the keyboard. */
async function adminAt(place: string) {
  const page = await visit(browser, `${site.proxied}/_console/#/${place}`);
  await signIn(page, 'root', 'secret');
  return handsOn(page, 'keyboard');
}

test('an admin finds a database by its title, which stays text, in both languages', async () => {
  const title = '<b>제주</b> Trip';
  await site.call('PUT', `/${list}/_title`, { title });
  onTestFinished(async () => void (await site.call('PUT', `/${list}/_title`, { title: '' })));
  const { page, follow, press, type } = await adminAt('databases');
  await type('Name or title…', 'trip');
  await rowsOf(page).toEqual([expect.stringContaining(`${list} Title: ${title} Owner: anna`)]);
  await follow(list);
  await page.getByRole('heading', { level: 1, name: title }).waitFor();
  await page.locator('.facts').getByText(`Name: ${list}`).waitFor();
  await inspect(page, 'console/title-en', ['phone']);
  await press('한국어');
  await page.locator('.facts').getByText(`이름: ${list}`).waitFor();
});

test('an admin sees the owners of databases', async () => {
  const { page, follow } = await adminAt('databases');
  for (const db of [list, annas]) await page.getByRole('rowheader', { name: `${db} Owner: anna` }).waitFor();
  await inspect(page, 'console/owners-en', ['phone']);
  await site.call('PUT', '/_replicator/copy', { source: annas, target: 'orders' });
  await follow('Replications');
  await page.getByRole('rowheader', { name: /^copy .* Owner: anna$/ }).waitFor();
  await follow('Trace');
  await page.locator(`option[label="${annas} · anna"]`).waitFor({ state: 'attached' });
});

test('an admin changes rights by database and by person', async () => {
  await site.call('PUT', '/news');
  onTestFinished(async () => void (await site.call('DELETE', '/news')));
  await site.call('PUT', '/news/_security', {});
  const { page, press, follow, type, choose, see } = await adminAt(`members?db=${list}`);
  await rowsOf(page).toEqual(['anna Manager Change', `${guest} Reader Change`]);
  await press('Give a right');
  await type('Name', 'audit');
  await choose('Person or role', 'roles');
  await page.keyboard.press('Tab');
  await page.keyboard.press('Enter');
  await rowsOf(page).toContain('Role audit Reader Change');

  // The form keeps what it does not show, also an invitation that is newer than the form.
  await type(page.getByLabel('Users').first(), 'anna\nben');
  await site.call('PUT', invitation('late'), { right: 'write', uses: 3 });
  const before = await read(`/${list}/_security`);
  await press('Save');
  await rowsOf(page).toContain('ben Writer Change');
  expect(before).toMatchObject({ tercet_readers: { names: [guest] }, tercet_invitations: [{ uses: 3 }] });
  expect(await read(`/${list}/_security`)).toEqual({
    ...before,
    members: { ...before.members, names: ['anna', 'ben'] },
  });
  await inspect(page, 'console/rights-en', ['desktop']);

  await follow(guest);
  await see('No user has this name.');
  await press('Enter roles');
  await type('Roles, one on each line', 'staff');
  await press('Show');
  await rowsOf(page).toEqual([
    `${list} Owner: anna Reader Change`,
    'news Writer Everybody',
    'orders Writer through the role staff',
  ]);
  await inspect(page, 'console/person-en', ['phone']);
  await press(`Change the right of ${guest} in ${list}`);
  await page.keyboard.press('ArrowUp');
  await page.keyboard.press('Enter');
  await rowsOf(page).toHaveLength(2);
  expect((await read(`/${list}/_security`)).tercet_readers).toEqual({ names: [], roles: ['audit'] });

  await follow('news');
  await press('Make private');
  await press('Make private');
  await see('Only server admins may open this database.');
  expect((await fetch(`${site.urls[0]}/news`)).status).toBe(401);
});

test('a database without its last member stays closed, and an admin sees what depends on a user', async () => {
  const { page, press, follow, type, see } = await adminAt('members?db=orders');
  await press('Change the right of the role staff in orders');
  await page.keyboard.press('ArrowUp');
  await page.keyboard.press('Enter');
  await rowsOf(page).toEqual(['Role staff Reader Change']);
  expect((await fetch(`${site.urls[0]}/orders`)).status).toBe(401);

  await follow('Access');
  await press('Delete anna');
  await see('Each one in which nobody else is left is deleted');
  await see('Shared databases of this user: 1');
  await page.keyboard.press('Escape');
  await press('Rights of a person');
  await type('Name', 'anna');
  await press('Show');
  await rowsOf(page).toEqual([
    `${list} Owner: anna Manager Change`,
    'orders Reader through the role staff',
    `${annas} Owner: anna Admin Change`,
  ]);

  await page.goto(`${site.proxied}/_console/#/settings?db=orders`);
  await see('Everything since the last backup, if the disk of this single node is gone.');
});

test('a manager withdraws an invitation, and reads why she cannot leave, in Korean', async () => {
  await site.call('PUT', invitation('open'), { right: 'read' });
  const page = await visit(browser, `${site.proxied}/_console/#/members?db=${list}`, { locale: 'ko' });
  const { press, see } = handsOn(page, 'mouse');
  await signIn(page, 'anna', 'sesame');
  const id = sha256HexOfText('open');
  await press(`초대 ${id.slice(0, 8)} 철회`);
  await press('철회');
  await expect.poll(() => site.call('GET', `/${list}/_people`)).not.toContain(id);
  await press(`${list}에서 anna 권한 변경`);
  expect(await page.getByRole('radio').count()).toBe(4);
  await page.getByLabel('권한 없음').check();
  await press('저장');
  await see('The last manager cannot leave.');
  await inspect(page, 'console/right-ko', ['phone']);
});
