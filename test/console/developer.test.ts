/** A developer's day, by keyboard: columns, indexes, views, settings, names, and files. */

import { readFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import iconv from 'iconv-lite';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { launchHeadlessShell } from '../end-to-end/chromium.ts';
import { type Hands, handsOn } from './hands.ts';
import { createOrders, longNumber } from './orders.ts';
import { openSite, type Site } from './site.ts';
import { inspect, newVisitor, signIn, type Visitor, visit } from './visit.ts';

let browser: Browser;
let site: Site;
let admin: Visitor;
let isSignedIn = false;

beforeAll(async () => {
  [browser, site] = await Promise.all([launchHeadlessShell(), openSite({ admins: { root: 'secret' } })]);
  admin = await newVisitor(browser);
  await createOrders(site, 'orders');
  await createOrders(site, 'carts', 'leaderless');
  await site.call('PUT', '/_users/org.couchdb.user:anna', {
    type: 'user',
    name: 'anna',
    roles: ['staff'],
    password: 'sesame',
  });
  await site.call('PUT', '/orders/_security', { members: { roles: ['staff'] } });
});
afterAll(() => Promise.all([browser?.close(), site?.close()]));

const addressOf = (place: string) => `${site.proxied}/_console/#/${place}`;
const read = async (path: string) => JSON.parse(await site.call('GET', path));

async function open(place: string, expected?: RegExp): Promise<Hands> {
  const page = await admin.open(addressOf(place), expected);
  if (!isSignedIn) await signIn(page, 'root', 'secret');
  isSignedIn = true;
  return handsOn(page, 'keyboard');
}

function textsOf(page: Page, selector: string) {
  const texts = () => page.locator(selector).allInnerTexts();
  return expect.poll(async () => (await texts()).map((text) => text.replace(/\s+/g, ' ').trim()));
}

function offersOf(page: Page, label: string) {
  const options = page.getByLabel(label, { exact: true }).locator('+ datalist option');
  return expect.poll(() => options.evaluateAll((all) => all.map((option) => option.value)));
}

test('a list shows the first fields, also behind a long document, and text stays text', async () => {
  await site.call('PUT', '/mixed');
  await site.call('POST', '/mixed/_bulk_docs', {
    docs: [
      { _id: 'a', 'a.b': 1, rest: 'x'.repeat(2_000_000), title: 'behind the long member' },
      { _id: 'b', 'a.b': '1', title: '<img src=x>' },
    ],
  });
  await site.call('PUT', '/mixed/c', `{"a.b":${longNumber},"title":"메모"}`);
  const { page, type, press, see } = await open('documents?db=mixed');
  await textsOf(page, 'tr').toEqual([
    'Id a\\.b title Revision',
    expect.stringMatching(/^a 1 1-/),
    expect.stringMatching(/^b "1" "<img src=x>" 1-/),
    expect.stringContaining(`c ${longNumber} "메모"`),
  ]);
  await type('Selector', '{"ti');
  await offersOf(page, 'Selector').toEqual(['{"title": ']);
  await type('Selector', '{"titel": "메모"}');
  await press('Find');
  await see('no field titel. Did you mean title?');
  await type('Selector', '{"tit');
  await offersOf(page, 'Selector').toEqual(['{"titel": "메모"}', '{"title": ']);

  await type('Selector', '{}');
  await press('Find');
  await page.getByLabel('Select all on this page').press('Space');
  await page.getByLabel('Select a', { exact: true }).press('Space');
  await site.call('PUT', '/mixed/b', await read('/mixed/b'));
  await press('Delete 2 documents');
  await press('Delete');
  await see('Not deleted: b');
  await textsOf(page, 'tbody th').toEqual(['a', 'b']);
  await page.goto(addressOf('documents?db=_users'));
  await see('org.couchdb.user:anna');
  await textsOf(page, 'thead th').toEqual(['', 'Id', 'Revision']);
});

test('a query creates the index that it lacks and names it; the list of indexes creates and deletes one', async () => {
  const { page, type, press, follow, see } = await open('documents?db=orders');
  await type('Selector', '{"selector": {"address.city": "서울"}, "sort": [{"total": "desc"}]}');
  await press('Find');
  await see('Sorting needs an index.');
  await press('Create the index on address.city, total');
  await see(/Index: by-address.city-total .*20 read, 20 found/);
  await textsOf(page, 'tbody tr:first-child').toEqual([expect.stringMatching(/^order-157 .*570/)]);

  await type('Selector', '{"total": {"$gt": 570}}');
  await press('Find');
  await see(/No index fits.*60 read, 2 found/);
  await inspect(page, 'console/query-en', ['phone']);
  await follow('total');
  await see('Sorting needs an index.');
  await press('Create the index on total');
  await follow(/^total ascending/);
  await textsOf(page, 'tbody th').toEqual(['order-159', 'order-158']);

  await follow('Indexes');
  await press('New index');
  await type('Fields, with commas', 'rev, tota');
  await offersOf(page, 'Fields, with commas').toEqual(['rev, total']);
  await type('Fields, with commas', 'rev');
  await type('Name (optional)', 'cheap/<b>');
  await type('Only documents that match this selector (optional)', '{"total": {"$lt": 20}}');
  await press('Create');
  await page.getByRole('row', { name: /Only where.*the next query adds/ }).waitFor();
  await inspect(page, 'console/indexes-en', ['desktop']);
  await press('Use cheap/<b>');
  await textsOf(page, 'tbody th').toEqual(['order-100', 'order-101']);
  await follow('Indexes');
  await press('Delete cheap/<b>');
  await press('Delete');
  await textsOf(page, 'tbody th').toHaveLength(2);
  expect((await read('/orders/_index')).total_rows).toBe(3);
});

test('a view is written and run, names its failures, and writes over nothing that the person has not seen', async () => {
  await site.call('PUT', '/orders/_design/orders', `{"rate":${longNumber}}`);
  // Chromium tries to keep the look of a keyword that is typed over, and the content policy refuses that.
  const { page, type, press, follow, choose, see } = await open('views?db=orders', /Applying inline style/);
  await press('New view');
  await type('Name', 'by/city');
  await type('Map function', 'function (doc) { emit(');
  await press('Save and run');
  await page.getByRole('alert').waitFor();
  const map =
    'function (doc) {\n  if (doc.total === 0) throw new Error("free");\n  emit([doc.address.city, doc.total], doc.total);\n}';
  await type('Map function', map);
  await choose('Reduce', '_sum');
  await press('Save and run');
  await see(/Failures of the map function: 1.*order-100.*free/);
  await choose('Show', '1');
  await textsOf(page, 'tbody tr').toEqual(['["Lisbon"] 5900', '["Nairobi"] 6100', '["서울"] 5700']);
  await inspect(page, 'console/view-en', ['desktop']);
  await choose('Reduce', '_count');
  await press('Save and run');
  await textsOf(page, 'tbody tr').toContain('["서울"] 19');
  await choose('Show', 'rows');
  await type('From key', '["서울", 540]');
  await press('Run');
  await textsOf(page, 'tbody th').toEqual(['order-154', 'order-157']);

  await type('Map function', 'function (doc) { emit(1); }');
  const text = await site.call('GET', '/orders/_design/orders');
  expect(text).toContain(longNumber);
  await site.call('PUT', '/orders/_design/orders', text.replace('free', 'gratis'));
  await follow('Views');
  await follow('by/city');
  await see('emit(1)');
  await press('Save and run');
  await see('Somebody changed this view');
  await press('Discard my text');
  await see('gratis');
  await press('Delete by/city');
  await press('Delete');
  await see('No views.');
  expect(await site.call('GET', '/orders/_design/orders')).toContain(`"rate":${longNumber},"views":{}`);
});

async function chooseFile({ page, press }: Hands, name: string, buffer: Buffer): Promise<void> {
  const [chooser] = await Promise.all([page.waitForEvent('filechooser'), press('Choose a file')]);
  await chooser.setFiles({ name, mimeType: 'application/octet-stream', buffer });
}

test('a table of Korean Windows is previewed, imported with its bad row named, mended by an option, and exported', async () => {
  await site.call('PUT', '/people');
  const hands = await open('documents?db=people');
  const { page, press, follow, type, see } = hands;
  await press('Import');
  const table = '주소록\r\n이름;zip;age\r\n똠방;01234;31\r\n<b>Ben;10115\r\n=1+1;04524;5\r\n';
  await chooseFile(hands, 'people.csv', iconv.encode(table, 'cp949'));
  await textsOf(page, 'tbody tr').toContainEqual(expect.stringMatching(/^3 "똠방" "01234" 31 /));
  await inspect(page, 'console/import-en', ['desktop']);
  expect((await read('/people')).doc_count).toBe(0);
  await press('Import');
  await textsOf(page, '.import .facts .badge').toEqual([
    'created: 2',
    'updated: 0',
    'replaced: 0',
    'there already: 0',
    'left out: 1',
  ]);
  await textsOf(page, 'tbody tr').toContainEqual(expect.stringMatching(/^4 left out The row has 2 cells/));
  await press('Accept short rows…');
  await page.keyboard.press('Space');
  await see('"<b>Ben"');
  await press('Import');
  await textsOf(page, '.import .facts .badge').toEqual([
    'created: 1',
    'updated: 0',
    'replaced: 0',
    'there already: 2',
    'left out: 0',
  ]);

  await follow('Show the documents');
  await type('Selector', '{"age": {"$gt": 9}}');
  await type('Fields to show', 'zip');
  await press('Find');
  await see('1 found');
  await press('Export');
  await type('Fields, with commas (empty for all)', '이름, zip');
  const [download] = await Promise.all([page.waitForEvent('download'), press('Download')]);
  expect(download.suggestedFilename()).toBe('people.jsonl');
  expect(readFileSync(await download.path(), 'utf8')).toBe('{"이름":"똠방","zip":"01234"}\n');
});

test('an edited export is previewed field by field, and updates only what was edited', async () => {
  await site.call('PUT', '/lamps');
  for (const id of ['a', 'b']) await site.call('PUT', `/lamps/${id}`, { price: 10, stock: 4 });
  const [a, b] = [await read('/lamps/a'), await read('/lamps/b')];
  await site.call('PUT', '/lamps/b', { ...b, stock: 3 });
  const hands = await open('import?db=lamps');
  const { page, press, see } = hands;
  await chooseFile(hands, 'lamps.csv', Buffer.from(`_id,price,_rev\na,12,${a._rev}\nb,11,${b._rev}\n`));
  await press('Preview changes');
  await press('If a document has the id of a row…');
  await page.keyboard.press('ArrowUp');
  await press('Preview changes');
  await see('Documents that lose changes made after the export: 1');
  await see('stock: removed, was 3');
  await page.getByRole('radio', { name: 'Update it' }).check();
  await press('Preview changes');
  await textsOf(page, 'tbody tr').toEqual([
    expect.stringMatching(/^2 to be updated a price: from 10 to 12/),
    expect.stringMatching(/^3 left out .*changed in "stock"/),
  ]);
  await inspect(page, 'console/import-update-en', ['desktop']);
  expect(await read('/lamps/a')).toEqual(a);
  await press('Import');
  await see('The import has ended.');
  expect([await read('/lamps/a'), await read('/lamps/b')]).toMatchObject([
    { price: 12, stock: 4 },
    { price: 10, stock: 3 },
  ]);
});

test('an import goes on behind other pages and stops when asked; a pasted list is imported too', async () => {
  await site.call('PUT', '/lines');
  const hands = await open('import?db=lines');
  const { page, press, type, see } = hands;
  await chooseFile(hands, 'lines.gz', gzipSync(Array.from({ length: 1_500 }, (_, at) => `{"at":${at}}`).join('\n')));
  let release = () => {};
  const held = new Promise<void>((resolve) => {
    release = resolve;
  });
  await page.route(/_bulk_docs/, (route) => held.then(() => route.continue()));
  await press('Import');
  await page.goto(addressOf('views?db=lines'));
  await see('No views.');
  await page.goBack();
  await press('Stop');
  release();
  await see('Stopped.');
  await page.unrouteAll({ behavior: 'wait' });
  await see('created: 1,000');
  expect((await read('/lines')).doc_count).toBe(1_000);

  await page.goto(addressOf('document?db=lines'));
  await type('JSON', `[{"_id": "long", "account": ${longNumber}}]`);
  await press('Save');
  await press('Import it as a list of documents');
  await see('The first documents');
  await press('Import');
  await see('The import has ended.');
  expect(await site.call('GET', '/lines/long')).toContain(longNumber);
});

test('settings change, and those that the person has not touched stay as others set them', async () => {
  const { page, type, press, choose, see } = await open('settings?db=orders');
  await type('Followers that must have it', '2');
  await choose('A write waits for', 'async');
  await see('if the disk of the leader is gone');
  await type('Revisions that a history keeps', '50');
  await site.call('PUT', '/orders/_replication', { ack_timeout_ms: 7_000 });
  await press('Save');
  await see(/^Saved$/);
  await expect.poll(() => read('/orders/_replication')).toMatchObject({ ack: 'async', ack_timeout_ms: 7_000 });
  await expect.poll(() => read('/orders/_revs_limit')).toBe(50);

  await page.goto(addressOf('settings?db=carts'));
  await see('A read may miss the latest write.');
  await choose('Preset', 'cassandra');
  await see('Each read asks a replica that has the latest write.');
  await choose('Owners among those of a write', '3');
  await press('Save');
  await see('`pw` must not exceed `w`');
  await choose('Replicas that a write waits for', '3');
  await press('Save');
  await expect.poll(() => read('/carts/_replication')).toMatchObject({ w: 3, pw: 3, quorum: 'strict' });
  await press('한국어');
  await inspect(page, 'console/settings-ko', ['phone']);
  await press('English');
});

test('rules of fields are set, changed and removed, and outlast other settings and a switch', async () => {
  const { page, type, press, choose, follow, see } = await open('databases');
  const settings = () => expect.poll(() => read('/board/_replication'));
  await press('New database');
  await type('Name', 'board');
  await press('Add a rule');
  await page.keyboard.insertText('votes');
  await press('Add a rule');
  await page.keyboard.insertText('votes');
  await press('Create');
  await see('The field votes has two rules.');
  await type('Field 2', 'a..b');
  await press('Create');
  await page.getByRole('alert').getByText('a..b').waitFor();
  await type('Field 2', '*');
  await choose('Rule 2', 'latest');
  await inspect(page, 'console/field-rules-en', ['desktop']);
  await press('Create');
  const fields = { votes: 'counter', '*': 'latest' };
  await follow('Settings');
  await choose('A write waits for', 'sync');
  await press('Save');
  await settings().toMatchObject({ strategy: 'single-leader', ack: 'sync', fields });

  await press('Change the strategy');
  await see('Transactions are refused.');
  await press('Switch');
  await see('Switched: Single-leader → Multi-leader.');
  await settings().toMatchObject({ strategy: 'multi-leader', resolver: 'merge', fields });

  // These ids have the flag of edits under rules, and their tallies are missing, as after a relay through CouchDB.
  const [base, ...sides] = ['0', 'a', 'b'].map((letter) => `${letter.repeat(18)}000003${letter.repeat(8)}`);
  const docs = [[base], ...sides.map((side) => [side, base])].map((ids) => ({
    _id: 'milk',
    _revisions: { start: ids.length, ids },
    votes: 2 + ids.length,
  }));
  for (const doc of docs) await site.call('POST', '/board/_bulk_docs', { new_edits: false, docs: [doc] }, 2);
  // The database's tab gains a count when the page learns of the conflict.
  await follow(/^Conflicts/);
  await follow('milk');
  await see('even where the values are equal');
  await textsOf(page, '.sides ins').toEqual(['4', '4']);

  await follow('Settings');
  await press('Remove rule 2');
  await choose('Rule 1', 'set');
  await press('Save');
  await expect.poll(async () => (await read('/board/_replication')).fields).toEqual({ votes: 'set' });
  await press('한국어');
  await page.getByLabel('필드 1').focus();
  await inspect(page, 'console/field-rules-ko', ['phone']);
  await press('English');
  await press('Remove rule 1');
  await choose('Competing edits', 'keep');
  await press('Save');
  await settings().toEqual(expect.not.objectContaining({ fields: expect.anything() }));
  await settings().toMatchObject({ resolver: 'keep' });
});

test('a switch shows its dry run, its progress, and its outcome', async () => {
  await createOrders(site, 'notes');
  const { page, press, type, see } = await open('settings?db=notes');
  await press('Change the strategy');
  await see('Transactions are refused.');
  await page.keyboard.press('ArrowDown');
  await type('Replicas (N)', '2');
  await see(/These nodes give their replica up: n\d\./);
  await inspect(page, 'console/switch-en', ['desktop']);
  expect((await read('/notes/_replication')).strategy).toBe('single-leader');
  await press('Switch');
  await see('Switched: Single-leader → Leaderless.');
  await see('Replicas that a read asks');
  const switched = await read('/notes/_replication');
  expect(switched).toMatchObject({ strategy: 'leaderless', n: 2 });

  // A switch of sixty documents ends before anybody could look, so the test plays a node that is in the middle of one.
  const nodes = [{ node: 'n2', role: 'copies', changes_to_go: 4_200 }];
  const blockers = [{ code: 'busy', text: 'n2 compacts.' }];
  const to = { strategy: 'multi-leader' };
  let shown: object = {
    switch: { state: 'copying', to, tries: 0, setback: null, progress: 87, nodes, hindrances: blockers },
  };
  await page.route(/notes\/_replication/, (route) => {
    if (route.request().method() === 'DELETE')
      shown = {
        last_switch: { ...switched.last_switch, from: 'leaderless', to: to.strategy, outcome: 'taken_back' },
      };
    return route.fulfill({ json: { ...switched, ...shown } });
  });
  await see('n2 compacts.');
  await textsOf(page, 'tbody tr').toEqual(['n2 copies 4,200']);
  expect(await page.getByRole('progressbar').getAttribute('value')).toBe('87');
  await press('Cancel the switch');
  await see('The switch was taken back (Leaderless → Multi-leader).');
  await page.unrouteAll({ behavior: 'wait' });
});

test('a mistyped name and a short password get a warning', async () => {
  const { page, type, press, follow, see } = await open('members?db=carts');
  await press('Give a right');
  await offersOf(page, 'Name').toEqual(['anna']);
  await type('Name', 'annna');
  await see('No user has this name. Did you mean anna?');
  await page.keyboard.press('Escape');
  await type(page.getByLabel('Users').first(), 'anna\nannna\nauth:7f3a');
  await see('No user is named annna.');
  await follow('Access');
  await press('New user');
  await type('Password', '1');
  await see('easy to guess');
  await page.keyboard.press('Escape');
});

test('a member reads settings and plans, and is offered no change', async () => {
  const page = await visit(browser, addressOf('documents?db=orders&selector={"address.zip":1}'));
  const { follow, see } = handsOn(page, 'mouse');
  await signIn(page, 'anna', 'sesame');
  await see('An admin of this database can create the index on address.zip.');
  await follow('Settings');
  await see('Only admins of this database change its settings.');
  expect(await page.getByRole('main').getByRole('button').count()).toBe(0);
});
