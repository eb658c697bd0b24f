/**
 * An app with Tercet's build for React Native, bundled by Metro, compiled by the phones' compiler, and run against a real node.
 * It runs on React Native's own JavaScript for networking, blobs and AppState. Nothing here shows how the native half behaves.
 */

import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { connect, type Database, type TercetClient } from '../../src/sdk/client/client.ts';
import { root } from '../end-to-end/build.ts';
import { openHarness } from '../end-to-end/harness.ts';
import { casesOfRun, skipUnlessLong } from '../runner/cases.ts';
import { hermesPlatform, inNativeFolder, type PhoneEngine, SimulatedPhone } from './phone.ts';

interface Build {
  readonly framework: 'expo' | 'react-native';
  readonly platform: 'android' | 'ios';
  /** Phones get `hermes-stable`. The Hermes that runs here is older, and needs `default`. */
  readonly profile: 'default' | 'hermes-stable';
  readonly isWhole?: boolean;
}

const execute = promisify(execFile);
const node = (...argv: string[]) =>
  execute(process.execPath, argv, { env: { ...process.env, NODE_ENV: 'production' } });
const patience = { timeout: 60_000 };
const buildMs = 300_000;
const password = 'pässword';
const bytes = randomBytes(60_000).toString('base64');
/** Metro's cache knows a file by its path, so a second run is much quicker. */
const app = inNativeFolder('dist/app');

beforeAll(async () => {
  await execute(process.execPath, [join(root, 'scripts', 'install.mjs'), 'test/native']);
  // The app has neither yjs nor lib0, so the build must bring all that it needs.
  const tercet = join(app, 'node_modules', 'tercet');
  await cp(join(root, 'package.json'), join(tercet, 'package.json'));
  await node(join(root, 'scripts', 'make-native.mjs'), join(tercet, 'dist', 'native'));
  await cp(inNativeFolder('app.js'), join(app, 'app.js'));
}, buildMs);

/** Gives the bundle, once the compiler of React Native has taken it. */
async function bundleAndCompile(build: Build): Promise<string> {
  const out = join(app, `${Object.values(build).join('-')}.js`);
  await node(inNativeFolder('bundle.cjs'), JSON.stringify({ ...build, entry: join(app, 'app.js'), out }));
  const compiler = inNativeFolder(`node_modules/hermes-compiler/hermesc/${hermesPlatform}/hermesc`);
  await execute(compiler, ['-w', build.isWhole ? '-O' : '-O0', '-emit-binary', '-out', `${out}.hbc`, out]);
  return readFile(out, 'utf8');
}

for (const framework of ['react-native', 'expo'] as const)
  test(`${framework} builds the app for iOS with all of React Native`, { timeout: buildMs }, async (context) => {
    skipUnlessLong(context);
    const bundle = await bundleAndCompile({ framework, platform: 'ios', profile: 'hermes-stable', isWhole: true });
    expect(bundle).toContain('sqliteStorage');
  });

test("expo builds the manual's device for the web without SQLite", { timeout: buildMs }, async () => {
  const manual = await readFile(join(root, 'docs/apps/phones.md'), 'utf8');
  // The project's compiler would check files that end in .ts.
  for (const [, code, file] of manual.matchAll(/^```ts\n(\/\/ (\S+)\.ts\n.*?)^```/gms))
    await writeFile(join(app, `${file}.js`), code!);
  const [entry, out] = [join(app, 'page.js'), join(app, 'web.js')];
  await writeFile(entry, "import './tercet';");
  // This stands in for the package's entry for pages, whose bundling would take most of the time.
  const forPages = join(app, 'node_modules/tercet/dist/src/sdk/device/device.js');
  await mkdir(dirname(forPages), { recursive: true });
  await writeFile(forPages, 'export const openDevice = (...given) => console.log(JSON.stringify(given));');
  await node(inNativeFolder('bundle.cjs'), JSON.stringify({ framework: 'expo', platform: 'web', entry, out }));
  expect((await node(out)).stdout).toBe('["https://db.example",{"strictJson":true}]\n');
});

const runs = casesOfRun<Omit<Build, 'platform'> & { readonly engine: PhoneEngine }>(
  [
    { framework: 'react-native', profile: 'default', engine: 'hermes' },
    { framework: 'expo', profile: 'hermes-stable', engine: 'v8' },
  ],
  [{ framework: 'react-native', profile: 'hermes-stable', engine: 'v8' }],
);

// Each test goes on from the one before it.
describe.each(runs)('an app that $framework has built, in $engine', { timeout: 120_000 }, ({ engine, ...build }) => {
  const harness = openHarness();
  let scripts: string[];
  let url: string;
  let phone: SimulatedPhone;
  let ben: TercetClient;
  let notes: Database<Record<string, unknown>>;

  const eventually = (name: string, ...values: unknown[]) => expect.poll(() => phone.run(name, ...values), patience);
  const atNode = (id: string) => expect.poll(() => notes.get(id), patience);

  /** Ends the app as a system does, without a word, and starts it on what SQLite has written. Gives the user. */
  async function restart({ isOnline }: { isOnline: boolean }): Promise<unknown> {
    const file = await phone.run('file');
    await phone.kill();
    expect(phone.faults).toEqual([]);
    phone = new SimulatedPhone(engine, scripts);
    phone.isOnline = isOnline;
    return phone.run('open', url, file);
  }

  async function startNode(): Promise<void> {
    ({ url } = await harness.startNode({
      environment: { TERCET_ADMIN: 'admin:secret' },
      flags: ['--sign-up', 'on'],
    }));
    const admin = connect(url, { credentials: { name: 'admin', password: 'secret' } });
    for (const name of ['anna', 'ben']) await admin.signUp(name, password);
    const headers = { authorization: `Basic ${btoa('admin:secret')}`, 'content-type': 'application/json' };
    const members = { members: { names: ['anna', 'ben'] } };
    for (const [path, body] of Object.entries({
      'notes?strategy=multi-leader&resolver=text': undefined,
      'notes/_security': members,
      shop: undefined,
      'shop/_security': members,
      _templates: undefined,
      '_templates/_design/list': { replication: { strategy: 'multi-leader' } },
    })) {
      const response = await fetch(`${url}/${path}`, {
        method: 'PUT',
        headers,
        body: body ? JSON.stringify(body) : null,
      });
      expect(await response.json(), path).toMatchObject({ ok: true });
    }
    ben = connect(url, { credentials: { name: 'ben', password } });
    notes = ben.database('notes');
  }

  beforeAll(async () => {
    // The engines cannot call out and wait, so SQLite runs inside them, compiled to JavaScript.
    const sqlite = await readFile(inNativeFolder('node_modules/sql.js/dist/sql-asm-memory-growth.js'), 'utf8');
    const [bundle] = await Promise.all([bundleAndCompile({ ...build, platform: 'android' }), startNode()]);
    const uuids = JSON.stringify(Array.from({ length: 5_000 }, () => crypto.randomUUID()));
    const expo = `{ const uuids = ${uuids}; globalThis.expo = { uuidv4: () => uuids.splice(Math.random() * uuids.length, 1)[0] }; }`;
    // SQLite asks for random numbers, and the app must not see their source.
    const withCrypto = `initSqlJs = (function (crypto) { ${sqlite}\n return initSqlJs; })({ getRandomValues: (bytes) => bytes.fill(Math.random() * 256) });`;
    scripts = [withCrypto, ...(build.framework === 'expo' ? [expo] : []), bundle];
    phone = new SimulatedPhone(engine, scripts);
    await phone.run('open', url);
  }, buildMs);

  afterEach(() => expect(phone.faults).toEqual([]));
  afterAll(() => Promise.all([phone?.kill(), harness.close()]));

  test('signs in without a cookie store, and syncs both ways into live queries', async () => {
    await expect(phone.run('device', 'signIn', 'anna', 'wrong')).rejects.toThrow('Name or password is incorrect');
    await phone.run('device', 'signIn', 'anna', password);
    expect(await phone.run('session')).toBe('anna');
    await phone.run('follow');
    await phone.run('notes', 'put', { _id: 'tea', kind: 'task', title: '녹차 🍵' });
    await atNode('tea').toMatchObject({ title: '녹차 🍵' });
    await notes.put({ _id: 'bread', kind: 'task', title: 'Brötchen 🥐' });
    const titles = ['Brötchen 🥐', '녹차 🍵'];
    await eventually('shown').toEqual({ device: titles, client: titles });
  });

  test('moves attachments both ways, as bytes and as blobs of React Native', async () => {
    expect(await phone.run('attach', bytes)).toEqual([0, 60_000]);
    await atNode('photo').toHaveProperty('_attachments.blob');
    for (const id of ['photo', 'scan']) {
      expect(Buffer.from(await (await notes.attachment(id, 'bytes'))!.arrayBuffer()).toString('base64')).toBe(bytes);
      expect(await (await notes.attachment(id, 'blob'))!.text()).toBe('Grüße');
    }
    const content = randomBytes(100_000);
    await notes.attach(await notes.put({ _id: 'map' }), 'a/_news', content, { type: 'image/png' });
    await eventually('notes', 'get', 'map').toHaveProperty('_attachments');
    for (const step of ['deviceAttachment', 'clientAttachment'])
      expect(await phone.run(step, 'map', 'a/_news')).toEqual({
        type: 'image/png',
        data: content.toString('base64'),
      });
  });

  test('runs a transaction, reads changes, and ends a call with the reason of its signal', async () => {
    expect(await phone.run('transact')).toEqual({ changes: [1, 'lamp'], isConflict: true });
    await expect(phone.run('abort')).rejects.toThrow('the screen has closed');
  });

  test('shares a database, and makes an invitation only from a secure source', async () => {
    const hers = await phone.run<string>('share');
    const inviting = phone.run<{ code: string }>('invite', hers);
    if (build.framework === 'expo') expect(await ben.join((await inviting).code)).toBe(hers);
    else await expect(inviting).rejects.toThrow('An invitation needs crypto.getRandomValues');
    const his = await ben.newDatabase('list');
    expect(await phone.run('device', 'join', (await ben.database(his).invite({})).code)).toBe(his);
  });

  test("merges a shared text, whose Yjs is also the app's", async () => {
    await notes.put({ _id: 'memo', text: 'two\n' });
    await eventually('notes', 'get', 'memo').toBeDefined();
    phone.goOffline();
    expect(await phone.run('type', 'memo', 'één\n')).toBe(true);
    await notes.update('memo', (memo) => ({ ...memo, text: 'two\nthree\n' }));
    phone.isOnline = true;
    await eventually('text').toBe('één\ntwo\nthree\n');
    await atNode('memo').toMatchObject({ text: 'één\ntwo\nthree\n' });
  });

  test('syncs when the app returns, without waiting for its next attempt', async () => {
    phone.setAppState('background');
    phone.goOffline();
    await phone.run('notes', 'put', { _id: 'from-the-tunnel' });
    await notes.put({ _id: 'meanwhile' });
    await eventually('sync').toMatchObject({ state: 'offline' });
    await phone.holdTimers(async () => {
      // An attempt that is under way sets one more timer.
      for (let count = -1; count < phone.urls.length; await phone.run('sync')) count = phone.urls.length;
    });
    phone.isOnline = true;
    phone.setAppState('active');
    await atNode('from-the-tunnel').toBeDefined();
    await eventually('notes', 'get', 'meanwhile').toBeDefined();
    phone.releaseTimers();
  });

  test('keeps a draft when the app leaves, and starts again offline with its user, files and session', async () => {
    phone.goOffline();
    await phone.holdTimers(() => phone.run('beginDraft', 'letter', 'Dear Ben'));
    expect(await phone.run('isDraftSaved')).toBe(false);
    phone.setAppState('background');
    expect(await restart({ isOnline: false })).toBe('anna');
    await eventually('notes', 'get', 'letter').toMatchObject({ title: 'Dear Ben' });
    expect(await phone.run('deviceAttachment', 'photo', 'bytes')).toEqual({ type: 'image/png', data: bytes });
    phone.isOnline = true;
    await atNode('letter').toMatchObject({ title: 'Dear Ben' });
  });

  test('forgets the session at a sign-out', async () => {
    await phone.run('device', 'signOut');
    expect(await phone.run('session')).toBeNull();
    expect(Buffer.from(await phone.run<string>('file'), 'base64').includes('AuthSession')).toBe(false);
  });

  test("leaves the app's globals alone, and names what a device lacks", async () => {
    expect(await phone.run('surroundings')).toEqual({ hasItsGlobals: true, hooks: ['function', 'function'] });
    await expect(phone.run('withoutStorage', url)).rejects.toThrow('sqliteStorage');
    await expect(phone.run('withOwnFetch', url)).rejects.toThrow('The option `fetch` must stream its answers');
  });
});
