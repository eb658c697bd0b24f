import { randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import { expect, it, onTestFinished } from 'vitest';
import { filesHaving, incompressibleText } from '../../../test/support/file-search.ts';
import { IndexLevelDb } from './index-leveldb.ts';
import { openLevelDbStore } from './leveldb-store.ts';

function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'tercet-rewrite-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}

it('removes values that a snapshot has kept in the lowest level, and leaves distant tables and live values alone', async () => {
  const directory = newDirectory();
  const level = new ClassicLevel<Uint8Array, Uint8Array>(directory, { keyEncoding: 'buffer', valueEncoding: 'buffer' });
  await level.open({ maxFileSize: 1_048_576 });
  onTestFinished(() => level.close());
  const keyOf = (number: number) => Buffer.from(`key ${String(number).padStart(3, '0')}`);
  const [secret, filler] = [incompressibleText('secret'), randomBytes(100_000)];
  const isErased = (number: number) => number >= 30 && number < 230 && number % 3 === 0;
  const numbers = Array.from({ length: 300 }, (_, number) => number);
  for (const number of numbers)
    await level.put(keyOf(number), isErased(number) ? Buffer.concat([Buffer.from(secret), filler]) : filler);
  const snapshot = level.snapshot();
  await level.batch(numbers.filter(isErased).map((number) => ({ type: 'del', key: keyOf(number) })));
  await level.compactRange(keyOf(0), keyOf(300));
  await snapshot.close();
  await level.compactRange(keyOf(0), keyOf(300));
  expect(filesHaving(directory, secret).length).toBeGreaterThan(16);
  const before = readdirSync(directory).filter((name) => name.endsWith('.ldb'));

  const ranges = [100, 30].map((from) => ({ from: keyOf(from - 1), to: keyOf(from === 30 ? 99 : 230) }));
  let parts = 0;
  for await (const _ of new IndexLevelDb(level, directory).rewrite(ranges)) parts += 1;

  expect(filesHaving(directory, secret)).toEqual([]);
  expect(parts).toBe(2);
  expect(readdirSync(directory).filter((name) => before.includes(name)).length).toBeGreaterThan(4);
  expect(await level.keys().all()).toEqual(numbers.filter((number) => !isErased(number)).map(keyOf));
});

it('waits for a reader that still sees the deleted value', async () => {
  const directory = newDirectory();
  const store = await openLevelDbStore(directory, { createdBy: 'test' });
  onTestFinished(() => store.close());
  const [key, secret] = [Buffer.from('b'), incompressibleText('secret')];
  const range = { from: Buffer.from('a'), to: Buffer.from('c') };
  await store.commit([{ kind: 'put', key, value: Buffer.from(secret) }]);
  const scan = store.scan(range);
  await store.commit([{ kind: 'delete', key }]);
  const rewriting = store.rewrite([range]);
  // This takes more steps of the disk than a rewrite that would not wait.
  for (let count = 0; count < 20; count += 1) await store.reclaim(range);
  expect(filesHaving(directory, secret)).not.toEqual([]);

  for await (const [entry] of scan) expect(Buffer.from(entry!.value).toString()).toBe(secret);
  await rewriting;
  expect(filesHaving(directory, secret)).toEqual([]);
});
