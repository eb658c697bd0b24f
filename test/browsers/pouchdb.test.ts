/** Pages with PouchDB in a real browser: what they need of a node cannot be seen from Node, which asks nobody's leave. */

import { readFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { launchChromium } from '../end-to-end/chromium.ts';
import { openHarness, type TestNode } from '../end-to-end/harness.ts';

const harness = openHarness();
let server: Server;
let browser: Browser;
/** By what `--cors-origins` says. */
const nodes = new Map<string, TestNode>();

beforeAll(async () => {
  const script = createRequire(import.meta.url).resolve('pouchdb/dist/pouchdb.min.js');
  const pouchdb = await readFile(script);
  server = createServer((request, response) => {
    if (request.url === '/pouchdb.js') response.setHeader('Content-Type', 'text/javascript').end(pouchdb);
    else response.setHeader('Content-Type', 'text/html').end('<script src="/pouchdb.js"></script>');
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  for (const origins of ['loopback', '*']) {
    const flags = ['--cors-origins', origins, '--admin', 'anna:secret'];
    nodes.set(origins, await harness.startNode({ flags }));
  }
  browser = await launchChromium();
});

afterAll(async () => {
  await browser?.close();
  server?.close();
  await harness.close();
});

interface Visit {
  readonly url: string;
  readonly by: 'session' | 'basic';
}

/** Runs in the page. @returns how many documents it has after a sync, or the error that it met */
async function syncInPage({ url, by }: Visit): Promise<string> {
  interface Pouch {
    put(document: object): Promise<unknown>;
    sync(other: Pouch): Promise<{ push: { docs_written: number }; pull: { docs_written: number } }>;
  }
  const { PouchDB } = globalThis as unknown as { PouchDB: new (name: string, options?: object) => Pouch };
  const database = `${url}/from-${by}-${crypto.randomUUID()}`;
  const auth = { username: 'anna', password: 'secret' };
  if (by === 'session') {
    const body = new URLSearchParams({ name: auth.username, password: auth.password });
    await fetch(`${url}/_session`, { method: 'POST', credentials: 'include', body });
  }
  const local = new PouchDB(`local-${crypto.randomUUID()}`);
  const remote = new PouchDB(database, by === 'basic' ? { auth } : {});
  try {
    await local.put({ _id: 'here' });
    await remote.put({ _id: 'there+and back' });
    const { push, pull } = await local.sync(remote);
    return `${push.docs_written} up, ${pull.docs_written} down`;
  } catch (error) {
    return String((error as { status?: number }).status ?? error);
  }
}

test.each([
  ['localhost', 'localhost', 'loopback', 'session', '1 up, 1 down'],
  ['127.0.0.1', '127.0.0.1', '*', 'session', '1 up, 1 down'],
  ['localhost', '127.0.0.1', 'loopback', 'basic', '1 up, 1 down'],
  ['127.0.0.1', 'localhost', '*', 'basic', '1 up, 1 down'],
  ['localhost', '127.0.0.1', 'loopback', 'session', '401'],
] as const)(
  'a page on %s syncs with a node on %s that lets %s in, by %s: %s',
  async (own, host, origins, by, outcome) => {
    const node = nodes.get(origins)!;
    const page = await browser.newPage();
    await page.goto(`http://${own}:${(server.address() as AddressInfo).port}/`);
    expect(await page.evaluate(syncInPage, { url: `http://${host}:${node.port}`, by })).toBe(outcome);
    await page.close();
    if (outcome === '401') expect(node.output()).toContain('localhost and 127.0.0.1 are two');
  },
);
