/** Readers of any speed see one snapshot, and each entry once. Slow readers hold no iterator. */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { type LevelDbStore, openLevelDbStore } from './leveldb-store.ts';
import type { StoreScanOptions } from './store.ts';

const range = { from: Buffer.from('k'), to: Buffer.from('l') };
const keys = Array.from({ length: 12 }, (_, n) => `k${String.fromCharCode(97 + n)}`);
let directory: string;
let store: LevelDbStore;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'tercet-scans-'));
  store = await openLevelDbStore(directory, { createdBy: '0.0.0' });
});

afterEach(async () => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  await store.close();
  await rm(directory, { recursive: true });
});

async function fill(bytes: number): Promise<void> {
  for (const key of ['j', ...keys, 'm'])
    await store.commit([{ kind: 'put', key: Buffer.from(key), value: Buffer.alloc(bytes, key) }]);
}

async function replaceAllKeys(): Promise<void> {
  await store.commit(keys.map((key) => ({ kind: 'delete', key: Buffer.from(key) })));
  await store.commit([{ kind: 'put', key: Buffer.from('kzz'), value: Buffer.from('new') }]);
}

async function keysOf(options: StoreScanOptions, betweenChunks: () => Promise<void>): Promise<string[]> {
  const seen: string[] = [];
  for await (const entries of store.scan(range, { chunkBytes: 1, ...options })) {
    for (const { key, value } of entries) {
      seen.push(Buffer.from(key).toString());
      expect(Buffer.from(value).equals(Buffer.alloc(value.length, seen.at(-1)))).toBe(true);
    }
    await betweenChunks();
  }
  return seen;
}

test.each([
  ['forwards', {}, keys],
  ['backwards', { reverse: true }, keys.toReversed()],
  ['up to a limit', { limit: 5 }, keys.slice(0, 5)],
  ['backwards up to a limit', { reverse: true, limit: 5 }, keys.toReversed().slice(0, 5)],
])('large values are read %s, each with an iterator of its own', async (_how, options, expected) => {
  await fill(300_000);
  const iterators = vi.spyOn(ClassicLevel.prototype, 'iterator');
  expect(await keysOf(options, async () => {})).toEqual(expected);
  expect(iterators.mock.calls.length).toBeGreaterThanOrEqual(expected.length);
  expect(await keysOf(options, replaceAllKeys)).toEqual(expected);
});

test.each([{}, { reverse: true }, { keysOnly: true }])(
  'a reader that lets its scan wait goes on where it was (%o)',
  async (options) => {
    await fill(20_000);
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'performance'] });
    const closed = vi.spyOn(ClassicLevel.prototype, 'detachResource');
    const isLetGo = () => vi.waitFor(() => expect(closed).toHaveBeenCalled(), 20_000);
    const wait = async () => {
      closed.mockClear();
      vi.advanceTimersByTime(1_000);
      await isLetGo();
    };
    const iterators = vi.spyOn(ClassicLevel.prototype, 'iterator');
    const expected = 'reverse' in options ? keys.toReversed() : keys;
    expect(await keysOf(options, wait)).toEqual(expected);
    expect(iterators.mock.calls.length).toBeGreaterThanOrEqual(expected.length);
  },
);

test('a reader that comes back at once keeps its iterator while nobody writes', async () => {
  await fill(1_000);
  const iterators = vi.spyOn(ClassicLevel.prototype, 'iterator');
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'performance'] });
  expect(await keysOf({}, async () => {})).toEqual(keys);
  expect(iterators).toHaveBeenCalledTimes(1);
});
