/**
 * Stores a transaction of TanStack DB wholly or not at all, for `tercet/tanstack`. Transactions with a common row keep their order.
 *
 * | The rows               | The way                                      |
 * |------------------------|----------------------------------------------|
 * | in several databases   | refused                                      |
 * | on a device            | one step of the storage                      |
 * | one, on the client     | `update`                                     |
 * | several, on the client | `transact`, or refused unless single-leader  |
 */

import type { Doc } from '../client/client.ts';
import { hasHttpStatus, invalidCallError } from '../client/client-errors.ts';
import { DocumentWriteQueue } from '../client/documents/document-write-queue.ts';
import type { CollectionDatabase } from './collection-source.ts';
import { type CollectionSync, syncByCollection } from './collection-sync.ts';
import type { WrittenRow } from './followed-database.ts';
import { documentAfterMutation, type RowMutation } from './row-mutations.ts';

interface Row {
  readonly mutation: RowMutation;
  readonly sync: CollectionSync;
  /** Undefined in a collection over one database. */
  readonly name: string | undefined;
}

type Revisions = readonly Omit<WrittenRow, 'id' | 'original'>[];

const clientQueue = new DocumentWriteQueue();

/**
 * The `mutationFn` of a manual transaction or an optimistic action. It stores all changes or none, and refuses those that are not in
 * one database of Tercet. On the client, several rows need a single-leader database.
 * @example createTransaction({ mutationFn: storeTransaction }).mutate(() => { cards.delete('milk'); comments.delete('c1'); });
 */
export async function storeTransaction({
  transaction,
}: {
  readonly transaction: { readonly mutations: readonly object[] };
}): Promise<void> {
  const rows = (transaction.mutations as RowMutation[]).map(rowOf);
  if (rows.length === 0) return;
  const revisions = await write(
    commonDatabaseOf(rows),
    rows.map(({ mutation }) => mutation),
  );
  // TanStack DB drops the optimistic rows when this ends, so the collections must have the stored ones.
  await Promise.all(
    rows.map(({ mutation: { modified, original }, name, sync }, at) =>
      sync.shown(name, { ...revisions[at], id: modified._id, original }),
    ),
  );
}

function rowOf(mutation: RowMutation): Row {
  const sync = syncByCollection.get(mutation.collection);
  if (!sync)
    throw refusal(
      `The collection "${mutation.collection.id}" is not one of Tercet`,
      'Give it a transaction of its own',
    );
  return { mutation, sync, name: sync.source.shared && mutation.modified._database };
}

function commonDatabaseOf(rows: readonly Row[]): CollectionDatabase {
  // `open` may give a new object each time, so it is asked once for the rows that share the first one's collection and database.
  const [first, ...others] = rows as [Row, ...Row[]];
  const database = first.sync.source.open(first.name);
  for (const { name, sync } of others) {
    const other = sync === first.sync && name === first.name ? database : sync.source.open(name);
    if ((other.key ?? other) !== (database.key ?? database))
      throw refusal(
        'The rows are in several databases, or in one that was opened with different options',
        'Make a transaction for each',
      );
  }
  if (new Set(rows.map(({ mutation }) => mutation.modified._id)).size < rows.length)
    throw refusal('Two collections change the same document', 'Change it in one of them');
  return database;
}

async function write(database: CollectionDatabase, mutations: readonly RowMutation[]): Promise<Revisions> {
  const ids = mutations.map(({ modified }) => modified._id);
  if (database.updateAll) {
    const written = await database.updateAll(ids, (now, at, merge) =>
      documentAfterMutation(mutations[at]!, now, merge),
    );
    const revById = new Map(written.map(({ id, rev }) => [id, rev]));
    return ids.map((id) => ({ rev: revById.get(id) }));
  }
  const keys = mutations.map(({ globalKey }) => globalKey);
  return clientQueue.run(keys, { deadlineMs: Infinity }, () =>
    ids.length === 1 ? writeOne(database, mutations[0]!) : transact(database, mutations),
  );
}

async function writeOne(database: CollectionDatabase, mutation: RowMutation): Promise<Revisions> {
  const written = await database.update(mutation.modified._id, async (now) => {
    if (mutation.type !== 'delete') return documentAfterMutation(mutation, now);
    // Unlike a write with `_deleted`, `remove` also ends the other sides of a conflict.
    return void (now && (await database.remove(now).catch(rethrowUnlessDeleted)));
  });
  return [{ rev: mutation.type === 'delete' ? undefined : written?._rev }];
}

/** Somebody else may delete the document between the read and the write. */
function rethrowUnlessDeleted(error: unknown): void {
  if (!hasHttpStatus(error, 404) || error.subcode !== 'deleted') throw error;
}

async function transact(database: CollectionDatabase, mutations: readonly RowMutation[]): Promise<Revisions> {
  const unsupported = (cause: string) =>
    refusal(
      `Several rows need a transaction of the database: ${cause}`,
      'Write each row by a call of its own, or use a single-leader database',
    );
  if (!database.transact) throw unsupported('this one has no `transact`');
  let read: (Doc<object> | undefined)[] | undefined;
  try {
    await database.transact(async (tx) => {
      read = [];
      read = await Promise.all(mutations.map(({ modified }) => tx.get(modified._id)));
      for (const [at, mutation] of mutations.entries()) {
        const document = documentAfterMutation(mutation, read[at]);
        if (document) tx.put(document as Doc<object>);
      }
    });
  } catch (error) {
    throw !read && hasHttpStatus(error, 400) ? unsupported(error.reason.replace(/\.$/, '')) : error;
  }
  return read!.map((document) => ({ replacedRev: document?._rev ?? '0' }));
}

function refusal(cause: string, remedy: string): Error {
  return invalidCallError(`${cause}. Nothing was written. ${remedy}.`);
}
