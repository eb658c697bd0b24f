import { join } from 'node:path';
import axe from 'axe-core';
import type { Page } from 'playwright-core';
import { root } from '../end-to-end/build.ts';
import { desktop, phone } from './stage.ts';

const looks = [
  { device: 'phone', size: phone, colorScheme: 'dark' },
  { device: 'desktop', size: desktop, colorScheme: 'light' },
  { device: 'phone', size: phone, colorScheme: 'light' },
  { device: 'desktop', size: desktop, colorScheme: 'dark' },
] as const;

/**
 * Checks the page on a dark phone and a light desktop, and leaves pictures in dist/screenshots. `APPS_LOOKS=all` adds the other two.
 * @returns what keeps people from using it
 */
export async function inspect(page: Page, name: string): Promise<readonly string[]> {
  const problems: string[] = [];
  const former = page.viewportSize()!;
  await page.evaluate(`${axe.source};0`);
  for (const { device, size, colorScheme } of looks.slice(0, process.env.APPS_LOOKS === 'all' ? 4 : 2)) {
    await page.setViewportSize(size);
    await page.emulateMedia({ colorScheme });
    await page.screenshot({
      path: join(root, 'dist', 'screenshots', `${name}-${device}-${colorScheme}.png`),
    });
    const violations = await page.evaluate<axe.Result[]>(
      "axe.run({ resultTypes: ['violations'] }).then((all) => all.violations)",
    );
    for (const { id, impact, nodes } of violations)
      if (impact === 'serious' || impact === 'critical')
        problems.push(`${device}, ${id}: ${nodes.map(({ html }) => html.slice(0, 160)).join(' ')}`);
    if (await page.evaluate('document.documentElement.scrollWidth > innerWidth'))
      problems.push(`${device}: the page is wider than the screen`);
  }
  await page.setViewportSize(former);
  return problems;
}
