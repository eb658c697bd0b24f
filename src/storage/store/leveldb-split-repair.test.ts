/** A start repairs the keys that an earlier release has let LevelDB split. Plain LevelDB plays that release here. */

import { randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { encodeStoredValue } from './checksum-backfill.ts';
import { levelDbTuning, openLevelDb } from './leveldb-open.ts';
import { openLevelDbStore } from './leveldb-store.ts';

const bytes = (text: string) => Buffer.from(text);
const [a, b, k, z] = [bytes('a'), bytes('b'), bytes('k'), bytes('z')];
/** LevelDB ends a table behind this value. */
const tableFiller = randomBytes(levelDbTuning.tableBytesMax);
const textOf = (value: Uint8Array | undefined) => value && Buffer.from(value.subarray(0, 3)).toString();

async function open(directory: string) {
  const reports: string[] = [];
  const store = await openLevelDbStore(directory, { createdBy: 'test', report: (what) => reports.push(what) });
  onTestFinished(() => store.close());
  return Object.assign(store, { reports });
}

async function openAsEarlierRelease() {
  const directory = mkdtempSync(join(tmpdir(), 'tercet-split-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const store = await open(directory);
  await store.commit([]);
  await store.close();
  const level = await openLevelDb(join(directory, 'level'), {});
  await level.compactRange(bytes(''), bytes('~'));
  const write = (key: Uint8Array, value: Uint8Array | undefined) =>
    value === undefined ? level.del(key) : level.put(key, encodeStoredValue(key, value, undefined));
  return { directory, level, write, flush: () => level.compactRange(bytes('~'), bytes('~')) };
}

it.each([undefined, 'new'])('gives a key the value %s whose versions lie in two tables of one level', async (last) => {
  const { directory, flush, level, write } = await openAsEarlierRelease();
  for (const key of [a, k, z]) await write(key, bytes('old'));
  await flush();
  const snapshot = level.snapshot();
  await write(k, tableFiller);
  await write(k, last === undefined ? undefined : bytes(last));
  await level.compactRange(a, z);
  await snapshot.close();
  await level.close();

  const store = await open(directory);
  // This compacts the table `[a … k]` without the table `[k … z]`.
  await store.commit([{ kind: 'put', key: a, value: bytes('new') }]);
  await store.reclaim({ from: a, to: b });
  expect([a, k, z].map((key) => textOf(store.get(key)))).toEqual(['new', last, 'old']);
});

it.each([undefined, 'new'])(
  'gives a key the value %s whose newer table has moved down, some openings ago',
  async (last) => {
    const { directory, flush, level, write } = await openAsEarlierRelease();
    // Level 2 gets the tables [a] and [z], so that the first table of level 1 moves down alone.
    for (const keys of [[a], [z], [a, k, z]]) {
      for (const key of keys) await write(key, bytes('old'));
      await flush();
    }
    const snapshot = level.snapshot();
    await write(a, a);
    await write(k, tableFiller);
    await write(k, last === undefined ? undefined : bytes(last));
    await level.compactRange(a, b);
    await snapshot.close();
    await level.close();
    await level.open();
    // When this fails, classic-level has a LevelDB without the fault, and leveldb-iterator-gate.ts can go.
    expect(textOf(level.getSync(k))).toBe('old');
    await level.close();
    expect(textOf((await open(directory)).get(k))).toBe(last);
  },
);

it('rewrites the store once, and again after a rollback', async () => {
  const { directory, level } = await openAsEarlierRelease();
  await level.close();
  const reportsOfStart = async () => {
    const store = await open(directory);
    await store.commit([{ kind: 'put', key: a, value: b }]);
    await store.close();
    return store.reports;
  };
  const repair = [expect.stringContaining('rewrites all of it once')];
  expect([await reportsOfStart(), await reportsOfStart()]).toEqual([repair, []]);
  await level.open();
  await level.close();
  expect([await reportsOfStart(), await reportsOfStart()]).toEqual([repair, []]);
  expect(readdirSync(join(directory, 'level')).filter((name) => name.startsWith('UNSPLIT'))).toHaveLength(1);
});
