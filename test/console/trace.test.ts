/** The page that traces a write. */

import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { TestClusterOptions } from '../../src/testing.ts';
import { launchChromium } from '../end-to-end/chromium.ts';
import { openSite } from './site.ts';
import { inspect, signIn, visit } from './visit.ts';

let browser: Browser;
beforeAll(async () => {
  browser = await launchChromium();
});
afterAll(() => browser.close());

async function siteWith(databases: readonly string[], options?: TestClusterOptions) {
  const site = await openSite(options);
  onTestFinished(site.close);
  for (const database of databases) await site.call('PUT', `/${database}`);
  return site;
}

/** Writes, and waits until the table shows so many disks. */
async function trace(page: Page, write: () => Promise<void>, disks = 3): Promise<void> {
  const before = await page.evaluate<string>('location.href');
  await write();
  await page.waitForURL(({ href }) => href !== before);
  await expect.poll(() => page.getByRole('button', { name: /on disk|디스크 기록/ }).count()).toBe(disks);
}

test('the mouse traces each way to acknowledge, and a write that fails; the laboratory plays a trace', async () => {
  const site = await siteWith(['ledger?strategy=single-leader&ack_timeout_ms=1000']);
  const page = await visit(browser, `${site.urls[2]}/_console/#/trace?db=ledger`, {
    expected: /status of 503/,
  });
  const write = () => page.getByRole('button', { name: 'Write and trace' }).click();
  for (const ack of ['async', 'semi-sync', 'sync']) {
    await page.getByLabel('Wait for').selectOption(`ack=${ack}`);
    await trace(page, write);
    const awaited = await page
      .locator('tr', { hasText: 'client waited' })
      .getByRole('button')
      .allTextContents();
    expect(awaited.includes('confirm'), ack).toBe(ack !== 'async');
  }
  await page.getByText('On disk by then: n1, n2, n3.').waitFor();
  await inspect(page, 'trace/sync');
  await page.getByRole('link', { name: 'Play it in the laboratory' }).click();
  await page.getByRole('slider').waitFor();
  await page.goBack();
  await site.nodes[1]!.close();
  await trace(page, write, 2);
  await page.getByText('Steps of n2 are missing').waitFor();
  await page.getByRole('alert').getByText('not acknowledged in time').waitFor();
});

test('the keyboard traces the other strategies, signed in, below a prefix, in Korean', async () => {
  const site = await siteWith(['carts?strategy=leaderless', 'notes?strategy=multi-leader'], {
    admins: { anna: 'secret' },
  });
  const page = await visit(browser, `${site.proxied}/_console/#/trace`, { locale: 'ko-KR' });
  await signIn(page, 'anna', 'secret');
  for (const [database, step] of [
    ['carts', '리비전'],
    ['notes', '복제'],
  ] as const) {
    await page.locator('[name=db]').fill(database);
    await trace(page, () => page.keyboard.press('Enter'));
    await inspect(page, `trace/${database}`);
    await page.getByRole('button', { name: step, exact: true }).first().press('Space');
    await page.getByRole('button', { pressed: true, name: step }).waitFor();
  }
});
