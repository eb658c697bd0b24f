import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { compileCachingRegex, compileRegex } from './regex.ts';
import { regexPatternLengthMax } from './regex-parser.ts';

/** Patterns that both this parser and RegExp support, without those that make RegExp slow on short texts. */
const patterns = fc.letrec<{ any: string; atom: string }>((tie) => ({
  atom: fc.oneof(
    { maxDepth: 2, depthSize: 'small', withCrossShrink: true },
    fc.constantFrom(
      'a',
      'b',
      'é',
      '.',
      '\\d',
      '\\W',
      '\\s',
      '[ab]',
      '[^a-c1]',
      '[\\d-]',
      '\\.',
      '\\x61',
      '\\b',
      '^',
      '$',
    ),
    tie('any').map((inner) => `(${inner})`),
    tie('any').map((inner) => `(?:${inner})`),
    fc.tuple(fc.constantFrom('=', '!', '<=', '<!'), tie('any')).map(([look, inner]) => `((?${look}${inner}))`),
  ),
  any: fc
    .array(
      fc
        .tuple(tie('atom'), fc.constantFrom('', '', '*', '+?', '?', '{2}', '{0,2}', '{1,}'))
        .map(([atom, repeat]) => (/^(\^|\$|\\b)$/.test(atom) ? atom : atom + repeat)),
      { maxLength: 3 },
    )
    .chain((terms) =>
      fc
        .option(tie('atom'), { nil: undefined })
        .map((other) => (other === undefined ? terms.join('') : `${terms.join('')}|${other}`)),
    ),
})).any;
const texts = fc.string({ unit: fc.constantFrom('a', 'b', 'c', '1', ' ', '.', '-', 'é', 'A'), maxLength: 6 });

describe('a regular expression', () => {
  it("matches what the engine's own would", async () => {
    await fc.assert(
      fc.property(patterns, texts, fc.boolean(), (pattern, text, ignoreCase) => {
        const expected = new RegExp(pattern, ignoreCase ? 'i' : '').test(text);
        expect(compileRegex(ignoreCase ? `(?i)${pattern}` : pattern)(text)).toBe(expected);
      }),
      { numRuns: 3_000 },
    );
  });

  it('matches the same texts when it remembers its steps', async () => {
    const unit = fc.constantFrom('a', 'b', 'A', '1', ' ', '\n', 'é', '\u{1f600}', '\ud83d');
    const many = fc.array(fc.string({ unit, maxLength: 6 }), { minLength: 20, maxLength: 20 });
    await fc.assert(
      fc.property(fc.constantFrom('', '(?i)', '(?m)', '(?s)'), patterns, many, (options, pattern, all) => {
        expect(all.map(compileCachingRegex(options + pattern))).toEqual(all.map(compileRegex(options + pattern)));
      }),
      { numRuns: 1_000 },
    );
    // This pattern has more sets of states than the cache holds.
    const numbers = Array.from({ length: 500 }, (_, n) => (n * 7_919).toString(2) + (n % 3 ? '' : '\n'));
    expect(numbers.map(compileCachingRegex('1.{13}0$'))).toEqual(numbers.map((text) => /1.{13}0$/m.test(text)));
  });

  it.each([
    ['^a$', 'a\n', true],
    ['^a\\z', 'a\n', false],
    ['a\\Z', 'a\n', true],
    ['\\Ab', 'a\nb', false],
    ['(?m)^b$', 'a\nb\nc', true],
    ['^b$', 'a\nb\nc', false],
    ['a.b', 'a\nb', false],
    ['(?s)a.b', 'a\nb', true],
    ['^.$', '\u{1f600}', true],
    ['\\x{1f600}', '\u{1f600}', true],
    ['(?i)É', 'é', true],
    ['[]a]', ']', true],
    ['^(?!draft)', 'draft 1', false],
    ['^(?!draft)', 'no draft', true],
    ['^(?=.a$)', '\u{1f600}a', true],
    ['^[[:alpha:]][[:^alpha:]][[:cntrl:]]$', 'a1\n', true],
    ['[[:punct:][:space:]]', 'a1', false],
    ['(?i)[[:upper:]]', 'a', true],
    ['^(?<year>\\d+)-(?P<month>\\d+)$', '2018-02', true],
    ['(?i:a)b', 'Ab', true],
    ['(?i:a)b', 'AB', false],
    ['a(?i)b(?-i)c', 'aBc', true],
    ['a(?i)b(?-i)c', 'aBC', false],
    ['^\\p{Lu}\\PL\\p{Hangul}$', 'É1한', true],
    ['(?i)\\p{Lu}', 'é', false],
    ['a{', 'a{', true],
    ['', '', true],
    ['a|', 'b', true],
    ['^(a|ab)(c|bcd)$', 'abcd', true],
    ['[a\\]]{2}', 'a]', true],
    ['[\\b]', '\b', true],
  ])('%j on %j gives %s', (pattern, text, expected) => {
    expect(compileRegex(pattern)(text)).toBe(expected);
  });

  it.each([
    '(',
    ')',
    'a)',
    '[',
    '[a',
    '*a',
    'a**',
    'a{2}{3}',
    'a{3,2}',
    'a{9999}',
    '\\',
    '\\1',
    '\\p{Nothing}',
    '(?>a)',
    '(?P=n)',
    '(?i',
    'a++',
    '[z-a]',
    '[a-\\d]',
    '[[:nothing:]]',
    'a'.repeat(regexPatternLengthMax + 1),
  ])('%j is refused', (pattern) => {
    expect(() => compileRegex(pattern)).toThrow('bad_arg');
  });

  it.each([
    '(a{900}){900}',
    '(?=a{400}){400}',
    '(((((){1000}){1000}){1000}){1000}a{900}){1000}',
    '[abcdefghijklmnopqrstuvwxyz]{500}',
  ])('%j is refused for what it would cost', (pattern) => {
    expect(() => compileRegex(pattern)).toThrow('too complex');
  });

  it.each(['(a+)+$', '^(a|a)*$', '^(a|aa)+$', 'a*a*a*a*a*a*a*a*b', '((){1000}){1000}b', '(.*)*x', '(?=(a+)+$)'])(
    '%j, which has no end in an engine that goes back, ends',
    (pattern) => {
      expect(compileRegex(pattern)(`${'a'.repeat(2_000)}!`)).toBe(false);
    },
  );

  it.each([compileRegex, compileCachingRegex])('searches a long text to its end', (compile) => {
    const text = `${'a long note '.repeat(20_000)}needle`;
    expect([compile('needle$')(text), compile('haystack')(text)]).toEqual([true, false]);
  });
});
