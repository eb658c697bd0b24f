import { hash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { loadCollationTable } from '../../server/indexes/thread/collation.ts';
import { compareCollatedWithTieBreak } from './collation.ts';
import { SortKeyEncoder, sortKeyGroupPrefixEndOffset, sortKeyValueEndOffset } from './sort-key.ts';
import { TextCollationEncoder } from './text-collation.ts';

const keys = new SortKeyEncoder(new TextCollationEncoder(loadCollationTable()));
const compare = (a: unknown, b: unknown) => Math.sign(Buffer.compare(keys.encode(a), keys.encode(b)));
const collator = new Intl.Collator('en', { usage: 'sort', sensitivity: 'variant', numeric: false });

describe('the order of texts', () => {
  // Stored index rows have these weights. With those of another release of `cldr`, queries would miss them.
  it('comes from the table with which nodes have written their indexes', () => {
    const { ideographs, weights } = loadCollationTable();
    expect(hash('sha256', JSON.stringify([weights, ideographs]))).toBe(
      '3bb0da309444b8cf1bc4c738f564a98585292e4ca457deec7f34a7f84a7dab10',
    );
  });

  it('is that of the official collation test', () => {
    const cldr = dirname(createRequire(import.meta.url).resolve('cldr/package.json'));
    const file = join(cldr, '3rdparty/cldr/common/uca/CollationTest_CLDR_NON_IGNORABLE_SHORT.txt');
    const texts = readFileSync(file, 'utf8')
      .split('\n')
      .filter((line) => /^[0-9A-F]/.test(line))
      .map((line) => line.split(' ').map((digits) => Number.parseInt(digits, 16)))
      // A single surrogate is not a valid character.
      .filter((codePoints) => !codePoints.some((codePoint) => codePoint >= 0xd800 && codePoint < 0xe000))
      .map((codePoints) => String.fromCodePoint(...codePoints));
    expect(texts.length).toBeGreaterThan(200_000);
    let before = keys.encode(texts[0]);
    const wrong: string[] = [];
    for (const text of texts) {
      const key = keys.encode(text);
      if (Buffer.compare(before, key) > 0) wrong.push(text);
      before = key;
    }
    expect(wrong).toEqual([]);
  });

  it.each([
    ['Latin', [0x20, 0x7e], [0xa0, 0x24f]],
    ['Greek and Cyrillic', [0x370, 0x3ff], [0x400, 0x45f]],
    ['Korean', [0xac00, 0xd7a3], [0x20, 0x7e]],
    ['Chinese and Japanese', [0x4e00, 0x9fff], [0x3040, 0x30ff], [0x20000, 0x2a6df]],
    ['Arabic, Hebrew, Hindi and Thai', [0x5d0, 0x5ea], [0x620, 0x64a], [0x905, 0x939], [0xe01, 0xe4e]],
    ['letters with marks', [0x61, 0x66], [0x300, 0x345]],
  ] as [string, ...[number, number][]][])('is that of ICU for %s', async (_, ...ranges) => {
    const character = fc
      .oneof(...ranges.map(([min, max]) => fc.integer({ min, max })))
      .map((codePoint) => String.fromCodePoint(codePoint));
    const text = fc.array(character, { maxLength: 6 }).map((characters) => characters.join(''));
    await fc.assert(
      fc.property(text, text, (a, b) => {
        expect(compare(a, b)).toBe(Math.sign(collator.compare(a, b)));
        expect(compare(a + b, a)).toBe(Math.sign(collator.compare(a + b, a)));
      }),
      { numRuns: 3_000 },
    );
  });
});

describe('the order of values', () => {
  it('is null, false, true, numbers, texts, arrays, objects', () => {
    const ordered = [
      null,
      false,
      true,
      -1e300,
      -2,
      -1.5,
      0,
      5e-324,
      1,
      1.5,
      2,
      1e300,
      '',
      'a',
      'A',
      'aa',
      'b',
      'ba',
      'bb',
      [],
      [null],
      ['a'],
      ['a', null],
      ['b'],
      ['b', 'c'],
      ['b', 'c', 'a'],
      ['b', 'd'],
      {},
      { a: 1 },
      { a: 2 },
      { b: 1 },
      { b: 2 },
      { b: 2, a: 1 },
      { b: 2, c: 2 },
    ];
    expect([...ordered].reverse().sort(compare)).toEqual(ordered);
  });

  it('is that of comparing them', async () => {
    const value = fc.jsonValue({ maxDepth: 3 }).filter((one) => !JSON.stringify(one).includes('{'));
    await fc.assert(
      fc.property(value, value, (a, b) => {
        const expected = Math.sign(compareCollatedWithTieBreak(a, b));
        // Texts that differ only in code units have the same key.
        if (compare(a, b) !== 0) expect(compare(a, b)).toBe(expected);
      }),
    );
  });

  it('keeps what begins alike together', () => {
    const key = keys.encode(['a', 7, ['b']]);
    expect(sortKeyValueEndOffset(key, 0)).toBe(key.length);
    expect(key.subarray(0, sortKeyGroupPrefixEndOffset(key, 0, 2))).toEqual(keys.encode(['a', 7]).subarray(0, -1));
    expect(sortKeyGroupPrefixEndOffset(key, 0, undefined)).toBe(key.length);
    expect(sortKeyGroupPrefixEndOffset(keys.encode('a'), 0, 1)).toBe(keys.encode('a').length);
  });
});
