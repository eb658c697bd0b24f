/** Changes several documents in one step of a device's storage, for the transactions of `tercet/tanstack`. */

import { ConflictError } from '../../client/client-errors.ts';
import type { MergeOutdatedEdit, UpdateAll } from '../../client/documents/update-all.ts';
import type { Doc, Written } from '../../client/types/client-types.ts';
import { mergeOutdatedEdit } from '../core/outdated-edits.ts';
import { unrounded } from '../core/save-merge.ts';
import { validateAndSerializeDocument } from './input-checks.ts';
import type { DeviceWriteRunner, OpenedDeviceDatabase } from './open-device-database.ts';
import { readDeviceDocument } from './read-document.ts';
import { type IncomingDocumentWrite, parseDocumentWrite, writeDeviceDocuments } from './writes.ts';

interface Writer<Body> {
  readonly database: OpenedDeviceDatabase<Body>;
  /** Applies the schema, and moves a deletion behind open drafts. */
  readonly prepare: (write: IncomingDocumentWrite) => IncomingDocumentWrite | Promise<IncomingDocumentWrite>;
  readonly store: DeviceWriteRunner;
}

/** Begins again when another tab or a pull has changed one of the documents since it was read. */
export async function updateDeviceDocuments<Body extends object>(
  { database, prepare, store }: Writer<Body>,
  ...[ids, change]: Parameters<UpdateAll>
): ReturnType<UpdateAll> {
  for (;;) {
    const replica = await database.loaded();
    const merge: MergeOutdatedEdit = (documents) => {
      const [present, seen, wanted] = [documents.present, documents.seen, documents.wanted].map((each) =>
        validateAndSerializeDocument(each, each === documents.wanted ? database.strictness : undefined),
      ) as [string, string, string];
      const merged = mergeOutdatedEdit({ present, seen, wanted }, replica.writeContext());
      return merged && JSON.parse(merged);
    };
    const writes = ids.map(async (id, at) => {
      const now: Doc<Body> | undefined = readDeviceDocument(database, replica.pages.entry(id));
      const next = change(now, at, merge);
      const isDeletion = next && '_deleted' in next && next._deleted;
      if (!next || (isDeletion && !now)) return [];
      const write = parseDocumentWrite(
        {
          _attachments: isDeletion ? undefined : now?._attachments,
          ...next,
          _id: id,
          _rev: now?._rev,
        } as Doc<object>,
        database.strictness,
      );
      return prepare(
        isDeletion && now
          ? { ...write, sides: database.sideReads.sidesRemovedBy(id, now) }
          : { ...write, body: unrounded(write.body, now && database.reads.get(now)?.body), ifChanged: true },
      );
    });
    const prepared = (await Promise.all(writes)).flat();
    const outcomes = await store((current) => writeDeviceDocuments(current, prepared, true));
    const failed = outcomes.find((each) => 'failure' in each);
    if (!failed) return outcomes as Written[];
    if (!(failed.failure instanceof ConflictError)) throw failed.failure;
  }
}
