/** A store of format 1 gets its checksums while it is read and written, even if the process is stopped at any time. */

import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { writeFormat1DataDirectory } from '../../../test/support/format-1-directories.ts';
import { openLevelDbStore } from './leveldb-store.ts';
import type { KeyValueStore, StoreEntry, StoreKeyRange } from './store.ts';

const options = { createdBy: '0.2.0' } as const;
const everything: StoreKeyRange = { from: Uint8Array.of(0), to: Uint8Array.of(0xff) };

let directory: string;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'tercet-upgrade-'));
});

afterEach(async () => {
  await rm(directory, { recursive: true });
});

const keyOf = (number: number) => Buffer.from(`key ${String(number).padStart(6, '0')}`);

function stored(count: number): StoreEntry[] {
  return Array.from({ length: count }, (_, number) => ({ key: keyOf(number), value: Buffer.from(`old ${number}`) }));
}

async function contents(store: KeyValueStore): Promise<Map<string, string>> {
  const found = new Map<string, string>();
  for await (const entries of store.scan(everything)) {
    for (const { key, value } of entries) found.set(Buffer.from(key).toString(), Buffer.from(value).toString());
  }
  return found;
}

function formatFile(): Promise<string> {
  return readFile(join(directory, 'FORMAT'), 'utf8');
}

async function upgraded(): Promise<void> {
  await expect.poll(formatFile).not.toContain('upgrading');
}

test('reads, scans and writes are right at every moment of the upgrade, and after it was stopped anywhere', async () => {
  const count = 9_000;
  await writeFormat1DataDirectory(directory, stored(count));
  const expected = new Map(stored(count).map(({ key, value }) => [key.toString(), Buffer.from(value).toString()]));
  let isDone = false;
  for (let round = 0; !isDone; round += 1) {
    const store = await openLevelDbStore(directory, options);
    expect(JSON.parse(await formatFile())).toMatchObject({ format: 2, identity: 'one' });
    // Few of these batches have room for a complete range, so some rounds end in the middle of one.
    for (let write = 0; write < 3; write += 1) {
      const number = (round * 7_919 + write * 3_001) % (count + 50);
      const key = keyOf(number);
      const value = `new ${round} ${write}`;
      const committed = store.commit([{ kind: 'put', key, value: Buffer.from(value) }]);
      const scan = contents(store);
      const before = new Map(expected);
      await committed;
      expected.set(key.toString(), value);
      expect(Buffer.from(store.get(key)!).toString()).toBe(value);
      const probe = keyOf((number * 31) % count);
      expect(Buffer.from(store.get(probe)!).toString()).toBe(expected.get(probe.toString()));
      expect(await scan).toEqual(before);
    }
    isDone = !(await formatFile()).includes('upgrading');
    await store.close();
  }
  const store = await openLevelDbStore(directory, options);
  expect(await contents(store)).toEqual(new Map([...expected].sort()));
  await store.close();
});

test('keys and values of any bytes come through', async () => {
  const bytes = fc.uint8Array({ minLength: 1, maxLength: 40 });
  const entries = fc.uniqueArray(fc.record({ key: bytes, value: fc.uint8Array({ maxLength: 40 }) }), {
    minLength: 1,
    maxLength: 20,
    selector: ({ key }) => Buffer.from(key).toString('hex'),
  });
  let run = 0;
  const parent = directory;
  await fc.assert(
    fc.property(entries, async (pairs) => {
      run += 1;
      directory = join(parent, String(run));
      await writeFormat1DataDirectory(directory, pairs);
      const store = await openLevelDbStore(directory, options);
      for (const { key, value } of pairs) expect([...store.get(key)!]).toEqual([...value]);
      await upgraded();
      for (const { key, value } of pairs) expect([...store.get(key)!]).toEqual([...value]);
      await store.close();
    }),
    { numRuns: 10 },
  );
  directory = parent;
});
