/** Gives up restores that were interrupted, and leaves their databases as far as they got. `tercet restore` calls it. */

import { securityOf } from '../../admin/database-calls.ts';
import type { RunningNode } from '../../admin/running-node.ts';
import { isClosedByRestore } from '../../database/unfinished-restores.ts';
import { eachSideBySide } from '../../runtime/side-by-side.ts';
import { RestoreNotes } from './journal.ts';
import { reopen } from './rights.ts';

const databasesAtOnce = 32;

/** @param databases undefined: all that are unfinished @returns the databases that it has looked at @throws RunningNodeError */
export async function abandonRestores(
  node: RunningNode,
  databases: readonly string[] | undefined,
  onOutcome: (database: string, outcome: 'reopened' | 'missing' | 'not_unfinished') => void,
): Promise<readonly string[]> {
  const notes = await RestoreNotes.read(node);
  const unfinished = new Set(notes.unfinished);
  const names = databases ?? notes.unfinished;
  await eachSideBySide(names, databasesAtOnce, async (name) => {
    const present = await securityOf(node, name);
    const isClosed = present !== undefined && isClosedByRestore(present);
    if (!unfinished.has(name) && !isClosed) return onOutcome(name, 'not_unfinished');
    // A shared database that is missing stays in the lists of its people, so that their devices keep the last copies.
    if (present !== undefined) await reopen(node, name, present, notes);
    await notes.end(name);
    onOutcome(name, present === undefined ? 'missing' : 'reopened');
  });
  return names;
}
