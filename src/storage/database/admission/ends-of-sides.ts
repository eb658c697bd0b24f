/**
 * Keeps the tombstone of one side of a conflict from deleting the whole document. A rule ends a side by a derived tombstone, because a
 * merge or another side has all its changes. A person deletes a side in favour of another one. Either tombstone relies on that revision:
 *
 *     O ── A ── tombstone        M is refused or lost        O ── A        With the tombstone alone, the document would be gone.
 *      └── B ── M
 *
 * A tombstone does not name the revision. So the database takes a client's tombstone only if it has
 * 1. the live revisions of the document that came in the same request, and that the tombstone may rely on,
 * 2. the leaves that a device names for it, and
 * 3. for an end of a live leaf, some leaf into which that side may have gone.
 *
 * A person's deletion also passes while another side stays, because it may free a full database or replace a wrong winner.
 * The write batch checks the rules, so a tombstone and its revision still arrive together, and no rule merges the side in between.
 * The replicator keeps rule 1 across its requests.
 */

import { generationOf, type RevisionId, revisionDigestOf } from '../../../core/document/graph/revision.ts';
import {
  findRevisionGraphNode,
  type RevisionGraph,
  type RevisionGraphNode,
} from '../../../core/document/graph/revision-graph.ts';
import { looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import { pushedAncestorsOf } from '../../../core/document/merge/pushed-revision.ts';
import { failure, type TercetError, toUnknownOutcomeError } from '../../../core/errors/errors.ts';
import type { EditOutcome, ReplicatedRevision } from '../model.ts';

interface NamedRevision {
  readonly id: string;
  readonly revision: string;
  /** Undefined for a revision that was not read. */
  readonly deleted?: boolean;
}

/** A tombstone relies on so many revisions of its request or its device. More would make the work for a crowded conflict quadratic. */
export const reliedOnRevisionsMax = 32;

const loneTombstoneError = failure(
  'forbidden',
  'This tombstone ends one side of a conflict in favour of a revision that the database lacks. Send that revision first.',
);

export function isEndOfSide({ deleted = true, revision }: NamedRevision): boolean {
  return deleted && looksLikeDerivedTombstone(revision as RevisionId);
}

/** A rule puts a side only into a revision of its own generation or a later one. A person may prefer any side. */
function mayRelyOn(tombstone: NamedRevision, generation: number): boolean {
  return !isEndOfSide(tombstone) || generation >= generationOf(tombstone.revision as RevisionId) - 1;
}

export function groupByDocument<Revision extends NamedRevision>(revisions: readonly Revision[]): Revision[][] {
  const groups = new Map<string, Revision[]>();
  for (const each of revisions) {
    if (!groups.has(each.id)) groups.set(each.id, []);
    groups.get(each.id)!.push(each);
  }
  return [...groups.values()];
}

/** Live revisions come first, then deletions, and then the ends of sides, which may have gone into a deletion. */
function compareByWriteOrder(a: NamedRevision, b: NamedRevision): number {
  return Number(a.deleted) - Number(b.deleted) || Number(isEndOfSide(a)) - Number(isEndOfSide(b));
}

export function groupWithTombstonesLast<Leaf extends Required<NamedRevision>>(leaves: readonly Leaf[]): Leaf[][] {
  return groupByDocument(leaves).map((group) => group.sort(compareByWriteOrder));
}

/** The failures that hold tombstones back. */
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
    const failed = next.deleted ? this.#highest.get(next.id) : undefined;
    return failed && mayRelyOn(next, failed.generation) ? failed.cause : undefined;
  }
}

/**
 * Applies the rules to a client's request. A tombstone gets the error of its revision, which tells the sender whether to try again.
 * @param insert gives its outcomes in the order of the revisions
 */
export async function insertWithGuardedTombstones(
  revisions: readonly ReplicatedRevision[],
  insert: (revisions: readonly ReplicatedRevision[]) => Promise<EditOutcome[]>,
): Promise<EditOutcome[]> {
  const guarded = groupByDocument(revisions).flatMap(withGuardedTombstones);
  const errors = new Map<string, TercetError | undefined>();
  const outcomes: EditOutcome[] = [];
  const early: ReplicatedRevision[] = [];
  const first = await insert(guarded);
  const written = new Set(first.flatMap(({ id, kind }) => (kind === 'written' ? id : [])));
  for (const [at, outcome] of first.entries()) {
    const { id, reliesOn = [], revision } = guarded[at]!;
    const cause = reliesOn.map((each) => errors.get(`${each} ${id}`)).find(Boolean);
    const error = outcome.kind === 'failed' ? (cause ?? outcome.error) : undefined;
    errors.set(`${revision} ${id}`, error);
    // A written revision may be stemmed already, or have had its turn after the tombstone.
    if (error === loneTombstoneError && written.has(id))
      early.push({ ...guarded[at]!, reliesOn: reliesOn.filter((each) => !errors.has(`${each} ${id}`)) });
    else outcomes.push(error ? { kind: 'failed', id, revision, error } : outcome);
  }
  if (early.length === 0) return outcomes;
  return [...outcomes, ...(await insert(early).catch((cause) => Promise.reject(toUnknownOutcomeError(cause))))];
}

/** Rule 1. A revision with a descendant in the request is no side at its sender, and keeps its place before that descendant. */
function withGuardedTombstones(ofDocument: readonly ReplicatedRevision[]): readonly ReplicatedRevision[] {
  if (!ofDocument.some(ofDocument.length === 1 ? isEndOfSide : ({ deleted }) => deleted)) return ofDocument;
  const ancestors = new Set(ofDocument.flatMap((each) => [...pushedAncestorsOf(each), ...(each.parents ?? [])]));
  const isGuarded = ({ deleted, revision }: ReplicatedRevision) => deleted && !ancestors.has(revision);
  const live = ofDocument
    .flatMap(({ deleted, revision }) => (deleted ? [] : revision))
    .sort((a, b) => generationOf(b) - generationOf(a))
    .slice(0, reliedOnRevisionsMax);
  const sides = live.filter((revision) => !ancestors.has(revision));
  const tombstones = ofDocument.filter(isGuarded).map((each) => {
    const ofRequest = isEndOfSide(each) ? live.filter((other) => mayRelyOn(each, generationOf(other))) : sides;
    return { ...each, reliesOn: [...ofRequest, ...(each.reliesOn ?? [])] };
  });
  return [...ofDocument.filter((each) => !isGuarded(each)), ...tombstones.sort(compareByWriteOrder)];
}

/** Checks a new tombstone within its batch. */
export function checkLoneTombstone(graph: RevisionGraph, arrival: ReplicatedRevision): TercetError | undefined {
  const { path, reliesOn } = arrival;
  if (reliesOn === undefined) return undefined;
  const isAncestor = (revision: RevisionId) => isOnPath(path, revision);
  const lacksRevision = reliesOn.some((each) => !isAncestor(each) && !findRevisionGraphNode(graph, each));
  const endsLiveLeaf = () => graph.leaves.some(({ deleted, revision }) => !deleted && isAncestor(revision));
  const staysAlive = ({ deleted, revision }: RevisionGraphNode) => !deleted && !isAncestor(revision);
  const isLone = isEndOfSide(arrival)
    ? lacksRevision || (!mayHaveEndedSide(graph, arrival) && endsLiveLeaf())
    : lacksRevision && !graph.leaves.some(staysAlive) && endsLiveLeaf();
  return isLone ? loneTombstoneError : undefined;
}

/** Whether the side that a derived tombstone ends may have gone into a leaf of the graph. A deletion stands for its parent. */
export function mayHaveEndedSide({ leaves }: RevisionGraph, tombstone: ReplicatedRevision): boolean {
  return leaves.some(
    ({ deleted, revision }) =>
      mayRelyOn(tombstone, generationOf(revision) - Number(deleted)) &&
      !looksLikeDerivedTombstone(revision) &&
      !isOnPath(tombstone.path, revision),
  );
}

function isOnPath({ ids, start }: ReplicatedRevision['path'], revision: RevisionId): boolean {
  return ids[start - generationOf(revision)] === revisionDigestOf(revision);
}
