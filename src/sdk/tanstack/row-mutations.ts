/**
 * Writes an insert, update or delete of a TanStack DB collection to its database, for `tercet/tanstack`.
 *
 * An update gives new values, which the app has computed from the row that it saw. That row may be old, or optimistic. So the update
 * must start from a document whose changed fields have the values of that row:
 *
 *     row {votes: 1} → {votes: 2}     stored {votes: 1}     is written
 *                                     stored {votes: 6}     a device saves from an earlier document with 1, and its rules merge
 *                                                           the client has no rules, and refuses
 */

import type { PendingMutation, VirtualRowProps } from '@tanstack/db';
import type { Doc } from '../client/client.ts';
import { ConflictError, invalidCallError } from '../client/client-errors.ts';
import type { AnyCollectionRow, CollectionDatabase } from './collection-source.ts';

export interface WrittenRow {
  readonly id: string;
  /** Undefined for a deletion. */
  readonly rev: string | undefined;
  /** The query had the row before this write, so a result without the row is a later one. */
  readonly wasInResult: boolean;
}

type Fields = Record<string, unknown>;

const unstoredFields: Record<keyof VirtualRowProps | '_database' | '_rev', true> = {
  $collectionId: true,
  $hasPendingWrites: true,
  $key: true,
  $origin: true,
  $synced: true,
  _database: true,
  _rev: true,
};

/** The document of each row that a query has given. A device recognises that very object in `save`. */
const documentByRow = new WeakMap<object, Doc<object>>();
/** For each optimistic row, the documents that its writes have read and made, the latest first. */
const basesByRow = new WeakMap<object, Doc<object>[]>();
const basesMax = 8;

export function collectionRowOf(document: Doc<object>, database: string | undefined): AnyCollectionRow {
  const row = { ...document, ...(database !== undefined && { _database: database }) };
  documentByRow.set(row, document);
  return row;
}

/** Each kind of write runs in the database's `update`, which keeps the order of the calls for one document. */
export async function writeRowMutation(
  database: CollectionDatabase,
  { changes, modified, original, type }: PendingMutation<AnyCollectionRow>,
): Promise<WrittenRow> {
  const id = modified._id;
  const read = documentByRow.get(original);
  const bases = basesByRow.get(original) ?? (read ? [read] : []);
  if (type !== 'delete') basesByRow.set(modified, bases);
  const fields = storedFieldsOf(type === 'insert' ? modified : changes);
  const names = Object.keys(fields);
  const special = type === 'update' && names.find((name) => name.startsWith('_'));
  if (special) throw invalidCallError(`An update of a collection cannot change "${special}".`);
  const isAsSeen = (document: object) =>
    names.every((name) => isEqualAsJson((document as Fields)[name], (original as Fields)[name]));
  const conflict = (what: string) => new ConflictError(409, 'conflict', `"${id}" ${what}.`, 'did_not_happen');
  const remember = (...documents: Doc<object>[]) => {
    bases.unshift(...documents);
    bases.splice(basesMax);
  };

  let saved: Doc<object> | undefined;
  const updated = await database.update(id, async (now) => {
    if (type === 'delete') return void (now && (await database.remove(now)));
    if (type === 'insert') {
      if (now) throw conflict('exists');
      return fields;
    }
    if (!now) throw conflict('is deleted');
    const base = (database.save ? [now, ...bases] : [now]).find(isAsSeen);
    if (!base) throw conflict(`has changed in ${names.join(' or ')} since the app read it`);
    if (!database.save) return { ...now, ...fields };
    saved = await database.save(base, fields);
    // `saved` may have the changes of others too. The save of a copy goes on from this one.
    remember(saved, { ...base, ...fields });
    return undefined;
  });
  if (type === 'insert' && updated) remember(updated);
  return { id, rev: type === 'delete' ? undefined : (saved ?? updated)?._rev, wasInResult: read !== undefined };
}

function storedFieldsOf(row: object): Fields {
  return Object.fromEntries(Object.entries(row).filter(([name]) => !Object.hasOwn(unstoredFields, name)));
}

/** The order of fields does not count, and a date equals its text. */
export function isEqualAsJson(...values: [unknown, unknown]): boolean {
  const [one, other] = values.map((value) => (value instanceof Date ? value.toJSON() : value));
  if (!one || !other || typeof one !== 'object' || typeof other !== 'object') return one === other;
  if (Array.isArray(one) !== Array.isArray(other)) return false;
  return Object.keys({ ...one, ...other }).every((name) =>
    isEqualAsJson((one as Fields)[name], (other as Fields)[name]),
  );
}
