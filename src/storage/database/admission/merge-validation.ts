/**
 * Asks the validation functions whether a merge may be stored. The background resolver asks for the merges of a node, and
 * replicated-write-reviewer.ts for those of devices.
 *
 * A merge has no author, and every change in it was accepted. So it is shown as an edit that changes nothing, `f(merge, merge, user)`:
 * rules that compare with the old document pass, and rules about the whole document apply. No single user suits all functions, which
 * may skip admins, demand a role, or compare the user with a field. So the authors of the sides and an anonymous user are all tried:
 *
 * 1. If a function accepts each side from one of them and refuses the merge, then the merge itself breaks a rule.
 * 2. Otherwise the merge passes if one of them may write it, over itself or over a side (`doc.updatedAt > old.updatedAt`).
 */

import type { RenderableDocument } from '../../../core/document/document.ts';
import { generationOf, revisionDigestOf } from '../../../core/document/graph/revision.ts';
import { parseHlcStampAuthor } from '../../../core/document/hlc-stamp.ts';
import type { ConflictResolution, ResolvableLeaf } from '../../../core/document/merge/conflict-resolution.ts';
import type { TercetError } from '../../../core/errors/errors.ts';
import { readLeafSetsToTryMerging } from '../conflicts/conflict-sides.ts';
import { scheduleHistoryJob } from '../conflicts/history-jobs.ts';
import { isMergeBudgetError } from '../conflicts/merge-queue.ts';
import type { Database } from '../database.ts';
import type { ValidationFunctions, WriteUserContext } from '../model.ts';
import type { WriteValidator } from './write-validator.ts';

export interface MergeToValidate {
  readonly id: string;
  readonly functions: ValidationFunctions;
  readonly sides: readonly ResolvableLeaf[];
  /** The user whose device brings the merge. */
  readonly sender?: WriteUserContext | undefined;
  /** The database has no rule that merges, so the sender himself must be allowed to write the merge. */
  readonly isSendersChoice?: boolean;
}

/** With more sides, the best ones stand for all. */
const sidesMax = 4;
const anonymous: WriteUserContext = { name: undefined, roles: [], isAdmin: false };

/** The refusal of one of the revisions that a node's merge would leave as sides. Undefined when all pass. */
export async function refusalOfResolution(
  validator: WriteValidator,
  resolution: ConflictResolution,
  merge: MergeToValidate,
): Promise<TercetError | undefined> {
  const made = resolution.kind === 'merged' ? [resolution.revision, ...(resolution.further ?? [])] : [];
  for (const each of made) {
    if (each.deleted || made.some(({ parents }) => parents.includes(each.revision))) continue;
    const refusal = await refusalOfMerge(validator, each, merge);
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

export async function refusalOfMerge(
  validator: WriteValidator,
  made: Omit<ResolvableLeaf, 'stamp'>,
  { functions, id, isSendersChoice, sender, sides: all }: MergeToValidate,
): Promise<TercetError | undefined> {
  const render = ({ attachments, body, revision }: typeof made): RenderableDocument => {
    const path = { start: generationOf(revision), ids: [revisionDigestOf(revision)] };
    return { id, revision, path, deleted: false, attachments, body };
  };
  const ask = (author: WriteUserContext, document: typeof made, former = document) =>
    validator.ask(functions, { document: render(document), former: render(former) }, author, sender);
  const sides = all.filter(({ deleted }) => !deleted).slice(0, sidesMax);
  const names = sides.flatMap(({ stamp }) => (stamp && parseHlcStampAuthor(stamp).user) ?? []);
  const users = usersToTry([...(sender ? [sender] : []), ...names.map((name) => validator.userNamed(name))]);
  const refusals = await Promise.all(users.map((user) => ask(user, made)));
  for (const [at, refusal] of refusals.entries()) {
    const ofSides = refusal && (await Promise.all(sides.map((side) => ask(users[at]!, side))));
    if (ofSides?.every((each) => each === undefined)) return refusal;
  }
  const writers = isSendersChoice ? users.slice(0, 1) : users;
  if (refusals.slice(0, writers.length).includes(undefined)) return undefined;
  const overSides = await Promise.all(writers.flatMap((user) => sides.map((side) => ask(user, made, side))));
  return overSides.includes(undefined) ? undefined : refusals[0];
}

/** Each admin is also tried as an ordinary user, whom the rules about the whole document bind. */
function usersToTry(authors: readonly WriteUserContext[]): readonly WriteUserContext[] {
  const ordinary = authors.map(({ name, roles }) => ({
    name,
    roles: roles.filter((role) => role !== '_admin'),
    isAdmin: false,
  }));
  const keyOf = ({ isAdmin, name, roles }: WriteUserContext) => JSON.stringify([name, isAdmin, roles]);
  return [...new Map([...authors, ...ordinary, anonymous].map((user) => [keyOf(user), user])).values()];
}

/** Why the validation functions keep the sides of a document apart, for the explanation of its conflict. Undefined when they do not. */
export async function explainRefusedMerge(database: Database, id: string): Promise<string | undefined> {
  const [{ validator }, rule] = [database.admission, database.resolver()];
  const { functions } = validator;
  if (functions === undefined || validator.isTemplateMissing || (rule !== 'merge' && rule !== 'text')) return undefined;
  const [head, leaves] = database.preview((batch) => {
    const found = batch.head(id);
    return [found, found && readLeafSetsToTryMerging(batch, found, rule)[0]] as const;
  });
  if (head === undefined || leaves === undefined) return undefined;
  try {
    const resolution = await scheduleHistoryJob(database, head, 'mergeConflictSides', { leaves, rule, needed: [] });
    return (await refusalOfResolution(validator, resolution, { id, functions, sides: leaves }))?.reason;
  } catch (error) {
    if (isMergeBudgetError(error)) return undefined;
    throw error;
  }
}
