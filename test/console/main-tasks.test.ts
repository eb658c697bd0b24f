/** The main task of each page. A long run has every combination of hands, way and cluster. */

import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { launchHeadlessShell } from '../end-to-end/chromium.ts';
import { isLong } from '../runner/cases.ts';
import { type Hands, handsOn } from './hands.ts';
import { createConflict, createOrders, longNumber } from './orders.ts';
import { openSite, type Site } from './site.ts';
import { inspect, newVisitor, signIn, type Visitor } from './visit.ts';

const combinations = (['mouse', 'keyboard'] as const).flatMap((by) =>
  ['directly', 'behind a prefix'].flatMap((way) => ['without admins', 'signed in'].map((who) => ({ by, way, who }))),
);
// The tests of the other files use the mouse, and go to nodes without admins directly.
const chosen = isLong ? combinations : combinations.slice(-1);

/** Each write, with the number of disks that its client waits for. */
const traces = [
  ['single-leader', 'ack=async', 1],
  ['single-leader', 'ack=semi-sync', 2],
  ['single-leader', 'ack=sync', 3],
  ['leaderless', 'w=3', 3],
  ['multi-leader', '', 1],
] as const;

let browser: Browser;
beforeAll(async () => {
  browser = await launchHeadlessShell();
});
afterAll(() => browser?.close());

describe.each(chosen)('by $by, $way, $who', ({ by, way, who }) => {
  let site: Site;
  let visitor: Visitor;
  let hasArrived = false;
  beforeAll(async () => {
    const options = who === 'signed in' ? { admins: { root: 'secret' } } : {};
    [site, visitor] = await Promise.all([openSite(options), newVisitor(browser)]);
    await createOrders(site, 'orders', by === 'mouse' ? 'leaderless' : 'multi-leader');
  });
  afterAll(async () => {
    await visitor.close();
    await site.close();
  });

  async function open(place: string, expected?: RegExp): Promise<Hands> {
    const base = way === 'directly' ? site.urls[2] : site.proxied;
    const page = await visitor.open(`${base}/${hasArrived ? '_console' : '_utils'}/#/${place}`, expected);
    if (who === 'signed in' && !hasArrived) await signIn(page, 'root', 'secret');
    hasArrived = true;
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
    const file = await page.request.get((await page.getByRole('link', { name: '영수증' }).getAttribute('href'))!);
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
    expect(await page.getByRole('region', { name: 'Side 2' }).locator('ins').allInnerTexts()).toContain('Lunch');
    await press('Keep side 2');
    await everywhere({ title: 'Lunch on Friday' });
    await press('Undo');
    await see('Undone.');
    await everywhere({ title: 'Dinner on Sunday', guests: 4 });
    await press('Merge by hand');
    await type('JSON', (await page.getByLabel('JSON').innerText()).replace('Dinner', 'Lunch'));
    await press('Resolve with this text');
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
    await type('Name or title…', 'Arch');
    await expect.poll(() => page.getByRole('rowheader').allInnerTexts()).toEqual(['archive']);
    await follow('archive');
    await follow('Members');
    await type(page.getByLabel('Users').first(), 'Kim, 민지 \n');
    await press('Save');
    await see(/^Saved$/);
    expect(JSON.parse(await read('/archive/_security')).members.names).toEqual(['Kim, 민지']);
    expect(await site.call('POST', '/_session', { name: 'Kim, 민지', password: 'sesame' })).toContain('"ok":true');
  });

  test('a write is traced for each strategy and each way to acknowledge, and the laboratory plays the trace', async () => {
    for (const strategy of new Set(traces.map(([name]) => name))) {
      await site.call('PUT', `/${strategy}?strategy=${strategy}`);
      for (const node of [0, 1, 2]) await expect.poll(() => read(`/${strategy}`, node)).toContain('doc_count');
    }
    const { page, press, follow, type, choose, see } = await open('trace');
    for (const [strategy, wait, disks] of traces) {
      await type('Database', strategy);
      await choose('Wait for', wait);
      const [write] = await Promise.all([page.waitForResponse(/\/trace-/), press('Write and trace')]);
      await see(new URL(write.url()).pathname.split('/').at(-1)!);
      await expect.poll(() => page.locator('td button:text-is("on disk")').count()).toBe(3);
      const [, byThen = ''] = /On disk by then: (.*?)\./.exec(await page.getByRole('status').innerText()) ?? [];
      expect(byThen.match(/n\d/g)?.length, `${strategy} ${wait}`).toBeGreaterThanOrEqual(disks);
      // With several disks the last one decides which steps stand out, and that may be the leader's own.
      const awaited = await page.locator('tr:has(.badge) button').allTextContents();
      expect(awaited).toContain('on disk');
      if (disks === 1) expect(awaited).not.toContain('confirm');
    }
    await press('copy');
    await page.getByRole('button', { pressed: true, name: 'copy' }).waitFor();
    await follow('Play it in the laboratory');
    await page.getByRole('slider').waitFor();
  });

  test('an admin changes the leader; a page that may ask no other node links to them', async () => {
    const { page, press, follow, see } = await open('cluster', /net::ERR_|status of 50[23]|CORS policy/);
    const next = JSON.parse(await read('/_cluster')).leader === 'n2' ? 'n1' : 'n2';
    await press(`Make leader: ${next}`);
    await see('May lose');
    await press('Make leader');
    await see(`${next} leads.`);
    await site.nodes[2]!.close();
    await see('The state of the cluster is unknown.');
    await page.getByRole('article', { name: 'n2' }).getByText('unknown').waitFor();
    await inspect(page, 'cluster/unreached', ['desktop']);
    await follow('Console of n1');
    await page.waitForURL(`${site.urls[0]}/_console/`);
  });
});
