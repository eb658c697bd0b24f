/** Follows the steps of docs/apps/next-version.md in the app of `tercet init`, with the page's own files, differences and commands. */

import { readFileSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'vitest';
import { root } from '../end-to-end/build.ts';
import { blocksIn } from '../support/terminal.ts';

const page = readFileSync(join(root, 'docs/apps/next-version.md'), 'utf8');

/** Takes steps 1 to 4, and gives step 5. @param run types commands into the reader's terminal */
export async function shipVersion2(folder: string, run: (commands: string) => Promise<string>) {
  const [config, test] = blocksIn(page, 'ts');
  const [newShape, versionMin] = blocksIn(page, 'diff');
  const [check, publish, push] = blocksIn(page, 'sh');
  await writeFile(join(folder, 'tercet.config.ts'), config!);
  await applyDifferences(folder, newShape!);
  await writeFile(join(folder, /^\/\/ (\S+)/.exec(test!)![1]!), test!);
  expect(await run(`${check!.trim()} && echo both passed`)).toContain('both passed');
  await run(publish!);
  return async () => {
    await applyDifferences(folder, versionMin!);
    await run(push!);
  };
}

/** A line `--- FILE` names a file, and empty lines part its changes. */
async function applyDifferences(folder: string, differences: string): Promise<void> {
  for (const section of differences.split(/^--- /m).slice(1)) {
    const path = join(folder, section.split('\n')[0]!);
    let text = await readFile(path, 'utf8');
    for (const change of section.split('\n\n').filter(Boolean)) {
      const linesOf = (sign: string) =>
        change
          .split('\n')
          .flatMap((line) => (line.startsWith(sign) ? `${line.slice(1)}\n` : []))
          .join('');
      expect(text).toContain(linesOf('-'));
      text = text.replace(linesOf('-'), () => linesOf('+'));
    }
    await writeFile(path, text);
  }
}
