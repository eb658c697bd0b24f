/** Creates a shared database at the nodes that a device made offline or before sign-in. Its sync and the list's sync call this. */

import { hasHttpStatus } from '../../client/client-errors.ts';
import {
  anonymousDatabaseCreatorHash,
  parseSharedDatabaseName,
  sharedDatabaseCreatorHashOf,
} from '../../client/people/shared-database-names.ts';
import { hasUnsentOrRefusedEdits } from '../core/document-entry.ts';
import { DeviceReplica, type DeviceReplicaOptions } from '../storage/device-replica.ts';
import { flagDatabasePendingCreation, transactOnSharedDatabaseList } from '../storage/shared-listing.ts';
import { transferAnonymousEdits } from '../storage/signed-in-user.ts';
import type { DeviceHttpClient } from '../sync/device-http-client.ts';
import { replayJournaledDraftSaves } from './draft-save-journal.ts';

export type DatabaseCreationOptions = DeviceReplicaOptions & {
  readonly nodes: DeviceHttpClient;
  readonly signal?: AbortSignal | undefined;
};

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
  await transferAnonymousEdits({ from, to });
  await transactOnSharedDatabaseList(from.options, () => ({ [name]: undefined }));
}

/** Gives whether the database was new. One that exists already is the person's own, from another device or an earlier attempt. */
export async function requestDatabaseCreation(options: DatabaseCreationOptions): Promise<boolean> {
  const { database, nodes, signal, user } = options;
  if (!(await isDatabaseNew(options))) return false;
  await nodes.json(`/${database}`, { method: 'PUT', signal, user }).catch((error) => {
    if (!hasHttpStatus(error, 412)) throw error;
  });
  await transactOnSharedDatabaseList(options, ({ rights }) => rights[database] === 'new' && { [database]: 'manage' });
  return true;
}

export async function isDatabaseNew(options: DeviceReplicaOptions): Promise<boolean> {
  return (await transactOnSharedDatabaseList(options)).rights[options.database] === 'new';
}
