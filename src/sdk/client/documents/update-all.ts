/** The call of a device's database by which `tercet/tanstack` stores a transaction. It is no part of the public type. */

import type { Doc, Written } from '../types/client-types.ts';

/** The present document with the changes from `seen` to `wanted`, by the database's rules. Undefined when the two clash. */
export type MergeOutdatedEdit = (
  documents: Readonly<Record<'present' | 'seen' | 'wanted', object>>,
) => object | undefined;

/**
 * As `update`, for several documents in one step of the storage: all are written, or none.
 * @param change gives the next form of the document `ids[at]`, with `_deleted` to remove it, or undefined to leave it
 * @returns only the documents that `change` has given
 */
export type UpdateAll = (
  ids: readonly string[],
  change: (now: Doc<object> | undefined, at: number, merge: MergeOutdatedEdit) => object | undefined,
) => Promise<readonly Written[]>;
