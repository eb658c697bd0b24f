/** The recipe for cells: deploy/cells.nginx.conf in a real nginx with TLS, and the page's function in Chromium. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../src/sdk/client/client.ts';
import { userDatabase } from '../../src/sdk/device/device.ts';
import { serve } from '../client/faulty-line.ts';
import { pageBundle } from '../client/page-bundle.ts';
import { signIn, visit } from '../console/visit.ts';
import { launchHeadlessShell } from '../end-to-end/chromium.ts';
import { fetchTrusting, openHarness, type TestNode } from '../end-to-end/harness.ts';
import { recipeBlock, recipeFile, withLocalValues } from '../end-to-end/recipes.ts';
import { makeConsole } from '../end-to-end/sample.ts';
import { createAuthority } from '../network/certificates.ts';
import { type IdentityProvider, openIdentityProvider } from '../network/identity-provider.ts';
import { freePorts } from '../network/ports.ts';
import { waitUntil } from '../support/waiting.ts';
import { hasNginx, spawnNginx } from './nginx.ts';

/** Four nodes and a browser start, which takes a busy machine its time. */
vi.setConfig({ testTimeout: 120_000, hookTimeout: 180_000 });

const cells = ['eu1', 'us1'] as const;
type Cell = (typeof cells)[number];
const passwordOf = (cell: Cell) => `password of ${cell}`;

// skip: without nginx, which "apt-get install nginx-light" brings.
describe.skipIf(!hasNginx)('two cells behind nginx', () => {
  const harness = openHarness();
  let provider: IdentityProvider;
  let browser: Browser;
  let stopNginx: () => Promise<void>;
  let europe: readonly TestNode[];
  let origin: string;
  let ca: string;
  let send: typeof fetch;

  const adminOf = (cell: Cell) =>
    connect(`${origin}/${cell}`, { credentials: { name: 'root', password: passwordOf(cell) }, fetch: send });
  const ask = (cell: Cell, method: string, path: string, body: string | null = null) =>
    send(`${origin}/${cell}${path}`, {
      method,
      headers: { authorization: `Basic ${btoa(`root:${passwordOf(cell)}`)}`, 'content-type': 'application/json' },
      body,
    });

  beforeAll(async () => {
    [provider, browser] = await Promise.all([openIdentityProvider(), launchHeadlessShell(), makeConsole()]);
    const start = (cell: Cell, count: number) =>
      harness.startCluster(count, {
        flags: ['--cluster', cell, '--per-user', 'on', '--cors-origins', 'loopback'],
        environment: {
          TERCET_ADMIN: `root:${passwordOf(cell)}`,
          TERCET_SECRET: cell.repeat(11),
          TERCET_PROVIDERS: JSON.stringify(provider.providers),
        },
      });
    const [eu1, us1] = await Promise.all([start('eu1', 3), start('us1', 1)]);
    europe = eu1;
    const [directory, [port]] = await Promise.all([harness.temporaryDirectory(), freePorts(1)]);
    const authority = createAuthority(directory);
    const { cert, key } = authority.issue('proxy');
    const addresses = [eu1, us1].flatMap((nodes, cell) =>
      [0, 1, 2].map((at) => [`10.${cell + 1}.0.${at + 1}:5984`, `127.0.0.1:${nodes[at % nodes.length]!.port}`]),
    );
    const configuration = withLocalValues(recipeFile('cells.nginx.conf'), {
      ...Object.fromEntries(addresses),
      'listen 443': `listen 127.0.0.1:${port}`,
      '/etc/ssl/db.example.com.pem': cert,
      '/etc/ssl/db.example.com.key': key,
    });
    stopNginx = spawnNginx(directory, configuration);
    [origin, ca, send] = [`https://127.0.0.1:${port}`, authority.ca, fetchTrusting(authority.ca)];
    await waitUntil('nginx answers', () => send(origin, { method: 'HEAD' }).catch(() => undefined));
    for (const cell of cells) {
      for (const name of ['_templates', `orders-${cell}`]) await adminOf(cell).createDatabase(name);
      const template = { _id: '_design/list', replication: { strategy: 'multi-leader', resolver: 'merge' } };
      await adminOf(cell).database('_templates').put(template);
    }
  });
  afterAll(async () => {
    await Promise.all([browser?.close(), stopNginx?.(), harness.close()]);
    provider?.close();
  });

  test('ids arrive unchanged, and each `Location` leads to the same cell', async () => {
    // nginx takes the nodes in turns, so both the leader and a follower answer.
    for (const turn of [1, 2, 3]) {
      const database = `/shop%2F${turn}`;
      for (const [path, body] of [[database], [`${database}/a%2Fb%20%3F%25`, '{}'], [`${database}/c/%C3%A9`, 'text']]) {
        const { headers, status } = await ask('eu1', 'PUT', path!, body);
        expect([status, headers.get('location')]).toEqual([201, `/eu1${path}`]);
      }
      expect(await adminOf('eu1').database(`shop/${turn}`).get('a/b ?%')).toBeDefined();
    }
    expect(await adminOf('us1').databaseNames()).not.toContain('shop/1');
    for (const path of ['/', '/eu2/', '/eu10/_up', '/_up']) expect((await send(origin + path)).status).toBe(404);
  });

  test('a person signs in to both consoles, and a sign-out leaves the other cell alone', async () => {
    const page = await visit(browser, `${origin}/eu1#/databases`, { ignoreHTTPSErrors: true });
    for (const cell of cells) {
      if (cell === 'us1') await page.goto(`${origin}/us1/_utils#/databases`);
      await signIn(page, 'root', passwordOf(cell));
      await page.getByRole('link', { name: `orders-${cell}` }).waitFor();
      expect(page.url()).toBe(`${origin}/${cell}/_console/#/databases`);
    }
    const cookies = async () => (await page.context().cookies()).map(({ path, secure }) => `${path} ${secure}`).sort();
    expect(await cookies()).toEqual(['/eu1 true', '/us1 true']);
    await page.getByRole('button', { name: 'Sign out' }).click();
    await expect.poll(cookies).toEqual(['/eu1 true']);
    // The first tab loads itself again after the sign-out.
    const tab = await page.context().newPage();
    await tab.goto(`${origin}/eu1/_console/#/databases`);
    await tab.getByRole('link', { name: 'orders-eu1' }).waitFor();
  });

  test("a live editor's WebSocket reaches its cell with a token of that cell, and no other", async () => {
    const path = '/orders-eu1/_collaborate/a%2Fb';
    const { token } = (await (await ask('eu1', 'POST', path)).json()) as { token: string };
    const open = (cell: Cell) =>
      new WebSocket(`${origin}/${cell}${path}?token=${encodeURIComponent(token)}`, { ca: readFileSync(ca) });
    const socket = open('eu1');
    await once(socket, 'message');
    socket.terminate();
    await expect(once(open('us1'), 'open')).rejects.toThrow('401');
  });

  test('commands show, back up and restore the cell of their URL', async () => {
    const run = async (cell: Cell, ...argv: string[]) => {
      const environment = { TERCET_ADMIN: `root:${passwordOf(cell)}`, TERCET_TLS_CA: ca };
      const command = harness.run([...argv, '--url', `${origin}/${cell}/`], { environment });
      expect(await command.exited, command.output()).toBe(0);
      return command.stdout();
    };
    await adminOf('eu1').database('orders-eu1').put({ _id: '1001' });
    const file = join(await harness.temporaryDirectory(), 'eu1.backup');
    expect(await run('eu1', 'status')).toContain('n3');
    await run('eu1', 'backup', file);
    await run('us1', 'restore', file, '--database', 'orders-eu1', '--as', 'copied');
    expect(await adminOf('us1').database('copied').get('1001')).toBeDefined();
    expect(await adminOf('eu1').databaseNames()).not.toContain('copied');
    await run('eu1', 'backup', await harness.temporaryDirectory());
  });

  /** Ben's app, which has opened both cells as `eu1` and `us1` after each load. */
  async function openApp(): Promise<Page> {
    const program = `import { openDevice } from './src/sdk/device/device.ts';
      const token = () => '${await provider.token({ sub: 'ben' })}';
      ${withLocalValues(recipeBlock('Cells'), { 'https://db.example.com': origin })}
      Object.assign(window, { eu1: await openCell('eu1'), us1: await openCell('us1') });`;
    const script = pageBundle(program, { format: 'esm' });
    const site = await serve(async (url) =>
      String(url).endsWith('.js')
        ? new Response(script, { headers: { 'content-type': 'text/javascript' } })
        : new Response('<script type="module" src="/app.js"></script>', { headers: { 'content-type': 'text/html' } }),
    );
    onTestFinished(() => void site.close());
    // The answers of nginx for a failed cell have no CORS headers.
    const page = await visit(browser, site.url, { ignoreHTTPSErrors: true, expected: /\/eu1\// });
    await page.waitForFunction('window.us1');
    return page;
  }

  test('people of two cells share lists, outlast a node and a cell, and leave both', async () => {
    const token = await provider.token({ sub: 'anna' });
    const [annaEu, annaUs] = cells.map((cell) => connect(`${origin}/${cell}`, { token: () => token, fetch: send }));
    const page = await openApp();
    const ben = <Result>(code: string) => page.evaluate<Result>(code);

    const hers = await annaEu!.newDatabase('list');
    const link = `https://app.example/?cell=eu1#${(await annaEu!.database(hers).invite()).code}`;
    await expect(ben(`us1.join('${link}')`)).rejects.toThrow();
    expect(await ben(`eu1.join('${link}')`)).toBe(hers);
    const his = await ben<string>(`us1.newDatabase('list')`);
    await annaUs!.join((await ben<{ code: string }>(`us1.database('${his}').invite()`)).code);

    const lists = { eu1: annaEu!.database(hers), us1: annaUs!.database(his) };
    const onDevice = (cell: Cell) => `${cell}.database('${cell === 'eu1' ? hers : his}')`;
    const exchange = async (cell: Cell, id: string) => {
      await ben(`${onDevice(cell)}.put({ _id: 'ben-${id}' })`);
      await expect.poll(() => lists[cell].get(`ben-${id}`)).toBeDefined();
      await lists[cell].put({ _id: `anna-${id}` });
      await expect.poll(() => ben(`${onDevice(cell)}.get('anna-${id}')`)).toBeDefined();
    };
    for (const cell of cells) await exchange(cell, 'first');

    // His private database has one name in both cells, which only the names of the devices keep apart.
    const own = userDatabase('auth:ben');
    for (const cell of cells) await ben(`${cell}.database('${own}').put({ _id: '${cell}' })`);
    for (const cell of cells) await expect.poll(() => adminOf(cell).database(own).get(cell)).toBeDefined();
    expect(await ben(`eu1.database('${own}').get('us1')`)).toBeUndefined();

    await europe[0]!.kill();
    await exchange('eu1', 'without-a-node');

    await Promise.all(europe.slice(1).map((node) => node.kill()));
    await page.reload();
    await page.waitForFunction('window.us1');
    expect(await ben(`${onDevice('eu1')}.get('anna-first')`)).toBeDefined();
    await ben(`${onDevice('eu1')}.put({ _id: 'offline' })`);
    await exchange('us1', 'without-a-cell');
    await Promise.all(europe.map((node) => node.start()));
    await expect.poll(() => lists.eu1.get('offline')).toBeDefined();
    expect(await adminOf('eu1').database(own).get('us1')).toBeUndefined();

    const peopleIn = async (cell: Cell) =>
      (await lists[cell].people()).people.map(({ name, right }) => `${name} ${right}`).sort();
    await ben('us1.deleteAccount()');
    expect(await peopleIn('us1')).toEqual(['auth:anna manage']);
    expect(await peopleIn('eu1')).toEqual(['auth:anna manage', 'auth:ben write']);
    await ben('eu1.deleteAccount()');
    await expect.poll(() => peopleIn('eu1')).toEqual(['auth:anna manage']);
    for (const cell of cells) {
      await adminOf(cell).deleteDatabase(own);
      await expect.poll(() => adminOf(cell).databaseNames()).not.toContain(own);
    }
  });
});
