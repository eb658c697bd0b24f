/** An export is edited and imported again, while other people change the database. */

import { stringify } from 'csv-stringify/sync';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { ExactNumber } from '../../src/core/document/json/exact-number.ts';
import { buildDocumentFromFieldPaths } from '../../src/core/document/json/field-paths.ts';
import type { JsonObject } from '../../src/core/document/json/json-values.ts';
import { stringifyLosslessJson } from '../../src/core/document/json/lossless-json.ts';
import { openTestCluster, type TestCluster } from '../../src/testing.ts';
import { jsonPosterForDatabase } from '../../src/tools/admin/database-requests.ts';
import { createRunningNodeClient, type RunningNodeClient } from '../../src/tools/admin/running-node-client.ts';
import { parseCsvRecords } from '../../src/tools/files/csv-records.ts';
import { type ExportOptions, exportDocuments } from '../../src/tools/files/export-documents.ts';
import { editsOfJsonRow, withFieldEdits } from '../../src/tools/files/field-edits.ts';
import { openImportFile } from '../../src/tools/files/import-file.ts';
import { type ImportOptions, type ImportProgress, importRows } from '../../src/tools/files/import-rows.ts';
import type { ImportFileOptions } from '../../src/tools/files/rows.ts';
import type { PostJsonToDatabase } from '../../src/tools/files/stored-documents.ts';
import { inChunks } from './file-rows.ts';

let cluster: TestCluster;
let node: RunningNodeClient;
let made = 0;

beforeAll(async () => {
  cluster = await openTestCluster({ nodes: 1 });
  node = createRunningNodeClient(cluster.urls[0]!);
});
afterAll(() => cluster.close());

async function database(documents: readonly object[], replication: object = {}) {
  const path = `/d${++made}`;
  await node.json('PUT', path, { timeoutMs: 60_000, body: { replication } });
  const post = jsonPosterForDatabase(node, path);
  const json = async (below: string, body: object) =>
    JSON.parse(await (await post(below, JSON.stringify(body))).text());
  const all = async (): Promise<Record<string, JsonObject>> => {
    const { rows } = await json('/_all_docs?include_docs=true&conflicts=true', {});
    return Object.fromEntries(rows.map(({ doc, id }: JsonObject) => [id, doc]));
  };
  const change = async (id: string, fields: object) =>
    expect(await json('/_bulk_docs', { docs: [{ _id: id, ...(await all())[id], ...fields }] })).toMatchObject([
      { ok: true },
    ]);
  await json('/_bulk_docs', { docs: documents });
  return { post, json, all, change };
}

async function imported(post: PostJsonToDatabase, file: string, options: ImportOptions & ImportFileOptions) {
  const steps: ImportProgress[] = [];
  for await (const step of importRows((await openImportFile(inChunks(file), options)).rows, post, options))
    steps.push(step);
  const remarks = steps.flatMap((step) => step.remarks);
  const said = remarks.map(({ kind, line, text }) => `${kind} ${line}: ${text}`);
  const keptCells = steps.flatMap((step) => step.keptCells);
  return { ...steps.at(-1)!, remarks, said, keptCells, writes: steps.flatMap((step) => step.writes) };
}

async function exported(post: PostJsonToDatabase, options: ExportOptions): Promise<string> {
  let file = '';
  for await (const { text } of exportDocuments(post, options)) file += text;
  return file;
}

const update = { update: true };
const attached = { 'a.txt': { content_type: 'text/plain', data: 'aGk=' } };

/** For each field, the values that it may have. The model keeps a document flat, under these names. */
const values: Readonly<Record<string, readonly unknown[]>> = {
  price: [1, 2.5, 1_700_000_000_123],
  zip: ['01234', '10115', '=1'],
  seen: ['2024-01-02 10:30:45', '09:30', '2025-03'],
  ok: [true, false],
  tags: [[], ['x', 'y']],
  'at.city': ['Seoul', 'a;\n"b"'],
  'at.post code': ['1.10', 'true'],
};
type Flat = Readonly<Record<string, unknown>>;
const names = Object.keys(values);
const flat = (more: readonly unknown[]) =>
  fc.record(Object.fromEntries(names.map((name) => [name, fc.constantFrom(...values[name]!, ...more)])), {
    requiredKeys: [],
    noNullPrototype: true,
  });
const nested = (fields: Flat) =>
  buildDocumentFromFieldPaths(
    Object.entries(fields).flatMap(([name, value]) => (value === undefined ? [] : [[name.split('.'), value] as const])),
  );

const respellings: Readonly<Record<string, string>> = {
  1700000000123: '1.7E+12',
  '01234': '1234',
  '1.10': '1.1',
  '2024-01-02 10:30:45': '1/2/2024 10:30',
  '09:30': '9:30',
  '2025-03': 'Mar-25',
};

/** A spreadsheet evaluates the guards of texts. At the next time, it shows numbers, dates and truth values in its own way. */
function savedBySpreadsheet(cell: string): string {
  const bare = /^="(.*)"$/.exec(cell)?.[1] ?? cell;
  return respellings[bare] ?? (bare === cell ? cell.replace(/^(?:true|false)$/, (word) => word.toUpperCase()) : bare);
}

it('changes only the edited fields, loses no change of others, and reports each outdated row', () => {
  const life = fc.record({
    stored: flat([]),
    // Undefined empties the cell.
    edits: fc.oneof(fc.constant<Flat>({}), flat([undefined])),
    isRowDeleted: fc.nat(5).map((n) => n === 0),
    other: fc.constantFrom('none', 'none', 'none', 'edit', 'attach', 'delete', 'conflict', 'race'),
  });
  const setting = fc.record({
    replication: fc.constantFrom<object>(
      { strategy: 'single-leader' },
      { strategy: 'multi-leader' },
      { strategy: 'leaderless' },
      { strategy: 'multi-leader', resolver: 'last-write-wins' },
      { strategy: 'multi-leader', fields: { price: 'counter', tags: 'set' } },
      { strategy: 'leaderless', resolver: 'merge' },
    ),
    format: fc.constantFrom('csv', 'spreadsheet', 'json-lines'),
    // The columns that the person has kept or added.
    columns: fc.shuffledSubarray(names, { minLength: 1 }),
    removesFields: fc.boolean(),
    isCompacted: fc.boolean(),
    isRepeated: fc.boolean(),
    batchRowsMax: fc.constantFrom(2, 1_000),
  });
  return fc.assert(
    fc.property(fc.array(life, { minLength: 3, maxLength: 8 }), setting, async (lives, given) => {
      const { batchRowsMax, columns, format, isCompacted, isRepeated, replication } = given;
      const removeMissing = given.removesFields && format !== 'json-lines';
      const options = { ...update, removeMissing };
      const people = lives.map((one, at) => ({ ...one, id: `d${at}` }));
      const db = await database(
        people.map(({ id, stored }) => ({ _id: id, ...nested(stored), unseen: null, _attachments: attached })),
        replication,
      );
      const cells: (readonly string[])[] = [];
      const csv = (await exported(db.post, { format: 'csv' })).slice(1).replaceAll('\r\n', '\n');
      for await (const read of parseCsvRecords([csv], { delimiter: ',', isSpaced: false }))
        if (read.kind === 'record') cells.push(read.cells);
      const exportedCell = (id: string, name: string) =>
        cells.find(([first]) => first === id)![cells[0]!.indexOf(name)] ?? '';

      const rows = people
        .filter(({ isRowDeleted }) => !isRowDeleted)
        .toReversed()
        .map((person) => {
          const edits = Object.entries(person.edits).filter(
            ([name, value]) =>
              columns.includes(name) &&
              JSON.stringify(value) !== JSON.stringify(person.stored[name]) &&
              (format !== 'json-lines' || value !== undefined) &&
              // In a table, only the stored values or the column tell that these are texts.
              (format === 'json-lines' ||
                name in person.stored ||
                !['10115', '1.10', 'true'].includes(value as string)),
          );
          const applied = edits.filter(([, value]) => removeMissing || value !== undefined);
          const [cells, fields] = [edits, applied].map((some) => Object.fromEntries(some) as Flat);
          return { ...person, cells: cells!, edits: fields!, isEdited: applied.length > 0 };
        });
      const typed = (value: unknown) => (typeof value === 'string' ? value : (JSON.stringify(value) ?? ''));
      const saved = format === 'spreadsheet' ? savedBySpreadsheet : (cell: string) => cell;
      const header = ['_id', ...columns, '_rev'];
      const file =
        format === 'json-lines'
          ? rows
              .map(({ edits, id, stored }) => {
                const fields = Object.fromEntries(columns.map((name) => [name, { ...stored, ...edits }[name]]));
                return `${JSON.stringify({ _id: id, _rev: exportedCell(id, '_rev'), ...nested(fields) })}\n`;
              })
              .concat('{"_id":"added"}\n')
              .join('')
          : stringify([
              header,
              ...rows.map(({ cells, id }) =>
                header.map((name) => (name in cells ? typed(cells[name]) : saved(exportedCell(id, name)))),
              ),
              header.map((name) => (name === '_id' ? 'added' : '')),
            ]);
      const lineOf = new Map<string, number>();
      for await (const row of (await openImportFile(inChunks(file))).rows)
        if (row.kind === 'document') lineOf.set(row.id, row.line);

      for (const { id, other } of people) {
        if (other === 'edit') await db.change(id, { note: 'theirs' });
        if (other === 'attach') await db.change(id, { _attachments: { 'b.txt': attached['a.txt'] } });
        if (other === 'delete') await db.change(id, { _deleted: true });
        const winner = { _id: id, _rev: `9-${'f'.repeat(32)}`, note: 'theirs' };
        if (other === 'conflict') await db.json('/_bulk_docs', { new_edits: false, docs: [winner] });
      }
      if (isCompacted) await db.json('/_compact', {});
      const before = await db.all();
      const preview = await imported(db.post, file, { ...options, dryRun: true });
      expect(await db.all()).toEqual(before);

      const raced = new Set<string>();
      const racing: PostJsonToDatabase = async (path, json, headers) => {
        if (!path.startsWith('/_bulk_docs')) return db.post(path, json, headers);
        for (const { id } of rows.filter(({ id, other }) => other === 'race' && json.includes(`"${id}"`))) {
          raced.add(id);
          await db.change(id, { note: 'theirs' });
          before[id] = (await db.all())[id]!;
        }
        // The answer is lost. Every second repetition lacks the key, which a proxy may drop.
        if (isRepeated) await (await db.post(path, json, headers)).text();
        return db.post(path, json, batchRowsMax === 2 ? headers : {});
      };
      const first = await imported(racing, file, { ...options, batchRowsMax });
      const after = await db.all();
      const isOutdated = ({ id, other }: (typeof rows)[number]) => raced.has(id) || !['none', 'race'].includes(other);
      const written = rows.filter((row) => row.isEdited && !isOutdated(row));
      const expected: Record<string, unknown> = { ...before, added: { _id: 'added', _rev: expect.any(String) } };
      for (const { edits, id, stored } of written) {
        const { _attachments } = before[id]!;
        const _rev = expect.stringMatching(/^2-/);
        expected[id] = { _id: id, _rev, _attachments, unseen: null, ...nested({ ...stored, ...edits }) };
      }
      expect(after).toEqual(expected);
      expect(first.counts).toMatchObject({ created: 1, updated: written.length });
      expect(preview.counts.updated).toBe(written.length + raced.size);

      const second = await imported(db.post, file, options);
      expect(await db.all()).toEqual(after);
      for (const row of rows) {
        const [once, twice] = [first, second].map(({ remarks }) =>
          remarks
            .filter(({ line, text }) => line === lineOf.get(row.id) && text.includes(`"${row.id}"`))
            .map(({ kind }) => kind),
        );
        // Without the exported revision, an edit of the row looks like an edit of the document.
        const isUnsure = isCompacted || row.other === 'conflict';
        if (!isOutdated(row)) expect(once).toEqual([]);
        else if (isUnsure) expect(once).toHaveLength(1);
        else expect(once).toEqual([row.isEdited ? 'bad' : 'note']);
        expect(twice).toEqual(written.includes(row) ? ['note'] : once);
        if (isOutdated(row) || format === 'json-lines') continue;
        const isKept = (name: string) =>
          name in row.cells
            ? !(name in row.edits)
            : format === 'spreadsheet' && String(row.stored[name]) in respellings;
        expect(preview.keptCells.filter(({ line }) => line === lineOf.get(row.id))).toHaveLength(
          columns.filter(isKept).length,
        );
      }
    }),
    { numRuns: 15 },
  );
});

async function updated(stored: JsonObject, file: string, options: ImportFileOptions & ImportOptions = {}) {
  for await (const row of (await openImportFile(inChunks(file), options)).rows) {
    if (row.kind !== 'document') continue;
    const { edits, notes, refusal } =
      row.editsTo?.(stored, options.removeMissing) ?? editsOfJsonRow(row.document, { _id: 'a', ...stored }, false);
    return [
      stringifyLosslessJson(withFieldEdits(stored, edits)),
      refusal ? 'refused' : notes.length > 0 ? 'noted' : '',
    ];
  }
  throw new Error('The file has no document.');
}

const long = new ExactNumber('1234567890123456789');
it.each<[JsonObject, string, JsonObject | undefined, string, (ImportFileOptions & ImportOptions)?]>([
  [{ n: '01234' }, '_id,n\na,10115', { n: '10115' }, ''],
  [{ n: 'n/a' }, '_id,n\na,5', { n: 5 }, ''],
  [{ n: long }, '_id,n\na,1234567890123456788', { n: new ExactNumber('1234567890123456788') }, ''],
  [{ n: long }, '_id,n\na,1.23457E+18', undefined, 'noted'],
  [{ n: '007' }, '_id,n\na,7', undefined, 'noted'],
  [{ n: '007' }, '_id,n\na,7', undefined, 'noted', { text: ['n'] }],
  [{ n: '007' }, "_id,n\na,'7", { n: '7' }, ''],
  [{ n: '007' }, '_id,n\na,"=""7"""', { n: '7' }, ''],
  [{ n: '7' }, "_id,n\na,'7", undefined, ''],
  [{}, "_id,n\na,'7", { n: '7' }, ''],
  [{ n: "'90" }, "_id,n\na,'91", { n: "'91" }, ''],
  [{ n: 1500 }, '_id,n\na,"1,500"', undefined, '', { text: ['n'] }],
  [{ n: 0.00001234 }, '_id,n\na,1.23E-05', undefined, 'noted'],
  [{ n: 0.00001234 }, "_id,n\na,'1.23E-05", { n: 0.0000123 }, ''],
  [{ n: 0.00001234 }, '_id,n\na,1.24E-05', { n: 0.0000124 }, ''],
  [{ n: '09:30' }, '_id,n\na,09:30:00 AM', undefined, 'noted'],
  [{ n: '09:30' }, '_id,n\na,9:00', { n: '9:00' }, ''],
  [{ n: '09:30' }, '_id,n\na,9:30 PM', { n: '9:30 PM' }, ''],
  [{ n: '1-2' }, '_id,n\na,2-Jan', undefined, 'noted'],
  [{ n: '1.5%' }, '_id,n\na,1.50%', undefined, 'noted'],
  [{ n: '12 Market' }, '_id,n\na,12 Mar', { n: '12 Mar' }, ''],
  [{ n: '2024-03-05' }, '_id,n\na,03.05.2024', undefined, 'noted'],
  [{ n: '2024-03-05' }, "_id,n\na,'03.05.2024", { n: '03.05.2024' }, ''],
  [{ n: '7' }, '_id,n\na,007', { n: '007' }, ''],
  [{ n: 0.123456789012 }, '_id,n\na,0.123456789', undefined, 'noted'],
  [{ n: 1234567.891 }, '_id,n\na,1234567.89', { n: 1234567.89 }, ''],
  [{ n: '2024-03-11' }, '_id,n\na,3/11/24', undefined, 'noted'],
  [{ n: '2024-03-11' }, '_id,n\na,11 Mar 2024', undefined, 'noted'],
  [{ n: '2024-03-11' }, '_id,n\na,45362', undefined, 'noted'],
  [{ n: '2024-03-11' }, '_id,n\na,2024-11-03', { n: '2024-11-03' }, ''],
  [{ n: '2024-03-11' }, '_id,n\na,2024-03-11 취소', { n: '2024-03-11 취소' }, ''],
  [{ n: '2024-03-11' }, '_id,n\na,4 Nov 2024', undefined, 'refused'],
  [{ n: '2024-03-11' }, '_id,n\na,3/12/2024', undefined, 'refused'],
  [{ n: '2024-03-11' }, '_id,n\na,3/12/2024', { n: '3/12/2024' }, '', { text: ['n'] }],
  [{ n: '2024-03-11' }, '_id,n\na,2024. 3. 11.', undefined, 'noted'],
  [{ n: '2026-01-02T15:04:05Z' }, '_id,n\na,1/2/26 3:04 PM', undefined, 'noted'],
  [{ n: '2026-01-02T03:04:05.678Z' }, '_id,n\na,2026-01-02 3:04:05', undefined, 'noted'],
  [{ n: '2026-01-02 03:04' }, '_id,n\na,02.01.2026 03:04:00', undefined, 'noted'],
  [{ n: '2026-01-02 03:04' }, '_id,n\na,1/2/2026 3:05', undefined, 'refused'],
  [{ n: '2026-01-02 03:04' }, '_id,n\na,2026-01-02 03:05', { n: '2026-01-02 03:05' }, ''],
  [{ n: '2026-01-02 03:04' }, '_id,n\na,2026-01-02', undefined, 'noted'],
  [{ n: '2026-01-02T03:04:05Z' }, '_id,n\na,2026-01-02T03:04:05+09:00', { n: '2026-01-02T03:04:05+09:00' }, ''],
  [{ n: '1234567890123456789' }, '_id,n\na,1234567890123450000', undefined, 'noted'],
  [{ n: 1, m: 1 }, '_id,n\na,', undefined, 'noted'],
  [{ n: 1, m: 1 }, '_id,n\na,', { m: 1 }, '', { removeMissing: true }],
  [{ 'n ': 1 }, '_id,n ,n\na,2,', { 'n ': 2 }, ''],
  [{}, '_id,n,n.b\na,,2', { n: { b: 2 } }, ''],
  [{ n: ['x'] }, '_id,n.1,n.2\na,y,z', { n: ['x', 'y', 'z'] }, ''],
  [{ n: 'Köln' }, '_id,n\na,Ko\u0308ln', undefined, 'noted'],
  [{ n: 1e-12 }, '_id,n\na,0', { n: 0 }, ''],
  [{ n: 1.5 }, '_id;n\na;1,5', undefined, ''],
  [{ n: 10 }, '_id,n\na,$10.00', undefined, 'refused'],
  [{ n: 10 }, '_id,n\na,10', undefined, '', { text: ['n'] }],
  [{ n: 1.234 }, 'k;n\na;1.234', { n: 1234, k: 'a' }, '', { decimal: ',', id: 'k' }],
  [{ n: [1] }, '_id,n\na,"[1,"', undefined, 'refused'],
  [{ n: ['x', 'y'] }, '_id,n.1\na,z', { n: ['x', 'z'] }, ''],
  [{ n: ['x', 'y'] }, '_id,n.0\na,', undefined, 'noted'],
  [{ n: ['x'] }, '_id,n.5\na,z', undefined, 'refused'],
  [{ n: { b: 1 } }, '_id,n\na,', undefined, 'noted'],
  [{ n: { b: 1 } }, '_id,n,n.b\na,,2', { n: { b: 2 } }, ''],
  [{ n: 1 }, '_id,n,n.b,_rev\na,,2,1-a', { n: { b: 2 } }, '', { removeMissing: true }],
  [{ n: 1 }, '_id,n.b\na,2', undefined, 'refused'],
  [{ v__: 1 }, '_id,__v\na,2', { v__: 2 }, ''],
  [{ n: ['x', 'y'] }, '{"_id":"a","n":{"1":"z"}}', { n: ['x', 'z'] }, ''],
  [{ n: { b: 1, c: 1 } }, '{"_id":"a","n":{"b":null}}', { n: { b: null, c: 1 } }, 'noted'],
  [{ n: { $date: '2024-01-01T00:00:00Z' } }, '{"_id":"a","n":{"$date":"2024-01-01T00:00:00Z"}}', undefined, ''],
  [{ n: long }, '{"_id":"a","n":1234567890123456800}', undefined, ''],
])('tells an edit from an unchanged value, case %#', async (stored, file, expected, said, options) => {
  expect(await updated(stored, file, options)).toEqual([stringifyLosslessJson(expected ?? stored), said]);
});

it('takes a price list without revisions, says so once, and brings no deleted document back', async () => {
  const db = await database(['a', 'b', 'c'].map((sku) => ({ _id: sku, sku, price: 1, stock: 4 })));
  await db.change('c', { _deleted: true });
  const { said } = await imported(db.post, 'sku,price\na,2\nb,3\nc,4\nd,5', { ...update, id: 'sku' });
  expect(said).toEqual([expect.stringMatching(/^note 2: .*no _rev/), expect.stringMatching(/^bad 4: .*deleted/)]);
  expect(Object.values(await db.all())).toMatchObject([{ price: 2, stock: 4 }, { price: 3, stock: 4 }, { price: 5 }]);
  expect((await imported(db.post, 'sku,price\na,7', update)).remarks).toMatchObject([{ kind: 'bad', option: 'id' }]);
});

it('writes no row of another database, no added row over a document, and none that a rule refuses', async () => {
  const validate_doc_update = 'function (doc) { if (doc.n < 0) throw { forbidden: "n is negative" } }';
  const db = await database([
    ...['a', 'b', 'c'].map((_id) => ({ _id, n: 1 })),
    { _id: '_design/a', validate_doc_update },
  ]);
  const before = await db.all();
  const file = `_id,n,_rev\na,2,1-abc\nb,2,\nc,-1,${before.c!._rev}\npurged,1,1-abc`;
  expect((await imported(db.post, file, update)).said).toEqual(
    [
      /^bad 2: .*in its history.*"n".*remove the _rev/,
      /^bad 3: .*exists/,
      /^bad 4: .*negative/,
      /^bad 5: .*has no document/,
    ].map((text) => expect.stringMatching(text)),
  );
  expect(await db.all()).toEqual(before);
});

it('removes the fields that a JSON row lacks only when asked, and follows edits of attachments', async () => {
  const db = await database(['a', 'b'].map((_id) => ({ _id, n: 1, at: { city: 'x' }, _attachments: attached })));
  const [a, b] = (await exported(db.post, { format: 'json-lines' })).split('\n');
  await db.change('b', { n: 2 });
  const file = `${a!.replace('"city":"x"', '')}\n${b}`;
  expect((await imported(db.post, file, update)).said).toEqual([
    expect.stringMatching(/^note 1: .*"at.city", stay/),
    'note 2: The document "b" has changed in "n" since the export. The row has no edits.',
  ]);
  const edited = file.replaceAll('aGk=', 'aG8=');
  const whole = { ...update, removeMissing: true };
  const outdated = [expect.stringMatching(/^bad 2: .*edit of "_attachments.a/)];
  expect(await imported(db.post, edited, whole)).toMatchObject({ counts: { updated: 1 }, said: outdated });
  expect((await imported(db.post, edited, whole)).counts).toMatchObject({ unchanged: 1, bad: 1 });
  expect((await db.all()).a).toMatchObject({ n: 1, _attachments: { 'a.txt': { revpos: 2 } } });
  expect((await db.all()).a!.at).toEqual({});
});

it('updates a shared text, and finds no conflict in the state that the node has added', async () => {
  const db = await database([{ _id: 'a', text: 'one' }], { strategy: 'multi-leader', resolver: 'text' });
  await db.change('a', { text: 'one two' });
  const file = (await exported(db.post, { format: 'csv' })).replace('one two', 'one three');
  expect((await imported(db.post, file, update)).counts).toMatchObject({ updated: 1 });
  expect((await imported(db.post, file, update)).counts).toMatchObject({ unchanged: 1 });
  expect((await db.all()).a).toMatchObject({ text: 'one three' });
});

it('puts an old export back with overwrite, and counts what that destroys', async () => {
  const db = await database(['a', 'b', 'c'].map((_id) => ({ _id, n: 1 })));
  const file = await exported(db.post, { format: 'csv' });
  await db.change('a', { n: 2 });
  await db.change('b', { note: 'x' });
  await db.change('c', { _deleted: true });
  for (const dryRun of [true, false])
    expect(await imported(db.post, file, { overwrite: true, dryRun })).toMatchObject({
      counts: { replaced: 2, created: 1 },
      losses: { fields: 1, change: 2, deletion: 1 },
    });
  expect(Object.values(await db.all()).map(({ _rev, ...fields }) => fields)).toEqual(
    ['a', 'b', 'c'].map((_id) => ({ _id, n: 1 })),
  );
});

it('counts the unwritten cells of each column at the end, and lists each', async () => {
  const db = await database(['a', 'b', 'c'].map((_id) => ({ _id, day: '2024-03-11', phone: 'p' })));
  const before = await db.all();
  const file = '_id,day,phone\na,2024-03-11,\nb,3/11/2024,p\nc,11/3/2024,';
  const { keptCells, said } = await imported(db.post, file, { ...update, batchRowsMax: 1 });
  expect(said).toEqual([
    expect.stringMatching(/^note 2: The field "phone" stays in 2 documents/),
    expect.stringMatching(/^note 3: 2 cells of the column "day".*apostrophe/),
  ]);
  expect(keptCells.map(({ line }) => line)).toEqual([2, 3, 4, 4]);
  expect(await db.all()).toEqual(before);
});

it('gives a new field, also of an added row, the type that it has in the other documents', async () => {
  const db = await database([{ _id: 'a', price: null }, { _id: 'b', price: 10, zip: '12345' }, { _id: 'c' }]);
  const file = '_id,price,zip\na,30,77777\nb,10,12345\nc,$21,\nd,40,88888\ne,n/a,';
  for (const updated of [1, 0])
    expect((await imported(db.post, file, update)).counts).toMatchObject({ updated, bad: 1 });
  expect(await db.all()).toMatchObject({
    a: { price: 30, zip: '77777' },
    d: { price: 40, zip: '88888' },
    e: { price: 'n/a' },
  });
});

it('reports a row whose edit a colleague has made too', async () => {
  const db = await database([{ _id: 'a', votes: 3 }]);
  const file = (await exported(db.post, { format: 'csv' })).replace(',3,', ',4,');
  await db.change('a', { votes: 4 });
  expect((await imported(db.post, file, update)).said).toEqual([expect.stringMatching(/^note 2: .*somebody else/)]);
});

it('nests a column beside its empty parent, and leaves a document the name that an earlier import has stored', async () => {
  const db = await database([
    { _id: 'a', at: null },
    { _id: 'old', 'at.city': 'z' },
  ]);
  const file = '_id,at.city,at\na,x,\nnew,y,\nold,z,';
  expect((await imported(db.post, file, { overwrite: true })).counts).toMatchObject({ replaced: 1, unchanged: 1 });
  expect(await db.all()).toMatchObject({ a: { at: { city: 'x' } }, new: { at: { city: 'y' } } });
  await imported(db.post, '{"at.city":"w"}', {});
  expect((await imported(db.post, 'at,at.city\n,w', {})).counts).toMatchObject({ unchanged: 1 });
});

it.each([{}, update, { overwrite: true }])('takes an export into another database with %j', async (options) => {
  const source = await database([{ _id: 'a', n: 1 }]);
  await source.change('a', { n: 2 });
  const file = await exported(source.post, { format: 'csv' });
  const target = await database([{ _id: '_design/a' }]);
  expect(await imported(target.post, file, options)).toMatchObject({ counts: { created: 1 }, said: [] });
  expect(await imported(target.post, file, options)).toMatchObject({ counts: { unchanged: 1 }, said: [] });
  expect((await imported(target.post, file.replace('a,2', 'a,3'), options)).losses.change).toBe(0);
  // The node refuses a request that names such a revision.
  expect((await imported(target.post, `_id,n,_rev\na,4,${'9'.repeat(20)}-x`, options)).counts.created).toBe(0);
});

it('updates by an edited row that has its history, and still joins new revisions', async () => {
  const db = await database([]);
  const row = (_id: string, n: number) => JSON.stringify({ _id, _rev: '1-a', _revisions: { start: 1, ids: ['a'] }, n });
  await imported(db.post, `${row('a', 1)}\n${row('b', 1)}`, {});
  const file = [row('a', 2), row('b', 1), row('c', 1)].join('\n');
  expect(await imported(db.post, file, update)).toMatchObject({ counts: { updated: 1, unchanged: 1, created: 1 } });
  expect(await imported(db.post, file, update)).toMatchObject({
    counts: { unchanged: 3 },
    said: [expect.stringMatching(/^note 1: .*already/)],
  });
  expect(await db.all()).toMatchObject({ a: { n: 2 }, b: { _rev: '1-a' }, c: { _rev: '1-a' } });
});

it('reads each field of a wide row a few times, however many fields it removes', () => {
  const names = Array.from({ length: 500 }, (_, at) => `f${at}`);
  let reads = 0;
  const counted = (target: object) =>
    new Proxy(target, { get: (...asked) => ++reads && Reflect.get(...asked) }) as JsonObject;
  const wide = () => Object.fromEntries(names.map((name) => [name, 1]));
  const stored = { ...wide(), ...Object.fromEntries(names.map((name) => [`old ${name}`, 1])) };
  expect(editsOfJsonRow(counted(wide()), stored, true).edits).toHaveLength(500);
  expect(reads).toBeLessThan(10 * names.length);
});

/** As Jira writes it: each list has as many columns as its longest value needs. */
function withRepeatedColumns(lists: readonly (readonly unknown[])[], idColumn = 'key'): string {
  const width = Math.max(2, ...lists.map(({ length }) => length));
  const rows = lists.map((list, at) => [`k${at}`, ...Array.from({ length: width }, (_, item) => list[item])]);
  return stringify([[idColumn, ...Array(width).fill('labels')], ...rows]);
}

it('gives documents the lists of repeated columns, however a later file or an export is imported', async () => {
  const listsOf = (...items: unknown[]) =>
    fc.array(fc.array(fc.constantFrom(...items), { maxLength: 3 }), { minLength: 3, maxLength: 3 });
  const [words, numbers] = [listsOf('bug', 'a, "b"\nc', '로그인'), listsOf(1, 25, 300)];
  const files = fc.oneof(fc.tuple(words, words), fc.tuple(numbers, numbers));
  const manner = fc.constantFrom<ImportOptions>({ overwrite: true }, update, { update: true, removeMissing: true });
  await fc.assert(
    fc.asyncProperty(files, manner, fc.constantFrom('key', '_id'), async ([first, second], options, id) => {
      const [{ all, post }, copy] = [await database([]), await database([])];
      const labelsIn = async (read: typeof all) => Object.values(await read()).map(({ labels }) => labels);
      await imported(post, withRepeatedColumns(first, id), { id });
      expect(await labelsIn(all)).toEqual(first);
      expect((await imported(post, withRepeatedColumns(first, id), { id, ...options })).writes).toEqual([]);
      await imported(post, withRepeatedColumns(second, id), { id, ...options });
      const expected = second.map((list, at) => (list.length === 0 && options === update ? first[at] : list));
      expect(await labelsIn(all)).toEqual(expected);
      await imported(copy.post, await exported(post, { format: 'csv' }), {});
      expect(await labelsIn(copy.all)).toEqual(expected);
    }),
    { numRuns: 12 },
  );
});

it.each([
  ['makes a list of a single value', 'bug', ['bug', 'ui'], ['bug', 'ui'], /one list/],
  ['keeps the type of its items', ['7', 'bug'], [8, 9, 7], ['8', '9', '7'], /one list/],
  ['leaves a list with a respelled item', ['007', 'bug'], [7, 'ui'], ['007', 'bug'], /may have respelled/],
  ['leaves a list whose cells are empty', ['bug'], [], ['bug'], /"labels" stays in 1 document/],
  ['refuses an item of another type', [1], [1, 'two'], [1], /holds a number, but its cell has "two"/],
])('an update by repeated columns %s', async (_, labels, cells, expected, said) => {
  const { all, post } = await database([{ _id: 'k0', key: 'k0', labels }]);
  const result = await imported(post, withRepeatedColumns([cells]), { id: 'key', ...update });
  expect((await all()).k0!.labels).toEqual(expected);
  expect(result.said.join('\n')).toMatch(said);
});
