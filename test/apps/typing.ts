/** Acts in the editor of memo and wiki as a person does. */

import type { Locator, Page } from 'playwright-core';

export function editorOf(page: Page): Locator {
  return page.getByRole('article').getByRole('textbox');
}

export function press(page: Page, name: string): Promise<void> {
  return page.getByRole('button', { name, exact: true }).click();
}

/** The text in the editor, without the cursors of others. */
export function onScreen(page: Page): Promise<string> {
  return page.evaluate(`[...document.querySelectorAll('.cm-line')].map((line) => {
    const copy = line.cloneNode(true);
    for (const widget of copy.querySelectorAll('[contenteditable=false]')) widget.remove();
    return copy.textContent;
  }).join('\\n')`);
}

export async function typeAt(page: Page, place: 'Home' | 'End', text: string, delay = 0): Promise<void> {
  await editorOf(page).press(`Control+${place}`);
  await page.keyboard.type(text, { delay });
}

/** Waits until the replica has these words: the search finds only saved ones. */
export async function untilSaved(page: Page, words: string): Promise<void> {
  await page.getByRole('searchbox').fill(words);
  await page.getByRole('navigation').getByRole('link', { name: words }).waitFor();
}
