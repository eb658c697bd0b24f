/** The main task of each page about data. `TERCET_SCREENS=all` runs every combination of hands, way and cluster. */

import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { launchChromium } from '../end-to-end/chromium.ts';
import { type Hands, handsOn } from './hands.ts';
import { createConflict, createOrders, longNumber } from './orders.ts';
import { openSite, type Site } from './site.ts';
import { signIn, visit } from './visit.ts';

const combinations = (['mouse', 'keyboard'] as const).flatMap((by) =>
  ['directly', 'behind a prefix'].flatMap((way) =>
    ['without admins', 'signed in'].map((who) => ({ by, way, who })),
  ),
);
const chosen = process.env.TERCET_SCREENS === 'all' ? combinations : [combinations[0]!, combinations.at(-1)!];

let browser: Browser;
beforeAll(async () => {
  browser = await launchChromium();
});
afterAll(() => browser.close());

describe.each(chosen)('by $by, $way, $who', ({ by, way, who }) => {
  let site: Site;
  beforeAll(async () => {
    site = await openSite(who === 'signed in' ? { admins: { root: 'secret' } } : {});
    await createOrders(site, 'orders', by === 'mouse' ? 'leaderless' : 'multi-leader');
  });
  afterAll(() => site.close());

  async function open(place: string): Promise<Hands> {
    const page = await visit(
      browser,
      `${way === 'directly' ? site.urls[2] : site.proxied}/_utils/#/${place}`,
    );
    if (who === 'signed in') await signIn(page, 'root', 'secret');
    return handsOn(page, by);
  }

  const read = (path: string, node = 2) => site.call('GET', path, undefined, node);

  test('a person creates a database and a document, attaches a file, compares revisions and watches changes', async () => {
    const { page, press, follow, type, see } = await open('databases');
    const id = '메모/1 + <b>50%?#&';
    const path = `/shop%2Fa%2Bb/${encodeURIComponent(id)}`;
    await press('New database');
    await see('What it may lose');
    await type('Name', 'shop/a+b');
    await press('Create');
    await press('New document');
    await type('Id (empty for a random one)', id);
    await type('JSON', `{"account": ${longNumber}, "state": "new"}`);
    await press('Save');

    const [chooser] = await Promise.all([page.waitForEvent('filechooser'), press('Attach files')]);
    await chooser.setFiles({ name: '영수증 #1.html', mimeType: 'text/html', buffer: Buffer.from('<p>paid') });
    await type('JSON', (await page.getByLabel('JSON').innerText()).replace('new', 'paid'));
    await press('Save');
    await see(/^Saved$/);
    expect(await read(path)).toContain(`"account":${longNumber},"state":"paid"`);
    const file = await page.request.get(
      (await page.getByRole('link', { name: '영수증' }).getAttribute('href'))!,
    );
    expect([await file.text(), file.headers()['content-security-policy']]).toEqual(['<p>paid', 'sandbox']);

    await follow(/^3-/);
    await expect.poll(() => page.locator('del, ins').allInnerTexts()).toEqual(['new', 'paid']);
    await follow('Changes');
    await see('Sequence');
    await site.call('PUT', '/shop%2Fa%2Bb/from-elsewhere', {});
    await see('from-elsewhere');
    await follow('Documents');
    await type('Selector', `{"account": ${longNumber}}`);
    await type('Fields to show', 'account');
    await press('Find');
    await expect
      .poll(() => page.locator('tbody tr').allInnerTexts())
      .toEqual([expect.stringContaining(`${id}\t${longNumber}`)]);
  });

  test('a conflict is settled by one click, undone, and merged by hand, on all nodes', async () => {
    await createConflict(site, 'orders', 'plans/dinner');
    const { page, press, follow, type, see } = await open('conflicts');
    const everywhere = async (content: object) => {
      for (const node of [0, 1, 2]) {
        const own = () => read('/orders/plans%2Fdinner?conflicts=true&consistency=eventual', node);
        await expect.poll(async () => JSON.parse(await own())).toMatchObject(content);
        expect(await own()).toContain(longNumber);
        expect(await own()).not.toContain('_conflicts');
      }
    };
    await follow('orders');
    await follow('plans/dinner');
    expect(await page.getByRole('region', { name: 'Base' }).innerText()).toContain('Dinner on Friday');
    expect(await page.getByRole('region', { name: 'Side 2' }).locator('ins').allInnerTexts()).toContain(
      'Lunch',
    );
    await press('Keep side 2');
    await everywhere({ title: 'Lunch on Friday' });
    await press('Undo');
    await see('Undone.');
    await everywhere({ title: 'Dinner on Sunday', guests: 4 });
    await press('Merge by hand');
    await type('JSON', (await page.getByLabel('JSON').innerText()).replace('Dinner', 'Lunch'));
    await press('Settle with this text');
    await everywhere({ title: 'Lunch on Sunday', guests: 6, place: 'at the harbour' });
    expect(await read('/orders/plans%2Fdinner/menu.txt')).toBe('soup');
  });

  test('an admin starts, pauses and resumes a replication, and lets a new user into its target', async () => {
    await site.call('PUT', '/archive');
    const { page, press, follow, type, see } = await open('replications');
    await press('New replication');
    await type('Name', 'to-archive');
    await type('Source', 'orders');
    await type('Target', 'archive');
    await press('Start');
    await press('Pause');
    await see('paused');
    await expect.poll(() => read('/_active_tasks')).not.toContain('to-archive');
    await site.call('PUT', '/orders/late', {});
    await press('Resume');
    await expect.poll(() => read('/archive/late')).toContain('late');

    await expect.poll(() => read('/_scheduler/jobs?waiting=true')).toContain('"jobs":[]');
    expect(await read('/_scheduler/jobs')).toContain('to-archive');

    await follow('Access');
    await press('New user');
    await type('Name', 'Kim, 민지');
    await type('Password', 'sesame');
    await press('Create');
    await see('Kim, 민지');
    await follow('Databases');
    await type('Name begins with…', 'Arch');
    await expect.poll(() => page.getByRole('rowheader').allInnerTexts()).toEqual(['archive']);
    await follow('archive');
    await follow('Members');
    await type(page.getByLabel('Users').first(), 'Kim, 민지 \n');
    await press('Save');
    await see(/^Saved$/);
    expect(JSON.parse(await read('/archive/_security')).members.names).toEqual(['Kim, 민지']);
    expect(await site.call('POST', '/_session', { name: 'Kim, 민지', password: 'sesame' })).toContain(
      '"ok":true',
    );
  });
});
