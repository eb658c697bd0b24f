/**
 * Follows docs/start/tutorial.md as its reader does: the page's own commands go into one bash, its files into the folder, and Anna and
 * Ben each have a browser. Only the ports differ, and Vite is the one of this project.
 */

import { readFileSync } from 'node:fs';
import { cp, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { expect, onTestFinished } from 'vitest';
import { root } from '../end-to-end/build.ts';
import { launchHeadlessShell } from '../end-to-end/chromium.ts';
import { freePorts } from '../network/ports.ts';
import { blocksIn, openTerminal } from '../support/terminal.ts';

const tutorial = readFileSync(join(root, 'docs/start/tutorial.md'), 'utf8');

/** The first step, from where the package is made. Gives the reader's folder, in which other tests may use the package too. */
export async function installAsInTutorial(archive: string, parent: string): Promise<string> {
  const folder = join(parent, 'shopping');
  await cp(archive, join(folder, 'tercet.tgz'));
  const terminal = openTerminal(folder);
  await terminal.run(blocksIn(tutorial, 'sh')[1]!.replace('install vite', 'install')).finally(terminal.close);
  await symlink(join(root, 'node_modules/vite/bin/vite.js'), join(folder, 'node_modules/.bin/vite'));
  return folder;
}

/** All other steps. */
export async function followTutorial(folder: string): Promise<void> {
  const free = await freePorts(4);
  const ports = new Map(['5173', '5984', '5985', '5986'].map((shown, at) => [shown, String(free[at])]));
  const here = (text: string) => text.replace(/\b(5173|598[456])\b/g, (shown) => ports.get(shown)!);
  const commands = blocksIn(here(tutorial), 'sh').slice(2);
  const terminal = openTerminal(folder);
  onTestFinished(terminal.close);
  const browser = await launchHeadlessShell();
  onTestFinished(() => browser.close());

  /** The next commands of the page, which have these words. */
  function next(words: string): string {
    expect(commands[0]).toContain(words);
    return commands.shift()!;
  }
  /** Gives what the two pastes have shown. */
  const runTwice = async (block: string) => (await terminal.run(block)) + (await terminal.run(block));
  const repeat = (command: string) => expect.poll(() => terminal.type(command), { interval: 500, timeout: 60_000 });

  await terminal.run(`export TERCET_URL=${here('http://127.0.0.1:5984')}`);
  await runTwice(next('tercet serve'));
  const answers = (await runTwice(next('_templates'))).match(/"ok":true|file_exists|conflict(?=")/g);
  expect(answers).toEqual(['"ok":true', '"ok":true', 'file_exists', 'conflict']);

  await writeFile(join(folder, 'index.html'), blocksIn(tutorial, 'html')[0]!);
  await writeFile(join(folder, 'main.ts'), blocksIn(here(tutorial), 'ts')[0]!);
  const compiler = join(root, 'node_modules/typescript/bin/tsc');
  await terminal.run(`node '${compiler}' --noEmit --strict --module preserve main.ts`);
  await runTwice(next('vite'));
  const address = here('http://127.0.0.1:5173');
  await repeat(`curl -s ${address}`).toContain('<title>Shopping');

  const alerts: string[] = [];
  async function signUp(name: string, url: string): Promise<Page> {
    const page = await browser.newPage();
    page.on('dialog', (dialog) => {
      if (dialog.type() === 'alert') alerts.push(dialog.message());
      return dialog.accept('oat milk');
    });
    await page.goto(url);
    await page.getByPlaceholder('Name').fill(name);
    await page.getByPlaceholder('Password').fill(`the password of ${name}`);
    await page.getByRole('button', { name: 'Sign up' }).click();
    return page;
  }
  const anna = await signUp('anna', address);
  await add(anna, 'milk');
  await shows(anna, 'synced, 0 unsent');
  await anna.getByRole('button', { name: 'Invite' }).click();
  const ben = await signUp('ben', await anna.locator('output:not(:empty)').innerText());
  await shows(ben, 'milk');
  await add(ben, 'bread');
  await shows(anna, 'bread');
  for (const page of [anna, ben]) await shows(page, 'synced, 0 unsent');

  await terminal.run(next('kill $n1'));
  await rowOf(anna, 'milk').getByRole('checkbox').click();
  await rowOf(ben, 'milk').getByRole('button').click();
  for (const page of [anna, ben]) await shows(page, 'offline, 1 unsent');
  await ben.reload();
  await shows(ben, 'oat milk');

  await runTwice(next('--peers'));
  for (const page of [anna, ben]) await rowOf(page, 'oat milk').getByRole('checkbox', { checked: true }).waitFor();
  const status = next('tercet status');
  await repeat(status).toContain('3 of 3 voters');

  await terminal.run(next('kill -9 $n1'));
  await add(anna, 'eggs');
  await shows(ben, 'eggs');
  await repeat(next('tercet status')).toMatch(/n[23] leads in term .*2 of 3 voters/);
  await runTwice(next('--node n1'));
  await repeat(status).toContain('3 of 3 voters');

  const switching = next('tercet switch');
  expect(await terminal.run(switching)).toContain('is multi-leader now');
  expect(await terminal.type(switching)).toMatch(/answers 400.*is multi-leader already/s);
  await terminal.run(next('kill -9 $n2 $n3'));
  await add(ben, 'tea');
  await shows(anna, 'tea');
  expect(await anna.locator('li span').allInnerTexts()).toEqual(['oat milk', 'bread', 'eggs', 'tea']);

  await terminal.run(next('kill'));
  expect({ commands, alerts }).toEqual({ commands: [], alerts: [] });
}

const rowOf = (page: Page, text: string) => page.getByRole('listitem').filter({ hasText: text });
const shows = (page: Page, text: string) => page.getByRole('main').getByText(text).waitFor();

async function add(page: Page, text: string): Promise<void> {
  await page.getByPlaceholder('New item').click();
  await page.keyboard.type(`${text}\n`);
  await shows(page, text);
}
