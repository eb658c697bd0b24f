/** The quota and the refusals of a database, as its admins and its users see them. */

import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { databaseCreatorNameHashOf } from '../../src/server/sharing/shared-database-names.ts';
import { launchHeadlessShell } from '../end-to-end/chromium.ts';
import { handsOn } from './hands.ts';
import { openSite, type Site } from './site.ts';
import { inspect, signIn, visit } from './visit.ts';

const home = `home-${databaseCreatorNameHashOf('anna')}-main`;
const secret = 'a secret of Anna';

let browser: Browser;
let site: Site;

async function putAsAnna(path: string, body?: object): Promise<number> {
  const headers = { authorization: `Basic ${btoa('anna:sesame')}` };
  return (await fetch(`${site.urls[0]}/${home}${path}`, { method: 'PUT', headers, body: JSON.stringify(body) })).status;
}

beforeAll(async () => {
  [browser, site] = await Promise.all([launchHeadlessShell(), openSite({ admins: { root: 'secret' } })]);
  await site.call('PUT', '/_templates');
  await site.call('PUT', '/_templates/_design/home', {
    bytes_max: 500_000,
    validate_doc_update: 'function (doc) { if (doc.text) throw { forbidden: "No " + doc.text }; }',
  });
  await site.call('PUT', '/_users/org.couchdb.user:anna', {
    type: 'user',
    name: 'anna',
    roles: [],
    password: 'sesame',
  });
  expect(await putAsAnna('')).toBe(201);
  await site.call('PUT', '/journal?strategy=multi-leader');
  await putAsAnna('/_title', { title: 'The Parks' });
  expect(await putAsAnna('/<b>note', { text: secret })).toBe(403);
  for (let count = 0; (await putAsAnna(`/photo-${count}`, { pixels: 'x'.repeat(38_000) })) === 201;) count += 1;
});
afterAll(() => Promise.all([browser?.close(), site?.close()]));

test('an admin sees that a database is full, and which writes it has refused', async () => {
  const page = await visit(browser, `${site.proxied}/_console/`);
  await signIn(page, 'root', 'secret');
  const { press, see } = await handsOn(page, 'keyboard');
  await page.locator('.headline').getByText(`The quota of ${home} is used up`).waitFor();
  await see('One lost disk can take acknowledged writes of');
  await inspect(page, 'console/notices-en');

  await page.goto(`${site.proxied}/_console/#/documents?db=${home}`);
  await page.getByRole('heading', { level: 1, name: 'The Parks' }).waitFor();
  await page.getByText(/Quota: 4\d\d kB of 500 kB full/).waitFor();
  await page.getByText('Refused writes').press('Enter');
  expect(await page.locator('.refusals tbody tr').allInnerTexts()).toEqual([
    expect.stringMatching(/^photo-\d+\sanna\sQuota/),
    expect.stringMatching(/^<b>note\sanna\sValidation function forbidden/),
  ]);
  expect(await page.content()).not.toContain(secret);
  await inspect(page, 'console/refusals-en');
  await press('한국어');
  await see('검증 함수');
  await inspect(page, 'console/refusals-ko', ['phone']);
});
