/** How the apps reach people: on a phone in the same network, in a new version, and with the data of their PouchDB. */

import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { serveExampleApps } from '../../src/tools/dev/example-apps.ts';
import { startDevLanProxy } from '../../src/tools/dev/lan-proxy.ts';
import { setUpExampleAppSharing } from '../../src/tools/dev/sample-databases.ts';
import { root } from '../end-to-end/build.ts';
import { freePorts } from '../network/ports.ts';
import { skipUnlessLong } from '../runner/cases.ts';
import { inspect } from './inspect.ts';
import { openStage, phone, signUp } from './stage.ts';
import { press, typeAt } from './typing.ts';

const stage = openStage();
const nodeList = async () => (await (await fetch(`${stage.url}/nodes.json`)).json()) as { name: string; url: string }[];

test('edits that PouchDB has not sent arrive, and merge with those made meanwhile', async () => {
  await stage.request('PUT', '/notes?strategy=multi-leader&resolver=merge');
  const notes = stage.admin.database('notes');
  await notes.bulk(['changed', 'deleted', 'untouched'].map((_id) => ({ _id, title: _id, text: '' })));
  const page = await stage.open();
  await page.goto(`${stage.url}/nodes.json`);
  await page.addScriptTag({
    content: await readFile(createRequire(import.meta.url).resolve('pouchdb/dist/pouchdb.min.js'), 'utf8'),
  });
  await page.evaluate(`(async () => {
    localStorage.device = 'phone';
    const old = new PouchDB('notes');
    await old.replicate.from('${(await nodeList())[0]!.url}/notes');
    const edited = { phone: { by: 'Anna', at: new Date().toISOString() } };
    for (const text of ['on the', 'on the train']) await old.put({ ...(await old.get('changed')), text, edited });
    const _attachments = { map: { content_type: 'text/plain', data: btoa('north') } };
    await old.put({ _id: 'new::one', title: '새 메모', edited, _attachments });
    await old.remove(await old.get('deleted'));
  })()`);
  await notes.put({ ...(await notes.get('changed'))!, colour: 'green' });
  await page.goto(`${stage.url}/memo/`);
  for (const text of ['새 메모', 'on the train', 'untouched']) await page.getByText(text).waitFor();
  await expect.poll(() => page.evaluate('indexedDB.databases().then(JSON.stringify)')).not.toContain('_pouch_notes');
  await expect
    .poll(() => notes.get('changed'))
    .toMatchObject({ text: expect.stringContaining('on the train'), colour: 'green' });
  expect(await notes.get('new::one')).toMatchObject({
    title: '새 메모',
    _attachments: { map: { length: 5 } },
  });
  expect(await notes.get('deleted')).toBeUndefined();
});

test('the start page invites a phone, which signs up and writes in all apps without a secure context', async (context) => {
  skipUnlessLong(context);
  const [port, second] = (await freePorts(2)) as [number, number];
  const served = { directory: join(root, 'dist', 'examples'), nodes: await nodeList() };
  const invitation = await startDevLanProxy({ ...served, port: second, address: '127.0.0.1', key: 'c0de' });
  await serveExampleApps({ ...served, port, invitation });
  for (const name of ['calendar', 'notes', 'wiki'])
    await stage.admin.createDatabase(name, { strategy: 'multi-leader', ifAbsent: true });
  await setUpExampleAppSharing(stage.nodeUrl);
  const page = await stage.open({ viewport: phone, isInCommon: true });
  await page.goto(`http://127.0.0.1:${port}`);
  const link = await page.getByRole('code').innerText();
  expect(await inspect(page, 'start/page')).toEqual([]);
  for (const [app, button, database] of [
    ['Calendar', 'New event', 'calendar'],
    ['Memo', 'New memo', 'notes'],
    ['Wiki', 'Edit', 'wiki'],
  ] as const) {
    await page.goto(link.replace('127.0.0.1', 'phone.test'));
    await page.getByRole('link', { name: app }).click();
    await page.getByText('Synced', { exact: true }).waitFor();
    if (app === 'Memo') {
      await press(page, 'Settings');
      await signUp(page, 'anna');
      await page.getByRole('button', { name: 'Everybody', pressed: true }).waitFor();
    }
    if (app === 'Wiki') await page.getByRole('article').getByText('Everybody').waitFor();
    await press(page, button);
    expect(await page.evaluate('isSecureContext')).toBe(false);
    await (app === 'Calendar' ? page.keyboard.type('By phone\n') : typeAt(page, 'End', 'By phone'));
    await expect.poll(() => stage.everythingIn(database)).toContain('By phone');
  }
}, 60_000);

test('a new version reaches a busy app in a browser that caches the old page, and starts offline', async () => {
  let version = 'first';
  const server = createServer(async (request, response) => {
    const file = await fetch(stage.url + request.url);
    const text = (await file.text())
      .replace('<body', `<body id="${version}"`)
      .replace("const version = '", `$&${version}`);
    response
      .writeHead(file.status, {
        'Content-Type': file.headers.get('content-type')!,
        'Cache-Control': 'max-age=3600',
      })
      .end(text);
  });
  const [port] = await freePorts(1);
  await once(server.listen(port, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const page = await stage.open({ viewport: phone, serviceWorkers: 'allow' });
  await page.goto(`http://127.0.0.1:${port}/calendar/`);
  await page.waitForFunction('navigator.serviceWorker.controller');
  // A Chromium that has just started holds every look for a new version back, until a page has come to rest.
  await page.evaluate('navigator.serviceWorker.ready.then((registration) => registration.update()).then(Boolean)');
  const reload = page.getByRole('button', { name: 'Reload' });
  expect(await reload.isVisible()).toBe(false);
  await page.evaluate(
    `void (function ask() { fetch('${stage.nodeUrl}/_up').then(() => setTimeout(ask, 5), console.info); })()`,
  );
  version = 'second';
  await page.evaluate("document.dispatchEvent(new Event('visibilitychange'))");
  await reload.waitFor();
  server.close().closeAllConnections();
  await reload.click();
  await page.locator('#second').getByRole('button', { name: 'New event' }).waitFor();
});
