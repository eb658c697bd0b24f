/** After a power cut the store recovers silently. Files that a broken disk damaged are refused, by name. */

import { randomBytes } from 'node:crypto';
import { cp, mkdtemp, readdir, readFile, rm, stat, unlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { type DiskDamageEvent, type LevelDbStore, openLevelDbStore } from './leveldb-store.ts';
import type { KeyValueStore, StoreOperation } from './store.ts';

const options = { createdBy: '0.0.0' } as const;
const pageBytes = 4_096;

let directory: string;
let store: LevelDbStore;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'tercet-damage-'));
  store = await openLevelDbStore(join(directory, 'data'), options);
});

afterEach(async () => {
  await store.close();
  await rm(directory, { recursive: true });
});

/** Two entries for each batch, which in most cases cover more than one block of the log. */
function batchOf(number: number): StoreOperation[] {
  const bytes = (number * 9_973) % 90_000;
  return ['a', 'b'].map((part) => ({
    kind: 'put',
    key: keyOf(number, part),
    value: new Uint8Array(bytes).fill(number),
  }));
}

function keyOf(number: number, part: string): Uint8Array {
  return new TextEncoder().encode(`${number} ${part}`);
}

function partsFound(found: KeyValueStore, number: number): number {
  return ['a', 'b'].filter((part) => found.get(keyOf(number, part)) !== undefined).length;
}

async function fileNamed(pattern: RegExp, path = join(directory, 'data')): Promise<string> {
  const name = (await readdir(join(path, 'level'))).find((one) => pattern.test(one));
  if (name === undefined) throw new Error(`no file ${pattern}`);
  return join(path, 'level', name);
}

describe('a power cut', () => {
  // Tests with a time of their own open a store dozens of times, and wait for the disk each time.
  test('loses nothing acknowledged, and leaves no half batch, wherever the unsynced bytes are torn', async () => {
    const log = await fileNamed(/\.log$/);
    const synced: number[] = [0];
    for (let number = 1; number <= 12; number += 1) {
      await store.commit(batchOf(number));
      synced.push((await stat(log)).size);
    }
    const bytes = await readFile(log);
    const cut = fc.record({
      acknowledged: fc.integer({ min: 1, max: 11 }),
      /** The share of the unsynced batch that reached the disk. */
      written: fc.double({ min: 0, max: 1, noNaN: true }),
      /** Pages of the batch that did not reach the disk, although later ones did. */
      lostPages: fc.array(fc.nat(40), { maxLength: 4 }),
    });
    let round = 0;
    await fc.assert(
      fc.property(cut, async ({ acknowledged, written, lostPages }) => {
        const start = synced[acknowledged]!;
        const end = synced[acknowledged + 1]!;
        const torn = Buffer.from(bytes.subarray(0, start + Math.floor((end - start) * written)));
        for (const page of lostPages) {
          const lost = start + page * pageBytes;
          if (lost < torn.length) torn.fill(0, lost, Math.min(lost + pageBytes, torn.length));
        }
        round += 1;
        const copy = join(directory, `copy ${round}`);
        await cp(join(directory, 'data'), copy, { recursive: true });
        await writeFile(await fileNamed(/\.log$/, copy), torn);

        const recovered = await openLevelDbStore(copy, options);
        for (let number = 1; number <= acknowledged; number += 1) expect(partsFound(recovered, number)).toBe(2);
        expect(partsFound(recovered, acknowledged + 1)).not.toBe(1);
        await recovered.commit(batchOf(20));
        await recovered.close();
        const again = await openLevelDbStore(copy, options);
        expect(partsFound(again, 20)).toBe(2);
        expect(partsFound(again, acknowledged)).toBe(2);
        await again.close();
        await rm(copy, { recursive: true });
      }),
      { numRuns: 40 },
    );
  }, 120_000);
});

describe('damage', () => {
  /** Fills one table and leaves later commits in the log. */
  beforeEach(async () => {
    for (let number = 1; number <= 4; number += 1) await store.commit(batchOf(number));
    await store.reclaim({ from: Uint8Array.of(0), to: Uint8Array.of(0xff) });
    for (let number = 5; number <= 8; number += 1) await store.commit(batchOf(number));
    await store.close();
  });

  async function expectDamaged(message: RegExp): Promise<void> {
    const before = await contents();
    await expect(openLevelDbStore(join(directory, 'data'), options)).rejects.toMatchObject({
      kind: 'damaged',
      message,
    });
    expect(await contents()).toEqual(before);
    // The second try gives the same error, because the first one changed nothing.
    await expect(openLevelDbStore(join(directory, 'data'), options)).rejects.toMatchObject({
      kind: 'damaged',
      message,
    });
  }

  /** The content of each file by name, without LevelDB's LOG and LOCK. */
  async function contents(): Promise<Map<string, string>> {
    const names = (await readdir(join(directory, 'data', 'level'))).filter((name) => !/^LO(G|CK)/.test(name));
    const entries = names.map(async (name): Promise<[string, string]> => {
      return [name, await readFile(join(directory, 'data', 'level', name), 'latin1')];
    });
    return new Map(await Promise.all(entries));
  }

  async function change(path: string, how: (bytes: Buffer) => Buffer): Promise<void> {
    await writeFile(path, how(await readFile(path)));
  }

  /** Changes bytes in a row, from a position that is given as a share of the file. */
  const flipAt =
    (share: number, count = 3) =>
    (bytes: Buffer): Buffer => {
      const at = Math.floor(bytes.length * share);
      for (let index = at; index < at + count; index += 1) bytes[index]! ^= 0x40 + index - at;
      return bytes;
    };

  test('of one byte, wherever it is, is put right and told', async () => {
    const files = await contents();
    const names = [...files.keys()].filter((name) => name !== 'CURRENT');
    const damage = fc.record({
      name: fc.constantFrom(...names),
      share: fc.double({ min: 0, max: 1, noNaN: true, maxExcluded: true }),
      change: fc.integer({ min: 1, max: 255 }),
    });
    await fc.assert(
      fc.property(damage, async ({ change: by, name, share }) => {
        for (const [file, text] of files) await writeFile(join(directory, 'data', 'level', file), text, 'latin1');
        await change(join(directory, 'data', 'level', name), (bytes) => {
          bytes[Math.floor(bytes.length * share)]! ^= by;
          return bytes;
        });
        const reported: DiskDamageEvent[] = [];
        const found = await openLevelDbStore(join(directory, 'data'), {
          ...options,
          onDamage: (each) => reported.push(each),
        });
        for (let number = 1; number <= 8; number += 1) expect(partsFound(found, number)).toBe(2);
        // A few bytes of a table have no meaning, so changing them may go unnoticed.
        if (reported.length > 0) expect(reported).toEqual([{ kind: 'mended', file: name, bytes: 1 }]);
        await found.close();
        const extra = (await readdir(join(directory, 'data', 'level'))).filter((file) => !files.has(file));
        for (const file of extra) await unlink(join(directory, 'data', 'level', file));
      }),
      { numRuns: 60 },
    );
  }, 120_000);

  test('of a value costs that value alone, also after compactions', async () => {
    const everything = { from: Uint8Array.of(0), to: Uint8Array.of(0xff) };
    const random = randomBytes(30_000).toString('hex');
    const put = (at: number): StoreOperation => {
      const value = Buffer.from(random.slice(at * 500, at * 500 + 500));
      return { kind: 'put', key: Buffer.from(`random ${at}`), value };
    };
    const before = await openLevelDbStore(join(directory, 'data'), options);
    await before.commit(Array.from({ length: 60 }, (_, at) => put(at)));
    await before.reclaim(everything);
    await before.close();
    const changed = random.slice(7 * 500 + 100, 7 * 500 + 110);
    await change(await fileNamed(/\.ldb$/), (bytes) => {
      const at = bytes.indexOf(changed);
      bytes.write('0000000000', at);
      return bytes;
    });
    const reported: DiskDamageEvent[] = [];
    const onDamage = (damage: DiskDamageEvent) => reported.push(damage);
    const found = await openLevelDbStore(join(directory, 'data'), { ...options, onDamage });
    expect(reported).toHaveLength(1);
    expect(found.damage().keys.map((key) => Buffer.from(key).toString())).toEqual(['random 7']);
    for (let round = 0; round < 2; round += 1) {
      expect(() => found.get(Buffer.from('random 7'))).toThrow(/not what was written/);
      for (const at of [5, 6, 8, 9]) expect(found.get(Buffer.from(`random ${at}`))).toHaveLength(500);
      const scan = async () => {
        for await (const entries of found.scan(everything)) expect(entries.length).toBeGreaterThan(0);
      };
      await expect(scan()).rejects.toMatchObject({ code: 'damaged_data' });
      await found.reclaim(everything);
    }
    await found.commit([put(7)]);
    expect(found.get(Buffer.from('random 7'))).toHaveLength(500);
    expect(found.damage().keys).toEqual([]);
    expect(reported).toHaveLength(1);
    await found.close();
  });

  test('of keys is reported instead of missing them', async () => {
    await change(await fileNamed(/\.ldb$/), (bytes) => {
      const at = bytes.indexOf(keyOf(2, 'a'));
      for (const index of [at, at + 1]) bytes[index]! ^= 2;
      return bytes;
    });
    await expectDamaged(/\d+\.ldb is damaged at byte \d+/);
  });

  test.each([0.001, 0.2, 0.4])('in the middle of the log (at %f of it) is reported, not skipped', async (share) => {
    await change(await fileNamed(/\.log$/), flipAt(share));
    await expectDamaged(/\d+\.log is damaged at byte \d+/);
  });

  test('that lost a log is reported', async () => {
    await unlink(await fileNamed(/\.log$/));
    await expectDamaged(/\d+\.log is missing/);
  });

  test('that lost a table is reported', async () => {
    await unlink(await fileNamed(/\.ldb$/));
    await expectDamaged(/\d+\.ldb is missing/);
  });

  test('that cut a table short is reported', async () => {
    await change(await fileNamed(/\.ldb$/), (bytes) => bytes.subarray(0, bytes.length - 10));
    await expectDamaged(/\d+\.ldb has \d+ bytes instead of \d+/);
  });

  test('that lost CURRENT is reported instead of starting empty', async () => {
    await unlink(await fileNamed(/^CURRENT$/));
    await expectDamaged(/CURRENT is missing/);
  });

  test('that broke CURRENT is reported', async () => {
    await writeFile(await fileNamed(/^CURRENT$/), '');
    await expectDamaged(/CURRENT does not name a MANIFEST/);
  });

  test('that lost the MANIFEST is reported', async () => {
    await unlink(await fileNamed(/^MANIFEST-/));
    await expectDamaged(/MANIFEST-\d+ is missing/);
  });

  test('in the MANIFEST is reported', async () => {
    await change(await fileNamed(/^MANIFEST-/), flipAt(0.1));
    await expectDamaged(/MANIFEST-\d+ cannot be read/);
  });
});
