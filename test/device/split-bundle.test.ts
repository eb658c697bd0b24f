/** A page has loaded the first files of a split bundle, and cannot fetch any further chunk. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { yjsDocOfDocumentBody, yjsDocToBodyFields } from '../../src/core/document/text/shared-text.ts';
import { portableDigest128 } from '../../src/sdk/client/ids/sha256.ts';
import type * as DeviceEntry from '../../src/sdk/device/device.ts';
import { loadTextMergeRule } from '../../src/sdk/device/storage/device-replica.ts';
import { pageChunks } from '../client/page-bundle.ts';
import { collect } from '../client/scene.ts';
import { idsIn, LoneNode } from './lone-node.ts';
import { relayNews } from './news-relay.ts';

interface Memo {
  text: string;
}

let bundled: typeof DeviceEntry;
let site: string;

beforeAll(() => {
  site = mkdtempSync(join(tmpdir(), 'tercet-split-'));
  bundled = loadBundle(site);
  return () => rmSync(site, { recursive: true });
});

function loadBundle(folder: string, change = (code: string) => code): typeof DeviceEntry {
  writeFileSync(join(folder, 'package.json'), '{"type":"module"}');
  const { firstFiles } = pageChunks("export * from './src/sdk/device/device.ts'", {});
  for (const [name, code] of firstFiles) writeFileSync(join(folder, name), change(code));
  // Vitest would take over an `import`, and the imports inside the bundle with it.
  return createRequire(import.meta.url)(join(folder, 'page.js'));
}

/** The device reaches `line.world`, and is offline without it. */
function openPage(world?: LoneNode) {
  const line = { world };
  const reach = () => line.world ?? Promise.reject(new TypeError('no network'));
  const failedImports: unknown[] = [];
  const device = bundled.openDevice('http://localhost', {
    storage: bundled.memoryStorage(),
    fetch: async (url, init) => relayNews(url, await (await reach()).fetch(url, init), reach),
    onFault: (error) => (error as NodeJS.ErrnoException).code === 'ERR_MODULE_NOT_FOUND' && failedImports.push(error),
  });
  onTestFinished(() => device.close());
  return { device, failedImports, line, notes: device.database<Memo>('notes') };
}

async function firstOf<Item>(items: AsyncIterable<Item>): Promise<Item | undefined> {
  for await (const item of items) return item;
  return undefined;
}

/** Each appends the letters to the text of `a`, with one save for each. */
const typists: Record<string, (notes: DeviceEntry.DeviceDatabase<Memo>, letters: string) => Promise<void>> = {
  async 'a draft'(notes, letters) {
    const draft = notes.draft('a');
    await draft.ready;
    for (const letter of letters) {
      draft.change({ text: draft.value!.text + letter });
      await draft.flush();
    }
    await draft.close();
  },
  async 'a dialog that keeps its first document'(notes, letters) {
    const seen = (await notes.get('a'))!;
    for (let typed = 1; typed <= letters.length; typed++)
      await notes.save(seen, { text: seen.text + letters.slice(0, typed) });
  },
};

describe.each(Object.entries(typists))('%s saves each letter offline', (_, type) => {
  async function typeOffline(resolver: 'merge' | 'text' | undefined) {
    const world = await LoneNode.withNotes({ strategy: 'multi-leader', ...(resolver && { resolver }) });
    await world.client.database('notes').put({ _id: 'a', text: 'tea\nrice\n' });
    const page = openPage(world);
    await page.notes.synced();
    page.line.world = undefined;
    await type(page.notes, 'milk');
    return { ...page, world };
  }

  it.each([undefined, 'merge', 'text'] as const)('and leaves no conflict with the resolver %s', async (resolver) => {
    const { failedImports, line, notes, world } = await typeOffline(resolver);
    expect(await collect(notes.conflicts())).toEqual([]);
    expect(await notes.get('a')).toMatchObject({ text: 'tea\nrice\nmilk' });
    line.world = world;
    await notes.sent();
    expect(await world.sidesOf('a')).toMatchObject([{ text: 'tea\nrice\nmilk' }]);
    expect(failedImports.length > 0).toBe(resolver === 'text');
  });

  it("without Yjs, and the node merges the text with another person's", async () => {
    const { line, notes, world } = await typeOffline('text');
    await world.client.database<Memo>('notes').update('a', (memo) => ({ ...memo, text: `green ${memo!.text}` }));
    line.world = world;
    await notes.sent();
    const merged = { text: 'green tea\nrice\nmilk' };
    expect(await world.sidesOf('a')).toMatchObject([merged]);
    await expect.poll(() => notes.get('a')).toMatchObject(merged);
    expect(await collect(notes.conflicts())).toEqual([]);
  });
});

it.each([
  ['another field', { title: 'Food' }, 0],
  ['the text', { text: 'green tea\nrice\n' }, 1],
])('without Yjs, each letter counts once after %s has changed behind a dialog', async (_, arrived, conflicts) => {
  const world = await LoneNode.withNotes({ strategy: 'multi-leader', resolver: 'text' });
  const remote = world.client.database<Memo>('notes');
  await remote.put({ _id: 'a', text: 'tea\nrice\n' });
  const { line, notes } = openPage(world);
  await notes.synced();
  const seen = (await notes.get('a'))!;
  const theirs = (await remote.update('a', (memo) => ({ ...memo!, ...arrived })))!;
  await expect.poll(() => notes.get('a')).toMatchObject(arrived);
  line.world = undefined;
  for (const typed of ['m', 'mi', 'mil', 'milk']) {
    const text = seen.text + typed;
    expect(await notes.save(seen, { text })).toMatchObject({ text });
  }
  expect(await collect(notes.conflicts())).toHaveLength(conflicts);
  line.world = world;
  await notes.sent();
  expect(await world.sidesOf('a')).toMatchObject([{ ...arrived, text: `${theirs.text}milk` }]);
  await expect.poll(() => collect(notes.conflicts())).toEqual([]);
});

describe('a device that has never reached a node', () => {
  it('writes, queries and follows documents', async () => {
    const { failedImports, notes } = openPage();
    await notes.bulk([
      { _id: 'a', text: 'tea' },
      { _id: 'b', text: 'rice' },
    ]);
    await notes.remove(await notes.add({ text: 'milk' }));
    await notes.update('b', () => ({ text: 'toast' }));
    await notes.attach((await notes.get('a'))!, 'photo', new Blob(['leaves']));
    await notes.createIndex(['text']);
    const query = { selector: { text: { $regex: '^to' } } };
    expect(await idsIn(notes)).toEqual(['a', 'b']);
    expect(await collect(notes.find(query))).toMatchObject([{ _id: 'b' }]);
    expect(await firstOf(notes.live(query))).toMatchObject([{ _id: 'b' }]);
    expect(await collect(notes.changes(query))).toMatchObject([{ id: 'b' }]);
    expect(await (await notes.attachment('a', 'photo'))!.text()).toBe('leaves');
    expect(await notes.mayWrite({ text: '' })).toEqual({ allowed: true });
    await notes.discard('b');
    expect(await notes.unsentEdits()).not.toContainEqual(expect.objectContaining({ _id: 'b' }));
    await notes.forget();
    expect(failedImports).toEqual([]);
  });

  it('adopts a revision behind an earlier write, and resolves their conflict', async () => {
    const { notes } = openPage();
    const foreign = { _id: 'a', _rev: '1-b', text: 'rice' };
    await Promise.all([notes.put({ _id: 'a', text: 'tea' }), notes.adopt([foreign])]);
    const [conflict] = (await firstOf(notes.liveConflicts()))!;
    await notes.settle(conflict!, { keep: '1-b' });
    expect(await notes.get('a', { conflicts: true })).toEqual({ ...foreign, _rev: expect.stringMatching(/^2-/) });
  });

  it('makes a shared database, keeps the last of its titles, and deletes it', async () => {
    const { device, failedImports } = openPage();
    const board = device.database(device.newDatabase('board'));
    await Promise.all([...'abcde'].map((title) => board.setTitle(title)));
    expect(await firstOf(device.shared())).toMatchObject([{ title: 'e' }]);
    await device.deleteDatabase(board.name);
    expect(await firstOf(device.shared())).toEqual([]);
    expect(failedImports).toEqual([]);
  });

  it('rejects the calls that need a node or a person for that reason', async () => {
    const { device, notes } = openPage();
    for (const call of [
      () => device.signUp('anna', 'secret'),
      () => device.signIn('anna', 'secret'),
      () => device.changePassword('anna', 'secret', 'other'),
      () => device.deleteAccount('anna', 'secret'),
      () => device.request('/'),
      () => notes.move('a', device.database<Memo>('other'), { deadlineMs: 1 }),
    ])
      await expect(call()).rejects.toBeInstanceOf(bundled.NoAnswerError);
    for (const call of [
      () => device.join('code'),
      () => notes.invite(),
      () => notes.withdraw('code'),
      () => notes.people(),
      () => notes.setRight('ben', 'read'),
      () => notes.leave(),
    ])
      await expect(call()).rejects.toMatchObject({ status: 401 });
  });
});

it('retries and dismisses refused edits offline', async () => {
  const world = await LoneNode.withNotes({});
  await world.post('/notes', {
    _id: '_design/rules',
    validate_doc_update: "function () { throw { forbidden: 'no' }; }",
  });
  const { failedImports, line, notes } = openPage(world);
  for (const _id of 'ab') await notes.put({ _id, text: 'tea' });
  await notes.synced();
  line.world = undefined;
  const [retried, dismissed] = notes.sync.refused;
  await Promise.all([notes.retry(retried!), notes.dismiss(dismissed!)]);
  expect([await idsIn(notes), notes.sync.refused, failedImports]).toEqual([[retried!.id], [], []]);
});

it('downloads Yjs for the first edit of a shared text, and not for other documents', async () => {
  const download = vi.fn(loadTextMergeRule);
  vi.stubGlobal('download', download);
  const page = loadBundle(mkdtempSync(join(site, 'counted-')), (code) =>
    code.replaceAll(' import(', ' globalThis.download('),
  );
  const world = await LoneNode.withNotes({});
  const remote = world.client.database<Memo>('notes');
  const shared = yjsDocToBodyFields(yjsDocOfDocumentBody({ text: 'tea\nrice\n' }, portableDigest128));
  await remote.put({ _id: 'a', ...shared });
  const device = page.openDevice('http://localhost', { storage: page.memoryStorage(), fetch: world.fetch });
  onTestFinished(() => device.close());
  const notes = device.database<Memo>('notes');
  await notes.put({ _id: 'b', text: '3 apples' });
  await notes.synced();
  const seen = (await notes.get('a'))!;
  await remote.put({ ...seen, text: 'green tea\nrice\n' });
  await expect.poll(() => notes.get('a')).toMatchObject({ text: 'green tea\nrice\n' });
  expect(download).not.toHaveBeenCalled();
  await notes.save(seen, { text: 'tea\nrice\nmilk' });
  expect(download).toHaveBeenCalledOnce();
  await notes.sent();
  expect(await world.sidesOf('a')).toMatchObject([{ text: 'green tea\nrice\nmilk' }]);
});

it('asks for Yjs before the first write, and stores edits although that download never ends', async () => {
  const download = vi.fn(() => new Promise(() => {}));
  vi.stubGlobal('download', download);
  const stalled = loadBundle(mkdtempSync(join(site, 'stalled-')), (code) =>
    code.replaceAll(' import(', ' globalThis.download('),
  );
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const fetch = () => Promise.reject(new TypeError('no network'));
  const device = stalled.openDevice('http://localhost', { storage: stalled.memoryStorage(), fetch, onFault() {} });
  const notes = device.database<Memo>('notes', { resolver: 'text' });
  await notes.get('a');
  expect(download).toHaveBeenCalledOnce();
  await Promise.all([notes.put({ _id: 'a', text: 'tea' }), vi.advanceTimersByTimeAsync(5_000)]);
  await notes.put({ _id: 'b', text: 'rice' });
  expect(await idsIn(notes)).toEqual(['a', 'b']);
  await device.close();
});
