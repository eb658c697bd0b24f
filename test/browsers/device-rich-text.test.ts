/** The Tiptap of the manual in Chromium: two people type offline, and a third one through live editing. */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Doc, type XmlElement, XmlText } from 'yjs';
import { yjsDocToBodyFields } from '../../src/core/document/text/shared-text.ts';
import { serve } from '../client/faulty-line.ts';
import { DeviceWorld, password } from '../device/world.ts';
import { bundle, root } from '../end-to-end/build.ts';
import { launchChromium } from '../end-to-end/chromium.ts';
import { blocksOf, element, paragraph } from '../support/rich-texts.ts';

const world = new DeviceWorld(1);
let browser: Browser;
beforeAll(async () => {
  browser = await launchChromium();
}, 120_000);
afterAll(() => browser?.close());

const shown = (page: Page, expression: string) => expect.poll(() => page.evaluate(expression));

/** Serves the manual's editor. The page of a person without a device binds it to y-websocket. */
async function site(database: string): Promise<string> {
  const manual = readFileSync(join(root, 'docs/apps/shared-texts.md'), 'utf8');
  const sample = /^```ts\n(import [^\n]*@tiptap.*?)^```/ms.exec(manual)![1]!;
  const [url, name] = [world.cluster.urls[0]!, JSON.stringify(database)];
  const contents = `
    import { WebsocketProvider } from 'y-websocket';
    import { Doc } from 'yjs';
    import { openDevice } from './src/sdk/device/device.ts';
    import { SharedText } from './src/sdk/device/text/text.ts';
    const user = location.hash.slice(1);
    const credentials = { name: user === 'live' ? 'ann' : user, password: '${password}' };
    let text = { doc: new Doc(), makeRich() {} };
    if (user === 'live') {
      const base = '${url}/' + ${name} + '/_collaborate';
      const authorization = 'Basic ' + btoa(credentials.name + ':' + credentials.password);
      const { token } = await (await fetch(base + '/a', { method: 'POST', headers: { authorization } })).json();
      new WebsocketProvider(base.replace('http', 'ws'), 'a', text.doc, { params: { token } });
      Object.assign(window, { text });
    } else {
      const notes = openDevice('${url}', { credentials }).database(${name}, { resolver: 'text' });
      await notes.synced();
      const draft = notes.draft('a');
      await draft.ready;
      text = new SharedText(draft, { author: () => user });
      Object.assign(window, { notes, draft, text });
    }
    const showError = (message) => Object.assign(window, { told: message });
    text.doc.on('afterTransaction', ({ changed, local }) => (window.hasEdited ||= local && changed.size > 0));
    ${sample}`;
  const folder = mkdtempSync(join(tmpdir(), 'tercet-tiptap-'));
  const outfile = join(folder, 'app.js');
  const forPages = { platform: 'browser', target: 'es2022', packages: 'bundle', format: 'esm' };
  bundle({ ...forPages, stdin: { contents, resolveDir: root }, outfile });
  const program = readFileSync(outfile, 'utf8');
  rmSync(folder, { recursive: true });
  const server = await serve(async (asked) =>
    String(asked).endsWith('/app.js')
      ? new Response(program, { headers: { 'content-type': 'text/javascript' } })
      : new Response('<meta charset="utf-8"><body><script type="module" src="/app.js"></script>', {
          headers: { 'content-type': 'text/html' },
        }),
  );
  onTestFinished(() => void server.close());
  return server.url;
}

async function visit(url: string): Promise<Page> {
  const context = await browser.newContext();
  const errors: string[] = [];
  context.on('weberror', (thrown) => errors.push(thrown.error().message));
  onTestFinished(async () => {
    await context.close();
    expect(errors).toEqual([]);
  });
  const page = await context.newPage();
  await page.goto(url);
  await page.locator('.tiptap').waitFor();
  return page;
}

const editor = "document.querySelector('.tiptap').editor";
const html = `${editor}.getHTML()`;

async function typeAt(page: Page, position: number | 'end', keys: string): Promise<void> {
  await page.evaluate(
    `${editor}.commands.setTextSelection(${position === 'end' ? 'Infinity' : position}); ${editor}.view.focus()`,
  );
  await page.keyboard.type(keys);
}

it('merges what two people type into Tiptap offline, finds their words, and names them in the versions', async () => {
  const { name, remote } = await world.database({ strategy: 'multi-leader', resolver: 'text' });
  const url = await site(name);
  const ann = await visit(`${url}/#ann`);
  await typeAt(ann, 1, '');
  expect(await ann.evaluate('draft.flush().then(() => draft.value)')).toBeUndefined();
  await typeAt(ann, 1, '## Plan\nBuy **tea**\n');
  await expect.poll(async () => (await remote.get('a'))?.text).toBe('Plan\nBuy tea');
  const ben = await visit(`${url}/#ben`);
  const first = await ann.evaluate(html);
  expect(first).toContain('<h2>Plan</h2><p>Buy <strong>tea</strong></p>');
  await shown(ben, html).toBe(first);

  for (const page of [ann, ben]) await page.context().setOffline(true);
  await typeAt(ann, 1, 'Our ');
  await typeAt(ben, 'end', 'and scones');
  for (const page of [ann, ben]) {
    await page.evaluate('draft.flush()');
    await shown(page, 'notes.sync.unsent').toBe(1);
  }
  for (const page of [ann, ben]) await page.context().setOffline(false);
  const merged = 'Our Plan\nBuy tea\nand scones';
  await expect.poll(() => remote.get('a', { conflicts: true })).toMatchObject({ text: merged });
  const selector = { text: { $regex: '^Our Plan\\n.*\\nand scones$' } };
  expect((await remote.find({ selector }).page()).documents).toHaveLength(1);
  for (const page of [ann, ben]) {
    await shown(page, html).toBe('<h2>Our Plan</h2><p>Buy <strong>tea</strong></p><p>and scones</p>');
    await shown(
      page,
      `notes.find(${JSON.stringify({ selector })}).page().then(({ documents }) => documents.length)`,
    ).toBe(1);
    await shown(page, '[...new Set(text.versions().flatMap(({ by }) => by))]').toEqual(['ann', 'ben']);
    await shown(page, 'text.versions()[0]').toEqual({ by: ['ann'], timeMs: expect.any(Number) });
  }

  const live = await visit(`${url}/#live`);
  await shown(live, html).toBe(await ann.evaluate(html));
  await typeAt(live, 'end', ' today');
  await shown(ben, 'draft.value.text').toBe(`${merged} today`);
  await ben.evaluate('text.restore(1)');
  for (const page of [ann, ben, live]) await shown(page, html).toBe(first);
}, 120_000);

it('converts a plain text on two devices, and lists the words of a paragraph that became a heading', async () => {
  const { name, remote } = await world.database({ strategy: 'multi-leader', resolver: 'text' });
  const { rev } = await remote.put({ _id: 'a', text: 'Plan\n\nBuy tea' });
  const url = await site(name);
  const [ann, ben] = [await visit(`${url}/#ann`), await visit(`${url}/#ben`)];
  for (const page of [ann, ben]) {
    await page.getByText('tea').click();
    expect(await page.evaluate(html)).toBe('<p>Plan</p><p></p><p>Buy tea</p>');
    expect(await page.evaluate('draft.flush().then(() => draft.value._rev)')).toBe(rev);
    await page.context().setOffline(true);
  }
  await typeAt(ann, 9, '## ');
  await typeAt(ben, 5, 's');
  await typeAt(ben, 14, 'two ');
  for (const page of [ann, ben]) await page.evaluate('draft.flush()');
  for (const page of [ann, ben]) await page.context().setOffline(false);
  await expect.poll(async () => (await remote.get('a'))?.text).toBe('Plans\nBuy tea');
  for (const page of [ann, ben]) {
    await shown(page, html).toBe('<p>Plans</p><p></p><h2>Buy tea</h2>');
    await shown(page, '[...text.clashes.values()]').toEqual([{ sides: ['', 'two tea'] }]);
  }
}, 120_000);

function marked(words: string, marks: object): XmlElement {
  const text = new XmlText();
  text.insert(0, words, marks);
  return element('paragraph', text);
}

function withAttribute(block: XmlElement, name: string, value: unknown): XmlElement {
  block.setAttribute(name, value as string);
  return block;
}

it.each<[name: string, last: () => XmlElement, isShown: boolean]>([
  ['a block that the app lacks', () => element('taskList', element('taskItem', paragraph('milk'))), false],
  ['a format that the app lacks', () => marked('milk', { highlight: {} }), false],
  ['an attribute that the app lacks', () => withAttribute(paragraph('milk'), 'textAlign', 'right'), true],
  ['an address that is no link', () => paragraph('milk'), true],
  ['a heading at its end', () => withAttribute(element('heading', 'milk'), 'level', 2), true],
])('changes nothing when a person opens a page with %s, and clicks into it', async (_, last, isShown) => {
  const { name, remote } = await world.database({ strategy: 'multi-leader', resolver: 'text' });
  const doc = new Doc();
  blocksOf(doc).push([paragraph('tea at example.com'), last()]);
  const { rev } = await remote.put({ _id: 'a', ...yjsDocToBodyFields(doc) });
  const url = await site(name);
  for (const user of ['ann', 'live']) {
    const page = await visit(`${url}/#${user}`);
    await page.getByText('tea').click();
    await page.keyboard.press('ArrowRight');
    const state = await page.evaluate(
      `({ hasEdited: Boolean(window.hasEdited), isEditable: ${editor}.isEditable, isTold: 'told' in window })`,
    );
    expect(state).toEqual({ hasEdited: false, isEditable: isShown, isTold: !isShown });
  }
  expect((await remote.get('a'))!._rev).toBe(rev);
});
