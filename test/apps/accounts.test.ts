import { expect, test } from 'vitest';
import { inspect } from './inspect.ts';
import { openStage, setOffline, signIn } from './stage.ts';
import { editorOf, press, typeAt, untilSaved } from './typing.ts';

const stage = openStage({ users: ['anna', 'ben'] });
const everythingIn = async (database: string) =>
  JSON.stringify(await stage.request('GET', `/${database}/_all_docs?include_docs=true`));

test('a private memo is in the own database until it is shared, and the next person at the device does not see it', async () => {
  const page = await stage.visit('memo');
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
  await write('Before signing in');
  await signIn(page, 'anna', 'wrong');
  await page.getByText('Name or password is wrong.').waitFor();
  await signInAs('anna');
  await expect.poll(() => everythingIn('notes')).toContain('Before signing in');
  await write('Gift for Ben');
  await expect.poll(() => everythingIn('userdb-616e6e61')).toContain('Gift for Ben');
  expect(await everythingIn('notes')).not.toContain('Gift');

  await setOffline(page, true);
  await typeAt(page, 'End', ': a kite');
  await signOut();
  await setOffline(page, false);
  await signInAs('ben');
  await page.getByText('Synced', { exact: true }).waitFor();
  await expect
    .poll(() => page.getByRole('link').locator('strong').allInnerTexts())
    .toEqual(['Before signing in']);
  await signOut();
  await signInAs('anna');
  await page.getByRole('link', { name: 'Gift for Ben: a kite' }).click();
  page.once('dialog', (question) => question.accept());
  await press(page, 'Only me');
  await expect.poll(() => everythingIn('notes')).toContain('Gift for Ben: a kite');
  await expect.poll(() => everythingIn('userdb-616e6e61')).not.toContain('Gift');
}, 60_000);

test.each([
  { app: 'memo', database: 'notes' },
  { app: 'wiki', database: 'wiki' },
])(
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
    await expect
      .poll(() => page.getByLabel('Your version, to copy').inputValue())
      .toBe('Bed at eight or ten');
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
  },
  60_000,
);
