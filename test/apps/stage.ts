/** The example apps in a real browser. A file of tests has one cluster, and each person has a browser profile of their own. */

import { join } from 'node:path';
import type { Browser, BrowserContext, BrowserContextOptions, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect } from 'vitest';
import { connect } from '../../src/sdk/client/client.ts';
import { openTestCluster, type TestCluster } from '../../src/testing.ts';
import { createRunningNodeClient } from '../../src/tools/admin/running-node-client.ts';
import { serveExampleApps } from '../../src/tools/dev/example-apps.ts';
import { pushExampleTemplates } from '../../src/tools/dev/sample-databases.ts';
import { root } from '../end-to-end/build.ts';
import { launchChromium, launchHeadlessShell } from '../end-to-end/chromium.ts';
import { makeExamples } from '../end-to-end/sample.ts';
import { freePorts } from '../network/ports.ts';

export const phone = { width: 390, height: 780 };
export const desktop = { width: 1200, height: 760 };

/** A phone in Korean and in dark colours. Other visits are on a light desktop in English. */
export const koreanPhone = { locale: 'ko-KR', viewport: phone, hasTouch: true, colorScheme: 'dark' } as const;

/** A service worker takes processor time, so only the tests that need one allow it. */
const usual = { locale: 'en-US', viewport: desktop, serviceWorkers: 'block' } as const;
const password = 'secret';
const timeoutMs = Number(process.env.APPS_PATIENCE_MS ?? 20_000);

interface StageOptions {
  readonly nodes?: number;
  /** These people have an account with a database of their own, and may use the apps. Without them everybody is an admin. */
  readonly users?: readonly string[];
  /** The headless shell shows no notifications, and does not load a failed page again when the network returns. */
  readonly needsWholeBrowser?: boolean;
}

interface Person extends BrowserContextOptions {
  /** The name of a person who does not sign in. */
  readonly name?: string;
  /** The page's clock starts at this time. */
  readonly time?: string;
  /** The person has chosen the place "Everybody" for new memos and events. */
  readonly isInCommon?: boolean;
  /** A profile that exists already. */
  readonly context?: BrowserContext;
}

interface Visit extends Person {
  /** Signs in as this user. */
  readonly user?: string;
  readonly node?: string;
  /** The part of the address behind `#`. */
  readonly at?: string;
}

/** Call it at the top of a file. An error that a page does not catch fails the test. */
export function openStage({ nodes = 1, users, needsWholeBrowser }: StageOptions = {}) {
  let cluster: TestCluster;
  let browser: Browser;
  let url: string;
  const errors: string[] = [];
  const admin = () => connect(cluster.urls, users && { credentials: { name: 'admin', password } });

  /** Sends a request as the admin. */
  async function request(method: string, path: string, body?: unknown): Promise<unknown> {
    const authorization = `Basic ${btoa(`admin:${password}`)}`;
    const headers = { 'content-type': 'application/json', ...(users && { authorization }) };
    const answer = await cluster.nodes.at(-1)!.fetch(path, { method, headers, body: JSON.stringify(body) });
    if (!answer.ok) throw new Error(`${method} ${path}: ${await answer.text()}`);
    return answer.json();
  }

  async function addUsers(names: readonly string[]): Promise<void> {
    await request('PUT', '/_node/_local/_config/couch_peruser/enable', 'true');
    for (const name of names)
      await request('PUT', `/_users/org.couchdb.user:${name}`, { name, password, roles: [], type: 'user' });
    for (const [database, resolver] of Object.entries({ calendar: 'merge', notes: 'text', wiki: 'text' })) {
      await request('PUT', `/${database}?strategy=multi-leader&resolver=${resolver}`);
      await request('PUT', `/${database}/_security`, { members: { names } });
    }
    await pushExampleTemplates(
      createRunningNodeClient(cluster.urls.at(-1)!, { credentials: { name: 'admin', password } }),
    );
  }

  /** Gives an empty tab. */
  async function open({ name, time, isInCommon, context, ...options }: Person = {}): Promise<Page> {
    const profile = context ?? (await browser.newContext({ ...usual, ...options }));
    profile.setDefaultTimeout(timeoutMs);
    if (time !== undefined) await profile.clock.setSystemTime(time);
    if (name !== undefined)
      await profile.addInitScript(
        `globalThis.origin !== 'null' && localStorage.setItem('name', ${JSON.stringify(name)})`,
      );
    if (isInCommon)
      await profile.addInitScript(
        "if (globalThis.origin !== 'null') { localStorage['memo.place'] ??= 'notes'; localStorage['calendar.place'] ??= 'calendar'; }",
      );
    const page = await profile.newPage();
    page.on('pageerror', (error) => errors.push(error.stack ?? error.message));
    return page;
  }

  async function visit(app: string, { user, node = 'n1', at = '', ...person }: Visit = {}): Promise<Page> {
    const page = await open(person);
    // The app loads itself again when it learns who is signed in, so the waits must outlast a reload.
    await page.goto(`${url}/${app}/?node=${node}#${at}`, { waitUntil: 'commit' });
    const hasWorker = page.context().browser() !== browser || person.serviceWorkers === 'allow';
    await page.waitForFunction(
      `document.readyState === 'complete' && (${!hasWorker} || navigator.serviceWorker.controller !== null)`,
      undefined,
      { polling: 20 },
    );
    await page.waitForLoadState();
    if (user !== undefined) await Promise.all([page.waitForEvent('load'), signIn(page, user)]);
    return page;
  }

  beforeAll(async () => {
    const options = { nodes, corsOrigins: ['loopback'], ...(users && { admins: { admin: password } }) };
    await makeExamples();
    browser = await (needsWholeBrowser ? launchChromium() : launchHeadlessShell());
    cluster = await openTestCluster(options);
    if (users !== undefined) await addUsers(users);
    const [port] = (await freePorts(1)) as [number];
    const named = cluster.nodes.map(({ name }, at) => ({ name, url: cluster.urls[at]! }));
    await serveExampleApps({ directory: join(root, 'dist', 'examples'), port, nodes: named });
    url = `http://127.0.0.1:${port}`;
  }, 120_000);

  afterEach(async ({ task }) => {
    const pages = task.result?.state === 'fail' ? browser.contexts().flatMap((each) => each.pages()) : [];
    for (const page of pages) console.error(page.url(), await page.locator('body').ariaSnapshot());
    await Promise.all(browser.contexts().map((context) => context.close()));
    expect(errors.splice(0)).toEqual([]);
  });

  afterAll(async () => {
    await browser?.close();
    await cluster?.close();
  });

  return {
    open,
    visit,
    request,
    /** All documents of a database, as one text. */
    everythingIn: async (database: string) =>
      JSON.stringify(await request('GET', `/${database}/_all_docs?include_docs=true`)),
    get admin() {
      return admin();
    },
    get nodes() {
      return cluster.nodes;
    },
    get nodeUrl() {
      return cluster.urls[0]!;
    },
    /** Each app has a folder under this address. */
    get url() {
      return url;
    },
  };
}

export async function signIn(page: Page, name: string, typed = password): Promise<void> {
  await fillInAccount(page, name, typed);
  await page.keyboard.press('Enter');
}

/** Waits until the app has started again for the new person. */
export async function signUp(page: Page, name: string): Promise<void> {
  await fillInAccount(page, name, password);
  await Promise.all([
    page.waitForEvent('load'),
    page.getByRole('button', { name: /Create account|계정 만들기/ }).click(),
  ]);
}

async function fillInAccount(page: Page, name: string, typed: string): Promise<void> {
  const dialog = page.getByRole('dialog', { name: /Sign in|로그인/ });
  if (!(await dialog.isVisible())) await page.getByRole('button', { name: /Sign in|로그인/ }).click();
  await dialog.locator('[name=name]').fill(name);
  await dialog.locator('[name=password]').fill(typed);
}

/** Waits until the app has noticed it. */
export async function setOffline(page: Page, isOffline: boolean): Promise<void> {
  await page.context().setOffline(isOffline);
  await page.locator('.status', { hasText: /Offline|오프라인/ }).waitFor({ state: isOffline ? 'visible' : 'hidden' });
}
