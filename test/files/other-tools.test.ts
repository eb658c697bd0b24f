/** The law for the files of other programs: a file gives the documents that were written into it, or the import says what to do. */

import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { ImportFileOptions } from '../../src/tools/files/rows.ts';
import { read } from './file-rows.ts';

const person = fc.record(
  {
    name: fc
      .array(fc.constantFrom('Ada', '서울', '"', ',', '\r\n', '\n', '}'), { maxLength: 3 })
      .map((all) => `A${all.join('')}.`),
    born: fc.integer({ min: -1e12, max: 2e12 }).map((time) => new Date(time).toISOString()),
    tags: fc.array(fc.constantFrom('x', 'y z'), { minLength: 1, maxLength: 3 }),
    lines: fc.array(fc.record({ n: fc.nat(9) }, { noNullPrototype: true }), { minLength: 1, maxLength: 2 }),
  },
  { noNullPrototype: true },
);
type Person = typeof person extends fc.Arbitrary<infer Value> ? Value : never;

interface Tool {
  write(people: readonly Person[], json: (value: unknown) => string, lineEnd: string): string;
  /** Default: `k0`, `k1` and so on. */
  readonly idAt?: (at: number) => string;
  /** The options that the file needs, and what the import says without them. */
  readonly needs?: readonly [ImportFileOptions, RegExp];
  readonly note?: RegExp;
}

const keyed = (rows: readonly object[]) => Object.fromEntries(rows.map((row, at) => [`k${at}`, row]));
const hex = (at: number) => `65f1c0ffee0123456789abc${at}`;
const table = (rows: readonly (readonly unknown[])[], lineEnd: string) =>
  rows.map((row) => row.map((cell) => `"${String(cell ?? '').replaceAll('"', '""')}"`).join() + lineEnd).join('');
const dexie = (tables: Readonly<Record<string, readonly [schema: string, rows: readonly unknown[]]>>) => ({
  formatName: 'dexie',
  formatVersion: 1,
  data: {
    databaseName: 'app',
    tables: Object.entries(tables).map(([name, [schema, rows]]) => ({ name, schema, rowCount: rows.length })),
    data: Object.entries(tables).map(([tableName, [schema, rows]]) => ({ tableName, inbound: schema !== '', rows })),
  },
});

const tools: Readonly<Record<string, Tool>> = {
  'pouchdb-dump': {
    write: (people, _, lineEnd) =>
      [
        { version: '1.2.9', db_type: 'http', start_time: '2026-01-01T00:00:00.000Z', db_info: { db_name: 'a' } },
        ...people.flatMap((one, at) => [{ docs: [{ ...one, _id: `k${at}`, _rev: '1-a' }] }, { seq: at }]),
      ]
        .map((line) => JSON.stringify(line))
        .join(lineEnd),
  },
  'Dexie, with keys in the rows': {
    write: (people, json) => {
      const $types = { born: 'date', gone: 'undef', tags: 'arrayNonindexKeys' };
      const rows = people.map((one, at) => ({ ...one, _id: at + 1, born: Date.parse(one.born), gone: 0, $types }));
      return json(dexie({ people: ['++_id,name', rows] }));
    },
    idAt: (at) => String(at + 1),
  },
  'Dexie, with several tables and keys beside the rows': {
    write: (people, json) => {
      const $types = { $: { '': 'arrayNonindexKeys', '1.born': 'date' } };
      const rows = people.map((one, at) => ({ $: [['k', at], { ...one, born: Date.parse(one.born) }], $types }));
      return json(dexie({ pets: ['id', [{ id: 1 }]], people: ['', rows], empty: ['id', []] }));
    },
    idAt: (at) => `["k",${at}]`,
    needs: [{ list: 'people' }, /^fault: .*"pets", "people", "empty"\. \[list/],
  },
  'Firebase, from the root': {
    write: (people, json) => {
      const ranked = people.map((one) => ({ ...one, name: { '.value': one.name, '.priority': 1 } }));
      return json({ config: { open: true }, shop: { users: { '.priority': 2, ...keyed(ranked) } } });
    },
    needs: [{ list: 'shop/users' }, /^note \d+: .*one document.* "shop.users"\. \[list/],
  },
  'Firebase, from one list': {
    write: (people, json) => json(keyed(people)),
    needs: [{ list: '.' }, /^note \d+: .*one document.* "\." \(the outermost object\)\. \[list/],
  },
  'Firebase, with numbers as keys': {
    write: (people, json) => json(people.flatMap((one) => [null, one])),
    idAt: (at) => String(2 * at + 1),
    needs: [{ id: '.key' }, /^bad \d+: .*"\.key".*\[id/],
  },
  Firestore: {
    write: (people, json) => {
      const typed = people.map((one) => {
        const _seconds = Math.floor(Date.parse(one.born) / 1_000);
        const value = { _seconds, _nanoseconds: (Date.parse(one.born) - _seconds * 1_000) * 1e6 };
        return { ...one, born: { __datatype__: 'timestamp', value }, __collections__: {} };
      });
      return json({ __collections__: { users: keyed(typed) } });
    },
    needs: [{ list: '__collections__.users' }, /^note \d+: .*"__collections__.users"\. \[list/],
  },
  'an API, in pages': {
    write: (people, json) => {
      const rows = people.map((one, at) => ({ ...one, _id: `k${at}` }));
      return json([{ results: [] }, { results: rows }]);
    },
    needs: [{ list: 'results' }, /^note \d+: .*only 2 documents.*"results"\. \[list/],
  },
  "Compass's CSV": {
    write: (people, _, lineEnd) => {
      const header = ['_id', 'name', 'born', 'tags[0]', 'tags[1]', 'tags[2]', 'lines[0].n', 'lines[1].n'];
      const rows = people.map(({ born, lines, name, tags }, at) => [
        ...[hex(at), name, born, tags[0], tags[1], tags[2]],
        ...[lines[0]?.n, lines[1]?.n],
      ]);
      return table([header, ...rows], lineEnd);
    },
    idAt: hex,
    note: /^note \d+: Columns such as "tags\[0\]" become arrays/,
  },
  "mongoexport's CSV without a header": {
    write: (people, _, lineEnd) =>
      table(
        people.map((one, at) => [
          `ObjectId(${hex(at)})`,
          one.name,
          one.born,
          ...[one.tags, one.lines].map((list) => JSON.stringify(list)),
        ]),
        lineEnd,
      ),
    idAt: hex,
    note: /^note 1: Ids such as "ObjectId.*\[text/,
    needs: [{ columns: ['_id', 'name', 'born', 'tags', 'lines'] }, /^fault: Line 1 .*no header\. \[header/],
  },
};

const saving = fc.record({
  start: fc.constantFrom('', '\ufeff'),
  indent: fc.constantFrom(0, 2),
  lineEnd: fc.constantFrom('\n', '\r\n'),
  chunks: fc.array(fc.integer({ min: 1, max: 200 }), { minLength: 1 }),
});

it.each(Object.entries(tools))('reads the file of %s, or says what it needs', (_, { idAt, needs, note, write }) =>
  fc.assert(
    fc.property(fc.array(person, { minLength: 3, maxLength: 5 }), saving, async (people, saved) => {
      const { chunks, indent, lineEnd, start } = saved;
      const json = (value: unknown) => JSON.stringify(value, null, indent).replaceAll('\n', lineEnd);
      const file = start + write(people, json, lineEnd);
      if (needs) expect((await read(file, {}, chunks)).said).toContainEqual(expect.stringMatching(needs[1]));
      const { documents, said } = await read(file, needs?.[0], chunks);
      expect(said).toEqual(note ? [expect.stringMatching(note)] : []);
      expect(documents.map((text) => ({ ...JSON.parse(text), _rev: undefined, _revisions: undefined }))).toEqual(
        people.map((one, at) => ({ _id: idAt?.(at) ?? `k${at}`, ...one })),
      );
    }),
    { numRuns: 15 },
  ),
);

it('says that a dump of PouchDB has fewer documents than its header counts', async () => {
  const docs = [
    { _id: 'a', _rev: '1-a' },
    { _id: 'a', _rev: '1-b' },
    { _id: 'b', _rev: '1-a', _deleted: true },
  ];
  const dump = (doc_count: number) =>
    [{ start_time: '', db_info: { doc_count } }, { docs }].map((line) => JSON.stringify(line)).join('\n');
  expect((await read(dump(1))).said).toEqual([]);
  expect((await read(dump(2))).said).toEqual([expect.stringMatching(/^note 2: .*only 1 of the 2 documents/)]);
});

it('names the types of Dexie that JSON lacks, and makes ids of compound keys', async () => {
  const row = {
    a: 1,
    b: { c: 0 },
    n: 'NaN',
    big: '12345678901234567891',
    $types: { 'b.c': 'date', n: 'nan', big: 'bigint' },
  };
  const { documents, said } = await read(JSON.stringify(dexie({ t: ['[a+b.c],n', [row, { a: 2 }]] })));
  expect(documents).toEqual([
    '{"_id":"[1,\\"1970-01-01T00:00:00.000Z\\"]","a":1,"b":{"c":"1970-01-01T00:00:00.000Z"},"n":"NaN","big":12345678901234567891}',
  ]);
  expect(said).toEqual([expect.stringMatching(/^note 1: .*"nan".*"n"/), 'bad 1: The row has no primary key.']);
});

it('gives a row the id that its literal names and cells have, so that no earlier import is doubled', async () => {
  const idOf = async (file: string) => JSON.parse((await read(file)).documents[0]!)._id;
  expect(await idOf(`tags[0],owner,text\r\n1,ObjectId(${hex(0)}),"a\r\nb"`)).toBe(
    await idOf(JSON.stringify({ 'tags[0]': 1, owner: `ObjectId(${hex(0)})`, text: 'a\nb' })),
  );
});
