/** Apps as people build them: with the bundlers and the schema libraries that are not among the project's packages. */

import { execFile } from 'node:child_process';
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { root } from '../end-to-end/build.ts';
import { isLong, onlyInLongRuns } from '../runner/cases.ts';

const packages = 'next react react-dom webpack vite zod valibot arktype typescript@5.9 @types/react @types/node@20';
const timeMsMax = 600_000;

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
    webpack(builds.map((each) => ({ mode: 'production', ...each })), (error, stats) => {
      if (error || stats.hasErrors() || stats.hasWarnings()) throw error ?? new Error(stats.toString());
    });`,
  'site/server.js': server.replace(
    /import .*/,
    "const { openNode } = await import(/* webpackIgnore: true */ 'tercet');",
  ),
  'site/app/layout.jsx': 'export default ({ children }) => <html><body>{children}</body></html>;',
  'site/app/page.jsx': `
    import { rows } from '../server.js';
    import { Notes } from './notes.jsx';
    export default async () => <>{await rows()}<Notes /></>;`,
  'site/app/notes.jsx': `'use client';
    import { connect } from 'tercet/client';
    import { memoryStorage, openDevice } from 'tercet/device';
    import { useLive } from 'tercet/react';
    const device = typeof window === 'undefined' ? openDevice([], { storage: memoryStorage() }) : openDevice('/db');
    const [remote, local] = [connect('/db').database('notes'), device.database('notes')];
    export const Notes = () => <p>{useLive(remote, {}).documents?.length ?? 'loading'}{useLive(local, {}).error?.message}</p>;`,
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
  let cwd: string;
  async function run(command: string, ...words: string[]): Promise<string> {
    const env = { ...process.env, NEXT_TELEMETRY_DISABLED: '1', NODE_ENV: undefined };
    const { stdout } = await promisify(execFile)(command, words, { cwd, env }).catch((error) => {
      throw new Error(`${error.message}\n${error.stdout}`);
    });
    return stdout;
  }

  beforeAll(async () => {
    cwd = await mkdtemp(join(tmpdir(), 'tercet-app-'));
    const source = join(cwd, 'source');
    for (const path of ['package.json', 'dist/collation'])
      await cp(join(root, path), join(source, path), { recursive: true });
    const tsc = join(root, 'node_modules/typescript/bin/tsc');
    await run('node', tsc, '-p', join(root, 'tsconfig.build.json'), '--noCheck', '--outDir', join(source, 'dist'));
    const { scripts, workspaces, ...manifest } = JSON.parse(await readFile(join(root, 'package.json'), 'utf8'));
    await writeFile(join(source, 'package.json'), JSON.stringify(manifest));
    for (const [path, text] of Object.entries({ ...files, 'package.json': '{ "type": "module" }' })) {
      await mkdir(dirname(join(cwd, path)), { recursive: true });
      await writeFile(join(cwd, path), text);
    }
    const archive = (await run('npm', 'pack', '--silent', source)).trim();
    await run('npm', 'install', '--no-audit', '--no-fund', '--prefer-offline', `./${archive}`, ...packages.split(' '));
  }, timeMsMax);
  afterAll(() => rm(cwd, { recursive: true, force: true }));

  it('is built by Vite', async () => {
    expect(await run('npx', '--no', '--', 'vite', 'build')).not.toMatch(/externalized|warn/i);
  });

  it('is built by webpack, and its server runs a view', async () => {
    await run('node', 'webpack.js');
    expect(await run('node', 'dist/start.cjs')).toBe('rows: 1\n');
  });

  it('is built by Next.js, which renders a view and a live query on the server', async () => {
    await run('npx', '--no', '--', 'next', 'build', 'site');
    expect(await readFile(join(cwd, 'site/.next/server/app/index.html'), 'utf8')).toMatch(/rows: 1.*loading/);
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
