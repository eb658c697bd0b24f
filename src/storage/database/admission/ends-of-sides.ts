/**
 * Keeps a refused revision from deleting a document. A sender ends a side of a conflict by a derived tombstone, because a merge or
 * another side has all its changes. That revision often comes in the same request:
 *
 *     O ── A ── end        M is refused        O ── A        With the end alone, the document would be gone.
 *      └── B ── M
 *
 * A request does not tell which revision an end relies on. So an end fails with any other revision of its document.
 */

import { looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import { toUnknownOutcomeError } from '../../../core/errors/errors.ts';
import type { EditOutcome, ReplicatedRevision } from '../model.ts';

export function isEndOfSide({ deleted, revision }: Pick<ReplicatedRevision, 'deleted' | 'revision'>): boolean {
  return deleted && looksLikeDerivedTombstone(revision);
}

/** @param mayBeRefused chooses the revisions for which ends wait. Other ends share their batch, so that nobody sees a conflict */
export async function insertEndsLast(
  revisions: readonly ReplicatedRevision[],
  mayBeRefused: (revision: ReplicatedRevision) => boolean,
  insert: (revisions: readonly ReplicatedRevision[]) => Promise<EditOutcome[]>,
): Promise<EditOutcome[]> {
  const doubtful = new Set(revisions.filter((each) => !isEndOfSide(each) && mayBeRefused(each)).map(({ id }) => id));
  const waits = (each: ReplicatedRevision) => isEndOfSide(each) && doubtful.has(each.id);
  const outcomes = await insert(revisions.filter((each) => !waits(each)));
  const failures = new Map(outcomes.flatMap((outcome) => (outcome.kind === 'failed' ? [[outcome.id, outcome]] : [])));
  const ends: ReplicatedRevision[] = [];
  for (const end of revisions.filter(waits)) {
    const cause = failures.get(end.id);
    if (cause === undefined) ends.push(end);
    // A failure that names no revision stands for all revisions of its document.
    else if (cause.revision !== undefined) outcomes.push({ ...cause, revision: end.revision });
  }
  try {
    return ends.length === 0 ? outcomes : [...outcomes, ...(await insert(ends))];
  } catch (cause) {
    throw toUnknownOutcomeError(cause);
  }
}
