import type { Page } from 'playwright-core';
import { expect, test } from 'vitest';
import { inspect } from './inspect.ts';
import { koreanPhone, openStage, setOffline } from './stage.ts';
import { editorOf, onScreen, press, typeAt, untilSaved } from './typing.ts';

const stage = openStage();
const notes = () => stage.admin.database('notes');
const stored = (id: string) => notes().get(id, { conflicts: true });
const setAllOffline = (pages: Page[], isOffline: boolean) =>
  Promise.all(pages.map((page) => setOffline(page, isOffline)));

/** Release 0.3 made the database with this rule. */
async function store(...memos: Record<string, unknown>[]): Promise<void> {
  await stage.admin.createDatabase('notes', { strategy: 'multi-leader', resolver: 'merge', ifAbsent: true });
  await notes().bulk(memos);
}

test('two people change a memo of release 0.3 offline: words merge, and settling the colour hides no other edit', async () => {
  const edited = { tablet: { by: 'Eve', at: '2025-03-01T10:00:00.000Z' } };
  await store({ _id: 'dinner', title: 'Dinner', text: 'milk', colour: 'yellow', edited });
  const both = await Promise.all(['Anna', 'Ben'].map((name) => stage.visit('memo', { name, at: 'dinner' })));
  const [anna, ben] = both as [Page, Page];
  for (const page of both) await expect.poll(() => onScreen(page)).toBe('Dinner\nmilk');
  await setAllOffline(both, true);
  await typeAt(anna, 'End', ' + cheese');
  await anna.getByRole('radio', { name: 'Green' }).check();
  await typeAt(ben, 'Home', 'Sunday ');
  await ben.getByRole('radio', { name: 'Blue' }).check();
  await press(ben, 'Pin');
  await Promise.all([
    anna.locator('.card[data-colour=green]').waitFor(),
    ben.getByRole('img', { name: 'Pin' }).waitFor(),
  ]);
  await setAllOffline(both, false);
  await ben.getByRole('button', { name: 'Conflicts: 1' }).waitFor();
  await press(anna, 'Conflicts: 1');
  const sides = anna.getByRole('dialog').locator('section');
  await sides.filter({ hasText: /^Ben.*ColourBlue/ }).waitFor();
  expect(await inspect(anna, 'memo/conflict')).toEqual([]);

  await setAllOffline(both, true);
  await sides
    .filter({ hasText: /^Anna.*ColourGreen/ })
    .getByRole('button')
    .click();
  await typeAt(ben, 'Home', 'Big ');
  await setAllOffline(both, false);
  const text = 'Big Sunday Dinner\nmilk + cheese';
  for (const page of both) await expect.poll(() => onScreen(page)).toBe(text);
  await expect.poll(() => stored('dinner')).toMatchObject({ text, colour: 'green', pinned: true });
  await expect.poll(() => stored('dinner')).not.toHaveProperty('_conflicts');

  await setAllOffline(both, true);
  await Promise.all([typeAt(anna, 'End', ' today'), typeAt(ben, 'End', ' tomorrow')]);
  // A save after the network is back would be a second merge, with a note of its own.
  await Promise.all([untilSaved(anna, 'today'), untilSaved(ben, 'tomorrow')]);
  await setAllOffline(both, false);
  const quoted = async () => (await ben.locator('q').allInnerTexts()).sort();
  await expect.poll(quoted).toEqual(['milk + cheese today', 'milk + cheese tomorrow']);
  await press(anna, 'I have checked it');
  await expect.poll(quoted).toEqual([]);

  // Lines that differ only in white space are worth no note.
  await setAllOffline(both, true);
  await Promise.all([typeAt(anna, 'Home', 'Our '), typeAt(ben, 'Home', 'Our  ')]);
  await Promise.all([typeAt(anna, 'End', ' late'), typeAt(ben, 'End', ' soon')]);
  await Promise.all([untilSaved(anna, 'late'), untilSaved(ben, 'soon')]);
  await setAllOffline(both, false);
  await expect.poll(quoted).toEqual([expect.stringMatching(/^milk/), expect.stringMatching(/^milk/)]);
}, 60_000);

test('the cursor stays at its word, and a Korean syllable stays whole, while another person types', async () => {
  await store({ _id: 'trip', text: '여행\n준비물: 끝' });
  const [mina, ben] = await Promise.all([
    stage.visit('memo', { ...koreanPhone, name: '민아', at: 'trip' }),
    stage.visit('memo', { name: 'Ben', at: 'trip' }),
  ]);
  for (const page of [mina, ben]) await editorOf(page).getByText('준비물').waitFor();
  await editorOf(mina).press('Control+End');
  await mina.keyboard.press('ArrowLeft');
  const keyboard = await mina.context().newCDPSession(mina);
  const compose = (text: string) =>
    keyboard.send('Input.imeSetComposition', { text, selectionStart: 1, selectionEnd: 1 });
  await compose('ㅊ');
  await typeAt(ben, 'Home', 'Jeju\n');
  await editorOf(mina).getByText('Jeju').waitFor();
  await compose('채');
  await editorOf(ben).press('Control+End');
  await ben.keyboard.press('Home');
  await ben.keyboard.type('1. ');
  await editorOf(mina).getByText('1. 준비물').waitFor();
  await compose('책');
  await mina.keyboard.insertText('책');
  await mina.keyboard.type(', ');
  for (const page of [mina, ben]) await expect.poll(() => onScreen(page)).toBe('Jeju\n여행\n1. 준비물: 책, 끝');
}, 60_000);

test('a checklist is ticked in another tab offline, and comes back from an earlier version and from the trash', async () => {
  const page = await stage.visit('memo', { ...koreanPhone, name: '민아', isInCommon: true });
  await page.getByText('동기화됨').waitFor();
  const tab = await stage.visit('memo', { context: page.context() });
  await setOffline(page, true);
  await press(page, '새 메모');
  await page.keyboard.type('장보기\n');
  await press(page, '체크리스트');
  await page.keyboard.type('우유\n달걀 한 판\n두부\n\n#집안일');
  await tab.getByRole('link', { name: /장보기.*#집안일/ }).click();
  await tab.getByRole('checkbox', { name: '우유' }).check();
  await page.getByRole('checkbox', { name: '우유', checked: true }).waitFor();
  await tab.close();
  expect(await inspect(page, 'memo/checklist')).toEqual([]);

  await editorOf(page).press('Control+a');
  await page.keyboard.press('Backspace');
  await press(page, '이전 버전');
  await page.getByRole('region', { name: '버전' }).getByRole('button').nth(1).click();
  await press(page, '이 버전으로 되돌리기');
  const id = new URL(page.url()).hash.slice(1).split('~in~')[0]!;
  await press(page, '삭제');
  await press(page, '휴지통');
  await page.getByRole('link', { name: /장보기.*민아 님이 삭제함/ }).click();
  await press(page, '복원');
  await setOffline(page, false);
  await expect
    .poll(() => stored(id))
    .toMatchObject({ text: '장보기\n- [x] 우유\n- [ ] 달걀 한 판\n- [ ] 두부\n#집안일' });

  await press(page, '삭제');
  page.once('dialog', (dialog) => dialog.accept());
  await press(page, '휴지통 비우기');
  await expect.poll(() => stored(id)).toBeUndefined();
}, 60_000);

test('draws only the first of 5,000 memos, more on the way down, and finds the last', async () => {
  const text = 'Flour, water, salt and time. '.repeat(10);
  await store(...Array.from({ length: 5_000 }, (_, at) => ({ _id: `r${at}`, title: `Recipe (${at})`, text })), {
    _id: 'of another program',
    text: 'Menu: https://example.com/menu?a=1.',
    edited: '2027-01-01',
  });
  const page = await stage.visit('memo');
  const cards = page.getByRole('link');
  await page.getByRole('searchbox').fill('(4999) recipe');
  await expect.poll(() => cards.locator('strong').allInnerTexts()).toEqual(['Recipe (4999)']);
  await page.getByRole('searchbox').fill('');
  await expect.poll(() => cards.count()).toBe(40);
  expect(await inspect(page, 'memo/list')).toEqual([]);
  await cards.last().focus();
  await expect.poll(() => cards.count()).toBe(80);
  await page.getByRole('searchbox').fill('menu');
  await page.getByRole('link', { name: /^Menu/ }).click();
  expect(await editorOf(page).getByRole('link').getAttribute('href')).toBe('https://example.com/menu?a=1');
}, 60_000);
