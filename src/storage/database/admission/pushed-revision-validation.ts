/**
 * Asks the validation functions about a pushed revision, for replicated-write-reviewer.ts. document/merge/pushed-revision.ts tells
 * what the revision is. A *detour* is a change that the sender has taken back, so that the body does not show it.
 *
 *     the revision           the functions are asked here                         if they refuse
 *     a merge                about the merge (merge-validation.ts)                the node refuses it
 *     an edit                about each contested side that it ends               the node refuses it
 *                            about each leaf that its field versions overwrite    it loses its field versions
 *                            about each detour in its field versions              the write of that field is dropped, or unverified
 *                            about the counts that a deletion brings              it gets those of its parent
 *     a choice of a side     nothing
 *
 * A merge has then `passed`. The others are still validated like every write, an edit against its base as the `former` document.
 */

import { type RevisionGraph, revisionGraphNodeOf } from '../../../core/document/graph/revision-graph.ts';
import { revisionPathOf } from '../../../core/document/graph/revision-path.ts';
import type { ResolvableLeaf } from '../../../core/document/merge/conflict-resolution.ts';
import type {
  PushedEditReview,
  PushedRevision,
  PushedRevisionReview,
} from '../../../core/document/merge/pushed-revision.ts';
import { assert, failure, type TercetError } from '../../../core/errors/errors.ts';
import type { ReplicatedRevision, ValidationFunctions } from '../model.ts';
import { refusalOfMerge } from './merge-validation.ts';
import type { WriteValidationInput } from './validation-input.ts';
import type { WriteValidator } from './write-validator.ts';

interface PushedCase extends Pick<PushedRevision, 'named' | 'parent'> {
  readonly arrival: ReplicatedRevision;
  readonly content: WriteValidationInput['document'];
  readonly graph: RevisionGraph;
  readonly functions: ValidationFunctions;
  readonly validator: WriteValidator;
  /** The database's rule is `merge` or `text`. */
  readonly mergesFields: boolean;
  readonly review: (detourResults: PushedRevision['detourResults']) => Promise<PushedRevisionReview>;
}

/** The revision as the node may write it, or its refusal. */
export async function judgePushedRevision(pushed: PushedCase): Promise<ReplicatedRevision | TercetError> {
  const review = await pushed.review([]);
  const checked = withCheckedFieldVersions(pushed.arrival, review.fieldVersions);
  switch (review.kind) {
    case 'merge':
      return (await refusalOfPushedMerge(pushed, review.merged)) ?? { ...checked, passed: pushed.functions };
    case 'edit':
      if (isChoiceOfSide(pushed)) return checked;
      return (await refusalOfOverruling(pushed, review.overruled)) ?? judgeFieldVersions(pushed, review);
  }
}

/**
 * The revision with the field versions that have passed a check, or with none. An admin keeps those that he has sent: he could remove
 * the functions anyway, and a replication under his name carries the writes of many people.
 */
export function withCheckedFieldVersions(
  arrival: ReplicatedRevision,
  fieldVersions: string | undefined,
): ReplicatedRevision {
  return arrival.author!.isAdmin ? arrival : { ...arrival, marks: fieldVersions };
}

/** Where conflicts stay, a person who resolves one may keep any side, as by `_conflicts`. */
function isChoiceOfSide({ arrival, mergesFields, named }: PushedCase): boolean {
  return !mergesFields && named.length > 0 && arrival.marks === undefined;
}

async function refusalOfPushedMerge(
  { arrival, content, functions, mergesFields, validator }: PushedCase,
  sides: readonly ResolvableLeaf[],
) {
  const { author: sender, deleted, id, revision } = arrival;
  const { attachments, body } = content;
  const merge = { id, functions, sides, sender, isSendersChoice: !mergesFields };
  const refusal = await refusalOfMerge(validator, { attachments, body, deleted, revision }, merge);
  // The function may have answered about another user, or have failed. Neither may make the device sign in or try again.
  return refusal && failure('forbidden', refusal.reason);
}

/** The sender must be allowed to overwrite each of the sides, or to delete it. */
async function refusalOfOverruling(pushed: PushedCase, sides: readonly ResolvableLeaf[]) {
  const { arrival, content, mergesFields } = pushed;
  if (!mergesFields) return undefined;
  for (const side of sides) {
    const former = { ...side, id: arrival.id };
    const deletion = { ...content, deleted: true, attachments: [], body: Buffer.from('{}') };
    const [refusal, ofDeletion] = await refusalsOf(
      pushed,
      [content, deletion].map((document) => ({ document, former })),
    );
    if (refusal && ofDeletion) return refusal;
  }
  return undefined;
}

async function judgeFieldVersions(pushed: PushedCase, review: PushedEditReview): Promise<ReplicatedRevision> {
  const { arrival, content } = pushed;
  const former = formerDocumentOf(pushed, review);
  if (arrival.author!.isAdmin || review.fieldVersions === undefined)
    return { ...withCheckedFieldVersions(arrival, undefined), former };
  const accepts = async (writes: readonly WriteValidationInput[]) => !(await refusalsOf(pushed, writes)).some(Boolean);
  const overLeaves = review.overwritten.map((leaf) => ({ document: content, former: { ...leaf, id: arrival.id } }));
  // The base rests on the field versions. Without them the edit has no `former`, and is validated against its stored ancestor.
  if (!(await accepts(overLeaves))) return withCheckedFieldVersions(arrival, undefined);
  const detourResults: PushedRevision['detourResults'][number][] = [];
  for (const { from, isOfRival, paths, to } of review.detours) {
    const mayReturn = await accepts([{ document: content, former: { ...(former ?? content), ...from } }]);
    if (mayReturn && (await accepts([{ document: { ...content, ...to }, former }]))) continue;
    for (const field of paths) detourResults.push([field, isOfRival && !mayReturn ? 'forbidden' : 'unverified']);
  }
  const allowed = detourResults.length > 0 ? await pushed.review(detourResults) : review;
  const counted = allowed.kind === 'edit' ? allowed.counted : undefined;
  const mayCount =
    counted && (await accepts([{ document: { ...content, ...counted.content, deleted: false }, former }]));
  return { ...arrival, former, marks: mayCount ? counted.fieldVersions : allowed.fieldVersions };
}

/** The base of an edit, under the revision of its parent. */
function formerDocumentOf({ arrival, graph, parent }: PushedCase, { base }: PushedEditReview) {
  if (parent === undefined) return undefined;
  assert(base, 'an edit with a parent has a base');
  const { deleted } = revisionGraphNodeOf(graph, parent);
  return { ...base, id: arrival.id, revision: parent, deleted, path: revisionPathOf(graph, parent) };
}

function refusalsOf(
  { arrival: { author }, functions, validator }: PushedCase,
  writes: readonly WriteValidationInput[],
) {
  return Promise.all(writes.map((write) => validator.ask(functions, write, author!, author)));
}
