import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type axe from 'axe-core';
import type { Page } from 'playwright-core';
import { root } from '../end-to-end/build.ts';
import { isLong } from '../runner/cases.ts';
import { desktop, phone } from './stage.ts';

const axePath = createRequire(import.meta.url).resolve('axe-core/axe.min.js');

/**
 * Checks the page as it is, and leaves a picture in dist/screenshots. A long run checks phone and desktop, light and dark.
 * @returns what keeps people from using it
 */
export async function inspect(page: Page, name: string): Promise<readonly string[]> {
  if (await page.evaluate('!globalThis.axe')) await page.evaluate(`${await readFile(axePath, 'utf8')};0`);
  if (!isLong) return problemsOf(page, name);
  const problems: string[] = [];
  const former = page.viewportSize()!;
  for (const [device, size] of Object.entries({ phone, desktop })) {
    await page.setViewportSize(size);
    for (const colorScheme of ['dark', 'light'] as const) {
      await page.emulateMedia({ colorScheme });
      problems.push(...(await problemsOf(page, `${name}-${device}-${colorScheme}`)));
    }
  }
  await page.setViewportSize(former);
  return problems;
}

async function problemsOf(page: Page, name: string): Promise<readonly string[]> {
  await page.screenshot({ path: join(root, 'dist', 'screenshots', `${name}.png`) });
  const violations = await page.evaluate<axe.Result[]>(
    "axe.run({ resultTypes: ['violations'], preload: false }).then((all) => all.violations)",
  );
  const problems = violations
    .filter(({ impact }) => impact === 'serious' || impact === 'critical')
    .map(({ id, nodes }) => `${name}, ${id}: ${nodes.map(({ html }) => html.slice(0, 160)).join(' ')}`);
  if (await page.evaluate('document.documentElement.scrollWidth > innerWidth'))
    problems.push(`${name}: the page is wider than the screen`);
  return problems;
}
