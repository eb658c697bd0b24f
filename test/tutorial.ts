/**
 * Follows docs/start/tutorial.md as its reader does: the page's own commands go into one bash, its files into the folder, and Anna and
 * Ben each have a browser. Only the ports differ, and Vite is the one of this project.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { expect, onTestFinished } from 'vitest';
import { root } from './end-to-end/build.ts';
import { launchHeadlessShell } from './end-to-end/chromium.ts';
import { freePorts } from './ports.ts';

const tutorial = readFileSync(join(root, 'docs/start/tutorial.md'), 'utf8');
const blocksIn = (text: string, language: string) =>
  text.match(new RegExp(`(?<=^\`\`\`${language}\n)[^]*?(?=^\`\`\`)`, 'gm')) ?? [];

function openTerminal(cwd: string) {
  const inherited = Object.entries(process.env).filter(([name]) => !/^(TERCET_|NODE_ENV$)/.test(name));
  const npm = { npm_config_audit: 'false', npm_config_fund: 'false', npm_config_prefer_offline: 'true' };
  // In a group of its own, so that the jobs of the shell end with it.
  const shell = spawn('bash', { cwd, env: { ...Object.fromEntries(inherited), ...npm }, detached: true });
  const closed = once(shell, 'close');
  let screen = '';
  shell.stdout.setEncoding('utf8').on('data', (text) => {
    screen += text;
  });
  shell.stdin.write(`exec 2>&1; trap 'echo "[failed: $BASH_COMMAND]"' ERR\n`);

  /** Gives what the terminal has shown until the commands have ended. */
  async function type(commands: string): Promise<string> {
    const start = screen.length;
    shell.stdin.write(`{ ${commands}\n} < /dev/null; echo '[ended]'\n`);
    while (!screen.includes('[ended]', start)) await once(shell.stdout, 'data');
    return screen.slice(start);
  }

  return {
    type,
    async run(commands: string): Promise<string> {
      const shown = await type(commands);
      expect(shown).not.toContain('[failed');
      return shown;
    },
    async close(): Promise<void> {
      process.kill(-shell.pid!, 'SIGKILL');
      await closed;
    },
  };
}

/** The first step. Gives the reader's folder, in which other tests may use the package too. */
export async function installAsInTutorial(archive: string, parent: string): Promise<string> {
  const terminal = openTerminal(parent);
  const commands = blocksIn(tutorial, 'sh')[0]!.replace('vite /path/to/tercet-*.tgz', `'${archive}'`);
  await terminal.run(commands).finally(terminal.close);
  const folder = join(parent, 'shopping');
  await symlink(join(root, 'node_modules/vite/bin/vite.js'), join(folder, 'node_modules/.bin/vite'));
  return folder;
}

/** All other steps. */
export async function followTutorial(folder: string): Promise<void> {
  const free = await freePorts(4);
  const ports = new Map(['5173', '5984', '5985', '5986'].map((shown, at) => [shown, String(free[at])]));
  const here = (text: string) => text.replace(/\b(5173|598[456])\b/g, (shown) => ports.get(shown)!);
  const commands = blocksIn(here(tutorial), 'sh').slice(1);
  const terminal = openTerminal(folder);
  onTestFinished(terminal.close);
  const browser = await launchHeadlessShell();
  onTestFinished(() => browser.close());

  /** The next commands of the page, which have these words. */
  function next(words: string): string {
    expect(commands[0]).toContain(words);
    return commands.shift()!;
  }
  const repeat = (command: string) => expect.poll(() => terminal.type(command), { interval: 500, timeout: 60_000 });

  await terminal.run(`export TERCET_URL=${here('http://127.0.0.1:5984')}`);
  await terminal.run(next('tercet serve'));
  expect((await terminal.run(next('_templates'))).match(/"ok":true/g)).toHaveLength(2);

  await writeFile(join(folder, 'index.html'), blocksIn(tutorial, 'html')[0]!);
  await writeFile(join(folder, 'main.ts'), blocksIn(here(tutorial), 'ts')[0]!);
  const compiler = join(root, 'node_modules/typescript/bin/tsc');
  await terminal.run(`node '${compiler}' --noEmit --strict --module preserve main.ts`);
  await terminal.run(next('vite'));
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

  await terminal.run(next('--peers'));
  for (const page of [anna, ben]) await rowOf(page, 'oat milk').getByRole('checkbox', { checked: true }).waitFor();
  const status = next('tercet status');
  await repeat(status).toContain('3 of 3 voters');

  await terminal.run(next('kill -9 $n1'));
  await add(anna, 'eggs');
  await shows(ben, 'eggs');
  await repeat(next('tercet status')).toMatch(/n[23] leads in term .*2 of 3 voters/);
  await terminal.run(next('--node n1'));
  await repeat(status).toContain('3 of 3 voters');

  expect(await terminal.run(next('tercet switch'))).toContain('is multi-leader now');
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
