/** Apps as people build them: with the bundlers, frameworks and schema libraries that are not among the project's packages. */

import { execFile, spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { openTestCluster, type TestCluster } from '../../src/testing.ts';
import { root } from '../end-to-end/build.ts';
import { launchChromium } from '../end-to-end/chromium.ts';
import { freePorts } from '../network/ports.ts';
import { isLong, onlyInLongRuns } from '../runner/cases.ts';

const packages =
  'next react react-dom vue jest jest-environment-jsdom webpack vite zod valibot arktype typescript@5.9 @types/react @types/node@20';
const timeMsMax = 600_000;

const manual = readFileSync(join(root, 'docs/apps/frameworks.md'), 'utf8');
const nodeOfRecipes = 'http://127.0.0.1:5984';
/** The block of the manual whose first line names this file. */
const recipe = (file: string) =>
  manual
    .split('```')
    .find((block) => block.includes(`\n// ${file}\n`))!
    .replace(/^\w+/, '');

const page = `
  import { connect } from 'tercet/client';
  import { openDevice } from 'tercet/device';
  globalThis.both = [connect('/db'), openDevice('/db')];`;

/** A view runs in a thread, which the node starts from a file beside its own. */
const server = `
  import { openNode } from 'tercet';
  export async function rows() {
    const node = await openNode({ memory: true, listen: false });
    await node.fetch('/notes', { method: 'PUT' });
    const views = { all: { map: 'function (doc) { emit(doc._id); }' } };
    for (const id of ['a', '_design/app'])
      await node.fetch('/notes/' + id, { method: 'PUT', body: JSON.stringify({ views }) });
    const { total_rows } = await (await node.fetch('/notes/_design/app/_view/all')).json();
    await node.close();
    return 'rows: ' + total_rows;
  }`;

const files = {
  'page.js': page,
  'server.js': server,
  'start.js': "import { rows } from './server.js'; rows().then(console.log);",
  'index.html': '<script type="module" src="./page.js"></script>',
  'webpack.js': `
    import webpack from 'webpack';
    const node = { target: 'node', externals: { tercet: 'commonjs tercet' } };
    const builds = [{ entry: './page.js' }, { entry: './start.js', output: { filename: 'start.cjs' }, ...node }];
    // test/device/size.test.ts guards the size.
    webpack(builds.map((each) => ({ mode: 'production', performance: false, ...each })), (error, stats) => {
      if (error || stats.hasErrors() || stats.hasWarnings()) throw error ?? new Error(stats.toString());
    });`,
  'site/server.js': server.replace(
    /import .*/,
    "const { openNode } = await import(/* webpackIgnore: true */ 'tercet');",
  ),
  'site/app/layout.jsx':
    'export default ({ children }) => <html><head><link rel="icon" href="data:," /></head><body>{children}</body></html>;',
  'site/app/page.jsx': `
    import { rows } from '../server.js';
    import { Notes } from './notes.jsx';
    import { Remote } from './remote.jsx';
    export default async () => <>{await rows()}<Notes /><Remote /></>;`,
  'site/app/remote.jsx': `'use client';
    import { connect } from 'tercet/client';
    import { useLive } from 'tercet/react';
    const remote = connect('${nodeOfRecipes}').database('notes');
    export const Remote = () => <output>{useLive(remote, {}).documents?.length ?? 'loading'}</output>;`,
  'site/app/notes.jsx': recipe('app/notes.jsx'),
  'jest/package.json': '{}',
  'jest/notes.test.js': recipe('notes.test.js'),
  'jest/jsdom-with-node.cjs': recipe('jsdom-with-node.cjs'),
  'jest/tercet-vue.mjs': recipe('tercet-vue.js'),
  'jest/vue.test.js': `
    const { createApp, h, ref } = require('vue');
    const { connect } = require('tercet/client');
    const { openDevice } = require('tercet/device');
    const { openTestCluster } = require('tercet/testing');
    const { useLive, useWatched } = require('./tercet-vue.mjs');
    test('Vue shows a live query and the sync', async () => {
      const cluster = await openTestCluster({ nodes: 1 });
      const device = ref(openDevice(cluster.nodes[0]));
      const tercet = ref(connect(cluster.urls));
      await tercet.value.createDatabase('notes');
      const [notes, remote] = [device, tercet].map(({ value }) => value.database('notes'));
      const app = createApp({
        setup() {
          const [queries, watched] = [[useLive(notes, {}), useLive(remote, {})], useWatched(notes)];
          return () => h('p', queries.map(({ documents }) => documents.value?.[0]?.text) + ' ' + watched.value.sync.state);
        },
      });
      app.mount(document.body);
      await notes.add({ text: 'tea' });
      while (document.body.textContent !== 'tea,tea synced') await new Promise((resolve) => setTimeout(resolve, 10));
      app.unmount();
      await device.value.close();
      await cluster.close();
    }, 30_000);`,
  'schemas.ts': `
    import { type } from 'arktype';
    import { openNode } from 'tercet';
    import { connect, SchemaError } from 'tercet/client';
    import { openDevice } from 'tercet/device';
    import * as v from 'valibot';
    import { z } from 'zod';
    const node = await openNode({ memory: true, listen: false });
    const [tercet, device] = [connect(node), openDevice(node)];
    await tercet.createDatabase('notes');
    const zod = tercet.database('notes', { schema: z.strictObject({ n: z.number() }) });
    const valibot = device.database('notes', { schema: v.object({ n: v.number() }) });
    const arktype = tercet.database('notes', { schema: type({ n: 'number' }) });
    const shown = (error: SchemaError) => console.log(error instanceof SchemaError, error.reason.slice(0, 2));
    ${['zod', 'valibot', 'arktype']
      .map(
        (db) => `
      (await ${db}.update('${db}', () => ({ n: 1 })))!.n.toFixed();
      // @ts-expect-error
      await ${db}.add({ n: 'one' }).catch(shown);
      // @ts-expect-error
      ${db}.find({ selector: { n: 'one' } });`,
      )
      .join('')}
    await device.close();
    await node.close();`,
};

// skip: they install more than a hundred packages.
describe.skipIf(!isLong)(`an app (${onlyInLongRuns})`, { timeout: timeMsMax }, () => {
  const env = { ...process.env, NEXT_TELEMETRY_DISABLED: '1', NODE_ENV: undefined };
  let cwd: string;
  let cluster: TestCluster;
  async function run(command: string, ...words: string[]): Promise<string> {
    const { stdout } = await promisify(execFile)(command, words, { cwd, env }).catch((error) => {
      throw new Error(`${error.message}\n${error.stdout}`);
    });
    return stdout;
  }

  beforeAll(async () => {
    cwd = await mkdtemp(join(tmpdir(), 'tercet-app-'));
    cluster = await openTestCluster({ nodes: 1, corsOrigins: ['loopback'] });
    const source = join(cwd, 'source');
    for (const path of ['package.json', 'dist/collation'])
      await cp(join(root, path), join(source, path), { recursive: true });
    const tsc = join(root, 'node_modules/typescript/bin/tsc');
    await run('node', tsc, '-p', join(root, 'tsconfig.build.json'), '--noCheck', '--outDir', join(source, 'dist'));
    const { scripts, workspaces, ...manifest } = JSON.parse(await readFile(join(root, 'package.json'), 'utf8'));
    await writeFile(join(source, 'package.json'), JSON.stringify(manifest));
    for (const [path, text] of Object.entries({ ...files, 'package.json': '{ "type": "module" }' })) {
      await mkdir(dirname(join(cwd, path)), { recursive: true });
      await writeFile(join(cwd, path), text.replace(nodeOfRecipes, cluster.urls[0]!));
    }
    const archive = (await run('npm', 'pack', '--silent', source)).trim();
    await run('npm', 'install', '--no-audit', '--no-fund', '--prefer-offline', `./${archive}`, ...packages.split(' '));
  }, timeMsMax);
  afterAll(() => Promise.all([cluster?.close(), rm(cwd, { recursive: true, force: true })]));

  it('is built by Vite', async () => {
    expect(await run('npx', '--no', '--', 'vite', 'build')).not.toMatch(/externalized|warn/i);
  });

  it('is built by webpack, and its server runs a view', async () => {
    await run('node', 'webpack.js');
    expect(await run('node', 'dist/start.cjs')).toBe('rows: 1\n');
  });

  it('is built by Next.js, which renders it on the server and hydrates it', async ({ onTestFinished }) => {
    await cluster.nodes[0]!.fetch('/notes', { method: 'PUT' });
    await run('npx', '--no', '--', 'next', 'build', 'site');
    expect(await readFile(join(cwd, 'site/.next/server/app/index.html'), 'utf8')).toMatch(/rows: 1.*Loading….*loading/);
    const [port] = await freePorts(1);
    const start = ['node_modules/next/dist/bin/next', 'start', 'site', '-H', '127.0.0.1', '-p', String(port)];
    const next = spawn(process.execPath, start, { cwd, env, stdio: 'ignore' });
    onTestFinished(() => void next.kill());
    const url = `http://127.0.0.1:${port}`;
    await expect.poll(() => fetch(url).then(({ ok }) => ok)).toBe(true);
    const browser = await launchChromium();
    onTestFinished(() => browser.close());
    const tab = await browser.newPage();
    const errors: string[] = [];
    tab.on('pageerror', ({ message }) => errors.push(message)).on('console', (line) => errors.push(line.text()));
    await tab.goto(url);
    await tab.getByText('0 notes').click();
    await expect.poll(() => tab.locator('button, output').allTextContents()).toEqual(['1 notes', '1']);
    expect(errors).toEqual([]);
  });

  it.each([
    ['node', 'notes'],
    ['./jsdom-with-node.cjs', 'notes vue'],
  ])('is tested by Jest in the environment %s', async (environment, tests) => {
    const command = /^NODE_OPTIONS=.*jest$/m.exec(manual)![0];
    const answer = await run('sh', '-c', `cd jest && ${command} --json --env ${environment} ${tests}`);
    expect(JSON.parse(answer)).toMatchObject({ success: true, numPassedTests: tests.split(' ').length });
  });

  it('runs a view from the command line of Node', async () => {
    const program = `${server} console.log(await rows());`;
    expect(await run('node', '--input-type=module', '-e', program)).toBe('rows: 1\n');
  });

  it('has the types and the checks of Zod, Valibot and ArkType', async () => {
    const flags = ['--strict', '--skipLibCheck', '--module', 'nodenext', '--target', 'es2023'];
    await run('npx', '--no', '--', 'tsc', ...flags, 'schemas.ts');
    expect(await run('node', 'schemas.js')).toBe('true n:\n'.repeat(3));
  });
});
