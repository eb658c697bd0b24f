/** The browser that is installed on this machine. */

import { type Browser, type BrowserContext, chromium } from 'playwright-core';
import { findBrowser, findHeadlessShell } from '../engines/find-browser.ts';

/** Chromium reads only the last such list, so this one repeats those of Playwright's that keep pages local and navigations plain. */
const disabledFeatures = [
  ...['AimEnabled', 'LensOverlay', 'MediaRouter', 'NetworkTimeServiceQuerying', 'OptimizationHints'],
  ...['HttpsFirstBalancedModeAutoEnable', 'HttpsUpgrades', 'PreconnectToSearch', 'ThirdPartyStoragePartitioning'],
  ...['AvoidCorsURLLoaderRestartOnRedirect', 'AvoidUnnecessaryBeforeUnloadCheckSync'],
  ...['DestroyProfileOnBrowserClose', 'PaintHolding'],
  // Each window would render an address bar that nobody sees. That takes more processor time than most pages.
  ...['InitialWebUI', 'PreloadTopChromeWebUI', 'WebUIOmniboxAimPopup', 'WebUIOmniboxPopup', 'WebUIReloadButton'],
  'SpareRendererForSitePerProcess',
];

const args = [
  `--disable-features=${disabledFeatures.join()}`,
  // Without a graphics card, Chromium would emulate one.
  '--disable-gpu',
  '--disable-software-rasterizer',
  '--disable-quic',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  // A page of this host is no secure context, like one that a phone gets from the local network.
  '--host-resolver-rules=MAP phone.test 127.0.0.1',
];

export function launchChromium(): Promise<Browser> {
  return chromium.launch({ executablePath: findBrowser(), args });
}

/** The same engine for two thirds of the processor time. Tests of storage and of a browser's own behaviour need the whole one. */
export function launchHeadlessShell(): Promise<Browser> {
  return chromium.launch({ executablePath: findHeadlessShell(), args });
}

/** A browser that keeps its data in this directory, so that the next one finds it. */
export function launchProfile(directory: string): Promise<BrowserContext> {
  return chromium.launchPersistentContext(directory, {
    executablePath: findBrowser(),
    args,
    locale: 'en-US',
  });
}

/** Ends all processes of this browser at once. No page hears of it. */
export async function killChromium(context: BrowserContext): Promise<void> {
  const session = await context.browser()!.newBrowserCDPSession();
  const { processInfo } = await session.send('SystemInfo.getProcessInfo');
  const closed = context.waitForEvent('close');
  // Playwright starts a browser as the leader of a group of processes.
  process.kill(-processInfo.find(({ type }) => type === 'browser')!.id, 'SIGKILL');
  await closed;
}
