/** The cluster page over real processes, which join, leave and die. The tests tell one story, in their order. */

import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, onTestFinished, test } from 'vitest';
import { launchHeadlessShell } from '../end-to-end/chromium.ts';
import { openHarness, type TestNode } from '../end-to-end/harness.ts';
import { makeConsole } from '../end-to-end/sample.ts';
import { agreedLeader, createDatabase } from '../end-to-end/single-leader-cluster.ts';
import { freePorts } from '../network/ports.ts';
import { startPrefixProxy } from './site.ts';
import { inspect, visit } from './visit.ts';

const harness = openHarness();
const expected = /net::ERR_|status of 50[23]|CORS policy/;
let browser: Browser;
let nodes: readonly TestNode[];

beforeAll(async () => {
  browser = await launchHeadlessShell();
  const ports = await freePorts(3);
  const peers = Object.fromEntries(ports.map((port, at) => [`n${at + 1}`, `http://127.0.0.1:${port}`]));
  const starting = ['seoul', 'oregon', 'berlin'].map((region, at) =>
    harness.startNode({
      name: `n${at + 1}`,
      port: ports[at]!,
      peers,
      flags: ['--region', region, '--cors-origins', 'loopback'],
    }),
  );
  [nodes] = await Promise.all([Promise.all(starting), makeConsole()]);
  await createDatabase(nodes, 'notes', 'strategy=multi-leader');
});
afterAll(() => Promise.all([browser?.close(), harness.close()]));

const says = (page: Page, text: string | RegExp) => page.locator('.headline', { hasText: text }).waitFor();
const shows = (page: Page, name: string, text: string) =>
  page.getByRole('article', { name }).locator('header', { hasText: text }).waitFor();
const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });

test('the mouse adds a node, gives it a vote, and removes it after a dry run', async () => {
  const joining = harness.startNode({ name: 'n4', flags: ['--join', nodes[0]!.url] });
  const page = await visit(browser, nodes[0]!.url);
  await says(page, 'All is well: 3 nodes answer');
  await fetch(`${nodes[0]!.url}/notes/first`, { method: 'PUT', body: '{}' });
  await page.locator('.cluster-activity', { hasText: /\d/ }).first().waitFor();
  await inspect(page, 'cluster/well', ['wall']);
  const dialog = page.getByRole('dialog');
  await button(page, 'Add a node').click();
  await dialog.getByLabel('Name').fill('n4');
  await dialog.getByLabel('Address').fill((await joining).url);
  await dialog.getByRole('button', { name: 'Add a node' }).click();
  await says(page, 'All is well: 4 nodes answer');
  await button(page, 'Make voter: n4').click();
  await dialog.getByText('Voters afterwards: 4').waitFor();
  await button(page, 'Make voter').click();
  await shows(page, 'n4', 'follower');
  await button(page, 'Remove: n4').click();
  await dialog.getByText('Voters afterwards: 3').waitFor();
  await dialog.getByLabel('Type the name').fill('n4');
  await inspect(page, 'cluster/remove', ['phone']);
  await button(page, 'Remove').click();
  await page.getByText('n4 is no member any more').waitFor();
  await (await joining).kill();
  // The document is in the store's log yet, and in none of its tables.
  await page.getByRole('link', { name: 'Databases' }).click();
  await page
    .getByRole('row', { name: 'notes' })
    .getByText(/^[1-9]\d* B$/)
    .waitFor();
});

test('the page outlives the leader that served it, and forces the last node to lead', async () => {
  const { leader, term } = await agreedLeader(nodes);
  const [second, last] = nodes.filter((node) => node !== leader) as [TestNode, TestNode];
  const proxy = await startPrefixProxy(leader.url);
  onTestFinished(proxy.close);
  const page = await visit(browser, `${proxy.url}/`, { expected });
  await shows(page, leader.name, 'leader');
  await leader.kill();
  await shows(page, leader.name, 'no answer');
  await says(page, /has not answered since .* All databases take writes/);
  await page.getByText(`${leader.name} · epoch ${term}`).waitFor();
  await inspect(page, 'cluster/leader-killed', ['desktop']);
  await second.kill();
  await says(page, `Single-leader databases take no writes or linearizable reads through ${last.name}.`);
  await button(page, `Force to lead: ${last.name}`).press('Enter');
  await page.getByText('acknowledged writes among it').waitFor();
  await inspect(page, 'cluster/force', ['phone']);
  await page.keyboard.type(`${last.name}\n`);
  await says(page, 'The cluster went on without');
});
