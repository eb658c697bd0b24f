/**
 * Stores the list of one person's shared databases on a browser device, for `newDatabase` and `SharedDatabaseListSync`.
 * It is in IndexedDB, because a killed browser loses its latest writes to `localStorage`, and only this list leads to
 * the edits in a database that no node has yet.
 */

import type { SharedDatabase } from '../../client/types/sharing-types.ts';
import type { DeviceReplicaOptions } from './device-replica.ts';
import { singlePageWrite } from './single-page.ts';

type Titles = Readonly<Record<string, string | undefined>> | undefined;

export interface StoredSharedDatabaseList {
  /** Counts the changes. A list of a node is dropped if this has moved since the device asked for it. */
  readonly turn: number;
  /** `new`: the nodes have to create it. */
  readonly rights: Readonly<Record<string, SharedDatabase['right'] | 'new' | undefined>>;
  /** The position of the last current list. `mark` and `turn` are keys of the stored format. */
  readonly mark?: string | undefined;
  readonly run?: string | undefined;
  /** Databases that a restore has lost, and that wait for a list with their template. */
  readonly doubted?: readonly string[];
  /** As the nodes have them. */
  readonly titles?: Titles;
  /** The titles that databases got while they were `new`, until a node has answered; see database-creation.ts. */
  readonly initialTitles?: Titles;
}

export type SharedDatabaseListStorage = Pick<DeviceReplicaOptions, 'onWritten' | 'storage' | 'user'>;

export function sharedDatabaseListStorageKey(user: string | undefined): string {
  return JSON.stringify([user, '_shared']);
}

/** Gives the listing. `decide` gives the rights that change, `more` gives other fields, and no other tab writes in between. */
export async function transactOnSharedDatabaseList(
  { onWritten, storage, user }: SharedDatabaseListStorage,
  decide?: (listing: StoredSharedDatabaseList) => StoredSharedDatabaseList['rights'] | false,
  more?: (listing: StoredSharedDatabaseList) => Omit<StoredSharedDatabaseList, 'rights' | 'turn'>,
): Promise<StoredSharedDatabaseList> {
  const space = sharedDatabaseListStorageKey(user);
  let listing!: StoredSharedDatabaseList;
  let changed: StoredSharedDatabaseList['rights'] | false | undefined;
  await storage.pages({ space, from: 0, limit: 1, access: decide ? 'durable' : 'read' }, ([page]) => {
    listing = page ? JSON.parse(page.text) : { turn: 0, rights: {} };
    changed = decide?.(listing);
    if (!changed) return;
    listing = { ...listing, ...more?.(listing), turn: listing.turn + 1, rights: { ...listing.rights, ...changed } };
    // A title leaves with its database.
    for (const titles of [listing.titles, listing.initialTitles] as Record<string, unknown>[])
      for (const name in titles) if (!listing.rights[name]) delete titles[name];
    return singlePageWrite(JSON.stringify(listing));
  });
  if (changed) onWritten(space);
  return listing;
}

/** A program may call `newDatabase` with the same id at each start. That must not undo a deletion of which the device has not heard yet. */
export function flagDatabasePendingCreation(
  options: SharedDatabaseListStorage,
  name: string,
  title?: string,
): Promise<StoredSharedDatabaseList> {
  return transactOnSharedDatabaseList(
    options,
    ({ rights }) => ((rights[name] ?? 'none') === 'none' ? { [name]: 'new' } : !!title && {}),
    ({ initialTitles }) => ({ initialTitles: { [name]: title, ...initialTitles } }),
  );
}
