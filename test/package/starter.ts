/** Runs the app that `tercet init` has made, and uses its page. tutorial.ts has the steps that the tutorial names. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { expect, onTestFailed, onTestFinished } from 'vitest';
import { connect } from '../../src/sdk/client/client.ts';
import { inspect } from '../apps/inspect.ts';
import { launchHeadlessShell } from '../end-to-end/chromium.ts';
import { freePorts } from '../network/ports.ts';
import { openTerminal, readerEnvironment } from '../support/terminal.ts';
import { shipVersion2 } from './next-version.ts';

/** Runs a command with Vite in a terminal of its own, until Vite has printed its address. */
export async function serve(cwd: string, command: string) {
  const shell = spawn('bash', ['-c', `exec 2>&1; ${command}`], { cwd, env: readerEnvironment(), detached: true });
  const closed = once(shell, 'close');
  let screen = '';
  shell.stdout.setEncoding('utf8').on('data', (text) => {
    screen += text;
  });
  async function pressCtrlC(): Promise<void> {
    if (shell.stdout.readable) process.kill(-shell.pid!, 'SIGINT');
    await closed;
  }
  onTestFailed(() => console.log(screen));
  onTestFinished(pressCtrlC);
  await expect.poll(() => screen, { timeout: 60_000 }).toContain('Local:');
  return { pressCtrlC, screen: () => screen };
}

export async function replaceIn(path: string, found: RegExp | string, replacement: string): Promise<void> {
  const text = await readFile(path, 'utf8');
  expect(text).toMatch(found);
  await writeFile(path, text.replace(found, replacement));
}

export async function openBrowser(): Promise<Browser> {
  const browser = await launchHeadlessShell();
  onTestFinished(() => browser.close());
  return browser;
}

export const click = (page: Page, name: string) => page.getByRole('button', { name }).click();
export const shows = (page: Page, text: string) => page.getByRole('main').getByText(text).waitFor();

export async function signUp(browser: Browser, name: string, url: string): Promise<Page> {
  const page = await browser.newPage();
  await page.goto(url);
  await page.getByLabel('Name').fill(name);
  await page.getByLabel('Password').fill('a long password');
  await click(page, 'Sign up');
  await shows(page, 'synced');
  await expect.poll(() => page.evaluate('caches.match("/").then(Boolean)')).toBe(true);
  return page;
}

export async function add(page: Page, text: string): Promise<void> {
  await page.getByLabel('New item').click();
  await page.keyboard.type(`${text}\n`);
  await shows(page, text);
}

/**
 * Publishes the app as its README says, and then version 2 as docs/apps/next-version.md says. The page is at localhost and the node at
 * 127.0.0.1, which are two sites.
 */
export async function useBuiltApp(folder: string): Promise<void> {
  const [port, nodePort] = await freePorts(2);
  const node = `http://127.0.0.1:${nodePort}`;
  const terminal = openTerminal(folder);
  onTestFinished(terminal.close);
  await terminal.run(`export PATH="$PWD/node_modules/.bin:$PATH" TERCET_URLS=${node} TERCET_ADMIN=anna:never-published
    tercet serve --listen 127.0.0.1:${nodePort} --cors-origins loopback --data .tercet/published &`);
  await expect.poll(async () => (await fetch(`${node}/readyz`)).ok).toBe(true);
  // The reader of version 2 has been through the tutorial, whose test may not have run.
  await replaceIn(join(folder, 'tercet.config.ts'), /(strategy: .*\s*)?fields:/, "strategy: 'multi-leader', fields:");
  // A page that reads the whole object gets every exposed variable.
  await replaceIn(join(folder, 'src/main.tsx'), /$/, 'console.debug(import.meta.env);');
  await terminal.run(`tercet push --url ${node}; vite build`);
  expect(await terminal.type('grep -rl never-published dist')).not.toContain('dist/');
  const servePage = () => serve(folder, `npx vite preview --port ${port}`);
  const preview = await servePage();
  const cem = await signUp(await openBrowser(), 'cem', `http://localhost:${port}`);

  // Each new hash of a password ends its logins.
  await connect(node).changePassword('cem', 'a long password', 'a long password');
  await add(cem, 'rice');
  await shows(cem, 'Your login has ended');
  expect(await inspect(cem, 'starter-signed-out')).toEqual([]);
  await cem.getByLabel('Password').fill('a long password');
  await cem.keyboard.press('Enter');
  await shows(cem, 'synced, 0 unsent');

  await preview.pressCtrlC();
  await cem.reload();
  await shows(cem, 'rice');

  const retire = await shipVersion2(folder, (commands) =>
    terminal.run(commands.replace(/https:\/\/n\d\.example\.com/g, node).replace('anna:secret', 'anna:never-published')),
  );
  await servePage();
  // The open tab still has version 1.
  await add(cem, 'oats');
  await shows(cem, 'synced, 0 unsent');
  await retire();
  await add(cem, 'salt');
  await shows(cem, 'This version of the app is retired.');
  await click(cem, 'Reload');
  await shows(cem, 'synced, 0 unsent');
  expect(await cem.locator('li label').allInnerTexts()).toEqual(['1 × oats', '1 × rice', '1 × salt']);
}
