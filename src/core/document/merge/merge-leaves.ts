/**
 * The conflict rules `merge` and `text`, by which nodes and devices turn a document's conflicting leaves into merge
 * revisions. Their law: a field has the values of those of its writes that no other write of it had seen.
 *
 * With one value for each field, the leaves become one merge. Otherwise as many sides stay as the contested values need, and each
 * of them takes all other changes. So the sides differ only in contested fields:
 *
 *     {a:0, b:0, c:0} ── {a:1, b:0, c:1} ── {a:1, b:1, c:1}
 *                    └── {a:0, b:1, c:2} ── {a:1, b:1, c:2}
 *
 * Invariants:
 * 1. A leaf is merged or ended only in favour of better leaves. So two replicas never end each other's last holder of a value.
 * 2. A side goes on with its own contested values, and the winner's side goes on winning.
 * 3. An edit that no deletion had seen keeps the document alive, with all its counts (deletions.ts, deleted-counts.ts).
 * 4. The deletion of a side resolves its contested values, also where that side has taken further changes meanwhile.
 * 5. Where field versions are stored, one id stands for one set of writes, because a replica never fetches a revision that it has.
 */

import { assert } from '../../errors/errors.ts';
import { attachmentKeyOf, parseAttachmentValue } from '../attachment-values.ts';
import type { AttachmentStub } from '../document.ts';
import { type DigestFunction, generationOf, type RevisionId, revisionGenerationMax } from '../graph/revision.ts';
import { derivedTombstoneIdOf } from '../graph/tree-projection.ts';
import { compareLeavesByWinnerRule } from '../graph/winner.ts';
import { compareHlcStamps } from '../hlc-stamp.ts';
import { canonicalStoredJson } from '../json/canonical-json.ts';
import type { JsonObject } from '../json/json-values.ts';
import { hasSameContent } from '../same-content.ts';
import { descendsFromTextMerge, digestWithTextMergeFlag } from '../text/text-merge-flag.ts';
import { deriveComparableFieldVersions } from './common-origin.ts';
import {
  type ConflictResolution,
  createMergeRevision,
  type FieldMergeRule,
  type MultiParentRevision,
  type ResolvableLeaf,
} from './conflict-resolution.ts';
import { withoutRemovalsOfRivals } from './contested-moves.ts';
import { withFewHeads } from './crowded-heads.ts';
import { withMissingRemovals, withRemovalsAsMoves } from './declared-moves.ts';
import { encodeTombstoneVersions, wasWrittenAnew, withCounts } from './deleted-counts.ts';
import { deletionsOfDocument, findPrevailingDeletion, readTombstones, type Tombstone } from './deletions.ts';
import {
  type FieldMergeOptions,
  findUnseenFieldWrites,
  type MergedConflictSide,
  mergeDocumentsByField,
} from './field-merge.ts';
import { revisionDigestUnderRules } from './field-rule-flags.ts';
import { documentRuleScope } from './field-rules.ts';
import {
  emptyVersionVector,
  encodeFieldVersions,
  type FieldVersions,
  type FieldVersionVector,
  mergedFieldsToDocument,
  parseRevisionBody,
  type RevisionBodyAndAttachments,
  type VersionedField,
} from './field-versions.ts';
import { findOwnFields, withOwnFields } from './hidden-new-fields.ts';
import { findOutdatedMoves } from './renamed-fields.ts';
import { ruledMergeSides } from './ruled-revisions.ts';
import { formatTallies } from './tallied-fields.ts';
import {
  planTextFieldMerge,
  withPlaceholderText,
  withWriteOfMergedText,
  withWritesOfOwnText,
} from './text-field-merge.ts';
import {
  type DocumentHistoryReader,
  deriveFieldVersionsFromAncestors,
  type RevisionWithFieldVersions,
  readStoredFieldVersions,
  withInitialFieldVersions,
} from './traced-field-versions.ts';
import { withOneTypePerWrite } from './unrecorded-types.ts';
import { hasContestedMoveOf, hasEditAgainstUpgrade } from './upgrade-writes.ts';
import { joinWriteTimes, withWriteTimes } from './write-times.ts';
import { supersededDefaultsAmong } from './yielding-roots.ts';

/** Each edit of a document in conflict makes a revision of each other side. Sides beyond these stay as they are. */
const updatedSidesMax = 8;
/** With this start of its digest, a losing side stays behind the edit that it takes. The edit's author then keeps a current revision. */
const losingPrefix = '00000001';

export interface LeafMergeInput {
  readonly rule: FieldMergeRule;
  /** Live leaves and deletions, in any order. */
  readonly leaves: readonly ResolvableLeaf[];
  readonly history: DocumentHistoryReader;
  /** Makes a merge also of leaves that add nothing, in place of ending them. */
  readonly joinsAllSides?: boolean;
  /**
   * A device leaves the counts of tombstones and the removals of moved fields to the nodes, whose validation functions would take
   * them for its own edit.
   */
  readonly isOfDevice?: boolean;
}

interface Side extends RevisionWithFieldVersions {
  readonly leaf: ResolvableLeaf;
  /** It says the same as another leaf, and has that one's origin. */
  readonly isTwin: boolean;
  readonly stored: FieldVersions | undefined;
  /** It has taken counts from a tombstone, which its leaf lacks. */
  readonly hasDeletedCounts?: boolean;
}

export function mergeConflictingLeaves(input: LeafMergeInput): ConflictResolution {
  return planLeafMerge(input)();
}

/** Reads all that the merge needs of the history. The result does the rest, which may take long. */
export function planLeafMerge(input: LeafMergeInput): () => ConflictResolution {
  const { history, leaves, rule } = input;
  const live = leaves.filter(({ deleted }) => !deleted).sort(compareLeavesByWinnerRule);
  const tombstones = live.length > 0 ? readTombstones(leaves, history) : [];
  const deletion = deletionOfAll(live, tombstones, history);
  const counted = deletionsOfDocument(input.isOfDevice ? [] : tombstones).filter(({ vector }) => vector.counts);
  if (deletion || (live.length < 2 && counted.length === 0)) return () => deletion ?? { kind: 'settled' };
  const defaults = supersededDefaultsAmong(live.map(({ revision }) => revision));
  if (defaults.length > 0) return () => endOf(defaults, input);
  // The winner may need three more generations. Only a malicious replicator can make a revision that has none left.
  if (generationOf(live[0]!.revision) > revisionGenerationMax - 3) return () => ({ kind: 'kept' });
  const bodies = typeof rule === 'string' ? [] : live.map(parseRevisionBody);
  const text =
    typeof rule === 'string' || live.length < 2 || !bodies.every(rule.isTextFieldMergeable) ? undefined : rule;
  const comparable = comparableSides(live, history, text?.omitTextFields ?? ((value) => value));
  const ruled = history.rules && comparable.length > 0 ? withRules(comparable, history) : comparable;
  const sides = ruled.map((side) => withDeletedCounts(side, counted, history));
  if (live.length < 2 && !sides[0]?.hasDeletedCounts) return () => ({ kind: 'settled' });
  if (live.length > 1 && sides.length < 2) return () => ({ kind: 'kept' });
  const chosen = sides.map(({ leaf }) => leaf);
  const chosenBodies = chosen.map((leaf) => bodies[live.indexOf(leaf)]!);
  const whole = sides.map((side, at) => (text && 'text' in chosenBodies[at]! ? withPlaceholderText(side) : side));
  if (hasEditAgainstUpgrade(withRemovalsAsMoves(whole, history.rules))) return () => ({ kind: 'kept' });
  const withRemovals = withMissingRemovals(whole, history.rules);
  const addsRemovals = withRemovals !== whole;
  // In another origin, a counter is written anew. Replicas that differ in the origin would record such writes in turn, for ever.
  const changesOrigin = sides.some(({ stored, vector }) => stored && stored.origin !== vector.origin);
  if (addsRemovals && (input.isOfDevice || changesOrigin)) return () => ({ kind: 'kept' });
  // A merge by words would take a move for the deletion of each word. As a field, one text survives whole, but `latest` would drop a second.
  if (text && hasContestedMoveOf('text', withRemovals)) {
    const isOneText = new Set(chosenBodies.flatMap((body) => body.text ?? [])).size < 2;
    return isOneText && !addsRemovals ? planLeafMerge({ ...input, rule: 'merge' }) : () => ({ kind: 'kept' });
  }
  const texts = text && planTextFieldMerge(text, sides, chosenBodies, history);
  const dropped = [
    ...tombstones.flatMap(({ vector }) => vector.dropped ?? []),
    ...findOutdatedMoves(sides, history.digest),
  ];
  // Field versions may still show that only one side has written the text. Not so in a save, where `latest` would drop words.
  const byFields = text?.isOfDocument && !history.isSynthetic && planLeafMerge({ ...input, rule: 'merge' });
  return () => {
    const fields = texts?.() ?? [];
    const [first] = fields;
    const hasOtherText = ({ text, yjs }: JsonObject) => text !== first!.text || yjs !== first!.yjs;
    if (byFields && fields.some(hasOtherText)) return byFields();
    const takesFirstText = (at: number) =>
      at in fields &&
      fields[at]!.text !== chosenBodies[at]!.text &&
      !history.isSynthetic &&
      !descendsFromTextMerge(history.graph, chosen[at]!.revision);
    const plain = sides.map((side, at) => ({ ...side, vector: withRemovals[at]!.vector }));
    const isNewText = first && !history.isSynthetic && chosenBodies.every(hasOtherText);
    const compared = withOneTypePerWrite(
      isNewText ? withWriteOfMergedText(plain, String(first.text), history.digest) : plain,
      chosen.map(({ attachments }) => attachments),
    );
    const goals = goalsOf(sides, fields, { compared, dropped, history, takesFirstText });
    // A removal that the merge has added must be stored with it, or another replica would join the sides.
    if (!goals || (addsRemovals && !goals.every(({ recordsAllWrites }) => recordsAllWrites))) return { kind: 'kept' };
    // By contents alone, one pair of sides may say that a field was added, and another that it was removed. Replicas that can compare
    // different pairs would undo each other's changes for ever. A merge that leaves fewer sides cannot repeat.
    const isInDoubt = sides.length < live.length && !sides.some(({ stored }) => stored);
    return isInDoubt && goals.length === sides.length ? { kind: 'kept' } : resolutionOf(goals, chosen, input);
  };
}

/** Invariant 3. Undefined when the document stays. */
function deletionOfAll(
  live: readonly ResolvableLeaf[],
  tombstones: readonly Tombstone[],
  history: DocumentHistoryReader,
): ConflictResolution | undefined {
  const deletion = findPrevailingDeletion(live, tombstones, history);
  if (deletion === undefined) return undefined;
  const parents = [deletion.leaf, ...live];
  if (parents.some(({ revision }) => generationOf(revision) >= revisionGenerationMax)) return undefined;
  const next = { ...deletion.leaf, marks: encodeTombstoneVersions(deletion.vector) };
  return { kind: 'merged', revision: revisionOf(parents, next, history) };
}

/** A document that somebody has written anew must get nothing of the deleted one. An undo of a deletion goes on with its tallies. */
function withDeletedCounts(side: Side, counted: readonly Tombstone[], { graph, rules }: DocumentHistoryReader): Side {
  const joined = counted.reduce(
    (own, { leaf, vector }) =>
      withCounts(own, vector, rules, { addsFields: !wasWrittenAnew(graph, side.leaf.revision, leaf.revision) }),
    side,
  );
  if (joined === side) return side;
  return { ...joined, stored: side.stored === side.vector ? joined.vector : side.stored, hasDeletedCounts: true };
}

/** The leaves whose field versions can be compared, the best first. The others wait for a replica that knows more, or for a person. */
function comparableSides(
  live: readonly ResolvableLeaf[],
  history: DocumentHistoryReader,
  compared: (value: JsonObject) => JsonObject,
): readonly Side[] {
  const plain = live.map((leaf) => {
    const own = withInitialFieldVersions(history, leaf.revision);
    assert(own, 'the history has the content of each leaf that is merged');
    const value = compared(own.value);
    return {
      ...own,
      leaf,
      value,
      text: canonicalStoredJson(value),
      stored: readStoredFieldVersions(history, leaf.revision),
    };
  });
  let fieldVersions = plain.map(({ stored }) => stored);
  const areComparable = () => fieldVersions.every((each) => each && each.origin === fieldVersions[0]?.origin);
  // Leaves that say the same may have different writes, or have counted different edits.
  const { hasTallies } = documentRuleScope(history.rules);
  if (hasTallies || plain.some(({ text }) => text !== plain[0]!.text) || fieldVersions.some(Boolean)) {
    const revisions = live.map(({ revision }) => revision);
    fieldVersions = fieldVersions.map(
      (own, at) => own ?? deriveFieldVersionsFromAncestors(history, revisions[at]!)?.vector,
    );
    const rebased = areComparable() ? undefined : deriveComparableFieldVersions(history, revisions);
    if (rebased)
      fieldVersions = plain.map(({ stored }, at) => {
        const { vector } = rebased[at]!;
        return stored && stored.origin === vector.origin ? stored : vector;
      });
  }
  const first = fieldVersions.find((each) => each !== undefined);
  const comparable = plain.flatMap((side, at) =>
    fieldVersions[at] && fieldVersions[at].origin === first?.origin ? [{ ...side, vector: fieldVersions[at] }] : [],
  );
  if (hasTallies) return comparable.map((side) => ({ ...side, isTwin: false }));
  // A leaf that says the same as another one needs no field versions of its own.
  const twins = new Map<string, Omit<Side, 'isTwin'>>(
    (comparable.length > 0 ? comparable : [{ ...plain[0]!, vector: emptyVersionVector }]).map((s) => [s.text, s]),
  );
  return plain.flatMap((side): Side[] => {
    const twin = comparable.find(({ leaf }) => leaf === side.leaf) ?? twins.get(side.text);
    if (twin === undefined || twin.leaf === side.leaf) return twin ? [{ ...twin, isTwin: false }] : [];
    // Its recorded writes must outlast it, or a concurrent value would replace them without a conflict.
    const vector = side.stored ? { ...side.stored, origin: twin.vector.origin } : twin.vector;
    return [{ ...side, vector, isTwin: true }];
  });
}

function withRules(sides: readonly Side[], history: DocumentHistoryReader): readonly Side[] {
  if (sides[0]!.vector === emptyVersionVector) return sides;
  const given = sides.map((side) => [side.leaf.revision, side, side.stored !== side.vector] as const);
  return ruledMergeSides(history, given).flatMap((vector, at) => {
    const [, side, isTraced] = given[at]!;
    return vector ? [{ ...side, vector, stored: isTraced ? side.stored : vector }] : [];
  });
}

/** What a leaf has to become, and the other leaves that go into it. */
interface Goal {
  readonly leaf: ResolvableLeaf;
  readonly absorbed: readonly ResolvableLeaf[];
  readonly next: Next;
  /** Names the writes that it takes from leaves which do not become its parents. */
  readonly borrowed: string | undefined;
  /** It is the first merge of a text on its branch (text/text-merge-flag.ts). */
  readonly isFlagged: boolean;
  readonly state: SideState;
  /** A write that the leaf lacks is reason enough for a new revision. */
  readonly recordsAllWrites: boolean;
}

type SideState =
  /** The side lacks a value, a count or a write of the others, and needs a new revision. */
  | 'behind'
  /** It gets a new revision if any side does. Sides get field versions of a new origin together, or no merge could compare them. */
  | 'new_origin'
  /** It gets a new revision only to absorb other leaves. */
  | 'current';

type Next = Omit<MultiParentRevision, 'parents' | 'revision'>;

interface GoalOptions {
  /** The sides with the writes that the merge adds to them. */
  readonly compared: readonly VersionedField[];
  readonly dropped: readonly FieldVersionVector[];
  readonly history: DocumentHistoryReader;
  readonly takesFirstText: (at: number) => boolean;
}

/**
 * Undefined when the sides have to stay as they are.
 * @param texts the fields that hold the text of each side, if the rule merges them
 */
function goalsOf(
  sides: readonly Side[],
  texts: readonly JsonObject[],
  { compared, dropped, history: { digest, rules }, takesFirstText }: GoalOptions,
): readonly Goal[] | undefined {
  const ownTexts = sides.map((_, at) => canonicalStoredJson(texts[at] ?? {}));
  const [scope, times] = [documentRuleScope(rules), joinWriteTimes(sides.map(({ vector }) => vector))];
  const options = { dropped, scope, times, sidesMax: updatedSidesMax };
  const merged = mergeDocumentsByField(compared, ownTexts, options);
  const withText = ({ indexes, value, vector }: MergedConflictSide) => ({
    value: { ...(value as JsonObject), ...texts[indexes[0]!] },
    vector,
  });
  const absorbedBy = (at: number) => merged[at]!.indexes.map((index) => compared[index]!);
  const own = findOwnFields(merged.map(withText), rules, (at) => mergeDocumentsByField(absorbedBy(at), [], options));
  // A text is merged apart from the fields, so no side could keep its own.
  if (texts.length > 0 && own.flat().some(([[name]]) => name === 'text')) return undefined;
  const isTextContested = new Set(ownTexts).size > 1;
  const withOwn = merged.map((side, at) =>
    withOwnFields(isTextContested ? withWritesOfOwnText(side, absorbedBy(at)) : side, own[at]!),
  );
  const joined = withoutRemovalsOfRivals(withOwn, { digest, rules });
  const talliesOf = (field: Pick<Side, 'vector'>) => (scope.hasTallies ? formatTallies(field.vector) : '');
  const stubs = stubsOf(sides);
  // Borrowed field versions do not tell of their side's text.
  const areVersionsComplete = sides.every(
    ({ isTwin, vector }) => vector !== emptyVersionVector && !(isTwin && texts.length > 0),
  );
  // Under rules, the writes of sides that are not updated may be more than a vector keeps (crowded-heads.ts).
  const isCrowd = rules !== undefined && joined.length > updatedSidesMax;
  // Traced field versions depend on the history that a replica knows, and the id of a merge must not.
  const areStored = sides.every(({ stored }) => stored);
  const staying = new Set(joined.map(({ indexes }) => indexes[0]));
  const endsStoredWrites = sides.some(({ stored }, at) => stored && !staying.has(at));
  // Where field versions get lost on the way, each revision that only records them would call for another, unless it ends a side.
  // Those of texts are worth no revision.
  const areVersionsWanted = (areStored || endsStoredWrites) && !isTextContested && !isCrowd;
  const isContested = joined.length > 1;
  return joined.map((result, rank) => {
    const [side, ...others] = result.indexes.map((at) => sides[at]!) as [Side, ...Side[]];
    const { leaf } = side;
    const vector = { ...result.vector, origin: side.vector.origin };
    const fieldVersions = areVersionsComplete
      ? encodeFieldVersions(rules ? withWriteTimes(withFewHeads(vector, times, digest), times) : vector)
      : undefined;
    const content = contentOf(result, texts[result.indexes[0]!], stubs);
    const next = {
      deleted: false,
      ...content,
      marks: fieldVersions,
      stamp: isContested ? leaf.stamp : latestStamp(sides),
    };
    const hasOwnTallies = !side.hasDeletedCounts && talliesOf(result) === talliesOf(side);
    const tallies = fieldVersions === undefined || hasOwnTallies ? '' : talliesOf(result);
    const writes =
      fieldVersions && areStored && isContested ? nameBorrowedWrites([side, ...others], result, options) : '';
    return {
      leaf,
      next,
      absorbed: others.map((other) => other.leaf),
      borrowed: ((isContested || side.hasDeletedCounts) && writes + tallies) || undefined,
      isFlagged: takesFirstText(result.indexes[0]!),
      recordsAllWrites: areVersionsWanted && fieldVersions !== undefined,
      state: rank < updatedSidesMax ? stateOfSide(side, { areVersionsWanted, next, result, tallies }) : 'current',
    };
  });
}

interface SideTarget {
  readonly result: MergedConflictSide;
  readonly next: Next;
  /** Empty unless they differ from those of the side. */
  readonly tallies: string;
  readonly areVersionsWanted: boolean;
}

function stateOfSide(side: Side, { areVersionsWanted, next, result, tallies }: SideTarget): SideState {
  if (!hasSameContent(side.leaf, next) || tallies !== '') return 'behind';
  if (areVersionsWanted && next.marks !== undefined && findUnseenFieldWrites([side], result)) return 'behind';
  return side.stored === undefined || side.stored.origin !== side.vector.origin ? 'new_origin' : 'current';
}

/** Of equal attachments, a device takes one that no node has yet, because its merge may have to bring the content. */
function stubsOf(sides: readonly Side[]): ReadonlyMap<string, AttachmentStub> {
  const all = sides.flatMap(({ leaf }) => leaf.attachments).sort((a, b) => b.revpos - a.revpos);
  return new Map(all.map((stub) => [attachmentKeyOf(stub), stub]));
}

function contentOf(
  { value }: MergedConflictSide,
  text: JsonObject | undefined,
  stubs: ReadonlyMap<string, AttachmentStub>,
): RevisionBodyAndAttachments {
  const { _attachments, ...fields } = mergedFieldsToDocument(value as JsonObject);
  const attachments = Object.entries(_attachments as Record<string, string>)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, file]) => {
      const stub = stubs.get(attachmentKeyOf({ name, ...parseAttachmentValue(file) }));
      assert(stub, 'each attachment of a merge comes from one of its sides');
      return stub;
    });
  return { body: new TextEncoder().encode(canonicalStoredJson({ ...fields, ...text })), attachments };
}

/** Empty when the parents alone lead to the result. */
function nameBorrowedWrites(parents: readonly Side[], result: MergedConflictSide, options: FieldMergeOptions): string {
  const unseen = findUnseenFieldWrites(parents, result);
  if (unseen) return canonicalStoredJson(unseen);
  // A third side has replaced a contested value. A person who lacks that side may choose the same content, and that is a write.
  return parents.length > 1 && mergeDocumentsByField(parents, [], options).length > 1 ? 'replaced' : '';
}

function resolutionOf(
  goals: readonly Goal[],
  leaves: readonly ResolvableLeaf[],
  { history, joinsAllSides }: LeafMergeInput,
): ConflictResolution {
  const [best] = goals;
  assert(best && best.leaf === leaves[0], 'the side of the best leaf stays (invariant 2)');
  assert(
    !goals.some(({ absorbed, leaf }) => loses(leaf, absorbed)),
    'a leaf goes only into a better one (invariant 1)',
  );
  const staying = new Set(goals.map(({ leaf }) => leaf));
  const going = new Set(leaves.filter((leaf) => !staying.has(leaf)));
  if (!goals.some(({ state }) => state === 'behind') && (going.size === 0 || !joinsAllSides))
    return going.size > 0 ? { kind: 'ended', revisions: [...going].map(({ revision }) => revision) } : { kind: 'kept' };
  const made = goals.map((goal, rank) => stepsTo(goal, history, rank > 0));
  const revisions = made.flat();
  // Invariant 2: the winner's side gets further revisions until it is ahead again.
  for (let winner = made[0]!.at(-1) ?? best.leaf; loses(winner, revisions); winner = revisions.at(-1)!) {
    revisions.push(revisionOf([winner], best.next, history));
  }
  for (const { absorbed } of goals) for (const leaf of absorbed) going.delete(leaf);
  const [revision, ...further] = [...revisions, ...[...going].map((leaf) => tombstoneOf(leaf, history))];
  return revision ? { kind: 'merged', revision, further } : { kind: 'kept' };
}

/**
 * Borrowed writes (invariant 5) and the flag go into the id. That takes a step of its own before a merge, because nodes check the parents of a
 * device's merge by deriving its id from its content alone.
 */
function stepsTo(
  { borrowed, isFlagged, leaf, next, absorbed, state }: Goal,
  history: DocumentHistoryReader,
  isLoser: boolean,
): MultiParentRevision[] {
  if (state === 'current' && absorbed.length === 0) return [];
  if (!borrowed && !isFlagged) return [revisionOf([leaf, ...absorbed], next, history)];
  const own = isFlagged ? digestWithTextMergeFlag(history.digest) : history.digest;
  const digest: DigestFunction =
    isLoser && borrowed ? (...bytes) => losingPrefix + own(...bytes).slice(losingPrefix.length) : own;
  const step = revisionOf([leaf], next, { digest, rules: history.rules }, borrowed);
  return absorbed.length > 0 ? [step, revisionOf([step, ...absorbed], next, history)] : [step];
}

function endOf(revisions: readonly RevisionId[], { history, joinsAllSides }: LeafMergeInput): ConflictResolution {
  if (!joinsAllSides) return { kind: 'ended', revisions };
  const [revision, ...further] = revisions.map((each) => tombstoneOf({ revision: each }, history));
  return { kind: 'merged', revision: revision!, further };
}

function tombstoneOf(
  { revision: parent }: Pick<ResolvableLeaf, 'revision'>,
  { digest }: DocumentHistoryReader,
): MultiParentRevision {
  const [revision, body] = [derivedTombstoneIdOf(parent, digest), new TextEncoder().encode('{}')];
  return { revision, parents: [parent], deleted: true, body, attachments: [], stamp: undefined };
}

function loses(leaf: ResolvableLeaf, others: readonly ResolvableLeaf[]): boolean {
  return others.some((other) => compareLeavesByWinnerRule(other, leaf) < 0);
}

function revisionOf(
  parents: readonly ResolvableLeaf[],
  next: Next,
  { digest, rules }: Pick<DocumentHistoryReader, 'digest' | 'rules'>,
  idempotencyKey?: string,
): MultiParentRevision {
  const made = createMergeRevision(parents, next, next.stamp, revisionDigestUnderRules(digest, rules), idempotencyKey);
  assert(made.kind === 'merged', 'leaves are merged only while they have generations left');
  return { ...made.revision, marks: next.marks };
}

function latestStamp(sides: readonly Side[]): ResolvableLeaf['stamp'] {
  return sides
    .flatMap(({ leaf }) => leaf.stamp ?? [])
    .sort(compareHlcStamps)
    .at(-1);
}
