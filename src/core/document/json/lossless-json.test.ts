import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { canonicalJson } from './canonical-json.ts';
import { ExactNumber, exactNumbersToDoubles, fitsDoubleExactly } from './exact-number.ts';
import type { JsonObject } from './json-values.ts';
import { keysInSourceOrder } from './json-values.ts';
import { findJsonStringEnd, type JsonParseOptions, parseLosslessJson, stringifyLosslessJson } from './lossless-json.ts';
import { JsonParseError, LosslessJsonParser } from './lossless-json-parser.ts';

const read = (text: string | Uint8Array, rules?: JsonParseOptions) =>
  parseLosslessJson(typeof text === 'string' ? Buffer.from(text) : text, rules);
const rewritten = (text: string) => canonicalJson(read(text), 256);
const json = fc.jsonValue({ maxDepth: 4 });

describe('a number', () => {
  it.each([
    '12345678901234567890',
    '-9007199254740993',
    '0.1234567890123456789012',
    '0.10000000000000001',
    '1234567890123456.7',
    '1e-400',
    `1${'0'.repeat(400)}1`,
    '12345678901234567168',
  ])('that JavaScript would change keeps its text: %s', (number) => {
    expect(rewritten(`{"b":[${number}],"a":${number}}`)).toBe(`{"a":${number},"b":[${number}]}`);
    expect(stringifyLosslessJson(read(`{"é":"漢","a":[${number}]}`))).toBe(`{"é":"漢","a":[${number}]}`);
  });

  it('does not change how the values beside it are written', () => {
    const others = { list: [Array(1), undefined, () => 1], boxed: Object('a'), none: { toJSON() {} } };
    const text = stringifyLosslessJson([read('12345678901234567890'), others]);
    expect(text).toBe(`[12345678901234567890,${JSON.stringify(others)}]`);
  });

  // Revision ids cover these texts, so they must stay the same in every release.
  it.each([
    ['1.0', '1'],
    ['-0', '0'],
    ['-0.0e5', '0'],
    ['0e999', '0'],
    ['1E2', '100'],
    ['1.50e+3', '1500'],
    ['100000000000000000000', '100000000000000000000'],
    ['1000000000000000000000', '1e+21'],
    ['9007199254740992', '9007199254740992'],
    ['0.1000000000000000000000000', '0.1'],
    ['1.7976931348623157e308', '1.7976931348623157e+308'],
    ['5e-324', '5e-324'],
  ])('%s has the canonical form %s', (number, canonical) => {
    expect(rewritten(`[${number}]`)).toBe(`[${canonical}]`);
  });

  it('that JavaScript printed is one that it holds', async () => {
    await fc.assert(
      fc.property(fc.double({ noNaN: true, noDefaultInfinity: true }), (number) => {
        expect(fitsDoubleExactly(JSON.stringify(number))).toBe(true);
        expect(read(`[${JSON.stringify(number)}]`)).toEqual([number === 0 ? 0 : number]);
      }),
    );
  });

  it('is held exactly when no digit of it is lost', async () => {
    const digits = fc.stringMatching(/^[1-9][0-9]{10,24}$/);
    await fc.assert(
      fc.property(digits, (text) => {
        const printed = BigInt(JSON.stringify(Number(text)).replace(/^(\d)(?:\.(\d+))?e\+(\d+)$/, expanded));
        expect(fitsDoubleExactly(text)).toBe(printed === BigInt(text));
      }),
    );
  });

  it.each(['1e400', '-1e400', '1.0e309', `${'9'.repeat(400)}.5`])(
    'that CouchDB cannot read is refused with its place: %s',
    (number) => {
      const shown = number.slice(0, 40);
      expect(() => read(`{"a":1,\n "price":${number}}`)).toThrow(`line 2, column 10: the number ${shown}`);
    },
  );

  it('that JavaScript would change is compared by the nearest one, and never written as that', () => {
    const value = read('{"n":12345678901234567890}') as { readonly n: ExactNumber };
    expect(value.n).toBeInstanceOf(ExactNumber);
    expect(exactNumbersToDoubles([value])).toEqual([{ n: Number('12345678901234567890') }]);
    expect(() => JSON.stringify(value)).toThrow('more digits than can be kept');
  });
});

/** Writes `1.5e+3` as `1500`. */
function expanded(_: string, first: string, rest: string | undefined, exponent: string): string {
  return first + (rest ?? '').padEnd(Number(exponent), '0');
}

describe('a text', () => {
  it('says the same to the quick reader, to the careful one and to JSON.parse', async () => {
    await fc.assert(
      fc.property(json, fc.boolean(), (value, isWide) => {
        const text = JSON.stringify(value, undefined, isWide ? 2 : 0);
        expect(read(text)).toEqual(JSON.parse(text));
        expect(new LosslessJsonParser(text).read()).toEqual(JSON.parse(text));
      }),
    );
  });

  it('is taken or refused by the careful reader as by JSON.parse', async () => {
    const piece = fc.constantFrom(...'{}[]:,"\\ue1230-+.a \n', '"a"', '"a":', 'true', 'null', '1e5', '"\\u00e9"');
    const broken = fc.tuple(json, fc.nat(), fc.nat({ max: 2 }), piece).map(([value, at, cut, put]) => {
      const text = JSON.stringify(value);
      const place = at % (text.length + 1);
      return text.slice(0, place) + put + text.slice(place + cut);
    });
    await fc.assert(
      fc.property(broken, (text) => {
        const careful = outcome(() => exactNumbersToDoubles(new LosslessJsonParser(text).read()));
        if (careful !== 'limit') expect(careful).toEqual(outcome(() => JSON.parse(text)));
      }),
      { numRuns: 2_000 },
    );
  });

  it('may have fields of any name, and the last one of a name counts', () => {
    const text = '{"__proto__":{"a":1},"constructor":2,"a":1,"a":3,"big":12345678901234567890}';
    const value = read(text) as JsonObject;
    expect(Object.keys(value)).toEqual(['__proto__', 'constructor', 'a', 'big']);
    expect(stringifyLosslessJson(value)).toBe(text.replace('"a":1,"a":3', '"a":3'));
    expect(Object.getPrototypeOf(value)).toBe(Object.prototype);
  });

  it('tells the order of names that JavaScript lists as numbers', () => {
    const text = '{"n":1,"_attachments":{"b":{},"10":{},"a":{},"2":{}}}';
    const { _attachments } = read(text, { ordered: '_attachments' }) as { readonly _attachments: object };
    expect(keysInSourceOrder(_attachments)).toEqual(['b', '10', 'a', '2']);
    expect(keysInSourceOrder({ b: 1, 1: 1 })).toEqual(['1', 'b']);
  });

  it.each([
    ['a byte-order mark', Buffer.from('\ufeff{"a":"é"}'), undefined],
    ['UTF-16 with a mark', Buffer.from('\ufeff{"a":"é"}', 'utf16le'), undefined],
    ['UTF-16 of the other order', Buffer.from('\ufeff{"a":"é"}', 'utf16le').swap16(), undefined],
    ['UTF-16 that its sender names', Buffer.from('{"a":"é"}', 'utf16le'), 'utf-16'],
    ['Latin-1 that its sender names', Buffer.from('{"a":"é"}', 'latin1'), 'ISO-8859-1'],
    [
      'Windows-1252 that its sender names',
      Buffer.from([0x7b, 0x22, 0x61, 0x22, 0x3a, 0x22, 0xe9, 0x22, 0x7d]),
      'cp1252',
    ],
    ['UTF-8 that its sender calls Latin-1', Buffer.from('{"a":"é"}'), 'ISO-8859-1'],
    ['spaces and line ends of all kinds', Buffer.from('\u00a0{\r\n\t"a"\u2028:\v"é"\r}\u3000'), undefined],
  ])('is read from %s', (_, bytes, charset) => {
    expect(read(bytes, { charset })).toEqual({ a: 'é' });
  });

  it.each([
    ['{"a":1,}', 'line 1, column 7: nothing follows this comma'],
    ['{\n  "a": [1,\n  ]}', 'line 2, column 10: nothing follows this comma'],
    ['{“a”:1}', 'line 1, column 2: the quotation mark “ is a typographic one'],
    ["{'a':1}", 'line 1, column 2: strings and names stand in double quotes'],
    ['{a:1}', 'line 1, column 2: the name of a field stands in double quotes: "a"'],
    ['{"a":NaN}', 'line 1, column 6: NaN is no number in JSON'],
    ['{"a":0x1f}', 'line 1, column 6: the number 0x1f must be written in decimal'],
    ['{"a":007}', 'line 1, column 6: the number 007 begins with a zero too many'],
    ['{"a":.5}', 'line 1, column 6: a decimal point needs a digit on both sides'],
    ['{"a":hello}', 'line 1, column 6: a text stands in double quotes'],
    ['```json\n{}\n```', 'line 1, column 1: the ``` around it are no part of JSON'],
    ['{"a":None}', 'line 1, column 6: JSON writes true, false and null, in small letters'],
    ['{"a":1} // x', 'line 1, column 9: JSON has no comments'],
    ['{"é😀":/* x */1}', 'line 1, column 7: JSON has no comments'],
    ['{"a":"x\ny"}', 'line 1, column 8: a line break in a string is written \\n'],
    ['{"a":"C:\\Users"}', 'line 1, column 9: a backslash in a string is written \\\\'],
    ['{"a":"x', 'line 1, column 6: the string that begins here has no end'],
    ['{"a":[1', 'line 1, column 8: the text ends where a comma or ] should follow'],
    ['{"a":1 "b":2}', 'line 1, column 8: there is " where a comma or } should follow'],
    [' ', 'there is no text'],
  ])('that is no JSON is refused with the cause and the place: %j', (text, message) => {
    expect(() => read(text)).toThrow(message);
  });

  it('in EUC-KR is read, and refused with a syllable that only CP949 has', () => {
    const korean = (hex: string) => read(Buffer.from(`22${hex}22`, 'hex'), { charset: 'EUC-KR' });
    expect(korean('b0a1')).toBe('가');
    for (const hex of ['8c63', 'c141']) expect(() => korean(hex)).toThrow('"EUC-KR" is not what the text is in');
  });

  it('in an unknown encoding is refused with the byte', () => {
    const latin1 = Buffer.from('{"a":"\ufffd",\n"b":"é"}'.replace('\ufffd', 'x'), 'latin1');
    expect(() => read(latin1)).toThrow('line 2, column 6: the byte 0xE9 is not UTF-8 (in Windows-1252 it is "é")');
    const written = Buffer.concat([Buffer.from('"\ufffd\ufffdä\ufffd'), Buffer.from([0x80]), Buffer.from('"')]);
    expect(() => read(written)).toThrow('line 1, column 6: the byte 0x80 is not UTF-8 (in Windows-1252 it is "€")');
    expect(() => read(latin1, { charset: 'klingon' })).toThrow('"klingon" is no encoding that is known here');
    expect(() => read(Buffer.from('{"a":1}', 'utf16le'))).toThrow('a zero byte');
  });
});

function outcome(action: () => unknown): unknown {
  try {
    return { value: action() };
  } catch (error) {
    return error instanceof JsonParseError ? error.kind : 'syntax';
  }
}

it('finds the end of a string, however long it is and whatever is escaped in it', async () => {
  const pieces = fc.constantFrom('\\"', '\\\\', 'a', '\\n', 'é', 'x'.repeat(70), '\\\\\\"');
  await fc.assert(
    fc.property(fc.array(pieces, { maxLength: 12 }), fc.boolean(), (inside, hasEnd) => {
      const bytes = Buffer.from(`"${inside.join('')}${hasEnd ? '","b"' : ''}`);
      const end = findJsonStringEnd(bytes, 1);
      expect(hasEnd ? end : Math.min(end, bytes.length)).toBe(hasEnd ? bytes.length - 5 : bytes.length);
    }),
  );
});
