/** Private and shared places, on nodes that are prepared as `npm start` prepares them. */

import type { Page } from 'playwright-core';
import { beforeAll, expect, test } from 'vitest';
import { connect } from '../../src/sdk/client/client.ts';
import { setUpExampleAppSharing } from '../../src/tools/dev/sample-databases.ts';
import { finish, inNewYork, listed } from './calendar-page.ts';
import { inspect } from './inspect.ts';
import { koreanPhone, openStage, phone, setOffline, signUp } from './stage.ts';
import { editorOf, onScreen, press, typeAt } from './typing.ts';

const stage = openStage();

beforeAll(async () => {
  for (const name of ['calendar', 'notes', 'wiki']) await stage.request('PUT', `/${name}?strategy=multi-leader`);
  await setUpExampleAppSharing(stage.nodeUrl);
});

async function databasesOf(name: string): Promise<readonly { name: string }[]> {
  return ((await stage.request('GET', `/_shared?name=${name}`)) as { databases: { name: string }[] }).databases;
}

/** The documents of all databases that a person takes part in. */
async function everythingOf(name: string): Promise<string> {
  return (await Promise.all((await databasesOf(name)).map((each) => stage.everythingIn(each.name)))).join();
}

/** Makes a shared place, and leaves the window open. @returns the link that invites one person */
async function share(page: Page, label: string, right: string): Promise<string> {
  await press(page, 'Sharing');
  await page.getByLabel('New shared place').fill(label);
  await page.keyboard.press('Enter');
  await page.getByLabel('Invite a person who').selectOption(right);
  await press(page, 'Create link');
  return page.getByLabel('Link for one person').inputValue();
}

test.each([
  { app: 'memo', person: { viewport: phone }, add: 'New memo', calm: 'On this device' },
  { app: 'calendar', person: { viewport: phone }, add: 'New event', calm: 'On this device' },
  { app: 'wiki', person: koreanPhone, add: '편집', calm: '이 기기에 보관' },
])('$app: the first private document of a newcomer causes no alarm', async ({ app, person, add, calm }) => {
  const page = await stage.open(person);
  const failed: string[] = [];
  page.on('response', (answer) => answer.status() >= 400 && failed.push(`${answer.status()} ${answer.url()}`));
  await page.goto(`${stage.url}/${app}/?place=private`);
  await page.locator('.status.synced').waitFor();
  await press(page, add);
  await (app === 'calendar' ? page.keyboard.type('Mine\n') : typeAt(page, 'End', 'Mine'));
  const badge = page.locator('.status');
  await badge.getByText(calm).waitFor();
  await page.getByRole('button', { name: /Sign in|로그인/ }).waitFor();
  expect(await page.locator('.status.offline, [role=alert]').count()).toBe(0);
  expect(await inspect(page, `${app}/newcomer`)).toEqual([]);
  expect(failed).toEqual([]);

  // Both the calm badge and the longest one have one line.
  const oneLine = (await badge.boundingBox())!.height;
  expect(oneLine).toBeLessThan(28);
  await setOffline(page, true);
  await badge.getByText('1').waitFor();
  expect((await badge.boundingBox())!.height).toBeLessThanOrEqual(oneLine);
  expect(await inspect(page, `${app}/newcomer-offline`)).toEqual([]);
});

test('memo: a memo from before the sign-in is private, a link lets a newcomer read, and a removed person keeps the unsent words', async () => {
  const anna = await stage.visit('memo');
  anna.on('dialog', (dialog) => dialog.accept());
  for (const text of ['Gift for Mina', 'Shopping']) {
    await press(anna, 'New memo');
    await editorOf(anna).getByText('Title').waitFor();
    await anna.keyboard.type(text);
    await anna.getByRole('link', { name: text }).waitFor();
  }
  await signUp(anna, 'anna');
  await expect.poll(() => everythingOf('anna')).toContain('Gift for Mina');
  expect(await stage.everythingIn('notes')).not.toContain('Gift');

  const link = await share(anna, 'Family', 'read');
  expect(await inspect(anna, 'memo/invite')).toEqual([]);
  await expect.poll(() => databasesOf('anna')).toContainEqual(expect.objectContaining({ title: 'Family' }));
  await press(anna, 'Close');
  await anna.getByRole('article').getByLabel('Place').selectOption({ label: 'Family' });
  await anna.getByRole('link', { name: /^Shopping.*Family/ }).waitFor();

  const mina = await stage.open(koreanPhone);
  await mina.goto(link);
  await mina.getByText('초대받았습니다').waitFor();
  expect(await inspect(mina, 'memo/invited')).toEqual([]);
  await signUp(mina, '민아');
  await mina.getByRole('link', { name: /^Shopping/ }).click();
  await mina.getByText('읽기만 할 수 있습니다').waitFor();
  expect(await mina.locator('[contenteditable=true]').count()).toBe(0);
  expect(await everythingOf('민아')).not.toContain('Gift');
  expect(await inspect(mina, 'memo/reader')).toEqual([]);

  await press(anna, 'Sharing');
  await anna.getByLabel('Right of 민아').selectOption('write');
  await mina.locator('[contenteditable=true]').waitFor();
  await press(mina, '공유');
  await mina.getByText('민아 (나)').waitFor();
  expect(await inspect(mina, 'memo/people')).toEqual([]);
  await press(mina, '닫기');
  await setOffline(mina, true);
  await typeAt(mina, 'End', ': 우유');
  await press(anna, 'Remove 민아');
  await anna.getByLabel('Right of 민아').waitFor({ state: 'detached' });
  await setOffline(mina, false);
  await mina.getByText('이 공간에서 제외되었거나').waitFor();
  await expect.poll(() => mina.getByLabel('내가 쓴 내용').inputValue()).toBe('Shopping: 우유');
  expect(await inspect(mina, 'memo/removed')).toEqual([]);
  expect(await everythingOf('anna')).not.toContain('우유');
  await mina.goto(link);
  await mina.getByText('참여하지 못했습니다').waitFor();
  await anna.getByLabel('Invite a person who').selectOption('write');
  await press(anna, 'Create link');
  await mina.goto(await anna.getByLabel('Link for one person').inputValue());
  await mina.getByText('다시 참여했으니').waitFor();
  await press(mina, '버리기');
  await mina.getByText('동기화됨').waitFor();

  // An unsent edit brings a moved memo back, and then each place has its own.
  await mina.getByRole('link', { name: /^Shopping/ }).click();
  await editorOf(mina).getByText('Shopping').waitFor();
  await setOffline(mina, true);
  await typeAt(mina, 'End', ': 두부');
  await press(anna, 'Close');
  await anna.getByRole('article').getByLabel('Place').selectOption('private');
  await expect.poll(() => everythingOf('민아')).not.toContain('Shopping');
  await setOffline(mina, false);
  await press(anna, 'All');
  const twin = anna.getByRole('link', { name: /^Shopping: 두부.*Family/ });
  await twin.waitFor();
  expect(await onScreen(anna)).toBe('Shopping');
  await twin.click();
  await expect.poll(() => onScreen(anna)).toBe('Shopping: 두부');

  await anna.getByRole('button', { name: 'Family' }).click();
  await press(anna, 'Sharing');
  await press(anna, 'Leave');
  await anna.getByText('First let another person edit and invite.').waitFor();
  await press(anna, 'Delete for everybody');
  await expect.poll(() => everythingOf('anna')).not.toContain('두부');
  await mina.getByText('“Family” 공간이 삭제되었거나').waitFor();
  await mina.getByRole('article').waitFor({ state: 'detached' });
}, 120_000);

test('a place with a label document has that name until it gets a title', async () => {
  const page = await stage.visit('memo');
  await press(page, 'Sharing');
  await signUp(page, 'erin');
  const erin = connect(stage.nodeUrl, { credentials: { name: 'erin', password: 'secret' } });
  const club = erin.database(await erin.newDatabase('memo'));
  await club.put({ _id: 'place~label', label: 'Chess club' });
  await page.reload();
  await press(page, 'Chess club');
  expect(await page.getByRole('link').count()).toBe(0);
  await club.setTitle('Go club');
  await page.getByRole('button', { name: 'Go club', pressed: true }).waitFor();
});

test('a family shares a calendar beside the private ones and the holidays, and writes a wiki together', async () => {
  const holiday = {
    kind: 'holiday',
    date: '2027-01-01',
    type: 'public',
    country: 'US',
    name: { en: 'New Year' },
  };
  await stage.admin.database('calendar').put({ _id: 'holiday', ...holiday });
  await stage.admin.database('wiki').put({ _id: 'page~Home', text: 'For everybody' });
  const [carl, dana] = await Promise.all([stage.visit('calendar', inNewYork), stage.visit('calendar', inNewYork)]);
  for (const [name, page] of Object.entries({ carl, dana })) {
    await page.getByText('Synced', { exact: true }).waitFor();
    await press(page, 'Sharing');
    await signUp(page, name);
  }
  await dana.goto(await share(carl, 'Family', 'write'));
  await press(carl, 'Close');
  await dana.getByText('You have joined.').waitFor();
  await Promise.all([press(carl, 'List'), press(dana, 'List')]);
  await press(dana, 'New event');
  await finish(dana, 'Save', { Title: 'Our picnic' });
  await press(carl, 'New event');
  await carl.getByLabel('Title').fill('Our surprise');
  await carl.getByRole('dialog').getByRole('combobox', { name: 'Calendar' }).selectOption('private');
  await finish(carl, 'Save');
  await expect.poll(() => listed(carl, 'Our')).toHaveLength(2);
  await expect.poll(() => everythingOf('carl')).toContain('Our surprise');
  expect(await everythingOf('dana')).not.toContain('Our surprise');
  expect(await listed(dana, 'New Year')).toHaveLength(1);
  expect(await inspect(carl, 'calendar/private')).toEqual([]);

  await carl.goto(`${stage.url}/wiki/`);
  await carl.getByText('For everybody').waitFor();
  await dana.goto(await share(carl, 'Club', 'write'));
  await press(carl, 'Close');
  await dana.getByText('You have joined.').waitFor();
  await Promise.all([press(carl, 'Edit'), press(dana, 'Edit')]);
  await typeAt(carl, 'End', 'For the club');
  await expect.poll(() => onScreen(dana)).toBe('For the club');
  await dana.getByRole('listitem', { name: 'carl' }).waitFor();
  expect(await inspect(dana, 'wiki/shared')).toEqual([]);
  expect(await stage.everythingIn('wiki')).not.toContain('club');
  dana.once('dialog', (dialog) => dialog.accept());
  await press(dana, 'Sharing');
  await press(dana, 'Leave');
  await dana.getByText('For everybody').waitFor();

  // A tab keeps its place, whatever another tab chooses, and drops the name of its page at a sign-out.
  await carl.getByRole('navigation').getByLabel('Place').selectOption('private');
  await press(carl, 'New page');
  await carl.keyboard.type('Diary\n');
  await carl.getByRole('heading', { name: 'Diary' }).waitFor();
  const tab = await stage.visit('wiki', { context: carl.context() });
  await tab.getByRole('link', { name: 'Diary' }).waitFor();
  await tab.getByRole('navigation').getByLabel('Place').selectOption('wiki');
  await carl.reload();
  await carl.getByRole('article').getByText('Private', { exact: true }).waitFor();
  await press(tab, 'Settings');
  // Both tabs load again. Chromium may never close one that is in the middle of that.
  await Promise.all([carl.waitForEvent('load'), tab.waitForEvent('load'), press(tab, 'Sign out')]);
  expect(carl.url()).not.toContain('Diary');
}, 120_000);
