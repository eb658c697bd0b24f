/** `tercet restore --abandon`: gives up restores that were interrupted, and leaves their databases as far as they got. */

import { securityOf } from '../admin/database-calls.ts';
import { RunningNodeError } from '../admin/running-node.ts';
import { RestoreNotes } from '../backup/restore/journal.ts';
import { reopen } from '../backup/restore/rights.ts';
import { OptionsError } from '../config/config.ts';
import { isClosedByRestore } from '../database/unfinished-restores.ts';
import type { Progress } from '../reporting/progress.ts';
import { eachSideBySide } from '../runtime/side-by-side.ts';
import { nodeFlags, runningNode } from './input/node-flags.ts';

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
    const unfinished = new Set(notes.unfinished);
    const names = values.get('database') ?? [...unfinished];
    await eachSideBySide(names, databasesAtOnce, async (name) => {
      const present = await securityOf(node, name);
      const isClosed = present !== undefined && isClosedByRestore(present);
      if (!unfinished.has(name) && !isClosed) return progress.print(`No restore into ${name} is unfinished.`);
      // A shared database that is missing stays in the lists of its people, so that their devices keep the last copies.
      if (present !== undefined) await reopen(node, name, present, notes);
      await notes.end(name);
      const state =
        present === undefined
          ? 'It does not exist, and a later restore gives it the rights of the backup.'
          : 'It keeps the documents that it has.';
      progress.print(`The restore into ${name} is given up. ${state}`);
    });
    if (names.length === 0) progress.print('No restore is unfinished.');
    return 0;
  } catch (error) {
    if (!(error instanceof RunningNodeError)) throw error;
    progress.print(`tercet: ${error.message}`);
    return 1;
  }
}
