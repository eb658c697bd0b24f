/** The operation that deletes one document. */

import type { RevisionId } from '../../core/document/graph/revision.ts';
import { failure } from '../../core/errors/errors.ts';
import type { Database } from '../../storage/database/database.ts';
import type { EditOutcome } from '../../storage/database/model.ts';
import type { Caller } from './caller.ts';
import { deleteSides } from './deleting-sides.ts';
import { requireDocumentReadAccess } from './document-access.ts';
import { idempotencyKeyOf } from './idempotency.ts';
import { writeEditsIdempotently } from './idempotent-writes.ts';
import {
  buildDocumentEdit,
  buildImplicitIncomingDocument,
  checkDocumentWrite,
  mayOtherReplicaHaveRevision,
  writtenRevisionOrThrow,
} from './incoming-document.ts';

export interface DocumentDeletionArguments {
  readonly id: string;
  readonly base: RevisionId | undefined;
  /** Which sides of a conflict go with it; see deleting-sides.ts. */
  readonly sides: string | undefined;
}

/** The result repeats `sides` if this replica could see all of them. @throws TercetError `not_found`, `conflict`, ... */
export async function deleteDocumentForCaller(
  caller: Caller,
  database: Database,
  { base, id, sides }: DocumentDeletionArguments,
): Promise<{ readonly revision: RevisionId; readonly sides: string | undefined }> {
  if (base === undefined) {
    await database.readable(id);
    const outcome = database.read(id);
    if (outcome.kind === 'found') requireDocumentReadAccess(caller, database, outcome.document);
    throw outcome.kind === 'found' ? failure('conflict') : failure('not_found', outcome.kind);
  }
  await requireAlive(caller, database, id, base);
  const deletion = buildImplicitIncomingDocument(id, { revision: base, deleted: true });
  const admitted = await checkDocumentWrite(caller, database, deletion, {});
  const edit = buildDocumentEdit(caller, admitted, base, []);
  const { isComplete, outcome } =
    sides === undefined
      ? { isComplete: false, outcome: (await writeEditsIdempotently(caller, database, [edit]))[0] }
      : await deleteSides(caller, database, { ...edit, base }, sides);
  const revision = await deletedRevision(database, id, outcome);
  return { revision, sides: isComplete ? sides : undefined };
}

/**
 * Refuses to delete a tombstone, since otherwise each repeated deletion would add a revision. A repetition with an idempotency
 * key passes: the edit finds its own revision. @throws TercetError `not_found`
 */
async function requireAlive(caller: Caller, database: Database, id: string, base: RevisionId): Promise<void> {
  if (idempotencyKeyOf(caller) !== undefined || database.read(id).kind !== 'deleted') return;
  if (mayOtherReplicaHaveRevision(database, id, base)) return;
  await database.readable(id);
  if (database.read(id).kind === 'deleted') throw failure('not_found', 'deleted');
}

/** A deletion of a document that is missing or already deleted is answered with 404, not 409. */
async function deletedRevision(database: Database, id: string, outcome: EditOutcome | undefined): Promise<RevisionId> {
  if (outcome?.kind === 'failed' && outcome.error.code === 'conflict') {
    await database.readable(id);
    const { kind } = database.read(id);
    if (kind !== 'found') throw failure('not_found', kind);
  }
  return writtenRevisionOrThrow(outcome);
}
