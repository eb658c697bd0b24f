/** Gives a database another replica's version of a local document, for a move into a region and for the base of a switch. */

import { TercetError } from '../../core/errors/errors.ts';
import type { Database } from '../../storage/database/database.ts';
import {
  isNewerLocalDocument,
  type LocalDocument,
  previousLocalDocumentRevision,
} from '../../storage/database/local-documents.ts';
import type { DatabaseWriteOptions } from '../../storage/database/writing/write-path.ts';
import { readUnlessDamaged } from '../../storage/store/damaged-values.ts';

/** The write compares the versions again, because several replicas may bring theirs at once. */
export async function takeLocalDocumentIfNewer(
  replica: Database,
  local: LocalDocument,
  options?: DatabaseWriteOptions,
): Promise<void> {
  const { body, id, revision } = local;
  const present = readUnlessDamaged(() => replica.readLocal(id));
  if (!isNewerLocalDocument(local, present)) return;
  try {
    await replica.replaceLocal(
      { id, named: previousLocalDocumentRevision(revision), body, replaces: 'older' },
      options,
    );
  } catch (error) {
    if (!(error instanceof TercetError && error.code === 'conflict')) throw error;
  }
}
