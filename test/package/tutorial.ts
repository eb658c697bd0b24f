/**
 * Follows docs/start/tutorial.md as its reader does: the page's own commands go into bash, its lines into the config file, and Anna and
 * Ben each have a browser. Only the ports differ.
 */

import { readFileSync } from 'node:fs';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { inspect } from '../apps/inspect.ts';
import { root } from '../end-to-end/build.ts';
import { consecutivePorts } from '../network/ports.ts';
import { blocksIn, openTerminal } from '../support/terminal.ts';
import { add, click, openBrowser, replaceIn, serve, shows, signUp } from './starter.ts';

const tutorial = readFileSync(join(root, 'docs/start/tutorial.md'), 'utf8');

/** The first step, from where the package is made. Gives the reader's folder, in which other tests may use the package too. */
export async function installAsInTutorial(archive: string, parent: string): Promise<string> {
  await cp(archive, join(parent, 'tercet.tgz'));
  const terminal = openTerminal(parent);
  await terminal.run(blocksIn(tutorial, 'sh')[1]!).finally(terminal.close);
  return join(parent, 'shopping');
}

/** All other steps. */
export async function followTutorial(folder: string): Promise<void> {
  const commands = blocksIn(tutorial, 'sh').slice(2);
  const [rule, strategy] = blocksIn(tutorial, 'ts');
  const config = join(folder, 'tercet.config.ts');
  const port = await consecutivePorts(4);
  await replaceIn(join(folder, 'package.json'), '-- vite', `--port ${port} -- vite --port ${port + 3}`);
  const terminal = openTerminal(folder);
  onTestFinished(terminal.close);

  /** The next commands of the page, which have these words. */
  function next(words: string): string {
    expect(commands[0]).toContain(words);
    return commands.shift()!;
  }

  const start = next('npm run dev');
  const firstDev = await serve(folder, start);
  const browser = await openBrowser();
  const anna = await signUp(browser, 'anna', `http://127.0.0.1:${port + 3}`);
  await add(anna, 'milk');
  await shows(anna, 'synced, 0 unsent');
  await click(anna, 'Invite somebody');
  const ben = await signUp(browser, 'ben', await anna.locator('output:not(:empty)').innerText());
  await click(ben, 'Join');
  await shows(ben, 'milk');
  await add(ben, 'bread');
  await shows(anna, 'bread');
  const both = [anna, ben];
  for (const page of both) await shows(page, 'synced, 0 unsent');

  await firstDev.pressCtrlC();
  for (const page of both) await click(page, 'More milk');
  await anna.getByRole('checkbox', { name: '2 × milk' }).click();
  await anna.getByRole('checkbox', { checked: true }).waitFor();
  for (const page of both) {
    await shows(page, '2 × milk');
    await page.reload();
    await shows(page, 'offline, 1 unsent');
  }
  const dev = await serve(folder, start);
  for (const page of both) await page.getByRole('checkbox', { name: '3 × milk', checked: true }).waitFor();
  for (const page of both) await page.reload();

  /** Returns when `npm run dev` has applied the file. */
  async function addToConfig(place: RegExp, line: string): Promise<void> {
    const from = dev.screen().length;
    await replaceIn(config, place, line);
    await expect.poll(() => dev.screen().slice(from)).toContain('Applied tercet.config.ts');
  }
  await addToConfig(/(?<=validate\(item\) \{\n)/, rule!);
  await click(ben, 'More milk');
  await shows(ben, 'Not saved: milk. Three are enough.');
  await shows(ben, '3 × milk');
  expect(await inspect(ben, 'starter-refused')).toEqual([]);

  const status = next('tercet status');
  const leader = /(n\d) leads/.exec(await terminal.run(status))![1]!;
  const kill = (names: readonly string[]) => {
    const pids = names.map((name) => new RegExp(`${name} .*?(\\d+)$`, 'm').exec(dev.screen())![1]!);
    return terminal.run(next('kill -9 PID').replace(/PID/g, () => pids.shift()!));
  };
  await kill([leader]);
  await add(anna, 'eggs');
  await shows(ben, 'eggs');
  await terminal.run(/^.* serve .*&$/m.exec(dev.screen())![0]);
  await expect.poll(() => terminal.type(status), { interval: 500, timeout: 60_000 }).toContain('3 of 3 voters');

  await addToConfig(/(?=fields:)/, strategy!);
  expect(await terminal.run(next('--switch'))).toContain('multi-leader');
  await kill(['n1', 'n2', 'n3'].filter((name) => name !== leader));
  await add(ben, 'tea');
  await shows(anna, 'tea');
  expect(await anna.locator('li label').allInnerTexts()).toEqual(['1 × bread', '1 × eggs', '3 × milk', '1 × tea']);

  await dev.pressCtrlC();
  expect(await terminal.run(`${next('npm test').trim()} && echo both passed`)).toContain('both passed');
  expect(commands).toEqual([]);
}
