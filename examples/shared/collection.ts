/** A database of the device as signals: a component that reads one is drawn again when it changes. */

import { signal } from '@preact/signals';
import { useEffect, useState } from 'preact/hooks';
import { ConflictError, type DatabaseOptions, type Doc, type SharedDatabase, TercetError } from 'tercet/device';
import { type Clash, clashOf } from './clashes.ts';
import { tercet } from './device.ts';
import { type Edits, withEdit } from './person.ts';

export type Edited<T> = T & { readonly edited?: Edits };
export type Stored<T> = Doc<Edited<T>>;
export type Collection<T extends object> = ReturnType<typeof openCollection<T>>;

const bootstrapWaitMs = 1_000;
/** Some stored places have their name in this document, and no title. */
const labelId = 'place~label';

export function openCollection<T extends object>(name: string, options: DatabaseOptions<Edited<T>>) {
  const database = tercet.database<Edited<T>>(name, options);
  const label = signal('');
  const documents = signal<readonly Stored<T>[]>([]);
  const isLoaded = signal(false);
  const conflicts = signal<readonly Clash<T>[]>([]);
  const sync = signal(database.sync);

  async function followDocuments() {
    for await (const all of database.live({})) {
      documents.value = all.filter(({ _id }) => _id !== labelId);
      // The message that a place is gone needs its label.
      label.value = String(Object(all.find(({ _id }) => _id === labelId)).label ?? label.value);
      isLoaded.value = true;
      // Drawing each batch of a first sync would take longer than the sync.
      if (database.sync.state === 'syncing' && !database.sync.isFilled)
        await database
          .synced({ deadlineMs: bootstrapWaitMs })
          .catch((error) => error instanceof TercetError || reportError(error));
    }
  }

  async function followConflicts() {
    for await (const all of database.liveConflicts()) {
      const clashes = await Promise.all(all.map((conflict) => clashOf(database, conflict)));
      conflicts.value = clashes.filter(({ fields }) => fields.length > 0);
      for (const { id, fields, sides, resolve } of clashes) {
        if (fields.length > 0 || database.sync.refused.some((refused) => refused.id === id)) continue;
        const { document } = sides[0]!;
        // A node would refuse a reader's merge, and the reader would be told of a change that they never made.
        if (!(await database.mayWrite(document)).allowed) continue;
        // No person has to decide. If another side has come meanwhile, the next round has it.
        await resolve(document).catch((error) => error instanceof ConflictError || reportError(error));
      }
    }
  }

  database.subscribe(() => {
    sync.value = database.sync;
  });
  void followDocuments();
  void followConflicts();
  return {
    database,
    label,
    title: signal<string>(),
    /** The person's right in a shared database. */
    right: signal<SharedDatabase['right']>(),
    documents,
    /** Whether `documents` has been read from the disk. */
    isLoaded,
    conflicts,
    sync,
    add: (fields: T) => database.add({ ...fields, edited: withEdit() }),
    /** Changes fields of the version that the person saw. Later changes of others stay. */
    save: (seen: Stored<T>, changes: Partial<T>) =>
      database.save(seen, { ...changes, edited: withEdit(seen, changes) } as Partial<Edited<T>>),
  };
}

/** The device knows this offline, too. A validation function may still refuse a document. */
export function mayWriteIn<T extends object>({ right }: Collection<T>): boolean {
  return right.value !== 'read' && right.value !== 'none';
}

/** The reason why the person may not write this document, or undefined. It is empty for a reader. */
export function usePermission<T extends object>(
  collection: Collection<T>,
  document: T & { readonly _id?: string },
): string | undefined {
  const { database, right, sync } = collection;
  const [reason, setReason] = useState<string>();
  const { state, refused, isFilled } = sync.value;
  const isOnline = state === 'syncing' || state === 'synced';
  // No node has a new place before its first sync, and the private one has to wait for a sign-in.
  const isKnown = isFilled || isOnline || state === 'denied';
  useEffect(() => {
    if (!isKnown) return setReason(undefined);
    void database.mayWrite(document).then((answer) => setReason(answer.allowed ? undefined : answer.reason));
  }, [database, document._id, isKnown, isOnline, refused.length, right.value]);
  return mayWriteIn(collection) ? reason : '';
}
