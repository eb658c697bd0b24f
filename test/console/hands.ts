/** Two ways to use a page, so that one test shows a task by mouse and by keyboard. */

import type { Locator, Page } from 'playwright-core';

const tabsMax = 120;

export interface Hands {
  readonly page: Page;
  press(name: string): Promise<void>;
  follow(name: string | RegExp): Promise<void>;
  /** Replaces the text of the field with this label. */
  type(label: string | Locator, text: string): Promise<void>;
  /** Picks the option with this value in the list with this label. */
  choose(label: string, value: string): Promise<void>;
  /** Waits until the page has this text. */
  see(text: string | RegExp): Promise<void>;
}

export function handsOn(page: Page, by: 'mouse' | 'keyboard'): Hands {
  const reach = (target: Locator) => (by === 'mouse' ? target.click() : tabTo(target));
  const use = async (role: 'button' | 'link', name: string | RegExp) => {
    await reach(page.getByRole(role, { name, exact: true }).last());
    if (by === 'keyboard') await page.keyboard.press('Enter');
  };
  return {
    page,
    press: (name) => use('button', name),
    follow: (name) => use('link', name),
    async type(label, text) {
      await reach(typeof label === 'string' ? page.getByLabel(label, { exact: true }) : label);
      await page.keyboard.press('ControlOrMeta+a');
      await page.keyboard.insertText(text);
    },
    async choose(label, value) {
      const list = page.getByLabel(label).and(page.getByRole('combobox'));
      if (by === 'mouse') return void (await list.selectOption(value));
      // An option without the attribute has its text as its value.
      await list.locator(`[value="${value}"], option:not([value]):text-is("${value}")`).waitFor({ state: 'attached' });
      await tabTo(list);
      await page.keyboard.press('Home');
      for (let left = await list.locator('option').count(); left > 0; left -= 1) {
        if ((await list.inputValue()) === value) return;
        await page.keyboard.press('ArrowDown');
      }
      throw new Error(`The keyboard does not reach ${value} in ${list}.`);
    },
    see: (text) => page.getByText(text).filter({ visible: true }).first().waitFor(),
  };
}

/** Presses Tab, or Shift and Tab for a target above the focus. */
async function tabTo(target: Locator): Promise<void> {
  await target.waitFor();
  for (let tabs = 0; tabs < tabsMax; tabs += 1) {
    const key = await target.evaluateAll((found) => {
      const element = found[0]!;
      if (element.matches(':focus')) return undefined;
      const position = element.ownerDocument.activeElement.compareDocumentPosition(
        element.getRootNode().host ?? element,
      );
      return position & element.DOCUMENT_POSITION_PRECEDING ? 'Shift+Tab' : 'Tab';
    });
    if (key === undefined) return;
    await target.page().keyboard.press(key);
  }
  throw new Error(`The keyboard does not reach ${target}.`);
}
