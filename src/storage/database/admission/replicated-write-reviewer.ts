/**
 * Prepares the revisions that clients replicate into a database with validation functions, for write-admission.ts. It reads
 * the revisions that each one builds on. pushed-revision-validation.ts then judges it as a merge, or as an edit.
 *
 * Only a stored revision counts as accepted. So the revisions of one document are reviewed and written in rounds, one after the
 * other, and a refused revision is never the base of another one.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import {
  findRevisionGraphNode,
  isLeafRevision,
  revisionGraphNodeOf,
} from '../../../core/document/graph/revision-graph.ts';
import { looksLikeDerivedTombstone } from '../../../core/document/graph/tree-projection.ts';
import type { ResolvableLeaf } from '../../../core/document/merge/conflict-resolution.ts';
import type { RevisionBodyAndAttachments } from '../../../core/document/merge/field-versions.ts';
import {
  findBorrowedRevisions,
  type PushedRevision,
  pushedAncestorsOf,
} from '../../../core/document/merge/pushed-revision.ts';
import { hasSameContent } from '../../../core/document/same-content.ts';
import { failure, type TercetError, toUnknownOutcomeError } from '../../../core/errors/errors.ts';
import { isDamagedDataError } from '../../store/damaged-values.ts';
import { documentHistoryInWriteBatch } from '../conflicts/batch-field-versions.ts';
import { scheduleHistoryJob } from '../conflicts/history-jobs.ts';
import { isMergeBudgetError } from '../conflicts/merge-queue.ts';
import type { Database } from '../database.ts';
import type { EditOutcome, ReplicatedRevision, ValidationFunctions } from '../model.ts';
import type { DocumentHead } from '../storage/records.ts';
import { readRevisionBodyInBatch } from '../writing/edited-revision.ts';
import { isDesignDocId, type WriteBatch } from '../writing/write-batch.ts';
import { isEndOfSide } from './ends-of-sides.ts';
import { judgePushedRevision, withCheckedFieldVersions } from './pushed-revision-validation.ts';
import { validationInputForReplicatedWrite } from './validation-input.ts';
import type { WriteReview } from './write-validator.ts';

type Reviewed = ReplicatedRevision | TercetError;

/** Each round waits for the disk. Further revisions of a document share the last round. */
const roundsMax = 32;
const leavesMax = 32;
/** So many ancestors are searched for an outline. */
const outlinesMax = 32;

interface ReviewedWritePath {
  readonly write: (
    revisions: readonly ReplicatedRevision[],
    review?: WriteReview<ReplicatedRevision>,
  ) => Promise<EditOutcome[]>;
  /** Ends when the design documents that are being written are in force. */
  readonly whenDesignsCommitted: () => Promise<void> | undefined;
}

export class ReplicatedWriteReviewer {
  readonly #database: Database;
  readonly #path: ReviewedWritePath;

  constructor(database: Database, path: ReviewedWritePath) {
    this.#database = database;
    this.#path = path;
  }

  /** Returns outcomes in the order of the revisions. */
  async write(revisions: readonly ReplicatedRevision[]): Promise<EditOutcome[]> {
    // A plain revision needs a review only for an outline of its parent.
    const mayHaveOutline = ({ path }: ReplicatedRevision) => path.ids.length > 1 && this.#database.keepsFieldVersions;
    if (!revisions.some((each) => mayBeMerge(each) || mayHaveOutline(each))) return this.#path.write(revisions);
    const designs = this.#path.whenDesignsCommitted();
    if (designs !== undefined) await designs;
    // Functions may still come before the revisions are written.
    if (!this.#database.hasValidation) return this.#path.write(revisions, this.#review);
    const outcomes = new Map<ReplicatedRevision, EditOutcome>();
    const isWritten = (revision: ReplicatedRevision) => outcomes.get(revision)?.kind === 'written';
    try {
      for (const round of roundsOf(revisions)) await this.#writeRound(round, outcomes);
      // A refused revision may build on a later one, or be an ancestor of an accepted one by now.
      const lastWritten = new Map(revisions.flatMap((each, at) => (isWritten(each) ? [[each.id, at]] : [])));
      const again = revisions.filter(
        (each, at) => mayBeMerge(each) && !isWritten(each) && at < (lastWritten.get(each.id) ?? 0),
      );
      for (const round of roundsOf(again)) await this.#writeRound(round, outcomes);
    } catch (cause) {
      throw revisions.some(isWritten) ? toUnknownOutcomeError(cause) : cause;
    }
    return revisions.map((each) => outcomes.get(each)!);
  }

  async #writeRound(round: readonly ReplicatedRevision[], outcomes: Map<ReplicatedRevision, EditOutcome>) {
    const written = await this.#path.write(round, this.#review);
    for (const [at, arrival] of round.entries()) outcomes.set(arrival, written[at]!);
  }

  readonly #review: WriteReview<ReplicatedRevision> = async (arrival, functions) => {
    if (arrival.author === undefined || isDesignDocId(arrival.id)) return arrival;
    try {
      return await this.#database.preview((batch) => {
        const head = batch.head(arrival.id);
        if (head === undefined) return arrival;
        const endsSides = findRevisionGraphNode(head.graph, arrival.revision) || isDerivedTombstone(arrival);
        return endsSides
          ? this.#reviewEnding(batch, head, arrival, functions)
          : this.#reviewContent(batch, head, arrival, functions);
      });
    } catch (error) {
      if (!isMergeBudgetError(error) && !isDamagedDataError(error)) throw error;
      return withCheckedFieldVersions(arrival, undefined);
    }
  };

  /** A derived tombstone, and the parents that come with a known revision, end sides without any content for a function to judge. */
  async #reviewEnding(
    batch: WriteBatch,
    head: DocumentHead,
    arrival: ReplicatedRevision,
    functions: ValidationFunctions,
  ): Promise<Reviewed> {
    const isKnown = findRevisionGraphNode(head.graph, arrival.revision) !== undefined;
    const replaced = new Set(isKnown ? arrival.parents : [...pushedAncestorsOf(arrival), ...(arrival.parents ?? [])]);
    const ended = head.graph.leaves
      .filter((leaf) => !leaf.deleted && replaced.has(leaf.revision))
      .map(({ revision }) => revision);
    const deletions = head.graph.leaves
      .slice(0, leavesMax)
      .flatMap(({ deleted, revision }) => (deleted && !looksLikeDerivedTombstone(revision) ? revision : []));
    const isSuperseded =
      ended.length === 0 ||
      (await scheduleHistoryJob(this.#database, head, 'areLeavesSuperseded', {
        ...this.#requestOf(batch, head, deletions),
        ended,
      }));
    const unchecked = withCheckedFieldVersions(arrival, undefined);
    if (!isKnown) return isSuperseded && !head.deleted ? { ...unchecked, passed: functions } : unchecked;
    return isSuperseded || !this.#database.mergesFields || arrival.author!.isAdmin ? unchecked : unmergedParentError();
  }

  /** All contents are read before the first wait, while they agree with `head`. */
  async #reviewContent(
    batch: WriteBatch,
    head: DocumentHead,
    arrival: ReplicatedRevision,
    functions: ValidationFunctions,
  ): Promise<Reviewed> {
    const { deleted, marks: fieldVersions, parents = [], path } = arrival;
    const hasContent = (each: RevisionId) => findRevisionGraphNode(head.graph, each)?.stored === true;
    const { named, parent } = comparableParentsOf(batch, head, arrival);
    if (!mayBeMerge(arrival) && (parent === undefined || hasContent(parent))) return arrival;
    const content = validationInputForReplicatedWrite(batch, arrival)?.document;
    if (content === undefined) return withCheckedFieldVersions(arrival, undefined);
    const history = documentHistoryInWriteBatch(batch, head, this.#database.applySettings().digest);
    const borrowed =
      parent && parents.length < 2
        ? findBorrowedRevisions(history, parent, fieldVersions, pushedAncestorsOf(arrival))
        : [];
    const needed = parent ? [parent, ...named.filter((each) => !hasContent(each))] : [];
    const request = this.#requestOf(batch, head, [...needed, ...named, ...borrowed]);
    // Under a rule, equal sides may differ in their votes or times.
    const hasRule = this.#database.mergesFields || this.#database.resolver() === 'last-write-wins';
    if (!hasRule && joinsEqualSides(arrival, content, head, request.leaves))
      return { ...withCheckedFieldVersions(arrival, undefined), passed: functions };
    const { attachments, body } = content;
    const pushed = { attachments, body, deleted, path, fieldVersions, parent, named, borrowed };
    return judgePushedRevision({
      arrival,
      content,
      graph: head.graph,
      named,
      parent,
      functions,
      validator: this.#database.admission.validator,
      mergesFields: this.#database.mergesFields,
      review: (detourResults) =>
        scheduleHistoryJob(
          this.#database,
          head,
          'reviewPushedRevision',
          { ...request, needed, pushed: { ...pushed, detourResults } },
          { extraWeight: body.length + (fieldVersions?.length ?? 0) },
        ),
    });
  }

  /** The input of a job on the live leaves and some further revisions. */
  #requestOf(batch: WriteBatch, head: DocumentHead, further: readonly RevisionId[]) {
    const live = head.graph.leaves.slice(0, leavesMax).filter(({ deleted }) => !deleted);
    const leaves = [...new Set([...live.map(({ revision }) => revision), ...further])].flatMap(
      (revision): ResolvableLeaf[] => {
        const record = readRevisionBodyInBatch(batch, head, revision);
        const { deleted } = revisionGraphNodeOf(head.graph, revision);
        return record
          ? [{ revision, deleted, attachments: record.attachments, body: record.body, stamp: record.stamp }]
          : [];
      },
    );
    // In a database without a rule, a device merges by one of its own.
    const rule = this.#database.resolver() === 'text' ? ('text' as const) : ('merge' as const);
    return { leaves, rule, needed: [] };
  }
}

function mayBeMerge(arrival: ReplicatedRevision): boolean {
  // The field versions of a first revision replace no value (creation-links.ts).
  const hasClaims = arrival.marks !== undefined && arrival.path.start > 1;
  return hasClaims || (arrival.parents?.length ?? 0) > 1 || isDerivedTombstone(arrival);
}

/** A join of the winner with equal sides changes nothing that a function could judge, and one that demands a change would refuse it. */
function joinsEqualSides(
  arrival: ReplicatedRevision,
  content: RevisionBodyAndAttachments,
  { graph }: DocumentHead,
  stored: readonly ResolvableLeaf[],
): boolean {
  const { deleted, marks: fieldVersions, parents = [] } = arrival;
  const [parent, ...older] = pushedAncestorsOf(arrival);
  const isLeaf = (revision: RevisionId) => isLeafRevision(graph, revision);
  const isEqual = (revision: RevisionId) =>
    stored.some((leaf) => leaf.revision === revision && !leaf.deleted && hasSameContent(leaf, content));
  if (deleted || fieldVersions !== undefined || new Set(parents).size < 2) return false;
  if (parent !== graph.leaves[0]!.revision || older.some(isLeaf)) return false;
  return [parent, ...parents].every((each) => isLeaf(each) && isEqual(each));
}

function isDerivedTombstone(arrival: ReplicatedRevision): boolean {
  return isEndOfSide(arrival) && arrival.body.length === 2 && arrival.attachments.length === 0;
}

/** As in CouchDB, the design documents of a request do not judge its other documents, so they are in the last round. */
function roundsOf(revisions: readonly ReplicatedRevision[]): readonly (readonly ReplicatedRevision[])[] {
  const counts = new Map(revisions.filter(mayBeMerge).map(({ id }) => [id, 0]));
  const rounds: ReplicatedRevision[][] = [];
  for (const revision of revisions.filter(({ id }) => !isDesignDocId(id))) {
    const count = counts.get(revision.id);
    if (count !== undefined) counts.set(revision.id, Math.min(count + 1, roundsMax - 1));
    if (rounds.length === (count ?? 0)) rounds.push([]);
    rounds[count ?? 0]!.push(revision);
  }
  const last = [...(rounds.pop() ?? []), ...revisions.filter(({ id }) => isDesignDocId(id))];
  return last.length > 0 ? [...rounds, last] : rounds;
}

function comparableParentsOf(
  batch: WriteBatch,
  head: DocumentHead,
  arrival: ReplicatedRevision,
): Pick<PushedRevision, 'named' | 'parent'> {
  const { parents = [] } = arrival;
  const isComparable = createComparablePredicate(batch, head);
  const isLive = (each: RevisionId) => isComparable(each) && !revisionGraphNodeOf(head.graph, each).deleted;
  const ancestor = pushedAncestorsOf(arrival).find(isComparable);
  // Beside a tombstone or an unknown tree parent, the function still has to see a side that the revision ends.
  const parent = ancestor && isLive(ancestor) ? ancestor : (parents.find(isLive) ?? ancestor);
  return { parent, named: [...new Set(parents.slice(1))].filter((each) => each !== parent && isLive(each)) };
}

/** Tells whether the content or the outline of a revision is here. */
function createComparablePredicate(batch: WriteBatch, { graph, id }: DocumentHead): (revision: RevisionId) => boolean {
  const outlined = new Map<RevisionId, boolean | undefined>();
  return (revision) => {
    const node = findRevisionGraphNode(graph, revision);
    if (node === undefined || node.stored) return node !== undefined;
    if (batch.keepsFieldVersions && !outlined.has(revision) && outlined.size < outlinesMax)
      outlined.set(revision, batch.fieldVersionsOf(id, revision)?.includes('"outline":'));
    return outlined.get(revision) === true;
  };
}

function unmergedParentError(): TercetError {
  return failure('forbidden', 'The revision names a parent whose changes it does not have.');
}
