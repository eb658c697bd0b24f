/** Creates a shared database at the nodes that a browser device made offline or before sign-in. Its sync calls this. */

import { hasHttpStatus } from '../../client/client-errors.ts';
import { anonymousCreatorHash, creatorHashOf, parseSharedDatabaseName } from '../../client/shared-database-names.ts';
import { hasOnlyCopyOfEdit } from '../core/document-entry.ts';
import { DeviceReplica, type DeviceReplicaOptions } from '../storage/device-replica.ts';
import { listDatabaseAsPending, readOrUpdateSharedListing } from '../storage/shared-listing.ts';
import { transferAnonymousEdits } from '../storage/signed-in-user.ts';
import type { DeviceHttpClient } from '../sync/device-http-client.ts';
import { replayJournaledDraftSaves } from './draft-save-journal.ts';

/** The name under which the person has a database that was made while nobody was signed in. Other names stay. */
export function databaseNameForUser(user: string | undefined, name: string): string {
  return parseSharedDatabaseName(name)?.creator === anonymousCreatorHash
    ? name.replace(anonymousCreatorHash, creatorHashOf(user))
    : name;
}

/** Gives the person the database of the same template and id that was made while nobody was signed in. It can run again. */
export async function claimAnonymousDatabase(to: DeviceReplica): Promise<void> {
  const { database, user } = to.options;
  const name = database.replace(creatorHashOf(user), anonymousCreatorHash);
  if (name === database) return;
  const from = new DeviceReplica({ ...to.options, user: undefined, database: name });
  await replayJournaledDraftSaves(from);
  await from.catchUp();
  if (!from.pending().some(hasOnlyCopyOfEdit) && !(await readOrUpdateSharedListing(from.options)).rights[name]) return;
  await listDatabaseAsPending(to.options, database);
  await transferAnonymousEdits({ from, to });
  await readOrUpdateSharedListing(from.options, () => ({ [name]: undefined }));
}

/** Gives whether the database was new. One that exists already is the person's own, from another device or an earlier attempt. */
export async function createDatabaseIfPending(
  options: DeviceReplicaOptions & { readonly nodes: DeviceHttpClient; readonly signal?: AbortSignal | undefined },
): Promise<boolean> {
  const { database, nodes, signal, user } = options;
  if ((await readOrUpdateSharedListing(options)).rights[database] !== 'new') return false;
  await nodes.json(`/${database}`, { method: 'PUT', signal, user }).catch((error) => {
    if (!hasHttpStatus(error, 412)) throw error;
  });
  await readOrUpdateSharedListing(options, ({ rights }) => rights[database] === 'new' && { [database]: 'manage' });
  return true;
}
