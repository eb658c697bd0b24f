import { it, onTestFinished } from 'vitest';
import { serve } from '../client/faulty-line.ts';
import { pageBundle } from '../client/page-bundle.ts';
import { launchChromium } from '../end-to-end/chromium.ts';

const program = `
  import { createBrowserStorage } from './src/sdk/device/storage/browser-storage.ts';
  import { checkDeviceStorageLaws } from './test/conformance/device-storage-conformance.ts';
  window.check = (seed) => checkDeviceStorageLaws(() => createBrowserStorage('seed ' + seed, reportError), seed);`;

it('the storage of Chromium keeps the laws of all storages', async () => {
  const html = `<meta charset="utf-8"><script>${pageBundle(program, {})}</script>`;
  const site = await serve(async () => new Response(html, { headers: { 'content-type': 'text/html' } }));
  onTestFinished(() => void site.close());
  const browser = await launchChromium();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  await page.goto(site.url);
  for (const seed of [1, 2]) await page.evaluate(`check(${seed})`);
});
