/** Chromium as one of the three engines. */

import type { BrowserContext, Page } from 'playwright-core';
import { killChromium, launchChromium, launchProfile } from '../end-to-end/chromium.ts';
import { type Engine, type Profile, scripted, type Tab } from './engine.ts';

export interface ChromiumTab extends Tab {
  readonly page: Page;
}

export async function launchChromiumEngine({ directory, isPrivate, quotaBytes }: Profile): Promise<Engine> {
  const context: BrowserContext = await (isPrivate
    ? (await launchChromium()).newContext({ locale: 'en-US' })
    : launchProfile(directory));

  async function newTab(): Promise<ChromiumTab> {
    const page = await context.newPage();
    const session = await context.newCDPSession(page);
    return {
      page,
      evaluate: scripted((script) => page.evaluate(script)).evaluate,
      type: (text) => page.keyboard.type(text),
      async goto(url) {
        const { origin } = new URL(url);
        if (quotaBytes) await session.send('Storage.overrideQuotaForOrigin', { origin, quotaSize: quotaBytes });
        await page.goto(url);
      },
      reload: () => page.reload(),
      go: (way) => (way === 'back' ? page.goBack() : page.goForward()),
      close: () => page.close(),
    };
  }

  return { newTab, kill: () => killChromium(context) };
}
