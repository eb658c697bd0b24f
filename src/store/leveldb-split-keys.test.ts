import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { encodeStoredValue } from './checksum-backfill.ts';
import { levelDbTuning, openLevelDb } from './leveldb-open.ts';
import { SplitKeyRenewer } from './leveldb-split-keys.ts';
import { openLevelDbStore } from './leveldb-store.ts';
import type { KeyValueStore } from './store.ts';

const bytes = (text: string) => Buffer.from(text);
const [a, b, k, z] = [bytes('a'), bytes('b'), bytes('k'), bytes('z')];
/** LevelDB ends a table behind this value. */
const tableFiller = randomBytes(levelDbTuning.tableBytesMax);
const put = (key: Uint8Array, value: Uint8Array) => ({ kind: 'put', key, value }) as const;
const textOf = (value: Uint8Array | undefined) => value && Buffer.from(value.subarray(0, 3)).toString();

function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'tercet-split-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}

async function open(directory: string) {
  const store = await openLevelDbStore(directory, { createdBy: 'test' });
  onTestFinished(() => store.close());
  return store;
}

/** Leaves the tables `[a … k] [k … z]` in the lowest level, with the old value in the second. */
async function splitKey(store: KeyValueStore, last: 'deleted' | 'large') {
  await store.commit([a, k, z].map((key) => put(key, bytes('old'))));
  await store.reclaim({ from: a, to: z });
  const snapshot = store.snapshot();
  await store.commit([put(k, tableFiller)]);
  if (last === 'deleted') await store.commit([{ kind: 'delete', key: k }]);
  await store.reclaim({ from: a, to: z });
  return snapshot;
}

async function compactFirstTable(store: KeyValueStore): Promise<void> {
  await store.commit([put(a, bytes('new'))]);
  await store.reclaim({ from: a, to: b });
}

/** LevelDB without the store, with the tables of {@link splitKey}. */
async function openSplitLevelDb(path: string, newest: Uint8Array | undefined) {
  const level = await openLevelDb(path, levelDbTuning);
  const write = (key: Uint8Array, value: Uint8Array) => level.put(key, encodeStoredValue(key, value, undefined));
  for (const key of [a, k, z]) await write(key, bytes('old'));
  await level.compactRange(a, z);
  const snapshot = level.snapshot();
  await write(k, tableFiller);
  await (newest === undefined ? level.del(k) : write(k, newest));
  await level.compactRange(a, z);
  await snapshot.close();
  return level;
}

it('keeps a key deleted whose versions a snapshot has spread over two tables', async () => {
  const store = await open(newDirectory());
  const snapshot = await splitKey(store, 'deleted');
  expect(textOf(snapshot.get(k))).toBe('old');
  await snapshot.close();
  await compactFirstTable(store);
  expect(textOf(store.get(k))).toBeUndefined();
});

it('renews a split key while the snapshot is open, without a call', async () => {
  const store = await open(newDirectory());
  await splitKey(store, 'deleted');
  await vi.waitFor(() => expect(store.syncCount()).toBe(4), { timeout: 4_000 });
});

it('renews a large value once, after the snapshot', async () => {
  const store = await open(newDirectory());
  const snapshot = await splitKey(store, 'large');
  await store.snapshot().close();
  expect(store.syncCount()).toBe(2);
  await snapshot.close();
  expect(store.syncCount()).toBe(3);
  expect(tableFiller.equals(store.get(k)!)).toBe(true);
});

it('renews a key that was split before the start', async () => {
  const directory = newDirectory();
  await (await open(directory)).close();
  await (await openSplitLevelDb(join(directory, 'level'), undefined)).close();
  const store = await open(directory);
  await compactFirstTable(store);
  expect(textOf(store.get(k))).toBeUndefined();
});

it('corrects a key whose newer table has moved down before the start', async () => {
  const directory = newDirectory();
  await (await open(directory)).close();
  const level = await openLevelDb(join(directory, 'level'), levelDbTuning);
  const write = (key: Uint8Array, value: Uint8Array) => level.put(key, encodeStoredValue(key, value, undefined));
  const flush = () => level.compactRange(bytes('~'), bytes('~'));
  // Level 2 gets the tables [a] and [z], so that the first table of level 1 moves down alone.
  for (const keys of [[a], [z], [a, k, z]]) {
    for (const key of keys) await write(key, bytes('old'));
    await flush();
  }
  const snapshot = level.snapshot();
  for (const [key, value] of [
    [a, a],
    [k, tableFiller],
    [k, bytes('new')],
  ] as const)
    await write(key, value);
  await level.compactRange(a, b);
  await snapshot.close();
  // When this fails, classic-level has a LevelDB without the fault, and leveldb-split-keys.ts can go.
  expect(Buffer.from(level.getSync(k)!).includes('old')).toBe(true);
  await level.close();
  expect(textOf((await open(directory)).get(k))).toBe('new');
});

it('does not undo a write that ends between the read of a key and its renewal', async () => {
  const level = await openSplitLevelDb(newDirectory(), bytes('new'));
  const commit = async () => {
    await level.put(k, bytes('end'));
    renewer.afterWrite([{ key: k }]);
    const batch = level.batch();
    renewer.addRenewalTo(batch);
    await batch.write();
  };
  const renewer: SplitKeyRenewer = new SplitKeyRenewer({ level, openViews: new Set(), commit, onFailure: vi.fn() });
  await renewer.start([]);
  await renewer.close();
  expect(textOf(level.getSync(k))).toBe('end');
  await level.close();
});
