import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { killChromium, launchProfile } from '../end-to-end/chromium.ts';
import { casesOfRun } from '../runner/cases.ts';
import { eventOf, fieldOf, inNewYork, rowsOf } from './calendar-page.ts';
import { inspect } from './inspect.ts';
import { openStage, setOffline, signIn } from './stage.ts';
import { editorOf, press, typeAt, untilSaved } from './typing.ts';

const stage = openStage({ users: ['anna', 'ben'], needsWholeBrowser: true });
const { everythingIn } = stage;

test('memos of `notes` and of the own database stay in sight, and the next person at the device sees no private one', async () => {
  await stage.admin.database('notes').put({ _id: 'common', text: 'For all' });
  await stage.admin.database('userdb-616e6e61').put({ _id: 'private-memo~1', text: 'Gift for Ben' });
  const page = await stage.visit('memo');
  const titles = () => expect.poll(async () => (await page.getByRole('link').locator('strong').allInnerTexts()).sort());
  const write = async (text: string) => {
    await press(page, 'New memo');
    await editorOf(page).getByText('Title').waitFor();
    await page.keyboard.type(text);
  };
  const signInAs = (name: string) => Promise.all([page.waitForEvent('load'), signIn(page, name)]);
  const signOut = async () => {
    await press(page, 'Settings');
    await Promise.all([page.waitForEvent('load'), press(page, 'Sign out')]);
  };
  await page.getByText('On this device', { exact: true }).waitFor();
  await write('Before signing in');
  await signIn(page, 'anna', 'wrong');
  await page.getByText('Name or password is wrong.').waitFor();
  await signInAs('anna');
  await titles().toEqual(['Before signing in', 'For all', 'Gift for Ben']);
  await page.getByRole('link', { name: 'Gift for Ben' }).click();
  await editorOf(page).getByText('Gift').waitFor();

  await setOffline(page, true);
  await typeAt(page, 'End', ': a kite');
  await signOut();
  await setOffline(page, false);
  await signInAs('ben');
  await page.getByText('Synced', { exact: true }).waitFor();
  await titles().toEqual(['For all']);
  await signOut();
  await signInAs('anna');
  await page.getByRole('link', { name: 'Gift for Ben: a kite' }).click();
  page.once('dialog', (dialog) => dialog.accept());
  await page.getByRole('article').getByLabel('Place').selectOption('notes');
  await expect.poll(() => everythingIn('notes')).toContain('Gift for Ben: a kite');
  await expect.poll(() => everythingIn('userdb-616e6e61')).not.toContain('Gift');
  expect(await everythingIn('notes')).not.toContain('Before signing in');
}, 60_000);

test('a reader sees who wrote each side of a conflict, and the app settles nothing in the name of the reader', async () => {
  const validate_doc_update = "function (_, __, { name }) { if (name === 'ben') throw { forbidden: 'No.' }; }";
  const rules = await stage.request('PUT', '/notes/_design/reader', { validate_doc_update });
  onTestFinished(async () => {
    await stage.request('DELETE', `/notes/_design/reader?rev=${(rules as { rev: string }).rev}`);
  });
  const at = (by: string, minute: number) => ({ [by]: { by, at: `2026-01-01T10:0${minute}:00.000Z` } });
  const [a, b, base] = ['a', 'b', 'c'].map((digit) => digit.repeat(32));
  const conflict = (_id: string, first: object, one: object, other: object) =>
    [
      [first, base],
      [one, a, base],
      [other, b, base],
    ].map(([fields, ...ids]) => ({
      ...(fields as object),
      _id,
      _rev: `${ids.length}-${ids[0]}`,
      _revisions: { start: ids.length, ids },
    }));
  const docs = [
    ...conflict('no clash', {}, { pinned: true }, { colour: 'green' }),
    // Mina chose her colour first, and saved it after a word of Joon had arrived.
    ...conflict(
      'colours',
      { edited: at('Joon', 2) },
      { colour: 'green', edited: { ...at('Mina', 1), ...at('Joon', 2) } },
      { colour: 'blue', edited: at('Joon', 3) },
    ),
  ];
  const page = await stage.visit('memo', { user: 'ben' });
  await page.getByText('Synced', { exact: true }).waitFor();
  await stage.request('POST', '/notes/_bulk_docs', { docs, new_edits: false });
  await press(page, 'Conflicts: 1');
  const sides = page.getByRole('dialog').locator('section');
  expect(await sides.filter({ hasText: 'Green' }).innerText()).toMatch(/^Mina /);
  expect(await sides.filter({ hasText: 'Blue' }).innerText()).toMatch(/^Joon /);
  await page.getByText('Synced', { exact: true }).waitFor();
});

test.each(
  casesOfRun<{ app: string; database: string }>(
    [{ app: 'memo', database: 'notes' }],
    [{ app: 'wiki', database: 'wiki' }],
  ),
)(
  '$app: a person who lost the right to write keeps the text, and from then on is told before typing',
  async ({ app, database }) => {
    const at = 'page~Rules';
    await stage.admin.database(database).put({ _id: at, text: 'Bed at eight' });
    const page = await stage.visit(app, { user: 'ben', at });
    if (app === 'wiki') await press(page, 'Edit');
    await editorOf(page).getByText('Bed at eight').waitFor();
    await setOffline(page, true);
    await stage.request('PUT', `/${database}/_design/rules`, {
      validate_doc_update: "function () { throw { forbidden: 'Only parents write here.' }; }",
    });
    await typeAt(page, 'End', ' or ten');
    // An open draft keeps showing a save that is refused later, so all of it has to be refused before the reload.
    await untilSaved(page, 'or ten');
    await setOffline(page, false);
    await page.getByRole('alert').getByText('not accepted: Only parents write here.').waitFor();
    await page.reload();
    await expect.poll(() => page.getByLabel('Your version, to copy').inputValue()).toBe('Bed at eight or ten');
    await page.getByText('You may only read this.').waitFor();
    await page.getByText('Not synced').waitFor();
    await page.getByRole('article').getByText('Bed at eight', { exact: true }).waitFor();
    expect(await page.locator('[contenteditable=true]').count()).toBe(0);
    if (app === 'memo') expect(await inspect(page, 'memo/refused')).toEqual([]);
    await press(page, 'Discard');
    await page.getByText('Synced', { exact: true }).waitFor();

    await stage.request('PUT', `/${database}/_security`, { members: { names: ['anna'] } });
    await page.reload();
    await page.getByText('The account ben has no access here.').waitFor();
    page.once('dialog', (dialog) => dialog.accept());
    await Promise.all([page.waitForEvent('load'), press(page, 'Remove from this device')]);
    await page.getByText('Synced', { exact: true }).waitFor();
    expect(await page.getByText('Bed at eight').count()).toBe(0);
  },
  60_000,
);

test('calendar: the words in a form outlive Escape, a closed tab, a killed browser and an expired session', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'tercet-profile-'));
  let context = await launchProfile(directory);
  onTestFinished(() => context.close().then(() => rm(directory, { recursive: true, maxRetries: 5 })));
  let page = await stage.visit('calendar', { context, user: 'anna', isInCommon: true });
  await page.getByText('Synced', { exact: true }).waitFor();
  const goOn = async (words: string) => {
    await press(page, 'Continue');
    await fieldOf(page, 'Title').press('End');
    await page.keyboard.type(words);
  };
  await press(page, 'New event');
  await page.keyboard.type('Fetch');
  await page.keyboard.press('Escape');
  await goOn(' grandma');
  await page.close();
  page = await stage.visit('calendar', { context });
  await goOn(' at the station');
  // The promise is about the words that were on the screen a second earlier.
  await page.keyboard.type('!'.repeat(20), { delay: 50 });
  await killChromium(context);
  context = await launchProfile(directory);
  await context.clearCookies();
  page = await stage.visit('calendar', { context });
  await goOn('\n');
  await page.getByText('Not synced · 1 to send').waitFor();
  await page.getByRole('alert').getByText('Sign in to sync.').waitFor();
  await signIn(page, 'anna');
  await expect.poll(() => everythingIn('calendar')).toContain('Fetch grandma at the station');

  await press(page, 'New event');
  await page.keyboard.type('Gift for grandma');
  await press(page, 'Close');
  await press(page, 'Settings');
  await Promise.all([page.waitForEvent('load'), press(page, 'Sign out')]);
  await page.getByText('No events').waitFor();
  expect(await page.getByText('grandma').count()).toBe(0);
}, 120_000);

test('calendar: a reader is told before typing, and a crowded day draws only what fits', async () => {
  const crowd = Array.from({ length: 500 }, (_, index) =>
    eventOf(`Talk ${index}`, '2027-01-28T10:00/2027-01-28T11:00'),
  );
  await stage.admin
    .database('calendar')
    .bulk([
      ...crowd,
      { kind: 'event', title: 'Talk without a time' },
      eventOf('Talk', '2027-01-28 10:00'),
      eventOf('Talk', '2027-01-28T10:00/2027-01-28T11:00', { zone: 'Mars' }),
    ]);
  const validate_doc_update = 'function () { throw { forbidden: "Ask Mina." }; }';
  await stage.request('PUT', '/calendar/_design/rights', { validate_doc_update });
  const page = await stage.visit('calendar', { ...inNewYork, user: 'anna' });
  await page.getByRole('button', { name: /January 28, 2027, 50\d events/ }).waitFor();
  await page.locator('[data-date="2027-01-28"]').getByText('More…').click();
  await rowsOf(page, 'Talk').first().waitFor();
  expect(await page.getByText('Talk').count()).toBeLessThan(100);
  await page.getByRole('searchbox').pressSequentially('talk 499');
  await rowsOf(page, 'Talk 499').click();
  await page.getByText('You may only read this. Ask Mina.').waitFor();
  await expect.poll(() => fieldOf(page, 'Title').isEditable()).toBe(false);
}, 60_000);

// This comes last, because it empties a database.
test('a memo that the server has lost can be brought back', async () => {
  const createAgain = async () => {
    await stage.admin.deleteDatabase('notes');
    await stage.admin.createDatabase('notes', { strategy: 'multi-leader' });
    await stage.request('PUT', '/notes/_security', { members: { names: ['anna'] } });
  };
  await createAgain();
  await stage.admin.database('notes').put({ _id: 'lost', text: 'Buy plums' });
  const page = await stage.visit('memo', { user: 'anna' });
  await page.getByText('Buy plums').waitFor();
  await createAgain();
  await page.reload();
  await page.getByText('The server has lost changes').waitFor();
  await press(page, 'Bring back');
  await expect.poll(() => everythingIn('notes')).toContain('Buy plums');
});
