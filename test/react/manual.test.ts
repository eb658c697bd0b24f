/** The components of docs/apps/react.md, from the page's text: with their types, and in Chromium with React and with Preact. */

import { spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/sdk/client/client.ts';
import * as hooks from '../../src/sdk/react/react.ts';
import { openTestCluster } from '../../src/testing.ts';
import { serve } from '../client/faulty-line.ts';
import { pageBundle } from '../client/page-bundle.ts';
import { root } from '../end-to-end/build.ts';
import { launchHeadlessShell } from '../end-to-end/chromium.ts';
import { blocksOf } from '../end-to-end/pages/examples.ts';
import { programFolder, withSources } from '../end-to-end/pages/run-page.ts';

const examples = blocksOf('docs/apps/react.md', /^tsx$/).map(({ code }) => ({
  code,
  file: /^\/\/ (\S+)/.exec(code)![1]!,
}));
const [editorExample] = blocksOf('docs/apps/shared-texts.md', /^ts$/);
const nodeOfManual = 'http://127.0.0.1:5984';

let browser: Browser;
beforeAll(async () => {
  browser = await launchHeadlessShell();
});
afterAll(() => browser?.close());

async function writeExamples(url: string): Promise<string> {
  const folder = await programFolder();
  for (const { code, file } of examples)
    await writeFile(join(folder, file), withSources(code).replace(nodeOfManual, url));
  await writeFile(join(folder, 'editor.ts'), withSources(editorExample!.code).replace(nodeOfManual, url));
  return folder;
}

/** Like the nodes of `npm start`, it has no admin. */
async function openNode(): Promise<string> {
  const cluster = await openTestCluster({ nodes: 1, corsOrigins: ['loopback'] });
  onTestFinished(() => cluster.close());
  return cluster.urls[0]!;
}

/** Serves a program, and gives a function that opens it in a new browser profile. An error in a page fails the test. */
async function site(program: string, options: object = {}) {
  const script = pageBundle(program, { format: 'esm', jsx: 'automatic', ...options });
  const server = await serve(async (url) =>
    String(url).endsWith('.js')
      ? new Response(script, { headers: { 'content-type': 'text/javascript; charset=utf-8' } })
      : new Response('<main></main><script type="module" src="page.js"></script>', {
          headers: { 'content-type': 'text/html' },
        }),
  );
  onTestFinished(() => void server.close());
  return async () => {
    const page = await browser.newPage();
    const errors: string[] = [];
    page.on('pageerror', ({ message }) => errors.push(message));
    onTestFinished(async () => {
      await page.close();
      expect(errors).toEqual([]);
    });
    await page.goto(server.url);
    return page;
  };
}

it.each(Object.keys(hooks))('has an example that calls %s', (hook) => {
  const withoutComments = examples.map(({ code }) => code.replace(/\/\/.*/g, '')).join('');
  expect(withoutComments).toMatch(new RegExp(`= ${hook}\\(`));
});

it('has examples with the types that they claim', async () => {
  const folder = await writeExamples(nodeOfManual);
  const configuration = { extends: join(root, 'test/tsconfig.pages.json'), include: ['*.ts', '*.tsx'] };
  await writeFile(join(folder, 'tsconfig.json'), JSON.stringify(configuration));
  const compiler = join(root, 'node_modules/typescript/bin/tsc');
  const { status, stdout } = spawnSync(process.execPath, [compiler, '-p', folder], { encoding: 'utf8' });
  expect([stdout, status]).toEqual(['', 0]);
});

/** Renders every component that the page exports, so a new example runs too. */
const appOf = (folder: string) => `
  import { createRoot } from 'react-dom/client';
  ${examples.map(({ file }, at) => `import * as file${at} from '${join(folder, file)}';`).join('\n')}
  const { tasks, tercet, ...components } = Object.assign({}, ${examples.map((_, at) => `file${at}`)});
  Object.assign(window, { tercet });
  createRoot(document.querySelector('main')).render(
    Object.entries(components).map(([name, Component]) => <div key={name} id={name}><Component id="a" done={false} /></div>),
  );`;

it.each([
  ['React', {}],
  ['Preact', { react: 'preact/compat', 'react-dom': 'preact/compat' }],
])('has examples that work with %s', async (_, alias) => {
  const url = await openNode();
  const open = await site(appOf(await writeExamples(url)), { alias });
  const anna = await open();
  const shown = (component: string, page = anna) => expect.poll(() => page.locator(`#${component}`).textContent());
  const admin = connect(url);
  const tasks = admin.database<Record<string, unknown>>('tasks');

  await shown('Status').toBe('synced, 0 unsent');
  await shown('Task').toBe('There is no such task.');
  await shown('Greeting').toBe('Nobody is signed in.');
  await anna.getByRole('button', { name: 'Add' }).click();
  await shown('Tasks').toBe('New taskAdd');

  const picture = new Blob(['<svg xmlns="http://www.w3.org/2000/svg" width="7" height="7"/>'], {
    type: 'image/svg+xml',
  });
  await tasks.attach(await tasks.put({ _id: 'a', title: 'sow', done: false }), 'photo', picture);
  await shown('Task').toBe('sow ');
  await expect.poll(() => anna.evaluate('document.querySelector("#Task img")?.naturalWidth')).toBe(7);

  await anna.getByLabel('Title').fill('reap');
  await anna.locator('.cm-content').pressSequentially('Before noon');
  await expect.poll(() => tasks.get('a')).toMatchObject({ title: 'reap', text: 'Before noon' });

  const guest = await open();
  await shown('Others').toBe('Also here: a guest');
  await shown('Notes', guest).toContain('Before noon');
  await guest.close();

  const validation = `function (task) { if (task.title == 'darn') throw { forbidden: 'No swearing.' }; }`;
  await tasks.put({ _id: '_design/rules', validate_doc_update: validation });
  await anna.getByLabel('Title').fill('darn');
  await shown('Status').toContain('Not saved: darn. No swearing.');
  await shown('Title').toContain('No swearing.');
  await anna.getByRole('button', { name: 'Dismiss' }).click();
  await shown('Status').toBe('synced, 0 unsent');

  await admin.createDatabase('_templates');
  await admin.database('_templates').put({ _id: '_design/list' });
  await admin
    .database('_users')
    .put({ _id: 'org.couchdb.user:anna', type: 'user', name: 'anna', roles: [], password: 'apple' });
  await anna.evaluate(`tercet.signIn('anna', 'apple')`);
  await shown('Greeting').toBe('Hello, anna');
  await anna.evaluate(`tercet.database(tercet.newDatabase('list')).setTitle('Garden')`);
  await shown('Lists').toBe('Garden');

  await shown('LoginNotice').toBe('');
  await admin.changePassword('anna', 'apple', 'pear');
  await anna.getByRole('button', { name: 'Add' }).click();
  await shown('LoginNotice').toBe('Sign in again, anna. Your edits wait on this device.');
});

it('runs the editor of docs/apps/shared-texts.md in two browsers', async () => {
  // The project's package.json says that its modules have no side effects, so the bundler would drop this one.
  const open = await site(`import '${join(await writeExamples(await openNode()), 'editor.ts')}';`, {
    ignoreAnnotations: true,
  });
  const [one, other] = [(await open()).locator('.cm-content'), (await open()).locator('.cm-content')];
  await one.pressSequentially('tea');
  await expect.poll(() => other.textContent()).toBe('tea');
  await other.press('End');
  await other.pressSequentially(' and ham');
  await expect.poll(() => one.textContent()).toBe('tea and ham');
});
