/** A power cut during the very first opening of a store loses nothing: the store is empty, and is made anew. */

import { mkdir, mkdtemp, readdir, readFile, rm, unlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { openDataDirectory } from './data-directory.ts';
import { openLevelDbStore } from './leveldb-store.ts';

const options = { createdBy: '0.0.0' } as const;
const entry = { key: Uint8Array.of(1), value: Uint8Array.of(2) };

let directory: string;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'tercet-first-'));
});

afterEach(async () => {
  await rm(directory, { recursive: true });
});

const inLevel = (name: string) => join(directory, 'level', name);

/** LevelDB syncs CURRENT, but not the first MANIFEST, which CURRENT then names. */
const leftovers: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'no file': {},
  'CURRENT alone': { CURRENT: 'MANIFEST-000001\n' },
  'an empty MANIFEST': { CURRENT: 'MANIFEST-000001\n', 'MANIFEST-000001': '', '000003.log': '' },
  'half a MANIFEST': { CURRENT: 'MANIFEST-000001\n', 'MANIFEST-000001': '\u0000\u0012\u0034', '000003.log': '' },
  'the second MANIFEST too': { CURRENT: 'MANIFEST-000001\n', 'MANIFEST-000002': '', '000003.log': '' },
};

describe.each(Object.entries(leftovers))('with %s left', (_, files) => {
  test.each(['new', 'format 1'])('a directory of the state %s opens, empty and usable', async (state) => {
    if (state === 'new') await openDataDirectory(directory, options);
    else await writeFile(join(directory, 'FORMAT'), '{"format":1,"created_by":"0.1.0","identity":"one"}\n');
    await mkdir(join(directory, 'level'));
    for (const [name, text] of Object.entries(files)) await writeFile(inLevel(name), text);
    const store = await openLevelDbStore(directory, options);
    expect(store.get(entry.key)).toBeUndefined();
    await store.commit([{ kind: 'put', ...entry }]);
    await store.close();
    const again = await openLevelDbStore(directory, options);
    expect([...again.get(entry.key)!]).toEqual([2]);
    await again.close();
  });
});

describe('a store that was opened', () => {
  beforeEach(async () => {
    const store = await openLevelDbStore(directory, options);
    await store.commit([{ kind: 'put', ...entry }]);
    await store.close();
  });

  /** Makes the directory look as an earlier version wrote it, without a note that the store was opened. */
  async function asFormat1(): Promise<void> {
    const text = await readFile(join(directory, 'FORMAT'), 'utf8');
    await writeFile(join(directory, 'FORMAT'), text.replace('"format":2', '"format":1'));
  }

  test.each(['format 2', 'format 1'])('is never taken for a new one: %s', async (format) => {
    if (format === 'format 1') await asFormat1();
    await writeFile(inLevel('CURRENT'), 'MANIFEST-000001\n');
    await expect(openLevelDbStore(directory, options)).rejects.toMatchObject({ kind: 'damaged' });
    await unlink(inLevel('CURRENT'));
    await expect(openLevelDbStore(directory, options)).rejects.toMatchObject({ kind: 'damaged' });
  });

  test('is missed when all of its files are gone', async () => {
    for (const name of await readdir(join(directory, 'level'))) await unlink(inLevel(name));
    await expect(openLevelDbStore(directory, options)).rejects.toMatchObject({
      kind: 'damaged',
      message: expect.stringContaining('all files are missing'),
    });
    await rm(join(directory, 'level'), { recursive: true });
    await expect(openLevelDbStore(directory, options)).rejects.toMatchObject({ kind: 'damaged' });
  });
});
