/** The site that `npm run docs` builds, as a reader uses it. */

import { execFile } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { root } from './end-to-end/build.ts';
import { launchChromium } from './end-to-end/chromium.ts';
import { onlyInLongRuns } from './tiers.ts';

const site = join(root, 'dist/site');
const origin = 'http://127.0.0.1';
const fileOf = ({ pathname }: URL) => join(site, decodeURI(pathname).replace(/\/$/, '/index.html'));

// skip: it installs the site's packages, and builds for a minute.
describe.skipIf(!process.env.TERCET_SITE)(`the site (${onlyInLongRuns})`, () => {
  let browser: Browser;
  beforeAll(async () => {
    await promisify(execFile)('npm', ['run', 'docs'], {
      cwd: root,
      env: { ...process.env, NODE_ENV: undefined },
    });
    browser = await launchChromium();
  }, 600_000);
  afterAll(() => browser?.close());

  async function open(path: string) {
    const context = await browser.newContext({ locale: 'en-US' });
    await context.route('**', (route) => route.fulfill({ path: fileOf(new URL(route.request().url())) }));
    const page = await context.newPage();
    await page.goto(origin + path, { waitUntil: 'networkidle' });
    return page;
  }

  it('has every page and heading that its links name', () => {
    const pages = readdirSync(site, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.html'));
    const texts = new Map(pages.map((name) => [join(site, name), readFileSync(join(site, name), 'utf8')]));
    const links = pages.flatMap((name) =>
      [...texts.get(join(site, name))!.matchAll(/<a [^>]*?href="([^"]+)"/g)].map(
        ([, target = '']) => new URL(target, `${origin}/${name}`),
      ),
    );
    const isDead = (link: URL) =>
      link.hash === '' || link.pathname === '/laboratory/'
        ? !existsSync(fileOf(link))
        : !texts.get(fileOf(link))?.includes(`id="${decodeURI(link.hash.slice(1))}"`);
    expect(links.length).toBeGreaterThan(1_000);
    expect(new Set(links.filter((link) => link.origin === origin && isDead(link)).map(String))).toEqual(new Set());
  });

  it('has the comments of the source in its reference', () => {
    expect(readFileSync(join(site, 'api/testing.html'), 'utf8')).toContain(
      'Opens nodes that keep their data in memory',
    );
  });

  it.each(['Merkle tree', 'hinted handoff', 'CRDT', 'split brain', 'backpressure', 'pagination', 'openDevice'])(
    'finds %s',
    async (words) => {
      const page = await open('/');
      await page.getByRole('button', { name: 'Search' }).click();
      await page.getByRole('searchbox').fill(words);
      await page.getByRole('option').filter({ hasText: words }).first().waitFor();
    },
  );

  it('plays a scenario that a page links to, without a node', async () => {
    const page = await open('/docs/concepts/ddia.html');
    const opened = page.context().waitForEvent('page');
    await page.getByRole('link', { name: 'leader-dies' }).click();
    await (await opened).getByRole('heading', { name: 'The leader dies' }).waitFor();
  });
});
