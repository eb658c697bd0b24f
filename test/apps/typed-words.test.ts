/** No typed word is lost. Anna types without a pause while something goes wrong, and Ben must get her words on his device. */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { BrowserContext, Page } from 'playwright-core';
import { describe, expect, onTestFinished, test } from 'vitest';
import { killChromium, launchProfile } from '../end-to-end/chromium.ts';
import { casesOfRun } from '../runner/cases.ts';
import { openStage, setOffline, signIn } from './stage.ts';
import { editorOf, onScreen, press, typeAt } from './typing.ts';

const stage = openStage({ users: ['anna', 'ben'] });
const keyMs = 15;
/**
 * Chromium remembers the free room of a site, so only a small quota from the start can be filled quickly. It must still hold the app's
 * files and the log of IndexedDB, which grows with each save: a slow machine makes many more saves for the same words.
 */
const quotaSize = 12_000_000;

/** Closing a tab can take longer than the time between two saves. Without timers, the last words are unsaved for certain. */
const stopTimers = 'for (let id = setTimeout(() => {}); id > 0; id--) clearTimeout(id); setTimeout = () => 1; 0';

/** Stores ever smaller pieces beside the app's data, until the browser takes no more. */
const fillQuota = `(async () => {
  const opening = indexedDB.open('ballast');
  opening.onupgradeneeded = () => opening.result.createObjectStore('pieces', { autoIncrement: true });
  await new Promise((resolve) => (opening.onsuccess = resolve));
  for (let bytes = 65_536; bytes >= 16; ) {
    const transaction = opening.result.transaction('pieces', 'readwrite');
    transaction.objectStore('pieces').add(crypto.getRandomValues(new Uint8Array(bytes)));
    await new Promise((resolve) => (transaction.oncomplete = transaction.onabort = resolve));
    if (transaction.error) bytes /= 4;
  }
})()`;

/** The committed pages of all replicas, as one text. */
const storedPages = `(async () => {
  const resultOf = (request) => new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
  const { name } = (await indexedDB.databases()).find(({ name }) => name !== 'ballast');
  const connection = await resultOf(indexedDB.open(name));
  const pages = await resultOf(connection.transaction('pages').objectStore('pages').getAll());
  connection.close();
  return JSON.stringify(pages);
})()`;

describe.each(
  casesOfRun<{ app: string; database: string }>(
    [{ app: 'wiki', database: 'wiki' }],
    [{ app: 'memo', database: 'notes' }],
  ),
)('$app', ({ app, database }) => {
  const at = 'page~Plan';

  async function edit(options: { user?: string; context?: BrowserContext }): Promise<Page> {
    const page = await stage.visit(app, { at, ...options });
    if (app === 'wiki') await press(page, 'Edit');
    await editorOf(page).getByText('Plan:').waitFor();
    return page;
  }

  test('keeps the words through six faults, one after the other', async () => {
    await stage.admin.database(database).put({ _id: at, text: 'Plan:' });
    const directory = await mkdtemp(join(tmpdir(), 'tercet-profile-'));
    let context = await launchProfile(directory);
    onTestFinished(async () => {
      await context.close();
      await rm(directory, { recursive: true, maxRetries: 5 });
    });
    const limits = await context.newCDPSession(context.pages()[0]!);
    const setQuota = (bytes: number) =>
      limits.send('Storage.overrideQuotaForOrigin', { origin: stage.url, quotaSize: bytes });
    await setQuota(quotaSize);
    let [anna, ben] = await Promise.all([edit({ user: 'anna', context }), edit({ user: 'ben' })]);
    let wanted = 'Plan:';
    const type = (words: string) => {
      wanted += words;
      return typeAt(anna, 'End', words, keyMs);
    };
    const bothSeeAll = async (message: string) => {
      for (const page of [anna, ben]) await expect.poll(() => onScreen(page), { message }).toBe(wanted);
    };

    await Promise.all([
      type(' Anna writes at the end of the line.'),
      typeAt(ben, 'Home', 'Ben writes at the start of it. ', keyMs),
    ]);
    wanted = `Ben writes at the start of it. ${wanted}`;
    await bothSeeAll('another device edits the text');

    await type(' The network');
    await Promise.all([type(' goes away.'), setOffline(anna, true)]);
    await anna.evaluate(stopTimers);
    await type(' The tab is clos');
    await anna.close();
    anna = await edit({ context });
    await expect.poll(() => onScreen(anna), { message: 'the tab is closed' }).toBe(wanted);
    await Promise.all([type('ed.'), setOffline(anna, false)]);
    await bothSeeAll('the network comes back');

    await setOffline(anna, true);
    await Promise.all([type(' The session'), context.clearCookies()]);
    await Promise.all([type(' has expired.'), setOffline(anna, false)]);
    await signIn(anna, 'anna');
    await bothSeeAll('the session expires');

    await setOffline(anna, true);
    await setQuota(1);
    await anna.evaluate(fillQuota);
    await type(' The disk is');
    await anna.getByText('This device is full').waitFor();
    await type(' full.');
    await anna.close();
    await setQuota(100 * quotaSize);
    await context.setOffline(false);
    anna = await edit({ context });
    await bothSeeAll('the quota is full, and the tab is closed');

    await setOffline(anna, true);
    await type(' The browser is killed');
    // The words are saved although Anna makes no pause. How soon depends on the machine.
    const typeOn = () => anna.keyboard.type('!').then(() => anna.evaluate(storedPages));
    await expect.poll(typeOn, { interval: keyMs }).toContain('The browser is killed');
    await killChromium(context);
    context = await launchProfile(directory);
    // The browser writes cookies and `localStorage` to the disk only now and then. This makes their loss certain.
    const first = context.pages()[0]!;
    await context.clearCookies();
    await first.goto(`${stage.url}/nodes.json`);
    await first.evaluate('localStorage.clear()');
    // The app finds Anna in IndexedDB, and loads itself again.
    await first.goto(`${stage.url}/${app}/#${at}`, { waitUntil: 'commit' });
    // A note may quote the line, too: both people have typed in it.
    await first.getByRole('article').getByText('Plan:').last().waitFor();
    await first.close();
    anna = await edit({ context });
    await signIn(anna, 'anna');
    for (const page of [anna, ben])
      await expect
        .poll(async () => (await onScreen(page)).replace(/!+$/, ''), { message: 'the browser is killed' })
        .toBe(wanted);
  }, 120_000);
});
