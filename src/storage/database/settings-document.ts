/**
 * Keeps the server settings that admins write over HTTP (access/dynamic-settings.ts) when their database `_users` is
 * deleted. Otherwise the deletion would remove admins, and bring back a password that was replaced. databases.ts moves
 * their local document to a key of the node in the batch that deletes `_users`, and back in the batch that creates it.
 */

import { readUnlessDamaged } from '../store/damaged-values.ts';
import { DatabaseKeyBuilder, databaseKeyKinds, dynamicSettingsKey } from '../store/keys.ts';
import type { KeyValueStore, StoreOperation } from '../store/store.ts';
import { decodeLocalDocument, type LocalDocument } from './local-documents.ts';

export const serverSettingsDocumentId = '_local/tercet-settings';
/** Another local document of `_users`; see bucket/bucket-record.ts. */
export const bucketRecordDocumentId = '_local/tercet-bucket';
/** Another one; see cluster/release-record.ts. */
export const releaseRecordDocumentId = '_local/tercet-releases';

/** Operations for the batch that deletes this database. */
export function saveSettingsOnUsersDbDrop(
  store: KeyValueStore,
  name: string,
  number: number,
): readonly StoreOperation[] {
  return name === '_users' ? move(store, { from: keyIn(number), to: dynamicSettingsKey }) : [];
}

/** Operations for the batch that creates this database. */
export function restoreSettingsToNewUsersDb(
  store: KeyValueStore,
  name: string,
  number: number,
): readonly StoreOperation[] {
  return name === '_users' ? move(store, { from: dynamicSettingsKey, to: keyIn(number) }) : [];
}

/** The document while there is no `_users`. */
export function readSettingsWithoutUsersDb(store: KeyValueStore): LocalDocument | undefined {
  const record = store.get(dynamicSettingsKey);
  return record && decodeLocalDocument(serverSettingsDocumentId, record);
}

function keyIn(number: number): Uint8Array {
  return new DatabaseKeyBuilder(number).ofText(databaseKeyKinds.local, serverSettingsDocumentId);
}

function move(
  store: KeyValueStore,
  { from, to }: Readonly<Record<'from' | 'to', Uint8Array>>,
): readonly StoreOperation[] {
  const value = readUnlessDamaged(() => store.get(from));
  return [
    { kind: 'delete', key: from },
    value === undefined ? { kind: 'delete', key: to } : { kind: 'put', key: to, value },
  ];
}
