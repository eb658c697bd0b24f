/** The shapes that the parts of `tercet/tanstack` share: where the rows of a collection come from, and their keys. */

import type { Call, Database, Query, SharedDatabase } from '../client/client.ts';
import type { UpdateAll } from '../client/documents/update-all.ts';

export type AnyCollectionRow = Record<string, unknown> & { readonly _id: string; readonly _database?: string };

/** Only a device has `ready` and `updateAll`. An app's wrapper may lack `key` and `transact`. */
export type CollectionDatabase = Pick<Database<object>, 'live' | 'remove' | 'update'> &
  Partial<Pick<Database<object>, 'key' | 'transact'>> & {
    ready?(options: Call): Promise<void>;
    readonly sync?: { readonly isLoading: boolean };
    readonly updateAll?: UpdateAll;
  };

/** A collection over one database has no `template` and no `shared`, and its database goes by the name `undefined`. */
export interface CollectionSource {
  readonly query: Query<object>;
  readonly template?: string;
  readonly shared?: (signal: AbortSignal) => AsyncIterable<readonly SharedDatabase[]>;
  open(name: string | undefined): CollectionDatabase;
}

/** The name of a shared database has no slash, so two rows never share a key. */
export function keyOfCollectionRow(database: string | undefined, id: string): string {
  return database === undefined ? id : `${database}/${id}`;
}
