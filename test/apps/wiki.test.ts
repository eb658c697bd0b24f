import type { Page } from 'playwright-core';
import { expect, test } from 'vitest';
import { inspect } from './inspect.ts';
import { koreanPhone, openStage, setOffline } from './stage.ts';
import { editorOf, onScreen, press, typeAt } from './typing.ts';

const stage = openStage({ nodes: 3 });
const storedText = async (name: string) => (await stage.admin.database('wiki').get(`page~${name}`))?.text;
const linkIn = (page: Page, name: string) => page.getByRole('article').getByRole('link', { name });

async function store(pages: Record<string, string>): Promise<void> {
  await stage.admin.createDatabase('wiki', { strategy: 'multi-leader', resolver: 'text', ifAbsent: true });
  await stage.admin.database('wiki').bulk(Object.entries(pages).map(([name, text]) => ({ _id: `page~${name}`, text })));
}

test('links follow a renamed page, and so do the words and the image that another person added offline', async () => {
  await store({ Home: 'See [[Trip]], [[Trip|the plan]] and `[[Trip]]`.', Trip: '## 일정\r\n- 성산 일출봉' });
  const [anna, mina] = await Promise.all([
    stage.visit('wiki', { name: 'Anna' }),
    stage.visit('wiki', { ...koreanPhone, name: '민아', node: 'n2', serviceWorkers: 'allow' }),
  ]);
  await linkIn(mina, 'Trip').waitFor();
  await setOffline(mina, true);
  await mina.reload();
  await linkIn(mina, 'Trip').click();
  await mina.getByRole('heading', { name: '일정' }).waitFor();
  await press(mina, '편집');
  await typeAt(mina, 'End', '\n우도');
  const buffer = await anna.screenshot({ clip: { x: 0, y: 0, width: 600, height: 200 } });
  await mina.locator('[type=file]').setInputFiles({ name: '지도 [1].png', mimeType: 'image/png', buffer });
  await editorOf(mina).getByText('지도 1').waitFor();
  await press(mina, '모든 문서');
  await press(mina, '새 문서');
  await mina.keyboard.type('짐 100%?\n');
  await typeAt(mina, 'End', '[[Trip]] 준비물');

  await linkIn(anna, 'Trip').click();
  await anna.getByRole('heading', { name: 'Trip' }).waitFor();
  await press(anna, 'Rename');
  await anna.keyboard.type('Jeju $&\n');
  await expect.poll(() => storedText('Home')).toBe('See [[Jeju $&]], [[Jeju $&|the plan]] and `[[Trip]]`.');
  await setOffline(mina, false);
  await anna.getByRole('listitem').getByText('우도').waitFor();
  await anna.waitForFunction("document.querySelector('.text img')?.naturalWidth === 600");
  await linkIn(anna, '짐 100%?').waitFor();
  await press(mina, '읽기');
  await linkIn(mina, 'Trip').click();
  await mina.getByRole('heading', { name: 'Jeju $&' }).waitFor();
  expect(await inspect(mina, 'wiki/page')).toEqual([]);

  anna.once('dialog', (dialog) => dialog.accept());
  await press(anna, 'Delete');
  await linkIn(anna, 'Home').click();
  await expect.poll(() => anna.locator('a.missing').count()).toBe(2);
  await mina.getByText('Anna 님이 삭제함').waitFor();
  await press(mina, '복원');
  await expect.poll(() => anna.locator('a.missing').count()).toBe(0);
}, 60_000);

test('the words of a page stay words, and only links to the web leave the app', async () => {
  const words = '<img src=x onerror=alert(1)> [a](javascript:alert(1))';
  await store({
    Odd: `${words} [[a"b|quote]] [plan](Meeting) https://example.com example.org https://anna@example.net/a`,
  });
  const page = await stage.visit('wiki', { at: 'Odd' });
  await page.getByRole('article').getByText(words).waitFor();
  const links = "[...document.querySelectorAll('.text p *')].map((each) => each.getAttribute('href') + each.target)";
  expect(await page.evaluate(links)).toEqual([
    '#a%22b',
    '#Meeting',
    'https://example.com_blank',
    'http://example.org_blank',
    'https://anna@example.net/a_blank',
  ]);
});

test('two people type into a page while a node stops, and the history says who deleted and who restored', async () => {
  await store({ Meeting: 'Meet at the station. Bring cake.' });
  const [anna, ben] = await Promise.all([
    stage.visit('wiki', { name: 'Anna', node: 'n2', at: 'Meeting' }),
    stage.visit('wiki', { name: 'Ben', node: 'n3', at: 'Meeting' }),
  ]);
  for (const page of [anna, ben]) await press(page, 'Edit');
  await anna.getByRole('listitem', { name: 'Ben' }).waitFor();
  await editorOf(ben).press('Control+End');
  await anna.locator('.cm-ySelectionInfo', { hasText: 'Ben' }).waitFor({ state: 'attached' });
  for (const _ of 'cake.') await ben.keyboard.press('Backspace');
  await Promise.all([
    typeAt(anna, 'Home', 'Anna types while her node goes away. ', 20),
    typeAt(ben, 'End', 'tea and cups.', 20),
    stage.nodes[1]!.close(),
  ]);
  const whole = 'Anna types while her node goes away. Meet at the station. Bring tea and cups.';
  await expect.poll(() => storedText('Meeting')).toBe(whole);
  for (const page of [anna, ben]) await expect.poll(() => onScreen(page)).toBe(whole);
  await anna.getByRole('listitem', { name: 'Ben' }).waitFor();
  expect(await inspect(anna, 'wiki/edit')).toEqual([]);

  await press(anna, 'History');
  await anna.getByLabel('Compare with').selectOption('1');
  await expect.poll(() => anna.locator('del').allTextContents()).toEqual(['cake.deleted by Ben']);
  expect(await inspect(anna, 'wiki/history')).toEqual([]);
  await anna.getByRole('region', { name: 'Versions' }).getByRole('button').last().click();
  await press(anna, 'Restore this version');
  await expect.poll(() => storedText('Meeting')).toBe('Meet at the station. Bring cake.');
  await press(ben, 'History');
  await ben.getByRole('button', { name: /Anna restored the version of/ }).waitFor();
}, 60_000);
