/**
 * Keeps a refused revision from deleting a document. A sender ends a side of a conflict by a derived tombstone, because a merge or
 * another side has all its changes. That revision often comes in the same request:
 *
 *     O ── A ── end        M is refused        O ── A        With the end alone, the document would be gone.
 *      └── B ── M
 *
 * A request does not tell which revision an end relies on. But a side only goes into a revision of its own generation or a later one. So
 * an end fails with any live revision of those generations. Write admission, `_bulk_docs` and the replicator apply this to their failures.
 */

import { generationOf, type RevisionId } from '../../../core/document/graph/revision.ts';
import { looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import { type TercetError, toUnknownOutcomeError } from '../../../core/errors/errors.ts';
import type { EditOutcome, ReplicatedRevision } from '../model.ts';
import { isDesignDocId } from '../writing/write-batch.ts';

interface NamedRevision {
  readonly id: string;
  readonly revision: string;
  /** Undefined for a revision that was not read. */
  readonly deleted?: boolean;
}

export function isEndOfSide({ deleted = true, revision }: NamedRevision): boolean {
  return deleted && looksLikeDerivedTombstone(revision as RevisionId);
}

export function splitOffEnds<Revision extends NamedRevision>(
  revisions: readonly Revision[],
): [others: Revision[], ends: Revision[]] {
  return [revisions.filter((each) => !isEndOfSide(each)), revisions.filter(isEndOfSide)];
}

export function withEndsLast<Revision extends NamedRevision>(revisions: readonly Revision[]): Revision[] {
  return splitOffEnds(revisions).flat();
}

/** The failures that hold ends back. */
export class FailedRevisions<Cause> {
  readonly #highest = new Map<string, { readonly generation: number; readonly cause: Cause }>();

  add(failed: NamedRevision, cause: Cause): void {
    if (failed.deleted || isEndOfSide(failed)) return;
    const generation = generationOf(failed.revision as RevisionId);
    if (generation > (this.#highest.get(failed.id)?.generation ?? 0))
      this.#highest.set(failed.id, { generation, cause });
  }

  /** Undefined for a revision that may be written. */
  causeFor(next: NamedRevision): Cause | undefined {
    const failed = this.#highest.get(next.id);
    if (failed === undefined || !isEndOfSide(next)) return undefined;
    return failed.generation >= generationOf(next.revision as RevisionId) - 1 ? failed.cause : undefined;
  }
}

/**
 * The outcomes of revisions that have waited come last, so all outcomes then name their revisions.
 * @param mayBeRefused chooses the revisions for which ends wait. Other ends share their batch, so that nobody sees a conflict
 */
export async function insertEndsLast(
  revisions: readonly ReplicatedRevision[],
  mayBeRefused: (revision: ReplicatedRevision) => boolean,
  insert: (revisions: readonly ReplicatedRevision[]) => Promise<EditOutcome[]>,
): Promise<EditOutcome[]> {
  const doubtful = new Set(revisions.filter((each) => !isEndOfSide(each) && mayBeRefused(each)).map(({ id }) => id));
  const isHeld = (each: ReplicatedRevision) => isEndOfSide(each) && doubtful.has(each.id);
  if (!revisions.some(isHeld)) return insert(revisions);
  // The design documents of a request must not judge its other documents.
  const waits = (each: ReplicatedRevision) => isHeld(each) || isDesignDocId(each.id);
  const failed = new FailedRevisions<TercetError>();
  const outcomes: EditOutcome[] = [];
  const write = async (some: readonly ReplicatedRevision[]) => {
    if (some.length === 0) return;
    for (const [at, outcome] of (await insert(some)).entries()) {
      outcomes.push({ ...outcome, revision: some[at]!.revision });
      if (outcome.kind === 'failed') failed.add(some[at]!, outcome.error);
    }
  };
  await write(revisions.filter((each) => !waits(each)));
  const last: ReplicatedRevision[] = [];
  for (const each of revisions.filter(waits)) {
    const error = failed.causeFor(each);
    if (error === undefined) last.push(each);
    else outcomes.push({ kind: 'failed', id: each.id, revision: each.revision, error });
  }
  await write(last).catch((cause) => Promise.reject(toUnknownOutcomeError(cause)));
  return outcomes;
}
