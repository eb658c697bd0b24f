/** One walk through the three apps in Firefox and in WebKit. The other tests of this folder use Chromium. */

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Tab } from '../engines/engine.ts';
import { engines, TestBrowser } from '../engines/engines.ts';
import { openStage } from './stage.ts';

const stage = openStage();
const rules = { calendar: 'merge', notes: 'text', wiki: 'text' };

beforeAll(async () => {
  for (const [name, resolver] of Object.entries(rules))
    await stage.request('PUT', `/${name}?strategy=multi-leader&resolver=${resolver}`);
});

const text = (tab: Tab) => expect.poll(() => tab.evaluate('document.body.textContent'));
const stored = (database: string) => expect.poll(() => stage.everythingIn(database));

async function press(tab: Tab, name: string): Promise<void> {
  const click = `[...document.querySelectorAll('button:enabled')]
    .filter((button) => (button.ariaLabel ?? button.textContent).trim() === '${name}' && button.checkVisibility())
    .some((button) => button.click() ?? true)`;
  await expect.poll(() => tab.evaluate(click), { message: name }).toBe(true);
}

async function typeInto(tab: Tab, selector: string, words: string): Promise<void> {
  const focus = `[...document.querySelectorAll('${selector}')].some((field) => field.focus() ?? true)`;
  await expect.poll(() => tab.evaluate(focus), { message: selector }).toBe(true);
  await tab.evaluate(`document.execCommand('insertText', false, '${words}')`);
}

describe.each(engines.filter((engine) => engine !== 'chromium'))('%s', (engine) => {
  const blocked = () => stage.url.replace('127.0.0.1', 'localhost');
  let browser: TestBrowser;
  beforeAll(async () => {
    browser = new TestBrowser(engine, { blockedOrigin: blocked() });
    await browser.engine();
  }, 120_000);
  afterAll(() => browser.close());

  test('a person writes in the calendar, the memos and the wiki, all in one tab, and goes back', async () => {
    await stage.admin.database('notes').put({ _id: engine, text: `A memo for ${engine}` });
    await stage.admin.database('wiki').put({ _id: `page~${engine}`, text: `A page for ${engine}` });
    const tab = await browser.open(`${stage.url}/calendar/`);
    await text(tab).toContain('Synced');
    await press(tab, 'New event');
    await typeInto(tab, 'form.event input[required]', `Choir of ${engine}`);
    await tab.evaluate(`Object.assign(document.querySelector('form.event .place select'), { value: 'calendar' })
      .dispatchEvent(new Event('change'))`);
    await press(tab, 'Save');
    await stored('calendar').toContain(`Choir of ${engine}`);

    await tab.goto(`${stage.url}/memo/#${engine}`);
    await text(tab).toContain(`A memo for ${engine}`);
    await typeInto(tab, '.cm-content[contenteditable=true]', `우유 of ${engine}`);
    await stored('notes').toContain(`우유 of ${engine}`);

    await tab.goto(`${stage.url}/wiki/#${engine}`);
    await text(tab).toContain(`A page for ${engine}`);
    await press(tab, 'Edit');
    await typeInto(tab, '.cm-content[contenteditable=true]', `Words of ${engine}`);
    await stored('wiki').toContain(`Words of ${engine}`);

    await tab.go('back');
    await text(tab).toContain(`우유 of ${engine}`);
    await typeInto(tab, '.cm-content[contenteditable=true]', `Bread of ${engine}`);
    await stored('notes').toContain(`Bread of ${engine}`);
    await tab.close();
  }, 90_000);

  if (engine === 'firefox')
    test('each app says why it cannot start when cookies are blocked', async () => {
      const tab = await browser.open('about:blank');
      for (const app of ['calendar', 'memo', 'wiki']) {
        await tab.goto(`${blocked()}/${app}/`);
        await text(tab).toContain('Allow cookies for this site');
      }
    });

  if (engine === 'webkit')
    test('an app that has lost its storage offers a reload, and has the typed words afterwards', async () => {
      await stage.admin.database('notes').put({ _id: 'loss', text: 'A memo to type in' });
      const tab = await browser.open(`${stage.url}/memo/#loss`);
      await text(tab).toContain('A memo to type in');
      await text(tab).toContain('Synced');
      await (await browser.engine()).killNetwork!();
      await typeInto(tab, '.cm-content[contenteditable=true]', 'Typed after the loss');
      await text(tab).toContain('Reload to go on');
      await press(tab, 'Reload');
      await stored('notes').toContain('Typed after the loss');
    });
});
