/**
 * The entry `tercet/tanstack`: the options with which an app makes a collection of TanStack DB, over one database or over all shared
 * databases of a template. It imports only the types of that library.
 */

import type { CollectionConfig } from '@tanstack/db';
import type { Database, Doc, Id, Query, Rev, TercetClient } from '../client/client.ts';
import { invalidCallError } from '../client/client-errors.ts';
import { parseSharedDatabaseName } from '../client/people/shared-database-names.ts';
import type { DocumentTypeNarrowedByQuery, TypeCheckedQuery } from '../client/types/selector-types.ts';
import { type AnyCollectionRow, type CollectionSource, keyOfCollectionRow } from './collection-source.ts';
import { CollectionSync } from './collection-sync.ts';
import { storeTransaction } from './store-transaction.ts';

export { storeTransaction };

/** A document in a collection. A row that is being inserted has no `_rev` yet. */
export type CollectionRow<Body> = Body & { readonly _id: Id; readonly _rev?: Rev } & Pick<Doc<object>, '_attachments'>;

/** All of a person's shared databases of one template. */
export interface TemplateDatabases<Body extends object> {
  /** A client or a device. */
  readonly tercet: Pick<TercetClient, 'shared'>;
  readonly template: string;
  /** Opens one of them, with the app's type and options. */
  readonly open: (name: string) => Pick<Database<Body>, 'live' | 'remove' | 'update'>;
}

/** The collection's `utils`. */
export type CollectionErrorCalls = {
  /** The reason why the collection has the status `error`, such as lost access. It has no rows then. */
  error(): Error | undefined;
  /** Begins again after an error, as after a sign-in. */
  retry(): void;
};

export type TercetCollectionOptions<Row extends object> = CollectionConfig<Row, string, never, CollectionErrorCalls> &
  Record<'utils', CollectionErrorCalls>;

/**
 * A collection of the documents that `live` gives for the query. The key of a row is its `_id`.
 * @example const cards = createCollection(tercetCollectionOptions(board, { selector: { type: 'card' } }));
 */
export function tercetCollectionOptions<Body extends object, const Asked = unknown>(
  database: Pick<Database<Body>, 'live' | 'remove' | 'update'>,
  query?: TypeCheckedQuery<Query<Body>, Body, Asked>,
): TercetCollectionOptions<CollectionRow<DocumentTypeNarrowedByQuery<Body, Asked>>>;
/**
 * One collection across shared databases, which follows `shared()`. A row names its database in `_database`, and its key is
 * `${_database}/${_id}`. The query applies to each database.
 * @example createCollection(tercetCollectionOptions({ tercet, template: 'board', open: (name) => tercet.database<Card>(name) }));
 */
export function tercetCollectionOptions<Body extends object, const Asked = unknown>(
  databases: TemplateDatabases<Body>,
  query?: TypeCheckedQuery<Query<Body>, Body, Asked>,
): TercetCollectionOptions<CollectionRow<DocumentTypeNarrowedByQuery<Body, Asked>> & { readonly _database: string }>;
export function tercetCollectionOptions(given: object, query: object = {}): unknown {
  const source = sourceOf(given, query);
  let sync: CollectionSync | undefined;

  return {
    getKey({ _database, _id }) {
      if (typeof _id !== 'string') throw invalidCallError('A row needs a text as its "_id".');
      if (source.shared && parseSharedDatabaseName(_database ?? '')?.template !== source.template)
        throw invalidCallError(`A row needs a "_database" of the template "${source.template}".`);
      return keyOfCollectionRow(source.shared && _database, _id);
    },
    sync: {
      rowUpdateMode: 'full',
      sync(port) {
        const started = new CollectionSync(source, port);
        sync = started;
        return () => started.close();
      },
    },
    onInsert: storeTransaction,
    onUpdate: storeTransaction,
    onDelete: storeTransaction,
    utils: { error: () => sync?.error, retry: () => sync?.retry() },
  } satisfies TercetCollectionOptions<AnyCollectionRow>;
}

function sourceOf(given: Partial<Database<object> & TemplateDatabases<object>>, query: object): CollectionSource {
  if (given?.live) return { query, open: () => given as Database<object> };
  const { open, template, tercet } = given ?? {};
  if (!tercet?.shared || typeof template !== 'string' || typeof open !== 'function')
    throw new TypeError('tercetCollectionOptions needs a database, or { tercet, template, open }.');
  return { query, template, open: (name) => open(name!), shared: (signal) => tercet.shared(template, { signal }) };
}
