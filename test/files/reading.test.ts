import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import iconv from 'iconv-lite';
import { describe, expect, it } from 'vitest';
import { sha256Digest128 } from '../../src/core/runtime/digest.ts';
import { formatCsvCell, unescapeCsvCell } from '../../src/tools/files/csv-cells.ts';
import { openImportFile } from '../../src/tools/files/import-file.ts';
import { createContentHashIdGenerator, createDuplicateIdDetector } from '../../src/tools/files/row-documents.ts';
import type { ImportFileOptions } from '../../src/tools/files/rows.ts';
import { read } from './file-rows.ts';

const saving = fc.record({
  encoding: fc.constantFrom('utf8', 'marked', 'utf16le', 'utf16be', 'cp949'),
  lineEnd: fc.constantFrom('\n', '\r\n', '\r'),
  hasLastEnd: fc.boolean(),
  isPacked: fc.boolean(),
  chunks: fc.array(fc.oneof(fc.integer({ min: 1, max: 9 }), fc.integer({ min: 1, max: 500 })), {
    minLength: 1,
  }),
});
type Saving = typeof saving extends fc.Arbitrary<infer Value> ? Value : never;

function readSaved(text: string, { chunks, encoding, hasLastEnd, isPacked, lineEnd }: Saving) {
  const ended = (hasLastEnd ? `${text}\n` : text).replaceAll('\n', lineEnd);
  const addBOM = encoding === 'marked' || encoding.startsWith('utf16');
  const bytes = iconv.encode(ended, encoding === 'marked' ? 'utf8' : encoding, { addBOM });
  return read(isPacked ? gzipSync(bytes) : bytes, {}, chunks);
}

describe('a file as people save it, in chunks of any length, gives the documents of the clean one', () => {
  /** 똠 is in CP949 and not in EUC-KR. */
  const words = fc.array(
    fc.constantFrom('서울특별시', '똠방각하 소설', 'a', ' ', ',', ';', '\t', '"', '\n', '\\', '{'),
    { maxLength: 5 },
  );
  const people = fc.array(
    fc.record(
      {
        이름: words.map((parts) => `김철수${parts.join('')}.`),
        zip: fc.integer({ min: 1_000, max: 9_999 }).map((code) => `0${code}`),
        price: fc.integer({ min: -900_000, max: 900_000 }).map((units) => units + 0.5),
        active: fc.boolean(),
      },
      { noNullPrototype: true },
    ),
    { minLength: 1, maxLength: 8 },
  );
  const table = fc.record({
    delimiter: fc.constantFrom(',', ';', '\t', '|'),
    quotesAll: fc.boolean(),
    isLocal: fc.boolean(),
    title: fc.constantFrom('', 'Customers', 'Customers, May; draft'),
    isPadded: fc.boolean(),
    hasEmptyRows: fc.boolean(),
  });

  it('for CSV', () =>
    fc.assert(
      fc.property(people, table, saving, async (rows, form, saved) => {
        const { delimiter, hasEmptyRows, isLocal, isPadded, quotesAll, title } = form;
        const cell = (value: unknown) => {
          const local = typeof value === 'number' && isLocal;
          const text = local ? value.toLocaleString(delimiter === ',' ? 'en' : 'de') : String(value);
          return quotesAll || /["\n]/.test(text) || text.includes(delimiter) ? `"${text.replaceAll('"', '""')}"` : text;
        };
        const lineOf = (values: unknown[]) => values.map(cell).join(delimiter) + (isPadded ? delimiter : '');
        const above = title === '' ? [] : [isPadded ? lineOf([title, '', '', '']) : title, ''];
        const lines = [...above, lineOf(Object.keys(rows[0]!))];
        const starts = rows.map((row) => {
          if (hasEmptyRows) lines.push('', delimiter.repeat(3));
          const start = lines.join('\n').split('\n').length + 1;
          lines.push(lineOf(Object.values(row)));
          return start;
        });
        const found = await readSaved(lines.join('\n'), saved);
        expect(found.said.filter((text) => !text.startsWith('note 1: The header'))).toEqual([]);
        const idsIn = (documents: string[]) => documents.map((document) => JSON.parse(document)._id);
        expect(idsIn(found.documents)).toEqual(idsIn((await read(JSON.stringify(rows))).documents));
        expect(found.bodies).toEqual(rows.map((row) => ({ ...row, 이름: row.이름.replaceAll('\n', saved.lineEnd) })));
        expect(found.lines).toEqual(starts);
      }),
      { numRuns: 100 },
    ));

  const json = JSON.stringify;
  const forms: readonly ((rows: readonly object[]) => string)[] = [
    (rows) => json(rows),
    (rows) => json(rows, null, 2),
    (rows) => rows.map((row) => json(row)).join('\n\n'),
    (rows) => rows.map((row) => json(row, null, '\t')).join('\n'),
    (rows) => rows.map((row) => json([row])).join('\n'),
    (docs) => json({ docs, bookmark: '[' }),
    (rows) =>
      `{"total_rows":9,"offset":0,"rows":[\n${rows.map((doc) => json({ key: 'k', value: {}, doc })).join(',\n')}\n]}`,
  ];

  it('for JSON', () =>
    fc.assert(
      fc.property(people, fc.constantFrom(...forms), saving, async (rows, form, saved) => {
        const text = form(rows);
        const found = await readSaved(text, saved);
        expect([found.bodies, found.said]).toEqual([rows, []]);
        expect(found.lines).toEqual((await read(text)).lines);
      }),
      { numRuns: 100 },
    ));

  it('for any strings in an array, however they are escaped', () => {
    const unit = fc.oneof(fc.integer({ min: 0, max: 0xffff }), fc.constantFrom(0xd83d, 0xde00, 0xfeff, 0x22, 0x5c));
    const strings = fc.array(
      fc.array(unit).map((units) => String.fromCharCode(...units)),
      { minLength: 1 },
    );
    return fc.assert(
      fc.property(strings, fc.boolean(), saving, async (texts, isAscii, { chunks }) => {
        const rows = texts.map((text) => ({ text }));
        const escaped = (letter: string) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, '0')}`;
        const found = await read(isAscii ? json(rows).replace(/[^ -~]/g, escaped) : json(rows), {}, chunks);
        expect([found.bodies, found.said]).toEqual([rows, []]);
      }),
    );
  });

  it('when the first Korean letter, a long cell and a bad row come late', async () => {
    const filler = 'abcdefgh,1\n'.repeat(12_000);
    const long = 'line\n'.repeat(20_000);
    const file = iconv.encode(`name,n\n${filler}"${long}",2\n"open,3\n똠방각하,007\n`, 'cp949');
    const found = await read(file, {}, [4_099]);
    expect(found.bodies.slice(-2)).toEqual([
      { name: long, n: 2 },
      { name: '똠방각하', n: '007' },
    ]);
    expect(found.said).toEqual([
      'bad 32003: A cell begins with a quotation mark that is not closed.',
      'note 32004: "007" stays text, unlike other cells of the column "n". [text]',
    ]);
  });
});

const latin = (text: string) => iconv.encode(text, 'windows-1252');
const unsure = /^note \d: The line is taken as the header.*\[header/;
const stub = '{"_id":"a","_rev":"1-a","_attachments":{"x":{"stub":true}}}';

it.each<[string, string | Uint8Array, ImportFileOptions, readonly object[], ...RegExp[]]>([
  ['zeros in one cell', 'zip\n10115\n01234', {}, [{ zip: '10115' }, { zip: '01234' }]],
  ['a column named as text', 'zip\n10115', { text: ['zip'] }, [{ zip: '10115' }]],
  ['versions', 'v\n1.10\n1.1\n1.20', {}, [{ v: 1.1 }, { v: 1.1 }, { v: 1.2 }], /^note 3: .*"v".*"1.10".*\[text/],
  [
    'prices and measures',
    'a,b\n1.10,1.0\n2,2.25',
    {},
    [
      { a: 1.1, b: 1 },
      { a: 2, b: 2.25 },
    ],
  ],
  ['codes and telephones', 'a,b\n12E3,+8210', {}, [{ a: '12E3', b: '+8210' }]],
  [
    'a missing value',
    'a,b\n1,x\nn/a,y',
    {},
    [
      { a: 1, b: 'x' },
      { a: 'n/a', b: 'y' },
    ],
    /^note 3/,
  ],
  ['paths and lists', 'a.b,No.,c\n1,2,"[1]"', {}, [{ a: { b: 1 }, 'No.': 2, c: [1] }]],
  ['a path beside its parent', 'a,a.b\n1,2', {}, [{ a: 1, 'a.b': 2 }]],
  ['a path beside its empty parent', 'a,a.b\n,2', {}, [{ a: { b: 2 } }]],
  ['names that differ in spaces', 'a ,a,b \n1,2,3', {}, [{ 'a ': 1, a: 2, b: 3 }]],
  ["Excel's line for the delimiter", 'sep=;\na;b,c\nx;y,z', {}, [{ a: 'x', 'b,c': 'y,z' }], unsure],
  ['spaces behind commas', 'a, b\nx, "y, z"\n  ', {}, [{ a: 'x', b: 'y, z' }], unsure],
  ['a column without a name', ',a\n0,x', {}, [{ column1: 0, a: 'x' }], unsure],
  [
    'joined files',
    'a,b\n1,2\na,b\n3,4',
    {},
    [
      { a: 1, b: 2 },
      { a: 3, b: 4 },
    ],
  ],
  [
    'joined files that have byte-order marks and quotes',
    '\ufeff"a","b"\n"1","2"\n\ufeff"a","b"\n"3","4"',
    {},
    [
      { a: 1, b: 2 },
      { a: 3, b: 4 },
    ],
  ],
  ['a row of sums', 'a,b\nTotal,2', {}, [{ a: 'Total', b: 2 }], /^note 2: The row may be a sum/],
  [
    'a bare quotation mark',
    'a,b\n5" disk,1\nx,2',
    {},
    [
      { a: '5" disk', b: 1 },
      { a: 'x', b: 2 },
    ],
  ],
  ['an open quotation mark', 'a,b\n"x,1\n"y",2', {}, [{ a: 'y', b: 2 }], /^bad 2: .*not closed/],
  ['uneven rows', 'a,b\n1\n1,2,3\n4,5', {}, [{ a: 4, b: 5 }], /^bad 2: .*\[shortRows/, /^bad 3: .*3 cells/],
  ['allowed short rows', 'a,b\n1\n4,5', { shortRows: true }, [{ a: 1 }, { a: 4, b: 5 }]],
  ['a number of two meanings', 'a;b\nx;1.234', {}, [], /^fault: .*"1.234".*\[decimal/],
  ['a named decimal mark', 'a;b\nx;1.234', { decimal: ',' }, [{ a: 'x', b: 1234 }]],
  ['a mark that another column tells', 'a;b\n0,5;1.234', {}, [{ a: 0.5, b: 1234 }]],
  ['two delimiters', 'a;b,c\nx;y,z', {}, [], /^fault: Both .*\[delimiter/],
  ['commas in the lines of a cell', 'a;b\nx;"c, d\ne, f\ng, h"', {}, [{ a: 'x', b: 'c, d\ne, f\ng, h' }], unsure],
  ['a table in a cell', 'a,b\nx,"|c|\n|-|\n|d|\n|e|"', {}, [{ a: 'x', b: '|c|\n|-|\n|d|\n|e|' }], unsure],
  ['no header', 'x,1\ny,2', {}, [], /^fault: Line 1 .*\[header/],
  ['no header above addresses', 'ada@example.com,Ada\nbo@example.com,Bo', {}, [], /^fault: Line 1 .*"ada@.*\[header/],
  ['no header above years', 'Ada,1990\nBo,2005', {}, [], /^fault: Line 1 .*"1990".*\[header/],
  ['no header above words', 'Ada,London\nBo,Seoul', {}, [{ Ada: 'Bo', London: 'Seoul' }], unsure],
  ['years and dates as names', 'city,2024,2025-01-31\nx,1,2', {}, [{ city: 'x', 2024: 1, '2025-01-31': 2 }], unsure],
  ['no header above phone numbers', 'Ada,010-1234-5678\nBo,02-123-4567', {}, [], /^fault: Line 1 .*"010-.*\[header/],
  ['months as names', 'Metric,2024-01\nSales,12', {}, [{ Metric: 'Sales', '2024-01': 12 }], unsure],
  ['hours and prices as names', 'Day,09:00,$10\nMon,1,2', {}, [{ Day: 'Mon', '09:00': 1, $10: 2 }], unsure],
  ['years as names, and no rows', 'Region,2024', {}, [], unsure, /^note 1: The file has no rows/],
  ['Korean names', '메일,도시\na@example.com,서울', {}, [{ 메일: 'a@example.com', 도시: '서울' }]],
  [
    'line ends in a cell',
    'a,b\r\n1,"x\r\ny\nz\r"\r\n2,"\n."',
    {},
    [
      { a: 1, b: 'x\r\ny\nz\r' },
      { a: 2, b: '\n.' },
    ],
  ],
  ['items without earlier ones', 'a[999999999],b[1]\n1,2', {}, [{ 'a[999999999]': 1, 'b[1]': 2 }]],
  ['an escaped item', 'a\\[0]\n1', {}, [{ 'a[0]': 1 }]],
  [
    'items beside their array',
    'a,a[0],a[1]\n[],,\n,,2\n3,4,',
    {},
    [{ a: '[]' }, { a: [null, 2] }, { a: '3', 'a[0]': 4 }],
    /^note 2: .*arrays/,
  ],
  ['items of several looks', 'n,a[0],a[1]\n1,x,2', {}, [{ n: 1, a: ['x', '2'] }], /^note 2: .*arrays/],
  ['named columns', 'x,1', { columns: ['a', 'b'] }, [{ a: 'x', b: 1 }]],
  ['a named header', 'x,1\ny,2', { header: 1 }, [{ x: 'y', 1: 2 }]],
  [
    'one name twice',
    'name,a,b.c,a,b.c\nx,1,,2,u\ny,,,3,\nz,,,,',
    {},
    [
      { name: 'x', a: [1, 2], b: { c: ['u'] } },
      { name: 'y', a: [3], b: { c: [] } },
      { name: 'z', a: [], b: { c: [] } },
    ],
    /^note 2: Columns with the same name become one list, .*: "a", "b.c"\.$/,
  ],
  ['a list of several looks', 'a,a\n1,02', {}, [{ a: ['1', '02'] }], /one list/],
  ['a list that is named as text', 'a,a\n1.10,2', { text: ['a'] }, [{ a: ['1.10', '2'] }], /one list/],
  ['a field below a list', 'a,a,a.b\n,,1', {}, [{ a: [], 'a.b': 1 }], /one list/],
  ['two columns without names', 'n,,\n1,2,3', { header: 1 }, [{ n: 1, column2: 2, column3: 3 }]],
  ['the name of a column without one', 'column2,\n1,2', { header: 1 }, [], /^fault: Two columns .*\[columns/],
  ['its id twice', 'a,a\n1,2', { id: 'a' }, [], /^fault: Two columns .*a list is no id. \[columns/],
  ['_id twice', '_id,_id\n1,2', {}, [], /^fault: Two columns .*\[columns/],
  ['a copied column in an export', '_id,_rev,a,a\nx,,1,2', {}, [], /^fault: Two columns .*\[columns/],
  ['an unknown column', 'a\n1', { id: 'b' }, [], /^fault: No column .*"a"\. \[id/],
  ['Western letters', latin('name\nÄrger\nSão João €'), {}, [], /^fault: Line 2 is not in UTF-8.*\[encoding/],
  ['named Western letters', latin('name\nÄ €'), { encoding: 'latin1' }, [{ name: 'Ä €' }]],
  ['UTF-8 that is named Western', 'name\n“Ä”', { encoding: 'cp1252' }, [], /^fault: Line 2 is not in WINDOWS-1252/],
  ['Japanese letters', iconv.encode('名前\n東京都です', 'shift_jis'), {}, [], /^fault: Line 1 .*\[encoding/],
  ['U+FEFF as its first letter beyond ASCII', '{"a":"\ufeff"}', {}, [{ a: '\ufeff' }]],
  ['UTF-16 without a mark', Buffer.from('a\n김', 'utf16le'), {}, [{ a: '김' }], unsure],
  ['a workbook', 'PK\x03\x04…', {}, [], /^fault: .*save the sheet as CSV/],
  ['SQLite', 'SQLite format 3\0', {}, [], /^fault: .*SQLite/],
  ['SQL', '-- people\n\nCREATE TABLE a (b);', {}, [], /^fault: .*SQL\./],
  ['BSON', '\x16\0\0\0\x07_id\0abcdefghijkl\0', {}, [], /^fault: .*bsondump/],
  ['a log of LevelDB', 'abcd\x20\0\x01j', {}, [], /^fault: .*LevelDB/],
  ['a backup', gzipSync('{"tercet_backup":1}\n'), {}, [], /^fault: .*tercet restore/],
  ['half a gzip file', gzipSync('[{"a":1}]').subarray(0, 12), {}, [], /^fault: The gzip file/],
  ['nothing', '\n', {}, [], /^note 1: The file has no rows/],
  ['bad lines', '{"a":NaN}\n7\n{"a":1}', {}, [{ a: 1 }], /^bad 1: column 6: NaN/, /^bad 2: .*no JSON object/],
  ['a bad item', '[\n{"a":1,\n},\n{"a":2}]', {}, [{ a: 2 }], /^bad 2: column 7: nothing follows this comma/],
  ['a broken array', '[{"a":1},\n{\n"a":None}]', {}, [{ a: 1 }], /^fault: .*line 2: line 3, column 5: JSON writes/],
  ['an array without its end', '[{"a":1},\n{"a":2}', {}, [{ a: 1 }, { a: 2 }], /^fault: The JSON is incomplete/],
  ['JSON below a comment', '// people\n[\n  {"a":1}\n]', {}, [], /^fault: The JSON is broken/],
  ['rows with a member docs', '{"docs":[{}]}\n{"docs":[]}', {}, [{ docs: [{}] }, { docs: [] }]],
  ['a list in an object', '{"data":[{"a":1}]}', {}, [{ data: [{ a: 1 }] }], /^note 1: .*"data".*\[list/],
  ['a named list', '{"x":{"data":[{}]},"y":"data","data":[{"a":1}]}', { list: 'data' }, [{ a: 1 }]],
  ['a list that is missing', '{"a":[]}', { list: 'b' }, [], /^fault: .*no list named "b"/],
  [
    'collections as its rows',
    '{"a":{"k":{"n":1},"l":{"n":2}},"b":{}}',
    { list: '.' },
    [{ k: { n: 1 }, l: { n: 2 } }, {}],
    /^note 1: .*only 2 documents.*"a"/,
  ],
  ['a path that is missing', '{"a":{"b":{}}}', { list: 'a/c' }, [], /^fault: .*it has "a.b"/],
  ['a member without a name', '{"a":{"k":{},{}}}', { list: 'a' }, [{}], /^fault: The JSON is broken/],
  ['members that are no objects', '{"a":1.5,".priority":1,"b":[]}', { list: '.' }, [{ value: 1.5 }, { value: [] }]],
  ['an id beside the key', '{"k":{"_id":"own"}}', { list: '.' }, [{ id_: 'own' }], /^note 1: .*"id_"/],
  ['a key beside the named id', '{"k":{"n":1}}', { list: '.', id: 'n' }, [{ n: 1, id_: 'k' }], /^note 1: .*"id_"/],
  ['rows without documents', '{"rows":[{"key":"a","value":{}}]}', {}, [], /^bad 1: .*include_docs=true/],
  ['underscores', '{"__v":0,"_conflicts":[]}\n{"__v":1}', {}, [{ v__: 0 }, { v__: 1 }], /^note 1: .*"v__"/],
  ['a taken name', '{"_a":0,"a_":1}', {}, [], /^bad 1: .*another name/],
  [
    'one id twice',
    'k,n\na,1\nb,2\na,3',
    { id: 'k' },
    [
      { k: 'a', n: 1 },
      { k: 'b', n: 2 },
    ],
    /^bad 4: .*line 2 has the id "a" too\.$/,
  ],
  ['a deletion', '{"_id":"a","_deleted":true}', {}, [], /^bad 1: .*deletes nothing/],
  ['attachments without content', stub, {}, [], /^bad 1: .*\[withoutAttachments/],
  ['attachments that are left out', stub, { withoutAttachments: true }, [{}]],
])('reads a file with %s', async (_, file, options, bodies, ...said) => {
  const found = await read(file, options);
  expect(found.said).toEqual(said.map((pattern) => expect.stringMatching(pattern)));
  expect(found.bodies).toEqual(bodies);
});

it('stops at a line of CSV that has no end', async () => {
  const found = await read(`a,b\n1,2\n${'x'.repeat(17_000_000)}`, {}, [1_000_000]);
  expect(found.said).toEqual(['fault: A row has more than 8 million characters.']);
  expect(found.bodies).toEqual([{ a: 1, b: 2 }]);
});

it('finds the delimiter when the sample ends inside of a long cell', async () => {
  const text = 'A line of a page.\n|a|b|\n'.repeat(500);
  const found = await read(`n,text\n${`1,"${text}"\n`.repeat(8)}`);
  expect([found.said, found.bodies]).toEqual([[], Array(8).fill({ n: 1, text })]);
});

it('stops at a number of two meanings that comes after the sampled rows', async () => {
  const sampled = `a;b\n${`${'x'.repeat(100_000)};1\n`.repeat(41)}`;
  const lastOf = async (rest: string, options?: ImportFileOptions) => {
    const { bodies, said } = await read(sampled + rest, options);
    return said[0] ?? bodies.at(-1);
  };
  expect(await lastOf('y;1,234')).toMatch(/^fault: .*"1,234".*\[decimal/);
  expect(await lastOf('y;1,234', { decimal: ',' })).toEqual({ a: 'y', b: 1.234 });
  expect(await lastOf('x;1.5\ny;1.234')).toEqual({ a: 'y', b: 1.234 });
});

it('says that a column stays text whose numbers come after the sampled rows', async () => {
  const { said } = await read(`name,late\n${`${'x'.repeat(100_000)},\n`.repeat(41)}y,5\nz,6`);
  expect(said).toEqual([expect.stringMatching(/^note 43: .*"late".*text/)]);
});

it('keeps the digits of long numbers, and the zeros of ids', async () => {
  expect((await read('_id,n\n007,12345678901234567890.10')).documents).toEqual([
    '{"_id":"007","n":12345678901234567890.10}',
  ]);
  expect((await read('[{"k":12345678901234567891}]', { id: 'k' })).documents).toEqual([
    '{"_id":"12345678901234567891","k":12345678901234567891}',
  ]);
});

it("makes plain values of mongoexport's types", async () => {
  const row = {
    _id: { $oid: '65f1c0ffee0123456789abcd' },
    dates: [
      { $date: '2024-03-01T09:00:00Z' },
      { $date: { $numberLong: '-1000' } },
      { $date: '2015-01-01T09:00:00.000+0900' },
    ],
    numbers: [
      { $numberLong: '9007199254740993' },
      { $numberInt: '7' },
      { $numberDecimal: '1.50' },
      { $numberDouble: 'NaN' },
    ],
    uuid: { $binary: { base64: 'c//SZESzTGmQ6OfR38A11A==', subType: '04' } },
    bytes: { $binary: 'AQI=', $type: '00' },
    stamp: { $timestamp: { t: 1, i: 2 } },
  };
  expect((await read(JSON.stringify(row))).documents).toEqual([
    '{"_id":"65f1c0ffee0123456789abcd","dates":["2024-03-01T09:00:00.000Z","1969-12-31T23:59:59.000Z","2015-01-01T00:00:00.000Z"],' +
      '"numbers":[9007199254740993,7,1.5,"NaN"],"uuid":"73ffd264-44b3-4c69-90e8-e7d1dfc035d4","bytes":"AQI=","stamp":{"$timestamp":{"t":1,"i":2}}}',
  ]);
});

it('gives each row its own id, also beyond the rows that it counts, and the same ids in any order', () =>
  fc.assert(
    fc.property(fc.array(fc.nat(5)), fc.nat(6), (numbers, countedMax) => {
      const ids = (rows: number[], max: number) =>
        rows.map((n) => ({ n })).map(createContentHashIdGenerator(sha256Digest128, max));
      expect(new Set(ids(numbers, countedMax)).size).toBe(numbers.length);
      expect(ids(numbers.toReversed(), 6).sort()).toEqual(ids(numbers, 6).sort());
    }),
  ));

it('names a repeated id among those that it remembers, and says where it stops remembering', () => {
  const [a, b] = ['a', 'b'].map((end) => 'x'.repeat(40) + end);
  const found = [a!, b!, 'c', 'c', b!]
    .map((id, at) => ({ kind: 'document', line: at + 1, id, document: {} }) as const)
    .flatMap(createDuplicateIdDetector(sha256Digest128, 2));
  expect(found.map(({ kind, line }) => `${kind} ${line}`).join()).toBe(
    'document 1,note 2,document 2,document 3,document 4,bad 5',
  );
});

it('gives a row of CSV the same id whatever types its columns get', async () => {
  const firstId = async (file: string, options = {}) => JSON.parse((await read(file, options)).documents[0]!)._id;
  const id = await firstId('zip,ok\n10115,TRUE');
  expect(await firstId('zip,ok\n10115,TRUE', { text: ['zip'] })).toBe(id);
  expect(await firstId('zip,ok\n10115,TRUE\n01234,perhaps')).toBe(id);
});

it('writes no text as a cell that a spreadsheet runs or takes for a number, and reads each back', async () => {
  const texts = fc.array(fc.constantFrom(...'=+-@\'" \t0129.E/a', 'TRUE', 'Sep'), { minLength: 1 });
  await fc.assert(
    fc.property(
      texts.map((parts) => parts.join('')),
      (text) => {
        const cell = formatCsvCell(text, false);
        expect(unescapeCsvCell(cell)).toBe(text);
        if (/^="[^"]*"$/.test(cell)) return;
        expect(cell).not.toMatch(/^\s*[=+\-@]|^\t|^TRUE$/);
        expect(Number(cell.trim() || 'empty')).toBeNaN();
      },
    ),
    { numRuns: 2_000 },
  );
});

it.each([
  ['JSON lines', '', '{"a":1}\n'],
  ['JSON', '[', '{"a":1},'],
  ['CSV', 'a,b\n', 'a long enough cell,1\n'],
])('gives the first rows of endless %s in a web stream, and lets go of the stream', async (_, start, row) => {
  let isCancelled = false;
  const stream = new ReadableStream<Uint8Array>({
    start: (controller) => controller.enqueue(Buffer.from(start + row)),
    pull: (controller) => controller.enqueue(Buffer.from(row.repeat(1_000))),
    cancel: () => {
      isCancelled = true;
    },
  });
  const { rows } = await openImportFile(stream);
  expect((await rows.next()).value).toMatchObject({ kind: 'document' });
  await rows.return(undefined);
  expect(isCancelled).toBe(true);
});
