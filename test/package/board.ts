/** Starts the board by the commands of docs/apps/board.md. test/browsers/device-people.test.ts uses all of the app. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../end-to-end/build.ts';
import { consecutivePorts } from '../network/ports.ts';
import { blocksIn } from '../support/terminal.ts';
import { click, openBrowser, serve, shows } from './starter.ts';

/** Only the ports differ. @param parent has the tutorial's `tercet.tgz` */
export async function runBoard(parent: string): Promise<void> {
  const [commands] = blocksIn(readFileSync(join(root, 'docs/apps/board.md'), 'utf8'), 'sh');
  const port = await consecutivePorts(4);
  const local = commands!
    .replace('npx tercet dev', `sed -i s/5984/${port}/ board.tsx\n$& --port ${port}`)
    .replace('-- vite', `$& --port ${port + 3}`);
  await serve(parent, local);
  const page = await (await openBrowser()).newPage();
  await page.goto(`http://127.0.0.1:${port + 3}`);
  await page.getByLabel('Name').fill('anna');
  await page.getByLabel('Password').fill('a long password');
  await click(page, 'Sign up');
  await page.getByLabel('Board title').fill('Garden');
  await click(page, 'New board');
  await shows(page, 'synced');
}
