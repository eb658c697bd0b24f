/** What a person does and sees in the calendar. */

import type { Page } from 'playwright-core';
import { expect } from 'vitest';

/** The calendar then shows the same month on each day on which the tests run. */
export const inNewYork = { timezoneId: 'America/New_York', time: '2027-01-11T09:00:00Z' };

export const eventOf = (title: string, when: string, more = {}) => ({ kind: 'event', title, when, ...more });

export const fieldOf = (page: Page, label: string) =>
  page
    .locator('dialog[open] label', { hasText: new RegExp(`^${label}`) })
    .locator('input, select, textarea')
    .first();

export async function fillIn(page: Page, values: Readonly<Record<string, string>>): Promise<void> {
  for (const [label, value] of Object.entries(values)) {
    const field = fieldOf(page, label);
    if ((await field.evaluate(({ tagName }) => tagName)) === 'SELECT') await field.selectOption({ label: value });
    else await field.fill(value);
  }
}

/** Fills the open form in, and leaves it by a button. */
export async function finish(page: Page, button: string, values = {}): Promise<void> {
  await fillIn(page, values);
  await page.getByRole('dialog').getByRole('button', { name: button, exact: true }).click();
  await page.locator('form.event').waitFor({ state: 'detached' });
}

export const rowsOf = (page: Page, text: string) => page.locator('.item', { hasText: text });

export async function listed(page: Page, text: string): Promise<readonly string[]> {
  return (await rowsOf(page, text).allInnerTexts()).map((row) => row.replace(/\s+/g, ' ').trim());
}

/**
 * Gives a function that waits until the page has shown a notification, and then gives the titles that the browser lists.
 * Polling that list would not do: Chromium can drop a notification for good if it is listed while it is being shown.
 */
export async function watchNotifications(page: Page): Promise<() => Promise<readonly string[]>> {
  await page.evaluate(`{
    const { showNotification } = ServiceWorkerRegistration.prototype;
    ServiceWorkerRegistration.prototype.showNotification = async function (...values) {
      await showNotification.apply(this, values);
      globalThis.hasNotified = true;
    };
    globalThis.hasNotified = false;
  }`);
  return async () => {
    await expect.poll(() => page.evaluate('hasNotified'), { message: 'A notification is shown' }).toBe(true);
    return page.evaluate(
      'navigator.serviceWorker.ready.then((worker) => worker.getNotifications()).then((all) => all.map(({ title }) => title))',
    );
  };
}
