/** Gives up interrupted restores for `tercet restore`: their databases open to users again, with what they have. */

import { forEachConcurrently } from '../../../core/runtime/bounded-concurrency.ts';
import { isDbLockedByRestore } from '../../../storage/database/unfinished-restores.ts';
import { fetchDatabaseSecurity } from '../../admin/database-requests.ts';
import type { RunningNodeClient } from '../../admin/running-node-client.ts';
import { RestoreJournal } from './journal.ts';
import { reopenAfterAbandonedRestore } from './rights-restorer.ts';

const databasesAtOnce = 32;

export type AbandonOutcome = 'reopened' | 'missing' | 'not_unfinished' | 'sign_up_closed' | 'sign_up_opened';

/**
 * @param databases undefined: all that are unfinished, unless that would open sign-up
 * @returns the databases that it has looked at @throws NodeAdminRequestError
 */
export async function abandonUnfinishedRestores(
  node: RunningNodeClient,
  databases: readonly string[] | undefined,
  onOutcome: (database: string, outcome: AbandonOutcome) => void,
): Promise<readonly string[]> {
  const journal = await RestoreJournal.read(node);
  const unfinished = new Set(journal.unfinished);
  const names = databases ?? journal.unfinished;
  await forEachConcurrently(names, databasesAtOnce, async (name) => {
    const closesSignUp = name === '_users' && journal.isSignUpClosed;
    if (closesSignUp && databases === undefined) return onOutcome(name, 'sign_up_closed');
    const present = await fetchDatabaseSecurity(node, name);
    const isClosed = present !== undefined && isDbLockedByRestore(present);
    if (!unfinished.has(name) && !isClosed) return onOutcome(name, 'not_unfinished');
    // A shared database that is missing stays in the lists of its people, so that their devices keep the last copies.
    if (present !== undefined) await reopenAfterAbandonedRestore(node, name, present, journal);
    await journal.end(name);
    onOutcome(name, closesSignUp ? 'sign_up_opened' : present === undefined ? 'missing' : 'reopened');
  });
  return names;
}
