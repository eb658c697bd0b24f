import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { ExactNumber } from '../../src/core/document/json/exact-number.ts';
import { stringifyLosslessJson } from '../../src/core/document/json/lossless-json.ts';
import { openTestCluster, type TestCluster } from '../../src/testing.ts';
import { jsonPosterForDatabase } from '../../src/tools/admin/database-requests.ts';
import { createRunningNodeClient, type RunningNodeClient } from '../../src/tools/admin/running-node-client.ts';
import { type ExportOptions, exportDocuments } from '../../src/tools/files/export-documents.ts';
import { openImportFile } from '../../src/tools/files/import-file.ts';
import { type ImportOptions, importRows } from '../../src/tools/files/import-rows.ts';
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

async function database(documents: readonly object[] = [], strategy = 'single-leader'): Promise<PostJsonToDatabase> {
  made += 1;
  await node.json('PUT', `/d${made}`, { timeoutMs: 60_000, body: { replication: { strategy } } });
  const post = jsonPosterForDatabase(node, `/d${made}`);
  const results = await (await post('/_bulk_docs', stringifyLosslessJson({ docs: documents }))).json();
  expect(results).toEqual(documents.map(() => expect.objectContaining({ ok: true })));
  return post;
}

async function imported(post: PostJsonToDatabase, file: string, options: ImportOptions & ImportFileOptions = {}) {
  const said: string[] = [];
  let counts = {};
  for await (const step of importRows((await openImportFile(inChunks(file), options)).rows, post, options)) {
    counts = step.counts;
    said.push(...step.remarks.map(({ line, text }) => `${line}: ${text}`));
  }
  return { ...counts, said };
}

async function exported(post: PostJsonToDatabase, options: ExportOptions): Promise<string> {
  let file = '';
  for await (const { text } of exportDocuments(post, options)) file += text;
  return file;
}

/** The documents in the node's own words, without their revisions. */
async function stored(post: PostJsonToDatabase): Promise<string> {
  const answer = await post('/_all_docs?include_docs=true&attachments=true', '{}');
  return (await answer.text()).replace(/"(?:_?rev|revpos)":"?[\w-]+"?/g, '');
}

const linesOf = (rows: readonly unknown[]) => rows.map((row) => `${stringifyLosslessJson(row)}\n`).join('');
const attached = { 'a.txt': { content_type: 'text/plain', data: 'aGk=' } };
const none = { created: 0, unchanged: 0, replaced: 0, updated: 0, bad: 0, said: [] };

it('gives the same documents after an export and an import of JSON', () => {
  const value = fc.oneof(
    fc.jsonValue({ maxDepth: 2, stringUnit: 'binary' }),
    fc.constantFrom(
      new ExactNumber('12345678901234567891'),
      { $date: '2024-01-01T00:00:00Z' },
      [{ doc: {} }],
      '\u2028',
    ),
  );
  const document = fc.tuple(
    fc.oneof(
      fc.string({ unit: 'binary', minLength: 1 }).filter((id) => !id.startsWith('_')),
      fc.constantFrom('..', '_design/a', 'constructor'),
    ),
    fc.dictionary(fc.constantFrom('a', 'rows', 'docs', '10', '$oid', '', 'a.b'), value),
    fc.constantFrom({}, { _attachments: attached }),
  );
  const documents = fc.uniqueArray(document, { selector: ([id]) => id, maxLength: 6 });
  return fc.assert(
    fc.property(documents, fc.constantFrom('json', 'json-lines' as const), async (all, format) => {
      const source = await database(all.map(([_id, body, files]) => ({ _id, ...body, ...files })));
      const target = await database();
      const file = await exported(source, { format });
      const said = all.length === 0 ? ['1: The file has no rows.'] : [];
      expect(await imported(target, file)).toEqual({ ...none, said, created: all.length });
      expect(await stored(target)).toBe(await stored(source));
      expect(await imported(source, file)).toEqual({ ...none, said, unchanged: all.length });
    }),
    { numRuns: 25, examples: [[[], 'json-lines']] },
  );
});

it('gives the documents of one run after any breaks and another run', () => {
  const rows = fc.array(fc.record({ _id: fc.constantFrom('a', 'b', 'c'), n: fc.nat(2) }, { requiredKeys: ['n'] }), {
    minLength: 1,
    maxLength: 12,
  });
  const breaks = fc.array(
    fc.record({ after: fc.nat(6), hasArrived: fc.boolean(), batchRowsMax: fc.integer({ min: 1, max: 5 }) }),
    { minLength: 1, maxLength: 3 },
  );
  const strategies = fc.constantFrom('single-leader', 'multi-leader', 'leaderless');
  return fc.assert(
    fc.property(rows, breaks, fc.boolean(), strategies, async (all, broken, overwrite, strategy) => {
      const post = await database([], strategy);
      for (const { after, batchRowsMax, hasArrived } of broken) {
        let left = after;
        const cut = new Error('cut');
        const breaking: PostJsonToDatabase = async (path, json) => {
          if (left-- > 0) return post(path, json);
          if (hasArrived) await (await post(path, json)).text();
          throw cut;
        };
        await imported(breaking, linesOf(all), { batchRowsMax, overwrite }).catch((error) => expect(error).toBe(cut));
      }
      await imported(post, linesOf(all), { overwrite });
      // Of rows with one id, the first one stays.
      const named = new Map(all.toReversed().flatMap(({ _id, n }) => (_id ? [[_id, n]] : [])));
      const expected = [
        ...[...named].map(([id, n]) => `${id}${n}`),
        ...all.flatMap(({ _id, n }) => (_id ? [] : `${n}`)),
      ];
      const found = JSON.parse(await exported(post, { format: 'json' })) as { _id: string; n: number }[];
      expect(found.map(({ _id, n }) => `${_id.length === 1 ? _id : ''}${n}`).sort()).toEqual(expected.sort());
    }),
    { numRuns: 25 },
  );
});

it('replaces a changed document only when asked, and leaves it its attachments', async () => {
  const post = await database([{ _id: 'a', n: 1, _attachments: attached }]);
  expect(await imported(post, '_id,n\na,1')).toEqual({ ...none, unchanged: 1 });
  expect(await imported(post, '_id,n\na,2')).toEqual({
    ...none,
    bad: 1,
    said: ['2: Another document has the id "a".'],
  });
  expect(await imported(post, '_id,n\na,2', { overwrite: true })).toEqual({ ...none, replaced: 1 });
  expect(JSON.parse(await exported(post, { format: 'json', selector: { n: 2 } }))).toMatchObject([
    { _attachments: attached },
  ]);
  const other = { _id: 'a', n: 2, _attachments: { 'a.txt': { content_type: 'text/plain', data: 'aG8=' } } };
  expect(await imported(post, linesOf([other]), { overwrite: true })).toEqual({ ...none, replaced: 1 });
});

it('finds its attachment without a content type again', async () => {
  const post = await database();
  const file = linesOf([{ _id: 'a', _attachments: { file: { data: 'aGk=' } } }]);
  expect(await imported(post, file)).toEqual({ ...none, created: 1 });
  expect(await imported(post, file)).toEqual({ ...none, unchanged: 1 });
});

it('names each row that the node refuses, and writes the others', async () => {
  const validate_doc_update = 'function (doc) { if (doc.n < 0) throw { forbidden: "n is negative" } }';
  const post = await database([{ _id: '_design/rules', validate_doc_update }]);
  // With the request around it, the node cannot read this one at all.
  const deep = `{"_id":"deep","a":${'['.repeat(999)}${']'.repeat(999)}}\n`;
  const file = linesOf([{ n: 1 }, { _id: 'b', n: -1 }, { _id: 'c', _attachments: 7 }]) + deep + linesOf([{ n: 2 }]);
  const said = [/^2: .*n is negative/, /^3: .*"c"/, /^4: .*nested/].map((text) => expect.stringMatching(text));
  expect(await imported(post, file)).toEqual({ ...none, created: 2, bad: 3, said });
});

it('joins the revisions, conflicts and deletions of a couchbackup that was resumed', async () => {
  const leaf = (_id: string, ids: string[], more = {}) => ({
    _id,
    _rev: `${ids.length}-${ids[0]}`,
    _revisions: { start: ids.length, ids },
    ...more,
  });
  const file =
    linesOf([
      { name: '@cloudant/couchbackup', version: '2.11.0', mode: 'full' },
      [leaf('a', ['b', 'a']), leaf('a', ['c', 'a'])],
    ]) +
    '[{"_id":"go{"marker":"@cloudant/couchbackup:resume"}\n' +
    linesOf([[leaf('gone', ['e', 'd'], { _deleted: true })]]);
  const post = await database();
  expect(await imported(post, file)).toEqual({ ...none, created: 3 });
  expect(await imported(post, file)).toEqual({ ...none, unchanged: 3 });
  expect(
    await (await post('/_all_docs?include_docs=true&conflicts=true', '{"keys":["a","gone"]}')).json(),
  ).toMatchObject({
    rows: [{ doc: { _rev: '2-c', _conflicts: ['2-b'] } }, { value: { rev: '2-e', deleted: true } }],
  });
});

it('writes CSV in which text stays text, and reads it back', async () => {
  const documents = [
    { _id: '007', at: { city: '서울; =1' }, n: -1.5, ok: true, tags: ['x'], text: '=HYPERLINK("x")' },
    { _id: 'b', day: '1-2', n: 2, text: 'two\nlines' },
  ];
  const post = await database([...documents, { _id: '_design/a' }]);
  const file = await exported(post, { format: 'csv' });
  expect(file.replace(/1-[0-9a-f]{32}/g, 'REV').split('\r\n')).toEqual([
    '\ufeff_id,at.city,n,ok,tags,text,day,_rev',
    '"=""007""","서울; =1",-1.5,true,"[""x""]","\'=HYPERLINK(""x"")",,REV',
    'b,,2,,,"two\nlines","=""1-2""",REV',
    '',
  ]);
  expect(await imported(post, file)).toEqual({ ...none, unchanged: 2 });
  const chosen = { format: 'csv', selector: { ok: true }, fields: ['_id', 'tags.0'], plain: true } as const;
  expect(await exported(post, chosen)).toBe('_id,tags.0\r\n007,x\r\n');
});

it('writes no item of an array into the column of a field that is named by a number', async () => {
  const post = await database([
    { _id: 'a', tags: { 1: 'x' } },
    { _id: 'b', tags: ['y', 'z'] },
  ]);
  const file = await exported(post, { format: 'csv' });
  expect(await imported(post, file, { overwrite: true })).toEqual({ ...none, unchanged: 2 });
});

it('changes only the edited cell when an export of CSV comes back', () => {
  const value = fc.constantFrom<unknown>(
    ...[5, 1e21, new ExactNumber('1234567890123456789'), true, null, [], {}, [{ $oid: 'a' }]],
    ...['5', '1.10', 'true', '[1]', '{}', '', ' ', '=1', 'x\r\ny'],
    ...[{ $date: '2024-01-01T00:00:00Z' }, { b: 1, c: null }, { 'b c': '2' }],
  );
  const bodies = fc.array(fc.dictionary(fc.constantFrom('a', 'b', 'c.d'), value), { maxLength: 4 });
  return fc.assert(
    fc.property(bodies, fc.boolean(), async (all, plain) => {
      const documents = (n: number) => [
        ...all.map((body, at) => ({ _id: `d${at}`, ...body, n })),
        { _id: 'long', n: new ExactNumber('1234567890123456789') },
      ];
      const post = await database(documents(777));
      const file = await exported(post, { format: 'csv', plain });
      expect(await imported(post, file, { overwrite: true })).toMatchObject({ unchanged: all.length + 1 });
      const edited = file.replaceAll(',777', ',778');
      expect(await imported(post, edited, { overwrite: true })).toMatchObject({ replaced: all.length });
      const json = linesOf(documents(778).map((document) => ({ ...document, _rev: '1-a' })));
      expect(await imported(post, json)).toEqual({ ...none, unchanged: all.length + 1 });
    }),
    { numRuns: 25 },
  );
});

it.each<[string, ImportFileOptions, unknown]>([
  ['_id,n\na,1.234', { text: ['n'] }, '1.234'],
  ['_id,n\na,1.234', { decimal: ',' }, 1234],
  ['_id,n,n.b\na,,2', {}, { b: 2 }],
])('replaces a stored number by %j with %j', async (file, options, n) => {
  const post = await database([{ _id: 'a', n: 1.234 }]);
  expect(await imported(post, file, { ...options, overwrite: true })).toEqual({ ...none, replaced: 1 });
  expect(JSON.parse(await exported(post, { format: 'json' }))[0].n).toEqual(n);
});

it('exports all that a selector finds, and fails when the answer breaks off', async () => {
  const post = await database(Array.from({ length: 60 }, (_, n) => ({ n })));
  expect(JSON.parse(await exported(post, { format: 'json', selector: { n: { $gte: 10 } } }))).toHaveLength(50);
  const cut: PostJsonToDatabase = async (path, json) =>
    new Response((await (await post(path, json)).text()).slice(0, -4));
  await expect(exported(cut, { format: 'json' })).rejects.toThrow('cannot be read to its end');
});

it.each([
  ['/_bulk_docs', 'application/json', '[{"a":1}]', true],
  ['/_bulk_docs', 'application/json', '{"a":1}\n{"a":2}', true],
  ['/_bulk_docs', 'application/json', '{"total_rows":0,"rows":[]}', true],
  ['/_bulk_docs', 'text/csv', 'a,b\n1,2', true],
  ['', 'application/json', '[{"a":1}]', true],
  ['/_bulk_docs', 'application/json', '{"docs":[{"_rev":"x"}]}', false],
])('points at the command when it refuses a file: POST %s, %s, %j: %s', async (path, type, body, hasHint) => {
  await database();
  const answer = await fetch(`${node.url}/d${made}${path}`, {
    method: 'POST',
    headers: { 'content-type': type },
    body,
  });
  expect([answer.ok, (await answer.text()).includes('tercet import')]).toEqual([false, hasHint]);
});

it('keeps the histories, conflicts, deletions and attachments of a dump of PouchDB', async () => {
  const data = { type: 'Buffer', data: [104, 105] };
  const file = linesOf([
    { version: '1.2.9', db_type: 'leveldb', start_time: '2026-01-01T00:00:00.000Z', db_info: { doc_count: 1 } },
    { docs: [{ _id: 'a', _rev: '1-a' }] },
    { seq: 1 },
    {
      docs: [
        { _id: 'a', _rev: '2-b', _revisions: { start: 2, ids: ['b', 'a'] } },
        { _id: 'a', _rev: '2-c', _revisions: { start: 2, ids: ['c', 'a'] }, _attachments: { f: { data, revpos: 2 } } },
        { _id: 'gone', _rev: '2-e', _revisions: { start: 2, ids: ['e', 'd'] }, _deleted: true },
      ],
    },
    { seq: 4 },
  ]);
  const post = await database();
  expect(await imported(post, file)).toEqual({ ...none, created: 4 });
  expect(await imported(post, file)).toEqual({ ...none, unchanged: 4 });
  const answer = await post('/_all_docs?include_docs=true&conflicts=true&attachments=true', '{"keys":["a","gone"]}');
  expect(await answer.json()).toMatchObject({
    rows: [
      { doc: { _rev: '2-c', _conflicts: ['2-b'], _attachments: { f: { data: 'aGk=' } } } },
      { value: { rev: '2-e', deleted: true } },
    ],
  });
});

it('updates the items of arrays from a table of Compass, and finds them unchanged afterwards', async () => {
  const post = await database([{ _id: 'a', tags: ['x'], lines: [{ n: 1, kept: true }] }, { _id: 'b' }]);
  const file = '_id,tags,tags[0],tags[1],lines[0].n,\na,,x,y,2,\nb,,z,,3,';
  expect(await imported(post, file, { update: true })).toMatchObject({ updated: 2, bad: 0 });
  expect(await imported(post, file, { update: true })).toMatchObject({ unchanged: 2 });
  expect(await imported(post, file)).toMatchObject({ unchanged: 1, bad: 1 });
  expect(JSON.parse(await exported(post, { format: 'json' }))).toMatchObject([
    { tags: ['x', 'y'], lines: [{ n: 2, kept: true }] },
    { tags: ['z'], lines: [{ n: 3 }] },
  ]);
});

it.each([',', '\t'] as const)(
  "reads its own table with %j back, whose cells look like MongoDB's",
  async (delimiter) => {
    const post = await database([{ _id: `ObjectId(${'a'.repeat(24)})`, 'tags[0]': 'x,\ty\r\nz' }]);
    const file = await exported(post, { format: 'csv', delimiter });
    expect(file).toContain(`_id${delimiter}tags[0]`);
    const target = await database();
    expect(await imported(target, file)).toEqual({ ...none, created: 1 });
    expect(await stored(target)).toBe(await stored(post));
  },
);

it('finds the rows of a table that an earlier release has stored with line feeds', async () => {
  const post = await database();
  await imported(post, 'name,n\n"a\nb",1');
  expect(await imported(post, 'name,n\r\n"a\r\nb",1')).toEqual({ ...none, unchanged: 1 });
});

it('does not blame the node for a row that a proxy refuses', async () => {
  const proxy = () => Promise.reject(Object.assign(new Error('A proxy answers 413.'), { status: 413 }));
  expect(await imported(proxy, '{"_id":"a"}')).toMatchObject({
    said: ['1: The document "a" is not written: A proxy answers 413.'],
  });
});
