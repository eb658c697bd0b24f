/** Password logins in each engine, for a page at localhost and a node at 127.0.0.1. Browsers count these as two sites. */

import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { password } from '../device/world.ts';
import type { Tab } from '../engines/engine.ts';
import { engines, TestBrowser } from '../engines/engines.ts';
import { BrowserWorld, shown, signIn } from './browser-world.ts';

const world = new BrowserWorld();
const onOtherSite = (url: string) => url.replace('//127.0.0.1', '//localhost');

/** The tokens in the storage of the page's devices. */
const storedTokens = (tab: Tab, name: string) =>
  tab.evaluate(`new Promise((resolve) => {
    indexedDB.open('${name}').onsuccess = ({ target: { result } }) => {
      const reading = result.transaction('pages').objectStore('pages').get(['owner', 0]);
      reading.onsuccess = () => (result.close(), resolve(reading.result.epoch ? 1 : 0));
    };
  })`);

describe.each(engines)('%s', (engine) => {
  const browser = new TestBrowser(engine);
  beforeAll(async () => void (await browser.engine()), 120_000);
  afterEach(() => browser.closeTabs());
  afterAll(() => browser.close());

  it('signs in across sites for all tabs, keeps the login through a reload, and gets back in by a code', async () => {
    const { name, remote, stored, url } = await world.app(browser);
    const [first, second] = [await browser.open(onOtherSite(url)), await browser.open(onOtherSite(url))];
    await shown(first, 'notes.sync.state').toBe('signed-out');
    await signIn(second);
    await second.evaluate("notes.put({ _id: 'a', text: 'one' })");
    await stored().toBe('one');
    await second.reload();
    expect(await second.evaluate(`device.request('/${name}').then(({ status }) => status)`)).toBe(200);

    const confirmation = { method: 'POST', body: JSON.stringify({ name: 'ann', password }) };
    await second.evaluate(`device.request('/_session', ${JSON.stringify(confirmation)}).then(({ ok }) => ok)`);
    // A browser that was killed lacks `localStorage`, so its next tab announces the stored user.
    await first.evaluate('localStorage.clear()');
    await shown(await browser.open(onOtherSite(url)), 'device.user').toBe('ann');
    expect(await first.evaluate(`device.request('/${name}').then(({ status }) => status)`)).toBe(200);

    const { tercet } = world.scene;
    await tercet.resetPassword((await tercet.createResetCode('ann')).code, 'stolen');
    await second.evaluate("notes.update('a', () => ({ text: 'two' }))");
    for (const tab of [first, second]) await shown(tab, 'device.login.hasEnded').toBe(true);
    expect(await remote.get('a')).toMatchObject({ text: 'one' });
    await second.evaluate(`device.resetPassword('#${(await tercet.createResetCode('ann')).code}', '${password}')`);
    await stored().toBe('two');
    for (const tab of [first, second]) await shown(tab, 'device.login.hasEnded').toBe(false);

    const forged = `fetch('${world.node}/${name}/b', { method: 'PUT', body: '{}', credentials: 'include' })`;
    expect(await first.evaluate(`${forged}.then(({ status }) => status)`)).toBe(401);
    expect(await storedTokens(first, name)).toBe(1);
    await second.evaluate('device.signOut()');
    expect(await storedTokens(first, name)).toBe(0);
  });

  it('stores a token on one site only if the nodes have several host names', async () => {
    const { name, syncedTab } = await world.app(browser);
    const page = await syncedTab();
    expect(await storedTokens(page, name)).toBe(0);
    const atSecondNode = await page.evaluate(`(async () => {
      const urls = ['${world.node}', '${onOtherSite(world.node)}'];
      await openDevice(urls, { name: 'two' }).signIn('ann', '${password}');
      return (await openDevice(urls[1], { name: 'two' }).request('/${name}')).status;
    })()`);
    expect(atSecondNode).toBe(200);
  });

  it('rejects a sign-in that nothing can keep, and names the cause', async () => {
    const page = await browser.open(onOtherSite((await world.app(browser)).url));
    const failureWith = (options: string) =>
      page.evaluate(`(async (device) => [
        await device.signIn('ann', '${password}').catch(({ message }) => message), device.user ?? 'nobody',
      ])(openDevice('${world.node}', { name: 'failing', ${options} }))`);
    const asForEarlierNode = "fetch: (url, init) => fetch(url, { ...init, body: init.body?.replace('token', 'x') })";
    expect(await failureWith(asForEarlierNode)).toEqual([
      expect.stringMatching(/no_cookie.* keeps no cookie for http.*upgrade the nodes/),
      'nobody',
    ]);
    expect(await failureWith("headers: { authorization: 'Proxy key' }")).toEqual([
      expect.stringContaining('out of the option `headers`'),
      'nobody',
    ]);
  });
});
