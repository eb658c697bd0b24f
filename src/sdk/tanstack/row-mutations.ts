/**
 * Turns an insert, update or delete of a TanStack DB collection into the next form of its document, for store-transaction.ts.
 *
 * An update gives new values, which the app has computed from the row that it saw. That row may be old, or optimistic. So the update
 * is written only if the fields that it changes still have the values of that row:
 *
 *     row {votes: 1} → {votes: 2}     stored {votes: 1}     is written
 *                                     stored {votes: 6}     a device merges by its rules if it can
 *                                                           the client has no rules, and refuses
 */

import type { PendingMutation, VirtualRowProps } from '@tanstack/db';
import type { Doc } from '../client/client.ts';
import { ConflictError, invalidCallError } from '../client/client-errors.ts';
import type { MergeOutdatedEdit } from '../client/documents/update-all.ts';
import type { AnyCollectionRow } from './collection-source.ts';

export type RowMutation = PendingMutation<AnyCollectionRow>;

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

/** For each row, the changes of its updates on a device. An update that is not optimistic leaves the row as it was. */
const changesByRow = new WeakMap<object, Fields[]>();

/**
 * The document to write, with `_deleted` for a deletion. Undefined: it is deleted already.
 * @throws ConflictError
 */
export function documentAfterMutation(
  { changes, modified, original, type }: RowMutation,
  now: Doc<object> | undefined,
  merge?: MergeOutdatedEdit,
): object | undefined {
  const conflict = (what: string) => new ConflictError(409, 'conflict', `"${modified._id}" ${what}.`, 'did_not_happen');
  if (type === 'delete') return now && { _id: now._id, _rev: now._rev, _deleted: true };
  if (type === 'insert') {
    if (now) throw conflict('exists');
    return storedFieldsOf(modified);
  }
  const fields = storedFieldsOf(changes);
  const names = Object.keys(fields);
  const special = names.find((name) => name.startsWith('_'));
  if (special) throw invalidCallError(`An update of a collection cannot change "${special}".`);
  if (!now) throw conflict('is deleted');
  const seen = { ...storedFieldsOf(original), ...(merge && takeOverOwnValues(original, fields, now)) };
  const outdated = names.filter((name) => !isEqualAsJson((now as Fields)[name], seen[name]));
  if (outdated.length === 0) return { ...now, ...fields };
  const merged = merge?.({ present: now, seen, wanted: { ...seen, ...fields } });
  if (!merged) throw conflict(`has changed in ${outdated.join(' or ')} since the app read it`);
  return merged;
}

/**
 * The stored texts and flags that earlier updates of this row have set. The next update replaces them without a conflict. Numbers and
 * lists are left out, because an update builds on their old values.
 */
function takeOverOwnValues(row: object, fields: Fields, now: object): Fields {
  const earlier = changesByRow.get(row) ?? [];
  changesByRow.set(row, [...earlier, fields]);
  const isOwn = ([name, value]: [string, unknown]) =>
    /string|boolean/.test(typeof value) && earlier.some((changes) => changes[name] === value);
  return Object.fromEntries(Object.entries(now).filter(isOwn));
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
