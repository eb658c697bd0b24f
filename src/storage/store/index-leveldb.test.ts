import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import { afterEach, expect, it } from 'vitest';
import { type IndexLevelDb, openIndexLevelDb } from './index-leveldb.ts';

const everything = { from: Buffer.of(0), to: Buffer.of(0xff) };
const closers: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'tercet-plain-'));
  closers.push(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

async function opened(directory: string): Promise<IndexLevelDb> {
  const level = await openIndexLevelDb(directory);
  closers.push(() => level.close());
  return level;
}

it('leaves a directory alone that is open already', async () => {
  const directory = temporaryDirectory();
  const level = await opened(directory);
  await level.put(Buffer.of(1), Buffer.of(1));
  await expect(openIndexLevelDb(directory)).rejects.toThrow('Another process has the indexes open.');
  await level.close();
  expect((await opened(directory)).get(Buffer.of(1))).toEqual(Buffer.of(1));
});

it('begins anew where an earlier write is lost and a later one is there', async () => {
  const directory = temporaryDirectory();
  const level = await opened(directory);
  for (const at of [1, 2, 3]) await level.put(Buffer.of(at), Buffer.alloc(40_000, at));
  await level.close();
  const log = join(directory, readdirSync(directory).find((name) => name.endsWith('.log'))!);
  const bytes = readFileSync(log);
  // The system had not written this page when the power failed.
  writeFileSync(log, bytes.fill(0, 45_056, 49_152));
  expect(await (await opened(directory)).entries(everything)).toEqual([]);
});

it('begins anew where a file is missing', async () => {
  const directory = temporaryDirectory();
  const level = await opened(directory);
  await level.put(Buffer.of(1), Buffer.of(1));
  await level.close();
  const manifest = readdirSync(directory).find((name) => name.startsWith('MANIFEST'))!;
  rmSync(join(directory, manifest));
  expect(await (await opened(directory)).entries(everything)).toEqual([]);
});

it('begins anew where an earlier release has opened the directory', async () => {
  const directory = temporaryDirectory();
  const level = await opened(directory);
  await level.put(Buffer.of(1), Buffer.of(1));
  await level.close();
  const earlier = new ClassicLevel(directory);
  await earlier.open();
  await earlier.close();
  expect(await (await opened(directory)).entries(everything)).toEqual([]);
});
