/** `tercet restore --abandon`: gives up restores that were interrupted, and leaves their databases as far as they got. */

import { OptionsError } from '../config.ts';
import { eachSideBySide } from '../runtime/side-by-side.ts';
import type { Progress } from './progress.ts';
import { RestoreNotes } from './restore-notes.ts';
import { reopen } from './restored-rights.ts';
import { nodeFlags, RunningNodeError, runningNode } from './running-node.ts';

const databasesAtOnce = 32;

/** @returns the exit code @throws OptionsError */
export async function abandon(
  values: ReadonlyMap<string, readonly string[]>,
  progress: Progress,
): Promise<number> {
  const stray = [...values.keys()].find(
    (flag) => flag !== 'abandon' && flag !== 'database' && !(flag in nodeFlags),
  );
  if (stray !== undefined)
    throw new OptionsError(
      `--abandon takes no --${stray}: --database names the database that the restore wrote to.`,
    );
  const node = runningNode(values, process.env);
  try {
    const notes = await RestoreNotes.read(node);
    const names = values.get('database') ?? notes.unfinished;
    await eachSideBySide(names, databasesAtOnce, async (name) => {
      const exists = await reopen(node, name, notes);
      await notes.end(name);
      progress.print(`${name} ${exists ? 'keeps the documents that it has' : 'does not exist'}.`);
    });
    if (names.length === 0) progress.print('No restore is unfinished.');
    return 0;
  } catch (error) {
    if (!(error instanceof RunningNodeError)) throw error;
    progress.print(`tercet: ${error.message}`);
    return 1;
  }
}
