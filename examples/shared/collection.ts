/** A database of the device as signals: a component that reads one is drawn again when it changes. */

import { signal } from '@preact/signals';
import { useEffect, useState } from 'preact/hooks';
import { ConflictError, type DatabaseOptions, type Doc, NoAnswerError } from 'tercet/device';
import { type Clash, clashOf } from './clashes.ts';
import { tercet } from './device.ts';
import { type Edits, withEdit } from './person.ts';
import { takeOver } from './take-over.ts';

export type Edited<T> = T & { readonly edited?: Edits };
export type Stored<T> = Doc<Edited<T>>;
export type Collection<T extends object> = ReturnType<typeof openCollection<T>>;

const fillingMs = 1_000;

export function openCollection<T extends object>(name: string, options: DatabaseOptions<Edited<T>> = {}) {
  const { resolver = 'merge' } = options;
  const database = tercet.database<Edited<T>>(name, {
    create: { strategy: 'multi-leader', resolver },
    resolver,
    ...options,
  });
  const documents = signal<readonly Stored<T>[]>([]);
  const isLoaded = signal(false);
  const conflicts = signal<readonly Clash<T>[]>([]);
  const sync = signal(database.sync);

  async function followDocuments() {
    for await (const all of database.live({})) {
      documents.value = all;
      isLoaded.value = true;
      // Drawing each batch of a first sync would take longer than the sync.
      if (database.sync.state === 'syncing' && !database.sync.isFilled)
        await database
          .synced({ deadlineMs: fillingMs })
          .catch((error) => error instanceof NoAnswerError || reportError(error));
    }
  }

  async function followConflicts() {
    for await (const all of database.liveConflicts()) {
      const clashes = await Promise.all(all.map((conflict) => clashOf(database, conflict)));
      conflicts.value = clashes.filter(({ fields }) => fields.length > 0);
      for (const { id, fields, sides, settle } of clashes) {
        if (fields.length > 0 || database.sync.refused.some((refused) => refused.id === id)) continue;
        const { document } = sides[0]!;
        // A node would refuse a reader's merge, and the reader would be told of a change that they never made.
        if (!(await database.mayWrite(document)).allowed) continue;
        // No person has to decide. If another side has come meanwhile, the next round has it.
        await settle(document).catch((error) => error instanceof ConflictError || reportError(error));
      }
    }
  }

  database.subscribe(() => {
    sync.value = database.sync;
  });
  void takeOver(name, database);
  void followDocuments();
  void followConflicts();
  return {
    database,
    documents,
    /** Whether `documents` has been read from the disk. */
    isLoaded,
    conflicts,
    sync,
    add: (fields: T) => database.add({ ...fields, edited: withEdit(undefined) }),
    /** Changes fields of the version that the person saw. Later changes of others stay. */
    save: (seen: Stored<T>, changes: Partial<T>) =>
      database.save(seen, { ...changes, edited: withEdit(seen.edited) } as Partial<Edited<T>>),
  };
}

/** The reason why the person may not write this document, or undefined. */
export function usePermission<T extends object>(
  { database, sync }: Collection<T>,
  document: T & { readonly _id?: string },
): string | undefined {
  const [reason, setReason] = useState<string>();
  const { state, refused } = sync.value;
  const isOnline = state === 'syncing' || state === 'synced';
  useEffect(() => {
    void database.mayWrite(document).then((answer) => setReason(answer.allowed ? undefined : answer.reason));
  }, [database, document._id, isOnline, refused.length]);
  return reason;
}
