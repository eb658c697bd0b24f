/** Finds the databases that a person has on a device, so that a sign-out also clears those that its own tab has not opened. */

import type { DeviceStorage } from '../ports/storage.ts';
import { sharedDatabaseListStorageKey } from './shared-listing.ts';

const notePrefix = 'database ';

export function noteOpenedDatabase({ notes }: DeviceStorage, name: string): void {
  notes.set(notePrefix + name, '');
}

/** The result may also have databases that only other people have opened. */
export async function listStoredDatabases(storage: DeviceStorage, user: string): Promise<Set<string>> {
  const names = new Set<string>();
  for (const key of storage.notes.keys()) if (key.startsWith(notePrefix)) names.add(key.slice(notePrefix.length));
  // Pages and workers do not see each other's notes.
  for (const space of (await storage.spaces?.()) ?? [])
    if (space.startsWith(`[${JSON.stringify(user)},`) && space !== sharedDatabaseListStorageKey(user))
      names.add(JSON.parse(space)[1]);
  return names;
}
