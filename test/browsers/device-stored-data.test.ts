/**
 * Data that a released device left in a browser opens whole, and its unsent edits reach a node. Each fixture has the content of
 * IndexedDB and localStorage, and under `shown` what the device showed.
 */

import { readFileSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { openNode } from '../../src/node.ts';
import { serve } from '../client/faulty-line.ts';
import { pageBundle } from '../client/page-bundle.ts';
import { launchChromium } from '../end-to-end/chromium.ts';

const program = `
  import { openDevice } from './src/sdk/device/device.ts';
  function unpacked(_name, value) {
    if (value?.$blob) return new Blob([new Uint8Array(value.$blob)], { type: value.type });
    return value?.$bytes ? new Uint8Array(value.$bytes) : value;
  }
  function putBack({ name, version, stores }) {
    const opening = indexedDB.open(name, version);
    opening.onupgradeneeded = () => {
      for (const { keys, values, ...shape } of stores) {
        const store = opening.result.createObjectStore(shape.name, shape);
        values.forEach((value, at) => store.put(value, shape.keyPath === null ? keys[at] : undefined));
      }
    };
    return new Promise((resolve, reject) => {
      opening.onsuccess = () => resolve(opening.result.close());
      opening.onerror = () => reject(opening.error);
    });
  }
  window.openStored = async (text, node) => {
    const { databases, local } = JSON.parse(text, unpacked);
    Object.assign(localStorage, local);
    await Promise.all(databases.map(putBack));
    window.notes = openDevice(node).database('notes');
    const all = (await Array.fromAsync(notes.all())).map(({ _id, _rev, text }) => [_id, _rev, text]);
    return { all, file: await (await notes.attachment('n1', 'a.txt')).text() };
  };`;

const releases = ['40e4e54', '5bbb012', '15cc93d'];

it.each(releases)('opens what the device of %s stored, and sends its edits', async (release) => {
  const stored = readFileSync(new URL(`../fixtures/stored-on-device-by-${release}.json`, import.meta.url), 'utf8');
  const { shown } = JSON.parse(stored) as { shown: { all: string[][]; file: string } };
  const node = await openNode({ memory: true, listen: '127.0.0.1:0', corsOrigins: ['loopback'] });
  onTestFinished(() => node.close());
  expect((await node.fetch('/notes?strategy=multi-leader', { method: 'PUT' })).status).toBe(201);
  const html = `<meta charset="utf-8"><script>${pageBundle(program, {})}</script>`;
  const site = await serve(async () => new Response(html, { headers: { 'content-type': 'text/html' } }));
  onTestFinished(() => site.close());
  const browser = await launchChromium();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  await page.goto(site.url);

  expect(await page.evaluate(`openStored(${JSON.stringify(stored)}, '${node.url}')`)).toEqual(shown);
  await page.evaluate('notes.sent()');
  const { rows } = (await (await node.fetch('/notes/_all_docs?include_docs=true')).json()) as {
    rows: { doc: Record<string, string> }[];
  };
  expect(rows.map(({ doc }) => [doc._id, doc._rev, doc.text])).toEqual(shown.all);
  expect(await (await node.fetch('/notes/n1/a.txt')).text()).toBe(shown.file);
});
