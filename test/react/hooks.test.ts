/** The hooks with React 19 in Chromium, against a node. */

import { execFileSync } from 'node:child_process';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { pageBundle } from '../client/page-bundle.ts';
import { gate, newcomer } from '../device/people-world.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { ReactWorld, shown } from './react-world.ts';
import type { Step } from './story-steps.ts';

const world = new ReactWorld(1);
const nothing = { drafts: 0, loops: 0, sockets: 0, urls: 0 };

async function scene(...documents: { _id: string; [field: string]: unknown }[]) {
  const person = newcomer();
  const rows = await world.database([person]);
  for (const document of documents) await rows.put(document);
  return { person, rows, page: await world.page(person, rows.name) };
}

const [two, three] = [fc.nat(1), fc.nat(2)];
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({
      kind: fc.constant('show' as const),
      slot: three,
      props: fc.record({ database: three, id: two, column: two, keep: fc.boolean() }),
    }),
  },
  { weight: 5, arbitrary: fc.record({ kind: fc.constantFrom('type', 'type', 'type', 'hide'), slot: three }) },
  {
    weight: 3,
    arbitrary: fc.record({ kind: fc.constantFrom('move', 'attach'), database: three, id: two, column: two }),
  },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('pause' as const), ms: fc.nat(20) }) },
  { weight: 1, arbitrary: fc.constant({ kind: 'switch' as const }) },
);

it.each(['React 19', 'a React without useSyncExternalStore'])(
  'keeps the laws of story-page.tsx in %s',
  async (react) => {
    const people = [newcomer(), newcomer()];
    const names = [(await world.database(people)).name, (await world.database(people)).name, 'nowhere'];
    const page = await world.page(people[0]!, '');
    if (react !== 'React 19') await page.evaluate('page.actAsReact16()');
    await page.evaluate(`story.begin(urls, ${JSON.stringify(names)}, ${JSON.stringify(people)})`);
    const stories = await fc.sample(fc.array(step, { minLength: 30, maxLength: 30 }), { numRuns: sizeOfRun(2, 25) });
    for (const steps of stories) {
      await page.evaluate(`story.play(${JSON.stringify(steps)})`);
      await expect
        .poll(async () => {
          const { screen, stored } = await page.evaluate<Record<string, unknown>>('story.screenAndDatabase()');
          return JSON.stringify(screen) === JSON.stringify(stored) || JSON.stringify({ screen, stored, steps });
        })
        .toBe(true);
      expect(await page.evaluate('story.violations'), JSON.stringify(steps)).toEqual([]);
      await page.evaluate('story.hideAll()');
      await shown(page, 'page.counts()').toEqual(nothing);
    }
    expect(await page.evaluate('story.lostChanges()')).toEqual([]);
  },
);

it('tells a selector with undefined from one with the same JSON', async () => {
  const { page } = await scene({ _id: 'a', n: 1 });
  await page.evaluate(`remote = page.client(urls, { strictJson: true }).database(name);
    show = (selector) => page.probe({ rows: (hooks) => ({ ...hooks.useLive(remote, { selector }) }) })`);
  for (const selector of ['{}', '{ n: undefined }', '{}']) {
    await page.evaluate(`show(${selector})`);
    const result = 'page.latest.rows.error?.reason ?? String(page.latest.rows.documents?.length)';
    await shown(page, result).toMatch(selector === '{}' ? /^1$/ : /^selector.n: JSON drops undefined/);
  }
});

it.each(['db()', 'remote'])('keeps rows, and follows a document and its attachment, with %s', async (source) => {
  const { page, rows } = await scene({ _id: 'a', n: 1 }, { _id: 'b', n: 2 });
  await page.evaluate(`remote = page.client(urls).database(name);
    show = (n, id) => page.probe({
      rows: (hooks) => hooks.useLive(${source}, { selector: { n } }, { keep: true }),
      one(hooks) {
        const one = hooks.useDocument(${source}, id);
        return { ...one, ...hooks.useAttachment(${source}, one.document, 'file') };
      },
    });
    show(1, 'a')`);
  await shown(page, 'page.latest').toMatchObject({ rows: { documents: [{ n: 1 }] }, one: { document: { n: 1 } } });
  const saidMissing = 'page.renders.some(({ isLoading, document }) => isLoading === false && !document)';
  expect(await page.evaluate(saidMissing), 'before the first sync').toBe(false);
  expect(await page.evaluate(`show(2, 'b'); ({ ...page.latest })`)).toMatchObject({
    rows: { documents: [{ n: 1 }], isStale: true },
    one: { document: undefined, isLoading: true },
  });
  await shown(page, 'page.latest.rows').toEqual({ documents: [await rows.get('b')] });
  for (const content of ['first', 'second']) {
    await rows.attach((await rows.get('b'))!, 'file', new Blob([content], { type: 'text/plain' }));
    await shown(page, 'fetch(page.latest.one.url).then((response) => response.text(), String)').toBe(content);
  }
  const { url } = await page.evaluate<{ url: string }>('page.latest.one');
  await rows.update('b', (now) => ({ ...now, more: 1 }));
  await shown(page, 'page.latest.one').toMatchObject({ document: { more: 1 }, url });
  await rows.remove((await rows.get('b'))!);
  await shown(page, 'page.latest.one').toEqual({ isLoading: false });
  expect(await page.evaluate('show(2); page.latest.one')).toEqual({ isLoading: false });
  expect(await page.evaluate('page.counts().urls')).toBe(0);
});

it('tells that it is loading until the first sync has ended, also in a tab that does not sync', async () => {
  const { page, rows } = await scene({ _id: 'a', text: 'stored' });
  const { open, passed } = gate();
  await page.context().route(/_sync/, (route) => passed.then(() => route.continue()));
  await page.evaluate('void db()');
  const second = await page.context().newPage();
  await second.goto(page.url());
  await second.evaluate(`page.open(${JSON.stringify(world.urls)}); db = () => page.database('${rows.name}');
    getting = db().get('a');
    page.probe({
      none: (hooks) => hooks.useLive(db(), { selector: { n: 1 } }),
      draft: (hooks) => hooks.useDraft(db(), 'missing').isLoading,
      text: (hooks) => Boolean(hooks.useSharedText(db(), 'a').text),
    })`);
  await shown(second, 'page.latest').toEqual({ none: { documents: [], isLoading: true }, draft: true, text: false });
  open();
  await shown(second, 'page.latest').toEqual({ none: { documents: [] }, draft: false, text: true });
  expect(await second.evaluate('getting')).toMatchObject({ text: 'stored' });
});

it('fetches an attachment when the network is back, and lets none run scripts in the origin of the page', async () => {
  const { page, rows } = await scene({ _id: 'a' });
  for (const [name, type] of Object.entries({ png: 'image/png', html: 'text/html', svg: 'image/svg+xml' }))
    await rows.attach((await rows.get('a'))!, name, new Blob([`é ${name}`], { type }));
  await page.evaluate('db().synced()');
  await page.context().setOffline(true);
  await page.evaluate(`use = (file) => (hooks) => hooks.useAttachment(db(), hooks.useDocument(db(), 'a').document, file);
    read = (file) => fetch(page.latest[file].url).then(async (got) => [got.url.slice(0, 4), got.headers.get('content-type'), await got.text()], String);
    page.probe({ png: use('png'), html: use('html'), svg: use('svg') })`);
  await shown(page, 'page.latest.png.error?.name').toBe('NoAnswerError');
  await page.context().setOffline(false);
  await shown(page, `Promise.all(['png', 'html', 'svg'].map(read))`).toEqual([
    ['blob', 'image/png', 'é png'],
    ['blob', 'application/octet-stream', 'é html'],
    ['data', 'image/svg+xml', 'é svg'],
  ]);
  await page.evaluate(
    `Object.defineProperty(navigator, 'product', { value: 'ReactNative' }); page.probe({ native: use('png') })`,
  );
  await shown(page, `read('native')`).toEqual(['data', 'image/png', 'é png']);
});

it('keeps the cursor and the composition of a controlled input while it saves and others edit', async () => {
  const { page, rows } = await scene({ _id: 'a', title: 'ad' });
  await page.evaluate(`db().synced().then(() => page.showTitle(name, 'a'))`);
  const input = page.locator('input');
  await expect.poll(() => input.inputValue()).toBe('ad');
  await input.press('End');
  await input.press('ArrowLeft');
  await page.keyboard.type('bc');
  const session = await page.context().newCDPSession(page);
  const compose = (text: string) =>
    session.send('Input.imeSetComposition', { text, selectionStart: 1, selectionEnd: 1 });
  await compose('ㅎ');
  await expect.poll(() => rows.get('a')).toMatchObject({ title: 'abcㅎd' });
  await rows.update('a', (now) => ({ ...now, done: true }));
  await shown(page, `db().get('a')`).toMatchObject({ done: true });
  await compose('하');
  await session.send('Input.insertText', { text: '한' });
  await page.keyboard.type('!');
  expect(await input.inputValue()).toBe('abc한!d');
  await page.evaluate('page.render()');
  await expect.poll(() => rows.get('a')).toMatchObject({ title: 'abc한!d', done: true });
});

it('applies a change from before the draft was ready to the stored document, also when the component has gone', async () => {
  const { page, rows } = await scene({ _id: 'a', title: 'kept', done: false });
  await page.evaluate(`db().synced().then(() => { page.showTitle(name, 'a', { done: true }); page.render(); })`);
  await expect.poll(() => rows.get('a')).toMatchObject({ title: 'kept', done: true });
  await shown(page, 'page.counts()').toEqual(nothing);
});

it('reports a save that fails after the component has gone, and gives the next one the unsaved changes', async () => {
  const { page, rows } = await scene();
  await page.evaluate(`
    const validate = (value) => (value.title ? { value } : { issues: [{ message: 'needs a title' }] });
    page.database(name, { schema: { '~standard': { validate } } });
    show = (id) => page.probe({ draft: (hooks) => hooks.useDraft(db(), id) });
    show('a');
    page.latest.draft.change({ n: 1 })`);
  await shown(page, 'page.latest.draft.error?.message').toContain('needs a title');
  await page.evaluate(`show('_bad')`);
  await shown(page, 'page.latest.draft.error?.status').toBe(400);
  await expect.poll(() => page.errors.splice(0)).toEqual([expect.stringContaining('needs a title')]);
  await page.evaluate(`show('a'); page.latest.draft.change({ title: 'tea' }); page.render()`);
  await expect.poll(() => rows.get('a')).toMatchObject({ n: 1, title: 'tea' });
  await shown(page, 'page.counts()').toEqual(nothing);
});

it('refuses a late change of the former person', async () => {
  const { page } = await scene();
  await page.evaluate(`page.probe({ draft: (hooks) => hooks.useDraft(db(), 'a') }); late = page.latest.draft.change;
    page.signIn('${newcomer()}')`);
  await expect(page.evaluate('late({ secret: 1 })')).rejects.toThrow('not signed in any more');
});

it('keeps a text open through new options, and names the person as its author', async () => {
  const { page, person, rows } = await scene({ _id: 'a' });
  await page.evaluate(`versions = [];
    show = (n) => page.probe({ open: (hooks) => hooks.useSharedText(db(), 'a', { onVersion: () => versions.push(n) }) });
    db().synced().then(() => show(1))`);
  await shown(page, 'Boolean(page.latest.open.text)').toBe(true);
  await page.evaluate(`text = page.latest.open.text; show(2); text.shared.insert(0, 'Hello')`);
  expect(await page.evaluate('[text === page.latest.open.text, versions, text.versions()[0].by]')).toEqual([
    true,
    [2],
    [`test:${person}`],
  ]);
  await page.evaluate('page.render()');
  await expect.poll(() => rows.get('a')).toMatchObject({ text: 'Hello' });
});

it('opens a text in a database without a resolver', async () => {
  const { page } = await scene({ _id: 'a', text: 'Hello' });
  await page.evaluate(`plain = page.database(name, {});
    plain.synced().then(() => page.probe({ open: (hooks) => hooks.useSharedText(plain, 'a') }))`);
  await shown(page, 'page.latest.open.text?.shared.toString()').toBe('Hello');
  expect(await page.evaluate('page.latest.open.error === undefined')).toBe(true);
});

it('tells of a refused edit that a draft and a text still show, until it is dismissed', async () => {
  const { page, rows } = await scene({ _id: 'a', text: 'Hello' });
  const validation = `function (doc) { if (/darn/.test(doc.text)) throw { forbidden: 'No swearing.' }; }`;
  await rows.put({ _id: '_design/rules', validate_doc_update: validation });
  await page.evaluate(`db().synced().then(() => page.probe({
    open: (hooks) => hooks.useSharedText(db(), 'a'), draft: (hooks) => hooks.useDraft(db(), 'a') }))`);
  await shown(page, 'page.latest.open.text?.shared.toString()').toBe('Hello');
  await page.evaluate("page.latest.open.text.shared.insert(0, 'darn ')");
  const errors = '[page.latest.open, page.latest.draft].map(({ error }) => error?.message ?? null)';
  await shown(page, errors).toEqual(['No swearing.', 'No swearing.']);
  await page.evaluate('db().dismiss(db().sync.refused[0])');
  await shown(page, errors).toEqual([null, null]);
  await shown(page, 'page.latest.open.text.shared.toString()').toBe('Hello');
});

it('hydrates the HTML of a server on a device that has a user and documents', async () => {
  const { page, person, rows } = await scene({ _id: 'a', title: 'tea', text: 'green' });
  const server = `
    import { renderToString } from 'react-dom/server';
    import { openDevice } from './src/sdk/device/device.ts';
    import { Everything } from './test/react/everything.tsx';
    const device = openDevice('${world.urls[0]}');
    process.stdout.write(renderToString(<Everything device={device} name="${rows.name}" />));`;
  const input = pageBundle(server, { platform: 'node', format: 'cjs', jsx: 'automatic' });
  const html = execFileSync(process.execPath, [], { input, encoding: 'utf8' });
  expect(html.replaceAll('&quot;', '')).toBe('<p>{state:connecting,title:loading,others:0}</p>');
  await page.evaluate(`db().synced().then(() => page.hydrate(name, ${JSON.stringify(html)}))`);
  await shown(page, `JSON.parse(document.querySelector('p').textContent)`).toEqual({
    ...{ user: `test:${person}`, state: 'synced', rows: 1, shared: 0 },
    ...{ title: 'tea', draft: 'tea', text: 'green', others: 0 },
  });
});
