/**
 * Finds out what the sender of a revision has changed himself, so that a validation function can judge just that.
 * database/admission/replicated-write-reviewer.ts runs it as a merge job for the revisions that devices push.
 *
 * The *base* of a revision is what the rule makes of the accepted revisions that it builds on: its parents, and those whose writes
 * its field versions name. A revision is a merge if its base joins several revisions, it equals that base, and it claims no write
 * of its own. Any other one is an edit of its base.
 *
 *     O ── A            Ann renames           M equals the merge of A and B, so it is a merge
 *      └── B ── M       Ben moves             E has the writes of A, so it is an edit of that merge, even if M never arrives
 *                └── E
 *
 * The sender chooses only among accepted revisions. The base is computed here, so a false claim shows as a change of his own.
 */

import { assert } from '../../errors/errors.ts';
import type { RevisionPath } from '../document.ts';
import { formatRevisionId, generationOf, type RevisionId } from '../graph/revision.ts';
import { findRevisionGraphNode, isLeafRevision, revisionGraphNodeOf } from '../graph/revision-graph.ts';
import { isJsonObject, ownFieldIfJsonObject } from '../json/json-values.ts';
import { hasSameContent } from '../same-content.ts';
import { checkPushedFieldVersions } from './checked-field-versions.ts';
import type { MultiParentRevision, ResolvableLeaf } from './conflict-resolution.ts';
import { type Detour, type DetourCheck, type DetourResult, planDetourChecks } from './detours.ts';
import { fieldValueComparisonKey } from './field-merge.ts';
import {
  createAncestorWritePredicate,
  decodeFieldVersions,
  emptyVersionVector,
  type FieldVersions,
  generationOfWrite,
  mergeableFieldsOf,
  type RevisionBodyAndAttachments,
  splitFieldWriteId,
  type VersionedField,
  versionedFieldNamesOf,
  versionedSubfieldOf,
  writeIdOfRevision,
} from './field-versions.ts';
import { type LeafMergeInput, mergeConflictingLeaves } from './merge-leaves.ts';
import { contentOfFields, contentOfOutline } from './outlined-content.ts';
import { checkPushedCounts, endsUnseenWrites } from './pushed-deletion.ts';
import { findLinkedFields } from './renamed-fields.ts';
import { withStoredTallies } from './ruled-revisions.ts';
import { formatTallies } from './tallied-fields.ts';
import {
  type DocumentHistoryReader,
  deriveFieldVersionsFromAncestors,
  readStoredFieldVersions,
  withInitialFieldVersions,
} from './traced-field-versions.ts';

export interface PushedRevision extends RevisionBodyAndAttachments {
  readonly path: RevisionPath;
  readonly deleted: boolean;
  readonly fieldVersions: string | undefined;
  /** The nearest ancestor whose content or outline is here. */
  readonly parent: RevisionId | undefined;
  /** Its further parents whose contents or outlines are here. */
  readonly named: readonly RevisionId[];
  /** See {@link findBorrowedRevisions}. */
  readonly borrowed: readonly RevisionId[];
  /** Detours without a result count as allowed. */
  readonly detourResults: readonly (readonly [Detour['path'], DetourResult])[];
}

export type PushedRevisionReview = PushedMergeReview | PushedEditReview;

/** The node has computed the same merge, so the sender has changed nothing himself. */
interface PushedMergeReview {
  readonly kind: 'merge';
  readonly merged: readonly ResolvableLeaf[];
  /** Those of the node's merge, whatever the sender has sent. */
  readonly fieldVersions: string | undefined;
}

export interface PushedEditReview {
  readonly kind: 'edit';
  /** Undefined when the revision has no `parent`. */
  readonly base: RevisionBodyAndAttachments | undefined;
  /** The sides that it ends although the rule would keep them, because they have contested values. */
  readonly overruled: readonly ResolvableLeaf[];
  /** The leaves whose values a merge would replace on the sender's word. The field versions count if he may write over them. */
  readonly overwritten: readonly ResolvableLeaf[];
  /** The field versions as far as they agree with the change from `base`. */
  readonly fieldVersions: string | undefined;
  /** The review holds only if the function accepts all of these. Otherwise it is repeated with `detourResults`. */
  readonly detours: readonly DetourCheck[];
  /** Of a deletion: its base with its counts. If the sender may write that, these field versions count in place of the others. */
  readonly counted?:
    | { readonly content: RevisionBodyAndAttachments; readonly fieldVersions: string | undefined }
    | undefined;
}

type Side = ResolvableLeaf | MultiParentRevision;
type VersionedDocument = VersionedField<FieldVersions>;
type VersionedLeaf = ResolvableLeaf & VersionedDocument;

const borrowedMax = 16;
const writeIdsOf = (fieldVersions = '') => new Set(fieldVersions.match(/\d+-\w{10}/g));

/**
 * The revisions of other branches whose writes some field versions name, and those of `parent` do not. The oldest stored descendant
 * stands for a revision without a content, as it does for the edits that its device never pushed.
 */
export function findBorrowedRevisions(
  { digest, fieldVersionsOf, graph }: DocumentHistoryReader,
  parent: RevisionId,
  fieldVersions: string | undefined,
  ancestors: readonly RevisionId[],
): readonly RevisionId[] {
  const inherited = writeIdsOf(fieldVersionsOf(parent));
  const added = new Set([...writeIdsOf(fieldVersions)].filter((writeId) => !inherited.has(writeId)));
  const generations = new Set([...added].map((writeId) => generationOfWrite(writeId)));
  const storedFor = new Map<RevisionId | undefined, RevisionId | undefined>();
  const found = new Set<RevisionId>();
  // The parent and each revision that is found stand for their ancestors. Two devices may have made the same revision after it.
  const covered = new Set([parent, ...ancestors]);
  for (const { deleted, parents, revision, stored } of graph.nodes) {
    const standIn = deleted ? undefined : stored ? revision : storedFor.get(revision);
    if (standIn !== undefined) storedFor.set(parents[0], standIn);
    const mayBeNamed = !covered.has(revision) && generations.has(generationOf(revision)) && found.size < borrowedMax;
    const isFound = standIn !== undefined && mayBeNamed && added.has(writeIdOfRevision(revision, digest));
    if (isFound) found.add(standIn);
    if (isFound || covered.has(revision)) for (const each of parents) covered.add(each);
  }
  return [...found];
}

/** The accepted revisions that a pushed one builds on. */
interface Base {
  /** Empty when the parent is a tombstone, or unknown. */
  readonly merged: readonly ResolvableLeaf[];
  /** The result of their merge, or else the parent alone. With contested values there are several, that of the parent first. */
  readonly sides: readonly Side[];
}

type PushOutcome =
  /** The revision equals the merge of its base. */
  | { readonly kind: 'merge'; readonly merge: MultiParentRevision }
  /** An edit without field versions, as PouchDB sends it. Its body tells all that it does. */
  | { readonly kind: 'plain_edit' }
  /** An edit whose field versions steer later merges. They must agree with its body, because the function sees only that. */
  | { readonly kind: 'versioned_edit' };

/** @param given its `leaves` are the live leaves, and the stored revisions that the pushed one builds on */
export function reviewPushedRevision(pushed: PushedRevision, given: LeafMergeInput): PushedRevisionReview {
  const own = versionedPushedRevision(pushed, given.history);
  const readLeaves = createVersionedLeavesReader(given);
  const { merged, sides } = baseOf(pushed, own, given, readLeaves);
  const edit = { kind: 'edit', base: sides[0], overruled: sides.slice(1) } as const;
  const outcome = outcomeOfPush(pushed, own, sides);
  switch (outcome.kind) {
    case 'merge':
      assert(merged.length > 1, 'a merge comes from several accepted revisions');
      return { kind: 'merge', merged, fieldVersions: outcome.merge.marks };
    case 'plain_edit':
      return { ...edit, fieldVersions: undefined, overwritten: [], detours: [] };
    case 'versioned_edit':
      return { ...edit, ...reviewFieldVersions(pushed, own, { merged, sides }, given, readLeaves) };
  }
}

function outcomeOfPush(
  pushed: PushedRevision,
  own: VersionedDocument,
  [side, ...contested]: Base['sides'],
): PushOutcome {
  const merge = side && 'parents' in side && contested.length === 0 ? side : undefined;
  if (merge && !pushed.deleted && isSameMerge(merge, pushed, own)) return { kind: 'merge', merge };
  return { kind: own.vector === emptyVersionVector ? 'plain_edit' : 'versioned_edit' };
}

function baseOf(
  pushed: PushedRevision,
  own: VersionedDocument,
  given: LeafMergeInput,
  readLeaves: () => readonly VersionedLeaf[],
): Base {
  const { borrowed, named, parent } = pushed;
  if (parent === undefined) return { merged: [], sides: [] };
  const parents = [...new Set([parent, ...named])];
  const context = withRebuiltParents(given, parents, () => [{ ...pushed, ...own }, ...readLeaves()]);
  const stored = parentAmong(context.leaves, parent);
  if (stored.deleted) return { merged: [], sides: [stored] };
  const mergeOf = (revisions: readonly RevisionId[]): Base => {
    const merged = context.leaves.filter(({ revision }) => revisions.includes(revision));
    return {
      merged,
      sides: revisions.length > 1 ? sidesAfterMerge(parents, { ...context, leaves: merged }) : [stored],
    };
  };
  const all = [...new Set([...parents, ...borrowed])];
  const base = mergeOf(all);
  // A descendant that stands for a borrowed revision may have changes that the sender never had.
  const isTooNew = all.length > parents.length && hasUnclaimedChange(own, mergeableFieldsOf(base.sides[0]!));
  return isTooNew ? mergeOf(parents) : base;
}

function parentAmong(leaves: readonly ResolvableLeaf[], parent: RevisionId): ResolvableLeaf {
  const found = leaves.find(({ revision }) => revision === parent);
  assert(found, 'each parent of a reviewed revision has its content, or one that was rebuilt');
  return found;
}

function reviewFieldVersions(
  pushed: PushedRevision,
  own: VersionedDocument,
  { merged, sides }: Base,
  given: LeafMergeInput,
  readLeaves: () => readonly VersionedLeaf[],
): Pick<PushedEditReview, 'counted' | 'detours' | 'fieldVersions' | 'overwritten'> {
  const { history } = given;
  const bases = sides.flatMap((side) => versionedSide(history, side, own.vector) ?? []);
  const isComparable = bases[0] !== undefined && bases[0].vector.origin === own.vector.origin;
  const detourResults = new Map(pushed.detourResults.map(([path, result]) => [JSON.stringify(path), result]));
  const detours: Detour[] = [];
  const linked = new Map(findLinkedFields(own, history.digest).map(({ from, to }) => [JSON.stringify(from), to]));
  const judge = (detour: Detour) => {
    // A value that fits the old name of a renamed field stands under the new one.
    const to = detour.source === 'made_up' && linked.get(JSON.stringify(detour.path));
    const value = to ? (ownFieldIfJsonObject(own.value, to) ?? ownFieldIfJsonObject(bases[0]?.value, to)) : undefined;
    detours.push({ ...detour, value: value ?? detour.value });
    return detourResults.get(JSON.stringify(detour.path)) ?? 'allowed';
  };
  const parent = merged.length > 1 ? versionedSide(history, parentAmong(merged, pushed.parent!)) : undefined;
  // A node derives missing tallies from the difference to the parent. That would repeat the counts that the base has from other sides.
  const hasBorrowedCounts = parent && bases[0] && formatTallies(parent.vector) !== formatTallies(bases[0].vector);
  const claimed = hasBorrowedCounts
    ? { ...own, vector: { ...own.vector, ruledBy: undefined, times: own.vector.times || {} } }
    : own;
  const checked = checkPushedFieldVersions(
    claimed,
    isComparable ? bases : [unversioned(undefined)],
    readLeaves(),
    judge,
  );
  const vector = pushed.deleted ? decodeFieldVersions(checked.fieldVersions ?? '') : undefined;
  const parents = [pushed.parent ?? [], pushed.named].flat();
  const deletion = vector && { own, checked: vector, parents, bases, leaves: readLeaves() };
  const ended = readLeaves().filter((leaf) => deletion && endsUnseenWrites(deletion, leaf, history));
  const counts = deletion && isComparable ? checkPushedCounts(deletion, history) : undefined;
  const overwritten = new Set([...checked.overwritten, ...ended].map(({ revision }) => revision));
  // Without a base, nothing tells which fields the sender has changed since his ancestors.
  const isBlind = !isComparable && pushedAncestorsOf(pushed).some((each) => findRevisionGraphNode(history.graph, each));
  return {
    fieldVersions: checked.fieldVersions,
    overwritten: liveLeavesOf(given).filter(({ revision }) => isBlind || overwritten.has(revision)),
    counted: counts && {
      content: contentOfFields(counts.value, sides[0]!.attachments),
      fieldVersions: counts.fieldVersions,
    },
    detours: planDetourChecks(detours, { base: sides[0] ?? pushed, pushed }),
  };
}

function liveLeavesOf({ history, leaves }: LeafMergeInput): readonly ResolvableLeaf[] {
  return leaves.filter(({ deleted, revision }) => !deleted && isLeafRevision(history.graph, revision));
}

/** Tracing the field versions of all live leaves takes long, and most merges do not need them. */
function createVersionedLeavesReader(given: LeafMergeInput): () => readonly VersionedLeaf[] {
  let versioned: readonly VersionedLeaf[] | undefined;
  return () => {
    versioned ??= liveLeavesOf(given).map((leaf) => ({
      ...leaf,
      ...(versionedSide(given.history, leaf) ?? unversioned(mergeableFieldsOf(leaf))),
    }));
    return versioned;
  };
}

/** Adds the parents that a compaction has reduced to outlines, so that they can be merged like the others. */
function withRebuiltParents(
  { history, leaves, rule }: LeafMergeInput,
  parents: readonly RevisionId[],
  readKnown: () => Parameters<typeof contentOfOutline>[2],
): LeafMergeInput {
  const compacted = parents.filter((parent) => !leaves.some(({ revision }) => revision === parent));
  const known = compacted.length > 0 ? readKnown() : [];
  const rebuilt = compacted.map((revision) => {
    const { deleted } = revisionGraphNodeOf(history.graph, revision);
    return { ...contentOfOutline(history, revision, known), revision, deleted, stamp: undefined };
  });
  const contentOf = (each: RevisionId) => rebuilt.find(({ revision }) => revision === each) ?? history.contentOf(each);
  return { rule, leaves: [...leaves, ...rebuilt], history: { ...history, contentOf } };
}

/** The revisions of its path before itself, the nearest first. */
export function pushedAncestorsOf({ path }: Pick<PushedRevision, 'path'>): readonly RevisionId[] {
  return path.ids.slice(1).map((digest, back) => formatRevisionId(path.start - 1 - back, digest));
}

/** An edit may come to the content of a merge, by another vote or by a value that it changes back. A device of 0.4.0 sends no tallies. */
function isSameMerge(
  merge: MultiParentRevision,
  pushed: PushedRevision,
  { descendsFrom, vector: own }: VersionedDocument,
): boolean {
  if ([...writeIdsOf(pushed.fieldVersions)].some(descendsFrom)) return false;
  const counted = formatTallies(decodeFieldVersions(merge.marks ?? '') ?? emptyVersionVector);
  return hasSameContent(merge, pushed) && (!own.times || formatTallies(own) === counted);
}

function unversioned(value: unknown): VersionedDocument {
  return { value, vector: emptyVersionVector, descendsFrom: () => false };
}

/** Whether the rule ends each of these leaves, because a better one or a deletion of the document has all its writes. */
export function areLeavesSuperseded(ended: readonly RevisionId[], { history, leaves, rule }: LeafMergeInput): boolean {
  return ended.every((revision) => {
    const leaf = leaves.find((each) => each.revision === revision);
    return leaves.some((other) => {
      if (leaf === undefined || other === leaf) return false;
      const result = mergeConflictingLeaves({ rule, history, leaves: [leaf, other] });
      return result.kind === 'ended'
        ? result.revisions.includes(revision)
        : result.kind === 'merged' && result.revision.deleted;
    });
  });
}

/** Its `descendsFrom` knows only the revisions after `parent`, which are the sender's own. */
function versionedPushedRevision(pushed: PushedRevision, { digest }: DocumentHistoryReader): VersionedDocument {
  const { deleted, fieldVersions, parent, path } = pushed;
  const descendsFrom = (writeId: string) => {
    const generation = generationOfWrite(writeId);
    const id = generation > (parent ? generationOf(parent) : 0) ? path.ids[path.start - generation] : undefined;
    return (
      id !== undefined && writeIdOfRevision(formatRevisionId(generation, id), digest) === splitFieldWriteId(writeId)[0]
    );
  };
  const vector = (fieldVersions && decodeFieldVersions(fieldVersions)) || emptyVersionVector;
  return { vector, descendsFrom, value: deleted ? { _attachments: {} } : mergeableFieldsOf(pushed) };
}

/** What a merge of the leaves makes of the parents of the pushed revision. The side of its tree parent comes first. */
function sidesAfterMerge(parents: readonly RevisionId[], input: LeafMergeInput): readonly Side[] {
  const result = mergeConflictingLeaves({ ...input, joinsAllSides: true });
  const made = result.kind === 'merged' ? [result.revision, ...(result.further ?? [])] : [];
  const follow = (side: Side, next: MultiParentRevision) =>
    !next.deleted && next.parents.includes(side.revision) ? next : side;
  const sideOf = (start: RevisionId) => made.reduce(follow, parentAmong(input.leaves, start));
  return [...new Set(parents.map(sideOf))];
}

/** Whether a field differs from `base` although the sender does not claim to have written it. */
function hasUnclaimedChange(field: VersionedField, base: unknown): boolean {
  const { descendsFrom, value, vector } = field;
  if (!isJsonObject(value) || !isJsonObject(base))
    return fieldValueComparisonKey(value) !== fieldValueComparisonKey(base) && !vector.heads.some(descendsFrom);
  const before = { ...field, value: base };
  return [...versionedFieldNamesOf([field, before])].some((name) =>
    hasUnclaimedChange(versionedSubfieldOf(field, name), versionedSubfieldOf(before, name).value),
  );
}

/** @param child A device begins a new origin at a parent without field versions, for which a node may trace some. */
function versionedSide(
  history: DocumentHistoryReader,
  side: RevisionBodyAndAttachments & Pick<Side, 'revision'> & Partial<MultiParentRevision>,
  child?: FieldVersions,
): VersionedDocument | undefined {
  const { marks: fieldVersions, parents, revision } = side;
  const value = mergeableFieldsOf(side);
  if (parents !== undefined) {
    const vector = fieldVersions === undefined ? undefined : decodeFieldVersions(fieldVersions);
    // The vectors of a compacted parent lack the writes that it has replaced.
    const lines = parents.map((parent) => createAncestorWritePredicate(history.graph, parent, history.digest));
    return vector && { value, vector, descendsFrom: (writeId) => lines.some((hasWrite) => hasWrite(writeId)) };
  }
  const traced = deriveFieldVersionsFromAncestors(history, revision);
  const isNewOrigin = child && traced?.vector.origin !== child.origin && !readStoredFieldVersions(history, revision);
  const found = isNewOrigin ? withInitialFieldVersions(history, revision) : traced;
  const own = found?.isOutline ? { ...found, value, isOutline: false } : found;
  return own && history.rules ? withStoredTallies(history, revision, own) : own;
}
