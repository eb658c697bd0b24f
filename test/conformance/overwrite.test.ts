/** What `tercet restore --overwrite` and `--dry-run` do beside the law in overwrite-law.test.ts: limits, people, and mistakes. */

import { createHash, randomBytes } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { afterAll, afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { Doc, encodeStateAsUpdate } from 'yjs';
import { decodeStoredYjsState } from '../../src/core/document/text/shared-text.ts';
import { runBackupCommand } from '../../src/tools/cli/backup.ts';
import { runRestoreCommand } from '../../src/tools/cli/restore.ts';
import { openEditor } from '../end-to-end/live-editors.ts';
import { blocksOf, paragraph, textOfBlock } from '../support/rich-texts.ts';
import { runOn, wayTo } from './backup-commands.ts';
import { openWorld } from './replication-world.ts';
import { openSharingWorld, type SharingWorld } from './sharing-world.ts';

const files = openWorld();
const soon = { timeout: 20_000 };

let world: SharingWorld;
let file: string;

beforeEach(async () => {
  world = await openSharingWorld([undefined], { perUser: true });
  file = join(await files.directory(), 'backup');
  await ask('PUT /shop');
});
afterEach(() => world.close());
afterAll(() => files.close());

const ask = (line: string, body?: object) => world.must('root', line, body);
const statusOf = (path: string) => world.status('root', `GET ${path}`);
const backUp = async () => expect((await runOn(file, runBackupCommand, world.nodes[0]!)).code).toBe(0);

async function edit(path: string, fields: object): Promise<string> {
  const { json, status } = await world.as('root', `GET ${path}`);
  return (await ask(`PUT ${path}`, { ...(status === 200 && json), ...fields })).rev;
}

async function restore(...words: readonly string[]): Promise<string> {
  const { code, text } = await runOn(file, runRestoreCommand, world.nodes[0]!, ...words);
  expect(code, text).toBe(0);
  return text;
}

test('documents that were made since are found between, before and after the batches of a large database', async () => {
  const docs = Array.from({ length: 2_200 }, (_, n) => ({ _id: `m${String(n).padStart(4, '0')}`, n }));
  await ask('POST /shop/_bulk_docs', { docs });
  await backUp();
  const flood = Array.from({ length: 2_100 }, (_, n) => `m0999-${n}`);
  await ask('POST /shop/_bulk_docs', {
    docs: ['0', '_design/new', 'm0998x', 'm1999\0', 'z', ...flood].map((_id) => ({ _id })),
  });
  await edit('/shop/m1000', { n: -1 });
  expect(await restore('--overwrite')).toMatch(
    /shop: 1 set back.*; 2,105 deleted.*; 2,199 there already\n.*"m1000"\n.* and 2,100 more/,
  );
  expect(
    (await ask('GET /shop/_all_docs?include_docs=true')).rows.map(({ doc }: { doc: object }) => doc),
  ).toMatchObject(docs);
});

test('numbers, indexes and long attachments come back as they were, past a rule that refuses everything', async () => {
  const send = (path: string, body: string | Buffer) =>
    world.nodes[0]!.fetch(path, { method: 'PUT', headers: world.loginOf('root'), body });
  const read = async (path: string) =>
    Buffer.from(await (await world.nodes[0]!.fetch(path, { headers: world.loginOf('root') })).arrayBuffer());
  const film = randomBytes(3_100_000);
  await send('/shop/exact', '{"big":12345678901234567890,"tiny":1e-400,"yjs":{"own":1}}');
  await send('/shop/film/reel', film);
  await ask('POST /shop/_index', { ddoc: 'by', index: { fields: ['z', 'a'] } });
  const withoutRev = async (path: string) => (await read(path)).toString().replace(/"_rev":"[^"]*"/, '');
  const before = [await withoutRev('/shop/exact'), await withoutRev('/shop/_design/by')];
  await backUp();
  await send(
    '/shop/exact',
    `{"_rev":"${(await ask('GET /shop/exact'))._rev}","big":12345678901234567891,"tiny":1e-400,"yjs":{"own":1}}`,
  );
  await edit('/shop/film', { _attachments: {} });
  await edit('/shop/_design/by', { _deleted: true });
  await ask('PUT /shop/_design/rule', { validate_doc_update: 'function () { throw { forbidden: "closed" }; }' });
  await restore('--database', 'shop', '--overwrite');
  expect([await withoutRev('/shop/exact'), await withoutRev('/shop/_design/by')]).toEqual(before);
  expect(film.equals(await read('/shop/film/reel'))).toBe(true);
  expect(await restore('--database', 'shop', '--overwrite')).toContain('shop: 3 there already');
});

test('a full quota stops no document', async () => {
  await world.setTemplate('small', { bytes_max: 1_000_000 });
  const db = await world.create(await world.addAccount('anna'), 'small');
  await edit(`/${db}/note`, { text: 'x'.repeat(50_000) });
  await backUp();
  await edit(`/${db}/note`, { text: '' });
  await world.setTemplate('small', { bytes_max: 1_000 });
  expect(await restore('--overwrite')).toMatch(
    /_templates is left as it is, .* 1 document: --database _templates --overwrite/,
  );
  expect((await ask(`GET /${db}/note`)).text).toHaveLength(50_000);
  await restore('--database', '_templates', '--overwrite');
  expect((await ask('GET /_templates/_design/small')).bytes_max).toBe(1_000_000);
});

test('an open editor gets the old words, also of a deleted text, and goes on typing', async () => {
  const editors = ['changed', 'deleted'].map((id) => ({
    id,
    ...openEditor(world.nodes[0]!.url, 'shop', id, { headers: world.loginOf('root') }),
  }));
  onTestFinished(() => editors.forEach((editor) => void editor.close()));
  const expectEverywhere = async (words: string) => {
    for (const { id, read } of editors)
      await expect
        .poll(async () => [read(), (await world.as('root', `GET /shop/${id}`)).json.text], soon)
        .toEqual([words, words]);
  };
  for (const { text } of editors) text.insert(0, 'good words');
  await expectEverywhere('good words');
  await backUp();
  for (const { id } of editors) await edit(`/shop/${id}`, { text: 'bad words, and more' });
  await expectEverywhere('bad words, and more');
  await ask(`DELETE /shop/deleted?rev=${(await ask('GET /shop/deleted'))._rev}`);
  await expect.poll(editors[1]!.read, soon).toBe('');
  await restore('--overwrite');
  await expectEverywhere('good words');
  expect(await restore('--overwrite')).toContain('shop: 2 there already');
  for (const { text } of editors) text.insert(0, 'still ');
  await expectEverywhere('still good words');
}, 60_000);

test('a rich text gets its old blocks, also from an earlier release, and a text that was plain is plain again', async () => {
  const markup = '<paragraph>Buy <bold>tea</bold></paragraph>';
  const writeBlocks = (doc: Doc) =>
    doc.transact(() => {
      blocksOf(doc).push([paragraph('Buy tea')]);
      textOfBlock(doc, 0).format(4, 3, { bold: {} });
      return doc;
    });
  const ids = ['rich', 'older', 'plain', 'wordless'];
  const readAll = () => Promise.all(ids.map((id) => ask(`GET /shop/${id}`)));
  const texts = async () => (await readAll()).map(({ text }) => text);
  const yjs = Buffer.from(encodeStateAsUpdate(writeBlocks(new Doc()))).toString('base64');
  await edit('/shop/older', { text: '', yjs });
  await edit('/shop/plain', { text: 'good words' });
  await edit('/shop/wordless', { n: 1 });
  const editors = ids.map((id) => openEditor(world.nodes[0]!.url, 'shop', id, { headers: world.loginOf('root') }));
  onTestFinished(() => editors.forEach((editor) => void editor.close()));
  writeBlocks(editors[0]!.doc);
  await expect.poll(() => statusOf('/shop/rich'), soon).toBe(200);
  await backUp();

  await expect.poll(() => [blocksOf(editors[1]!.doc).length, editors[2]!.read()], soon).toEqual([1, 'good words']);
  for (const { doc, text } of editors)
    doc.transact(() => {
      text.delete(0, text.length);
      blocksOf(doc).delete(0, blocksOf(doc).length);
      blocksOf(doc).push([paragraph('bad')]);
    });
  await expect.poll(texts, soon).toEqual(ids.map(() => 'bad'));
  expect(await restore('--overwrite')).toContain('shop: 4 set back');
  expect(await texts()).toEqual(['Buy tea', 'Buy tea', 'good words', undefined]);
  for (const body of (await readAll()).slice(0, 2)) expect(String(blocksOf(decodeStoredYjsState(body)!))).toBe(markup);
  for (const { doc } of editors.slice(0, 2)) {
    await expect.poll(() => String(blocksOf(doc)), soon).toBe(markup);
    textOfBlock(doc, 0).insert(0, 'Go! ');
  }
  await expect.poll(texts, soon).toEqual(['Go! Buy tea', 'Go! Buy tea', 'good words', undefined]);
}, 60_000);

test('a rich text gets its old formats if its words are the same, and is then left alone', async () => {
  const markup = '<paragraph>Buy <bold>tea</bold></paragraph>';
  const doc = new Doc();
  const save = (id: string, fields = {}) =>
    edit(`/shop/${id}`, { ...fields, text: 'Buy tea', yjs: Buffer.from(encodeStateAsUpdate(doc)).toString('base64') });
  blocksOf(doc).push([paragraph('Buy tea')]);
  textOfBlock(doc, 0).format(4, 3, { bold: {} });
  const ids = ['formats', 'titled', 'undone'];
  for (const id of ids) await save(id);
  await backUp();
  for (const id of ids) {
    textOfBlock(doc, 0).format(0, 7, { italic: id === 'undone' ? null : {} });
    await save(id, id === 'titled' ? { title: 'bad' } : {});
  }
  const editor = openEditor(world.nodes[0]!.url, 'shop', 'formats', { headers: world.loginOf('root') });
  onTestFinished(editor.close);
  await expect.poll(() => String(blocksOf(editor.doc)), soon).toContain('italic');

  expect(await restore('--overwrite')).toMatch(/shop: 2 set back.*; 1 there already/);
  for (const id of ids) {
    const body = await ask(`GET /shop/${id}`);
    expect([String(blocksOf(decodeStoredYjsState(body)!)), body.title]).toEqual([markup, undefined]);
  }
  await expect.poll(() => String(blocksOf(editor.doc)), soon).toBe(markup);
  expect(await restore('--overwrite')).toContain('3 there already');
});

test('a whiteboard that has changed is named, because its shapes stay', async () => {
  const doc = new Doc();
  const draw = (id: string, x: number) => {
    doc.getMap('shapes').set('circle', x);
    return edit(`/shop/${id}`, { text: '', yjs: Buffer.from(encodeStateAsUpdate(doc)).toString('base64') });
  };
  await draw('moved', 1);
  await draw('still', 1);
  await backUp();
  await draw('moved', 2);
  expect(await restore('--overwrite')).toMatch(/not set back in 1 document, so use --as or --replace: "?moved"?$/m);
});

test('a document that is written between the comparison and the edit is compared again', async () => {
  await edit('/shop/lamp', { n: 1 });
  await backUp();
  await edit('/shop/lamp', { n: 2 });
  let rivals = 3;
  const way = await wayTo(world.nodes[0]!, async (answer, out) => {
    const text = await answer.text();
    if (text.startsWith('{"documents":[{"id":"lamp"') && rivals-- > 0) await edit('/shop/lamp', { rivals });
    out.write(text);
  });
  expect(await runOn(file, runRestoreCommand, way, '--overwrite')).toEqual({
    code: 0,
    text: expect.stringContaining('shop: 1 set back'),
  });
  expect(await ask('GET /shop/lamp?conflicts=true')).toEqual({ _id: 'lamp', _rev: expect.stringMatching(/^6-/), n: 1 });
  rivals = Number.MAX_SAFE_INTEGER;
  await edit('/shop/lamp', { n: 3 });
  expect(await runOn(file, runRestoreCommand, way, '--overwrite')).toEqual({
    code: 1,
    text: expect.stringContaining('lamp: conflict'),
  });
});

test('erased data and old passwords come back only when they are asked for', async () => {
  const [anna, ben] = ['anna', 'ben'].map((name) => `/_users/org.couchdb.user:${name}`) as [string, string];
  for (const name of ['anna', 'ben']) await world.addAccount(name);
  await expect.poll(() => statusOf('/userdb-62656e'), soon).toBe(200);
  const secret = await edit('/shop/secret', { n: 1 });
  await backUp();
  await ask('POST /shop/_purge', { secret: [secret] });
  await edit(anna, { password: 'new' });
  await ask('POST /_users/_purge', { 'org.couchdb.user:ben': [await edit(ben, { _deleted: true })] });
  await ask('DELETE /userdb-62656e');
  const text = await restore('--overwrite');
  expect(text).toMatch(/userdb-62656e: left out.*shop: 1 purged since.*_users is left as it is, .* 2 documents/s);
  for (const path of ['/shop/secret', ben, '/userdb-62656e']) expect(await statusOf(path), path).toBe(404);
  await expect(restore('--database', '_users', '--overwrite')).rejects.toThrow('old passwords');
  await restore('--overwrite', '--revive');
  for (const path of ['/shop/secret', ben, '/userdb-62656e']) expect(await statusOf(path), path).toBe(200);
  expect(await world.status('anna', 'GET /_session')).toBe(401);
});

test('rights, settings, local documents and new databases stay, and deleted databases come back', async () => {
  for (const name of ['gone', 'again']) {
    await ask(`PUT /${name}`);
    const docs = ['a', 'b'].map((digest) => ({ _id: 'torn', _rev: `1-${digest}`, digest }));
    await ask(`POST /${name}/_bulk_docs`, { new_edits: false, docs });
  }
  await edit('/shop/lamp', {});
  await edit('/shop/_local/place', { at: 1 });
  await backUp();
  for (const line of ['DELETE /gone', 'DELETE /again', 'PUT /again', 'PUT /new']) await ask(line);
  await edit('/again/seed', {});
  await edit('/shop/_local/place', { at: 2 });
  await ask('PUT /shop/_security', { members: { names: ['eve'] } });
  await ask('PUT /shop/_replication', { resolver: 'last-write-wins' });
  const text = await restore('--overwrite');
  for (const words of [
    'created with the rights of the backup: gone.',
    'left as they are: new.',
    'other settings: resolver',
    '"eve" has write',
    'undo',
  ])
    expect(text).toContain(words);
  for (const name of ['gone', 'again'])
    expect((await ask(`GET /${name}/_all_docs?include_docs=true&conflicts=true`)).rows).toMatchObject([
      { doc: { _rev: '1-b', _conflicts: ['1-a'] } },
    ]);
  expect((await ask('GET /shop/_local/place')).at).toBe(2);
  expect((await ask('GET /shop/_security')).members.names).toEqual(['eve']);
  expect((await ask('GET /_users/_local_docs')).rows).toEqual([]);
});

test('the backup of another cluster is refused, and that of another database gets a warning', async () => {
  await edit('/shop/lamp', {});
  await backUp();
  await ask('PUT /other');
  await edit('/other/own', {});
  expect(await restore('--database', 'shop', '--as', 'other', '--overwrite', '--dry-run')).toMatch(
    /Warning: other .* another database.*Deleted: "own"/s,
  );
  const other = await openSharingWorld([undefined]);
  onTestFinished(other.close);
  await other.must('root', 'PUT /shop');
  await other.must('root', 'PUT /shop/own', {});
  await expect(runOn(file, runRestoreCommand, other.nodes[0]!, '--overwrite')).rejects.toThrow('--other-cluster');
  expect(await other.status('root', 'GET /shop/own')).toBe(200);
  expect((await runOn(file, runRestoreCommand, other.nodes[0]!, '--overwrite', '--other-cluster')).code).toBe(0);
  expect((await other.must('root', 'GET /shop/_all_docs')).rows).toMatchObject([{ id: 'lamp' }]);
});

test('a dry run of any form writes nothing, and counts as the real run does', async () => {
  const list = `${file}.ids`;
  await writeFile(list, '\ufeffchanged\r\n\r\ndeleted\r\n');
  for (const id of ['changed', 'deleted', 'same', '_local/place']) await edit(`/shop/${id}`, {});
  await backUp();
  const state = async () => {
    const names: string[] = await ask('GET /_all_dbs');
    const paths = names.flatMap((name) =>
      ['_changes', '_local_docs', '_security'].map((part) => `GET /${name}/${part}`),
    );
    return Promise.all(paths.map((line) => ask(line)));
  };
  const counts = (text: string) => text.match(/^(shop|copy): .*/gm);
  const forms = [
    '',
    '--revive',
    '--overwrite',
    ...['--as copy', '--replace', '--document deleted', `--documents ${list} --overwrite`].map(
      (more) => `--database shop ${more}`,
    ),
  ];
  for (const words of forms.map((form) => form.split(' ').filter(Boolean))) {
    await edit('/shop/changed', { words });
    await edit('/shop/deleted', {});
    await edit('/shop/deleted', { _deleted: true });
    const before = await state();
    const foreseen = await restore(...words, '--dry-run');
    expect(await state()).toEqual(before);
    expect(counts(await restore(...words)), `${words}`).toEqual([...counts(foreseen)!]);
  }
});

test('the report names no deleted document as restored and none twice, and says what it counts', async () => {
  const ids = ['a', 'b', 'c', 'd', 'e', 'f'];
  const docs = ids.flatMap((_id) => ['1', '2'].map((digit) => ({ _id, _rev: `1-${digit.repeat(32)}`, digit })));
  await ask('POST /shop/_bulk_docs', { docs, new_edits: false });
  const live = await edit('/shop/ax', {});
  await edit('/shop/ax', { _deleted: true });
  await backUp();
  await ask('DELETE /shop');
  expect(await restore('--overwrite')).toMatch(
    /shop: 13 restored \(deletions and losing sides of conflicts count too: 7\)\n {2}Restored: "a", "b", "c", "d", "e",? and 1 more\n/,
  );

  await ask('PUT /copy');
  await ask('POST /copy/_bulk_docs', { docs: [{ _id: 'ax', _rev: live }, ...docs], new_edits: false });
  const text = await restore('--database', 'shop', '--as', 'copy', '--fast-forward', '--dry-run');
  expect(text).toContain('Deleted: "ax"');
  expect(text).not.toContain('Restored:');
});

/** These revisions have no time, like those of PouchDB, so `last-write-wins` leaves them in conflict. */
function addSides(database: string, pricesByDigit: Readonly<Record<string, number>>) {
  const docs = Object.entries(pricesByDigit).map(([digit, price]) => ({
    _id: 'tea',
    _rev: `1-${digit.repeat(32)}`,
    price,
  }));
  return ask(`POST /${database}/_bulk_docs`, { docs, new_edits: false });
}

/** The winner first, after all merges. */
async function sidesOf(database: string, id = 'tea') {
  await world.nodes[0]!.databases.get(database).conflictsSettled();
  const { _conflicts = [], _rev } = await ask(`GET /${database}/${id}?conflicts=true`);
  return Promise.all([_rev, ..._conflicts].map((rev) => ask(`GET /${database}/${id}?rev=${rev}`)));
}

test('a conflict of equal sides comes back with no more sides than the backup has', async () => {
  await addSides('shop', { a: 1, b: 1 });
  await backUp();
  await addSides('shop', { c: 2 });
  expect(await restore('--overwrite')).not.toContain('losing sides');
  expect(await ask('GET /shop/tea?conflicts=true')).toMatchObject({ price: 1, _conflicts: [expect.any(String)] });
});

test('last-write-wins ends no losing side because of the overwrite', async () => {
  await ask('PUT /prices?strategy=multi-leader&resolver=last-write-wins');
  await ask('PUT /prices/tea', { price: 1 });
  await addSides('prices', { f: 2 });
  await backUp();
  const _revisions = { start: 2, ids: ['e'.repeat(32), 'f'.repeat(32)] };
  await ask('POST /prices/_bulk_docs', { docs: [{ _id: 'tea', _revisions, price: 3 }], new_edits: false });
  await restore('--overwrite');
  expect(await sidesOf('prices')).toMatchObject([{ price: 2 }, { price: 1 }]);
});

test.each([
  {},
  { resolver: 'last-write-wins' },
  { strategy: 'multi-leader', resolver: 'text' },
  { strategy: 'leaderless', fields: { votes: 'counter' } },
])('a resolved conflict comes back each time, and counts nothing twice, under %j', async (replication) => {
  await ask('PUT /prices', { replication });
  const { rev } = await ask('PUT /prices/tea', { text: 'green tea', votes: 1 });
  const docs = ['black', 'white'].map((word) => ({
    _id: 'tea',
    _revisions: { start: 2, ids: [word, rev.slice(2)] },
    _attachments: { photo: { data: btoa(word) } },
    text: `${word} tea`,
    votes: 2,
  }));
  await ask('POST /prices/_bulk_docs', { docs, new_edits: false });
  const contents = async () =>
    (await sidesOf('prices')).map(({ _attachments, text, votes }) => [_attachments.photo.digest, text, votes]);
  const before = await contents();
  expect(before).toHaveLength(2);
  await backUp();
  for (const deleted of [[1], [1], [0], [1, 0]]) {
    const sides = await sidesOf('prices');
    for (const at of deleted) await ask(`DELETE /prices/tea?rev=${sides[at]._rev}`);
    expect(await restore('--overwrite')).toMatch(/prices: 1 .*back/);
    expect(await contents()).toEqual(before);
  }
});

test.each(['single-leader', 'multi-leader', 'leaderless'])(
  'a side that is back takes later votes in a %s database',
  async (strategy) => {
    await ask('PUT /prices', { replication: { strategy, fields: { votes: 'counter' } } });
    const addChild = (parent: string, digest: string, fields: object) => {
      const _revisions = { start: Number.parseInt(parent, 10) + 1, ids: [digest, parent.split('-')[1]] };
      return ask('POST /prices/_bulk_docs', { docs: [{ _id: 'tea', _revisions, ...fields }], new_edits: false });
    };
    const contents = async () => (await sidesOf('prices')).map(({ title, votes }) => `${title} ${votes}`);
    const first = await edit('/prices/tea', { title: 'green', votes: 1 });
    for (const title of ['black', 'white']) await addChild(first, title, { title, votes: 1 });
    await backUp();
    await edit('/prices/tea', { votes: -5 });
    await restore('--overwrite');
    expect(await contents()).toEqual(['white 1', 'black 1']);

    const [{ _rev: seenOffline }] = await sidesOf('prices');
    await edit('/prices/tea', { votes: 101 });
    await expect.poll(contents, soon).toEqual(['white 101', 'black 101']);
    const sides = (await sidesOf('prices')).map(({ _rev }) => _rev);
    await ask('POST /prices/_conflicts/tea', { sides, keep: sides[1] });
    await addChild(seenOffline, 'late', { title: 'white', votes: 11 });
    await expect.poll(contents, soon).toEqual(['black 111']);
  },
);

test('any contested fields come back in their sides, which take a later vote', async () => {
  await ask('PUT /prices', { replication: { strategy: 'multi-leader', fields: { votes: 'counter' } } });
  const [digit, optional] = [fc.integer({ min: 1, max: 2 }), { requiredKeys: [] }];
  const side = fc.record({ price: digit, size: digit, place: fc.record({ row: digit }, optional) }, optional);
  const conflicts = await fc.sample(fc.array(side, { minLength: 3, maxLength: 5 }), { numRuns: 80, seed: 1 });
  const all = () => Promise.all(conflicts.map((_, at) => sidesOf('prices', `${at}`)));
  const contents = async () => (await all()).map((sides) => sides.map(({ _rev, ...content }) => content));
  const docs = conflicts.flatMap((sides, at) => [
    { _id: `${at}`, _rev: '1-a', price: 0, size: 0, place: { row: 0 }, votes: 1 },
    ...sides.map((each, n) => ({ _id: `${at}`, _revisions: { start: 2, ids: [`b${n}`, 'a'] }, votes: 1, ...each })),
  ]);
  await ask('POST /prices/_bulk_docs', { docs, new_edits: false });
  const before = await contents();
  await backUp();
  await ask('POST /prices/_bulk_docs', { docs: (await all()).map((sides) => ({ ...sides.at(-1), _deleted: true })) });
  await restore('--overwrite');
  expect(await contents()).toEqual(before);
  await ask('POST /prices/_bulk_docs', { docs: (await all()).map(([winner]) => ({ ...winner, votes: 11 })) });
  expect((await contents()).flat().filter(({ votes }) => votes !== 11)).toEqual([]);
});

test('a conflict that is back stays one where it arrives without version vectors, as through PouchDB', async () => {
  for (const name of ['prices', 'copy']) await ask(`PUT /${name}?strategy=multi-leader&resolver=merge`);
  const copy = async () => {
    const read = ({ _rev }: { _rev: string }) => ask(`GET /prices/tea?rev=${_rev}&revs=true`);
    const docs = await Promise.all((await sidesOf('prices')).map(read));
    await ask('POST /copy/_bulk_docs', { docs, new_edits: false });
  };
  await addSides('prices', { a: 1, b: 2 });
  await backUp();
  await ask(`DELETE /prices/tea?rev=${(await sidesOf('prices'))[1]._rev}`);
  await copy();
  await edit('/prices/tea', {});
  await copy();
  await restore('--overwrite', '--database', 'prices');
  await copy();
  expect(await sidesOf('copy')).toMatchObject([{ price: 2 }, { price: 1 }]);
});

test('a purged side comes back only with --revive, and behind the winner', async () => {
  await addSides('shop', { a: 1, b: 2 });
  await backUp();
  await ask(`DELETE /shop/tea?rev=${(await sidesOf('shop'))[1]._rev}`);
  await restore('--overwrite');
  await ask('POST /shop/_purge', { tea: [(await sidesOf('shop'))[1]._rev] });
  expect(await restore('--overwrite')).toMatch(/Only the backup has the losing sides .*tea/);
  expect(await sidesOf('shop')).toMatchObject([{ price: 2 }]);
  await restore('--overwrite', '--revive');
  expect(await sidesOf('shop')).toMatchObject([{ price: 2 }, { price: 1 }]);
});

test('an overwrite from a backup that may lack writes exits with 3', async () => {
  await backUp();
  const lines = gunzipSync(await readFile(file))
    .toString()
    .trimEnd()
    .split('\n')
    .slice(0, -1);
  const text = `${lines.join('\n')}\n`.replace('"behind":[]', '"behind":["what n2 alone has"]');
  const end = { end: lines.length, sha256: createHash('sha256').update(text).digest('hex') };
  await writeFile(file, `${text}${JSON.stringify(end)}\n`);
  await edit('/shop/missed', {});
  expect(await runOn(file, runRestoreCommand, world.nodes[0]!, '--overwrite')).toEqual({
    code: 3,
    text: expect.stringContaining('The backup may lack what n2 alone has'),
  });
});

test('among many databases, the report names only the changed ones', async () => {
  const names = Array.from({ length: 40 }, (_, n) => `list-${n}`);
  await Promise.all(names.map((name) => ask(`PUT /${name}`).then(() => edit(`/${name}/item`, {}))));
  await backUp();
  await edit('/list-33/item', { wrong: true });
  const text = await restore('--overwrite', '--dry-run');
  expect(text.match(/list-\d+.*\n.*/g)).toEqual([
    'list-33: 1 set back to the content of the backup\n  Set back: "item"',
  ]);
  expect(text).toMatch(/4\d databases: 1 set back.*; 39 there already/);
});

test.each([
  ['--at 14:02', 'A file has only one time'],
  ['--database shop --overwrite --replace', 'give one of them'],
  ['--other-cluster', 'needs --overwrite'],
  ['--database shop --documents /no/such/file', 'cannot read /no/such/file'],
])('%s is refused', (words, cause) => expect(restore(...words.split(' '))).rejects.toThrow(cause));
