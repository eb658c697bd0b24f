/** The site that `npm run docs` builds, as a reader uses it. The build itself checks the links. */

import { execFile } from 'node:child_process';
import { globSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { root } from '../end-to-end/build.ts';
import { launchChromium } from '../end-to-end/chromium.ts';
import { isLong, onlyInLongRuns } from '../runner/cases.ts';

const site = join(root, 'dist/site');
const origin = 'http://127.0.0.1';
const fileOf = ({ pathname }: URL) => join(site, decodeURI(pathname).replace(/\/$/, '/index.html'));
const manualPages = globSync('docs/{start,concepts,apps,operating,reference}/*.md', { cwd: root });
const lettersOf = (text: string) => text.replace(/[^a-z]/gi, '');

// skip: it installs the site's packages, and builds for three minutes.
describe.skipIf(!isLong)(`the site (${onlyInLongRuns})`, () => {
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

  async function search(words: string) {
    const page = await open('/');
    await page.getByRole('button', { name: 'Search' }).click();
    await page.getByRole('searchbox').fill(words);
    return page;
  }

  it.each(readdirSync(join(root, 'api')))('has every name and comment of api/%s in its reference', (name) => {
    const html = readFileSync(join(site, 'api', name.replace('.md', '.html')), 'utf8');
    const shown = lettersOf(html.replace(/<[^>]*>|&#?\w+;/g, ''));
    const commented =
      /\/\*\*((?:(?!\*\/)[\s\S])*)\*\/\s*(?:(?:export|abstract|readonly|static|get|function|class) )*(\w*)/g;
    const pieces = [...readFileSync(join(root, 'api', name), 'utf8').matchAll(commented)].flatMap(
      // TypeDoc moves the text of each tag to a place of its own.
      ([, comment = '', member = '']) => [member, ...comment.split(/@(?:param )?\w+|```\w*/)],
    );
    expect(pieces).not.toEqual([]);
    expect(pieces.filter((piece) => !shown.includes(lettersOf(piece)))).toEqual([]);
  });

  it.each(['Merkle tree', 'hinted handoff', 'CRDT', 'split brain', 'backpressure', 'pagination', 'openDevice'])(
    'finds %s',
    async (words) => {
      const page = await search(words);
      await page.getByRole('option').filter({ hasText: words }).first().waitFor();
    },
  );

  it.each(manualPages)('finds %s by its title', async (path) => {
    const [, title = ''] = /^# (.*)/.exec(readFileSync(join(root, path), 'utf8'))!;
    const page = await search(title.replaceAll('`', ''));
    await page
      .locator(`[role=option] a[href*="/${path.replace(/\.md$/, '')}"]`)
      .first()
      .waitFor();
    await page.context().close();
  });

  it('plays a scenario that a page links to, without a node', async () => {
    const page = await open('/docs/concepts/ddia.html');
    const opened = page.context().waitForEvent('page');
    await page.getByRole('link', { name: 'leader-dies' }).click();
    await (await opened).getByRole('heading', { name: 'The leader dies' }).waitFor();
  });
});
