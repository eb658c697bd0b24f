/** A person in Chromium. An error in the page, or a refusal by its content policy, fails the test. */

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type axe from 'axe-core';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { expect, onTestFinished } from 'vitest';
import { root } from '../end-to-end/build.ts';
import { isLong } from '../runner/cases.ts';

const axeSource = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const timeoutMs = Number(process.env.TERCET_PATIENCE_MS ?? 20_000);
export const screens = {
  phone: { width: 390, height: 844 },
  desktop: { width: 1280, height: 800 },
  wall: { width: 2560, height: 1440 },
};
const allLooks = [
  ['desktop', 'light'],
  ['phone', 'dark'],
  ['wall', 'dark'],
  ['phone', 'light'],
  ['desktop', 'dark'],
] as const;

/** Chromium logs each refusal of a node, also those that the page expects and shows. */
const refusal = /^Failed to load resource: the server responded with a status of 4\d\d/;

/** When a node is slow, the page tries the others, whose CORS settings may keep it out. */
const refusedProbe = /\/_session' .* blocked by CORS|ERR_FAILED \S+\/_session$/;

/** A browser profile with one tab. Tests that share one spare its start and its sign-in. */
export interface Visitor {
  /**
   * Goes to the address, and watches for errors until the test ends.
   * @param expected errors that the test causes, such as `/ERR_CONNECTION/` when it kills a node
   */
  open(url: string, expected?: RegExp): Promise<Page>;
  close(): Promise<void>;
}

export async function newVisitor(browser: Browser, options: BrowserContextOptions = {}): Promise<Visitor> {
  const context = await browser.newContext({ viewport: screens.desktop, locale: 'en-GB', ...options });
  context.setDefaultTimeout(timeoutMs);
  const errors: string[] = [];
  context.on('weberror', (error) => errors.push(String(error.error().stack)));
  context.on('console', (message) => {
    const text = `${message.text()} ${message.location().url}`;
    const isRefusal = (refusal.test(text) && !text.includes('/_console/')) || refusedProbe.test(text);
    if (message.type() === 'error' && !isRefusal) errors.push(text);
  });
  const page = await context.newPage();
  return {
    async open(url, expected) {
      onTestFinished(async ({ task }) => {
        if (task.result?.state === 'fail' && !page.isClosed())
          await page.screenshot({ path: pictureOf(`failed/${task.name.replace(/\W+/g, '-').slice(0, 40)}`) });
        expect(errors.splice(0).filter((text) => !expected?.test(text))).toEqual([]);
      });
      await page.goto(url);
      return page;
    },
    close: () => context.close(),
  };
}

/** Opens the address in a browser profile of its own, which ends with the test. */
export async function visit(
  browser: Browser,
  url: string,
  { expected, ...options }: BrowserContextOptions & { readonly expected?: RegExp } = {},
): Promise<Page> {
  const visitor = await newVisitor(browser, options);
  onTestFinished(visitor.close);
  return visitor.open(url, expected);
}

/**
 * Takes pictures of the page, and fails for a serious finding of axe or a page wider than its screen.
 * A long run takes all screens and colour schemes.
 * @param name a path below dist/screenshots
 * @param on the screens of a usual run: the desktop is light, and the others are dark
 */
export async function inspect(
  page: Page,
  name: string,
  on: readonly (keyof typeof screens)[] = ['desktop', 'phone'],
): Promise<void> {
  const usualLooks = allLooks.slice(0, 3).filter(([screen]) => on.includes(screen));
  const looks = isLong ? allLooks : usualLooks;
  if (!(await page.evaluate('"axe" in window'))) await page.evaluate(axeSource);
  const size = page.viewportSize()!;
  for (const [screen, colorScheme] of looks) {
    await page.setViewportSize(screens[screen]);
    await page.emulateMedia({ colorScheme });
    const look = `${name}-${screen}-${colorScheme}`;
    await page.screenshot({ path: pictureOf(look), caret: 'initial' });
    expect.soft(await barriersOf(page), look).toEqual([]);
  }
  await page.setViewportSize(size);
  await page.emulateMedia({ colorScheme: 'light' });
}

async function barriersOf(page: Page): Promise<readonly string[]> {
  const violations = await page.evaluate<axe.Result[]>(
    'axe.run({ preload: false, resultTypes: ["violations"] }).then(({ violations }) => violations)',
  );
  const isTooWide = await page.evaluate(
    '[...document.querySelectorAll("html, main")].some((box) => box.scrollWidth > box.clientWidth + 1)',
  );
  return violations
    .filter(({ impact }) => impact === 'serious' || impact === 'critical')
    .map(({ id, nodes }) => `${id}: ${nodes.slice(0, 3).map(({ html }) => html.slice(0, 160))}`)
    .concat(isTooWide ? ['the page is wider than the screen'] : []);
}

export function pictureOf(name: string): string {
  return join(root, 'dist', 'screenshots', `${name}.png`);
}

/** Fills in the dialog, in either language. */
export async function signIn(page: Page, name: string, password: string): Promise<void> {
  await page.locator('[autocomplete=username]').fill(name);
  const field = page.locator('[autocomplete=current-password]');
  await field.fill(password);
  await field.press('Enter');
  await field.waitFor({ state: 'detached' });
}
