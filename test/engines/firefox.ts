/** The Firefox that is installed on this machine, driven by WebDriver BiDi. */

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { pathToFileURL } from 'node:url';
import { WebSocket } from 'ws';
import { BrowserProcess, type Engine, type Profile, scripted, type Tab } from './engine.ts';
import { findFirefox } from './find-browser.ts';

const local = {
  // No name is looked up, so Firefox reaches only the addresses that a test gives it.
  'network.dns.disabled': true,
  'network.proxy.type': 0,
  'network.trr.mode': 5,
  'network.captive-portal-service.enabled': false,
  'network.connectivity-service.enabled': false,
  'app.normandy.enabled': false,
  'browser.region.network.url': '',
  'browser.safebrowsing.update.enabled': false,
  'datareporting.healthreport.uploadEnabled': false,
  'dom.push.connection.enabled': false,
  'extensions.systemAddon.update.enabled': false,
  'media.gmp-manager.updateEnabled': false,
  'services.settings.server': 'data:,#remote-settings-dummy/v1',
};

/** Processes and pages that no test looks at take more processor time than the tests. */
const frugal = {
  'browser.newtab.preload': false,
  'browser.newtabpage.enabled': false,
  'browser.startup.page': 0,
  'dom.ipc.processCount.webIsolated': 1,
  'dom.ipc.processPrelaunch.enabled': false,
  'extensions.webextensions.remote': false,
  'layout.frame_rate': 10,
  'ui.prefersReducedMotion': 1,
};

export async function launchFirefox(profile: Profile): Promise<Engine> {
  const { blockedOrigin, directory, isPrivate = false, quotaBytes } = profile;
  const permissions = join(directory, 'permissions.txt');
  writeFileSync(permissions, blockedOrigin ? `origin\tcookie\t2\t${blockedOrigin}\n` : '');
  const preferences = Object.entries({
    ...local,
    ...frugal,
    'browser.privatebrowsing.autostart': isPrivate,
    'dom.quotaManager.temporaryStorage.fixedLimit': quotaBytes ? Math.round(quotaBytes / 1_024) : -1,
    'permissions.manager.defaultsUrl': pathToFileURL(permissions).href,
    'intl.accept_languages': 'en-US',
  });
  writeFileSync(
    join(directory, 'user.js'),
    preferences.map(([name, value]) => `user_pref("${name}", ${JSON.stringify(value)});\n`).join(''),
  );
  const browser = new BrowserProcess(
    [findFirefox(), '--headless', '--no-remote', '--profile', directory, '--remote-debugging-port', '0'],
    { HOME: directory, MOZ_CRASHREPORTER_DISABLE: '1', MOZ_REMOTE_SETTINGS_DEVTOOLS: '1' },
    'The tests are made for Firefox 140 and later.',
  );
  browser.child.stdout!.resume();
  const address = new Promise((resolve) =>
    createInterface(browser.child.stderr!).on('line', (line) => {
      const [, url] = /BiDi listening on (\S+)/.exec(line) ?? [];
      if (url) resolve(url);
    }),
  );
  const socket = new WebSocket(`${await browser.whileAlive(address)}/session`).on('message', browser.hear);
  await once(socket, 'open');

  async function send<Result>(method: string, params: object): Promise<Result> {
    const { error, message, result } = await browser.ask<{ error?: string; message: string; result: Result }>((id) =>
      socket.send(JSON.stringify({ id, method, params })),
    );
    if (error) throw new Error(`${method}: ${error}: ${message}`);
    return result;
  }

  async function newTab(): Promise<Tab> {
    const { context } = await send<{ context: string }>('browsingContext.create', { type: 'tab' });
    const order = (name: string, params = {}) => send(`browsingContext.${name}`, { context, ...params });
    return {
      ...scripted(async (expression) => {
        const params = { expression, target: { context }, awaitPromise: true };
        const answer = await send<{ result?: { value: string } }>('script.evaluate', params);
        if (!answer.result) throw new Error(JSON.stringify(answer));
        return answer.result.value;
      }),
      goto: (url) => order('navigate', { url, wait: 'complete' }),
      reload: () => order('reload', { wait: 'complete' }),
      go: (way) => order('traverseHistory', { delta: way === 'back' ? -1 : 1 }),
      close: () => order('close'),
    };
  }

  await send('session.new', { capabilities: {} });
  return {
    newTab,
    kill: () =>
      browser.end(() => {
        socket.terminate();
        browser.child.kill('SIGKILL');
      }),
  };
}
