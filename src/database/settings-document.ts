/**
 * The local document of `_users` with the settings that admins write over HTTP (access/written-settings.ts). It outlasts its
 * database: otherwise deleting `_users` would remove admins, and bring back a password that was replaced. The batch that deletes
 * `_users` moves the document to a key of the node, and the batch that creates `_users` moves it back.
 */

import { unlessLost } from '../store/changed-on-disk.ts';
import { DatabaseKeys, keyKinds, writtenSettingsKey } from '../store/keys.ts';
import type { Operation, Store } from '../store/store.ts';
import { decodeLocal, type LocalDocument } from './local-documents.ts';

export const settingsDocumentId = '_local/tercet-settings';

/** Operations for the batch that deletes this database. */
export function keepSettings(store: Store, name: string, number: number): readonly Operation[] {
  return name === '_users' ? move(store, { from: keyIn(number), to: writtenSettingsKey }) : [];
}

/** Operations for the batch that creates this database. */
export function returnSettings(store: Store, name: string, number: number): readonly Operation[] {
  return name === '_users' ? move(store, { from: writtenSettingsKey, to: keyIn(number) }) : [];
}

/** The document while there is no `_users`. */
export function keptSettings(store: Store): LocalDocument | undefined {
  const record = store.get(writtenSettingsKey);
  return record && decodeLocal(settingsDocumentId, record);
}

function keyIn(number: number): Uint8Array {
  return new DatabaseKeys(number).ofText(keyKinds.local, settingsDocumentId);
}

function move(store: Store, { from, to }: Readonly<Record<'from' | 'to', Uint8Array>>): readonly Operation[] {
  const value = unlessLost(() => store.get(from));
  return [
    { kind: 'delete', key: from },
    value === undefined ? { kind: 'delete', key: to } : { kind: 'put', key: to, value },
  ];
}
