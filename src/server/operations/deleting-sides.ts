/**
 * Deletes a document with all sides of its conflict, for `DELETE` with the parameter `sides`, which the client's `remove` sends
 * (client/documents/removal.ts). One tombstone has all sides as its parents. So it is stored wholly or not at all, and it has seen all writes
 * that a merge of these sides at another replica may bring.
 */

import { compareRevisions, type RevisionId } from '../../core/document/graph/revision.ts';
import { derivedTombstoneIdOf } from '../../core/document/graph/tree-projection.ts';
import { failure } from '../../core/errors/errors.ts';
import { sha256Digest128 } from '../../core/runtime/digest.ts';
import type { Database } from '../../storage/database/database.ts';
import type { DocumentEdit, EditOutcome } from '../../storage/database/model.ts';
import type { Caller } from './caller.ts';
import { writeEditsIdempotently } from './idempotent-writes.ts';

type Deletion = DocumentEdit & { readonly base: RevisionId };

export interface SidesDeletionResult {
  readonly outcome: EditOutcome | undefined;
  /** False when this replica did not know the revision, and so could not see the sides beside it. */
  readonly isComplete: boolean;
}

/** @param mode the parameter `sides` @throws TercetError `bad_request`, `conflict` */
export async function deleteSides(
  caller: Caller,
  database: Database,
  deletion: Deletion,
  mode: string,
): Promise<SidesDeletionResult> {
  if (!['all', 'if_winner', 'one'].includes(mode))
    throw failure('bad_request', '`sides` must be all, if_winner or one.');
  const { base, id } = deletion;
  if (String(liveSidesOf(database, id)) !== base) await database.readable(id);
  for (;;) {
    const sides = liveSidesOf(database, id);
    const isComplete = isKnown(database, id, base);
    const isWinner = sides[0] === base;
    if (mode === 'all' && isComplete && !isWinner && sides.length > 1) throw failure('conflict');
    const edit = mode !== 'one' && isWinner && sides.length > 1 ? { ...deletion, sides } : deletion;
    const [outcome] = await writeEditsIdempotently(caller, database, [edit]);
    if (outcome?.kind !== 'failed' || outcome.error.code !== 'conflict') return { outcome, isComplete };
    await database.readable(id);
    const now = liveSidesOf(database, id);
    // A program that deletes sides one by one may come to a side that its deletion of the winner has taken along.
    const revision = derivedTombstoneIdOf(base, sha256Digest128);
    if (now.length === 0 && isKnown(database, id, revision))
      return { outcome: { kind: 'written', id, revision }, isComplete };
    if (String(now) === String(sides)) return { outcome, isComplete };
  }
}

/** The winner first. */
function liveSidesOf(database: Database, id: string): readonly RevisionId[] {
  const found = database.read(id, { conflicts: true });
  if (found.kind !== 'found') return [];
  return [found.document.revision, ...(found.document.conflicts ?? [])].sort((a, b) => compareRevisions(b, a));
}

function isKnown(database: Database, id: string, revision: RevisionId): boolean {
  return database.revisionsDifference(new Map([[id, [revision]]])).size === 0;
}
