/** Hands a shared database that a device made before sign-in to the person who signs in, for the open database and the sync of the list. */

import {
  anonymousDatabaseCreatorHash,
  parseSharedDatabaseName,
  sharedDatabaseCreatorHashOf,
} from '../../client/people/shared-database-names.ts';
import { hasUnsentOrRefusedEdits } from '../core/document-entry.ts';
import { DeviceReplica } from '../storage/device-replica.ts';
import { flagDatabasePendingCreation, transactOnSharedDatabaseList } from '../storage/shared-listing.ts';
import { prepareOfferRecord } from '../storage/unrecorded-offers.ts';
import { transferAnonymousEdits } from '../storage/user-replicas.ts';
import { replayJournaledDraftSaves } from './draft-save-journal.ts';

/** The name under which the person has a database that was made while nobody was signed in. Other names stay. */
export function databaseNameAfterSignIn(user: string | undefined, name: string): string {
  return parseSharedDatabaseName(name)?.creator === anonymousDatabaseCreatorHash
    ? name.replace(anonymousDatabaseCreatorHash, sharedDatabaseCreatorHashOf(user))
    : name;
}

/** Gives the person the database of the same template and id that was made while nobody was signed in. It can run again. */
export async function claimAnonymousDatabase(to: DeviceReplica): Promise<void> {
  const { database, user } = to.options;
  const name = database.replace(sharedDatabaseCreatorHashOf(user), anonymousDatabaseCreatorHash);
  if (name === database) return;
  const from = new DeviceReplica({ ...to.options, user: undefined, database: name });
  await replayJournaledDraftSaves(from);
  await from.catchUp();
  const { initialTitles, rights } = await transactOnSharedDatabaseList(from.options);
  if (!from.pending().some(hasUnsentOrRefusedEdits) && !rights[name]) return;
  await flagDatabasePendingCreation(to.options, database, initialTitles?.[name]);
  await to.catchUp();
  await prepareOfferRecord(to);
  await transferAnonymousEdits({ from, to });
  await transactOnSharedDatabaseList(from.options, () => ({ [name]: undefined }));
}
