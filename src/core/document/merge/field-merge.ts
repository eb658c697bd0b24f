/**
 * Merges conflicting revisions of a document field by field, by their version vectors (field-versions.ts).
 * merge-leaves.ts calls it for automatic conflict resolution. A value stays unless writes of other values have seen all
 * its writes. If several values stay, the field is contested, and each revision goes on with its own one.
 *
 *     {a:1, b:0, c:1}   wrote a and c      →   {a:1, b:1, c:1}
 *     {a:0, b:1, c:2}   wrote b and c      →   {a:1, b:1, c:2}
 *
 * Objects are joined field by field. Every other value, including an array, counts as one value.
 *
 * The rules of `fields` (field-rules.ts) stand around this. Counters and sets whose tallies can be joined get one value before
 * the vectors are compared, and `latest` chooses afterwards among the values that stay. So a rule that cannot decide leaves a conflict.
 *
 * Invariants:
 * 1. Each field keeps at least one value, also where version vectors contradict each other.
 * 2. Each contested value is shown by a side that stays.
 */

import { assert } from '../../errors/errors.ts';
import { canonicalStoredJson } from '../json/canonical-json.ts';
import { isJsonObject, ownFieldIfJsonObject } from '../json/json-values.ts';
import { type FieldRuleName, type FieldRuleScope, noFieldRules } from './field-rules.ts';
import {
  buildObjectVersionVector,
  createSeenWritePredicate,
  emptyVersionVector,
  type FieldVersionVector,
  type FieldWriteId,
  isDefaultWrite,
  isMovedWrite,
  isTextWithState,
  isUpgradeWrite,
  listVersionVectorWriteIds,
  mergeVersionVectors,
  splitFieldWriteId,
  type VersionedField,
  versionedFieldNamesOf,
  versionedSubfieldOf,
} from './field-versions.ts';
import { realWritesOf } from './renamed-fields.ts';
import { isTallyable, joinTallies, type TalliedSide, type TalliedValue } from './tallies.ts';
import { isUnverifiedWrite } from './unverified-writes.ts';
import { latestWriteTime, type WriteTimes } from './write-times.ts';

/** The revisions in which a field has one value. All objects count as one value. */
export interface RevisionsSharingFieldValue {
  readonly key: string;
  readonly fields: readonly VersionedField[];
  readonly vector: FieldVersionVector;
}

type JoinedField = Pick<VersionedField, 'vector' | 'value'>;
/** Stands for a revision, whose fields all share this function. */
type RevisionKey = VersionedField['descendsFrom'];
/** The field for one revision. Its contested values are added to `visible`. */
type Choice = (revisionKey: RevisionKey, visible: Set<unknown>) => JoinedField;

export function fieldValueComparisonKey(value: unknown): string {
  if (value === undefined) return '';
  return isJsonObject(value) ? '{' : canonicalStoredJson(value);
}

/**
 * The values that stay, at least one, in the order of the fields.
 * @param dropped writes whose side a person has deleted. They lose to a value that they are in conflict with
 * @param isCumulative whether a value is made of all its writes, as a sum is. Only one that has seen them all replaces it
 */
export function survivingFieldValues(
  fields: readonly VersionedField[],
  dropped: readonly FieldVersionVector[] = [],
  isCumulative = false,
): readonly RevisionsSharingFieldValue[] {
  const byKey = new Map<string, VersionedField[]>();
  for (const field of fields) {
    const key = isCumulative ? cumulativeKeyOf(field) : fieldValueComparisonKey(field.value);
    if (!byKey.has(key)) byKey.set(key, []);
    byKey.get(key)!.push(field);
  }
  const groups = Array.from(byKey, ([key, fields]) => {
    const vectors = [...new Set(fields.map(({ vector }) => vector))];
    return { key, fields, vector: mergeVersionVectors(vectors, []) };
  });
  if (groups.length === 1) return groups;
  const views = groups.map((group) => ({ group, heads: group.vector.heads, knows: createHasSeenPredicate(group) }));
  const stays = ({ group, heads, knows }: (typeof views)[number]) => {
    // A value that was replaced itself replaces nothing. So vectors that contradict each other make a conflict.
    const newer = views.filter((other) => other.heads.length === 0 || !other.heads.every(knows));
    const replaces = (other: (typeof views)[number], head: FieldWriteId) =>
      other.knows(head) ||
      replacesMovedWrite(other.group.vector, group.vector, head) ||
      (isDefaultWrite(head) && replacesDefault(other.group.vector, group.vector));
    if (isCumulative)
      return !newer.some((other) => other.heads.length > 0 && heads.every((head) => replaces(other, head)));
    // A field without heads was never there, or its removal is forgotten.
    if (heads.length === 0) return views.every((other) => other.heads.every(knows));
    return heads.some((head) => !newer.some((other) => replaces(other, head)));
  };
  const unseen = views.filter(stays).map(({ group }) => group);
  if (unseen.length === 0) return groups;
  const isDropped = createSeenWritePredicate(dropped.flatMap(({ heads }) => heads));
  const chosen = unseen.filter(({ vector }) => !vector.heads.every(isDropped));
  const live = chosen.length > 0 ? chosen : unseen;
  if (isCumulative) return live;
  // A value that lives on under a new name is not replaced, and its rivals must not seem to have seen it.
  const moved = live.flatMap(({ vector }) => realWritesOf(vector));
  const replaced = groups
    .filter((group) => !live.includes(group) && !group.vector.heads.some((head) => moved.includes(head)))
    .map(({ vector }) => vector);
  // The past of a default tells what a person must have seen to replace it, and a field that was never there adds nothing to that.
  const written = replaced.filter(({ heads }) => heads.length > 0);
  return live.map(({ vector, ...group }) => ({
    ...group,
    vector: mergeVersionVectors([vector], vector.heads.some(isDefaultWrite) ? written : replaced),
  }));
}

/** See renamed-fields.ts. A field that was never there lists the birth of its object, but replaces nothing. */
function replacesMovedWrite(
  { heads, past }: FieldVersionVector,
  moved: FieldVersionVector,
  head: FieldWriteId,
): boolean {
  return isMovedWrite(head) && heads.length > 0 && realWritesOf(moved, [head]).some(createSeenWritePredicate(past));
}

/** See upgrade-writes.ts. The history of the revision does not count, because it has edits that were merged in after the person wrote. */
function replacesDefault(written: FieldVersionVector, { past }: FieldVersionVector): boolean {
  const hasSeen = createSeenWritePredicate(listVersionVectorWriteIds(written));
  return written.heads.some((head) => isMovedWrite(head) || !isUpgradeWrite(head)) && past.every(hasSeen);
}

/** Version vectors keep only the latest writes. The history of the revision tells of older ones. */
function createHasSeenPredicate({
  vector,
  fields,
}: Omit<RevisionsSharingFieldValue, 'key'>): (writeId: FieldWriteId) => boolean {
  const covers = createSeenWritePredicate(listVersionVectorWriteIds(vector));
  return (writeId) => covers(writeId) || fields.some(({ descendsFrom }) => descendsFrom(writeId));
}

/** Gives the fields whose tallies can be compared one value and one vector. The others stay as they are. */
export function joinTalliedFields(fields: readonly VersionedField[], rule: FieldRuleName): readonly VersionedField[] {
  const joins: { readonly fields: VersionedField[]; readonly tests: TalliedSide['hasSeen'][]; joined: TalliedValue }[] =
    [];
  for (const field of fields) {
    const { value, vector } = field;
    if (vector.tally === undefined || !isTallyable(rule, value)) continue;
    const own = { value, tally: vector.tally, hasSeen: createHasSeenPredicate({ vector, fields: [field] }) };
    let isJoined = false;
    for (const join of joins) {
      const hasSeen = (writeId: FieldWriteId) => join.tests.some((test) => test(writeId));
      const joined = joinTallies({ ...join.joined, hasSeen }, own);
      if (joined === undefined) continue;
      [join.joined, isJoined] = [joined, true];
      join.fields.push(field);
      join.tests.push(own.hasSeen);
      break;
    }
    if (!isJoined) joins.push({ fields: [field], tests: [own.hasSeen], joined: own });
  }
  const results = new Map<VersionedField, JoinedField>();
  for (const { fields: members, joined } of joins) {
    const vectors = members.map(({ vector }) => vector);
    const vector = { ...mergeVersionVectors(vectors, []), tally: joined.tally };
    for (const field of members) results.set(field, { value: joined.value, vector });
  }
  return fields.map((field) => (results.has(field) ? { ...field, ...results.get(field) } : field));
}

/** Two counters that have come to one number by different writes do not agree: each lacks the other's difference. */
function cumulativeKeyOf({ value, vector }: VersionedField): string {
  const writes = isJsonObject(value) ? [] : vector.heads.map((head) => splitFieldWriteId(head)[0]);
  return [fieldValueComparisonKey(value), ...writes.sort()].join(' ');
}

/** Of the values whose times are known, the latest verified one replaces the earlier ones. A text that people type together is never discarded. */
function latestFieldValues(
  groups: readonly RevisionsSharingFieldValue[],
  times: WriteTimes,
): readonly RevisionsSharingFieldValue[] {
  const timed = groups.flatMap((group) => {
    const ms = isTextWithState(group.fields[0]!.value) ? undefined : latestWriteTime(group.vector.heads, times);
    return ms === undefined ? [] : [{ group, ms }];
  });
  const ordered = timed.sort((a, b) => b.ms - a.ms || (a.group.key < b.group.key ? 1 : -1)).map(({ group }) => group);
  const latest = ordered.find(({ vector }) => !vector.heads.some(isUnverifiedWrite));
  const earlier = latest ? ordered.slice(ordered.indexOf(latest) + 1) : [];
  const replaced = earlier.map(({ vector }) => vector);
  return groups
    .filter((group) => !earlier.includes(group))
    .map((group) => (group === latest ? { ...group, vector: mergeVersionVectors([group.vector], replaced) } : group));
}

/** The writes of those values of a side that none of the other sides has. Undefined when there are none. */
export function findWritesUniqueToConflictSide(
  side: VersionedField,
  others: readonly unknown[],
): FieldVersionVector | undefined {
  const equal = others.filter((other) => fieldValueComparisonKey(other) === fieldValueComparisonKey(side.value));
  if (equal.length === 0) return { ...emptyVersionVector, heads: side.vector.heads };
  const fields = [...versionedFieldNamesOf([side])].flatMap((name) => {
    const values = equal.map((other) => ownFieldIfJsonObject(other, name));
    const vector = findWritesUniqueToConflictSide(versionedSubfieldOf(side, name), values);
    return vector ? [[name, vector]] : [];
  });
  return fields.length > 0 ? { ...emptyVersionVector, members: Object.fromEntries(fields) } : undefined;
}

/**
 * The writes that `other` shows and none of `fields` has seen. Undefined when there are none. They come without their runs, in which
 * replicas may differ.
 */
export function findUnseenFieldWrites(
  fields: readonly VersionedField[],
  other: JoinedField,
): FieldVersionVector | undefined {
  const knowers = fields.map((field) => createHasSeenPredicate({ vector: field.vector, fields: [field] }));
  const unseen = other.vector.heads.filter((head) => !knowers.some((knows) => knows(head)));
  const inner = [...versionedFieldNamesOf([other])].flatMap((name) => {
    const versions = fields.map((field) => versionedSubfieldOf(field, name));
    const vector = findUnseenFieldWrites(versions, versionedSubfieldOf({ ...fields[0]!, ...other }, name));
    return vector ? [[name, vector]] : [];
  });
  if (unseen.length + inner.length === 0) return undefined;
  return {
    ...emptyVersionVector,
    heads: unseen.map((head) => splitFieldWriteId(head)[0]),
    members: Object.fromEntries(inner),
  };
}

export interface FieldMergeOptions extends Partial<Pick<FieldMergeContext, 'scope' | 'times'>> {
  readonly dropped: readonly FieldVersionVector[];
  readonly sidesMax: number;
}

export interface MergedConflictSide extends JoinedField {
  /** The indexes of the documents that become this side, the first of them first. */
  readonly indexes: number[];
}

/**
 * The sides that stay of some documents. A document goes into the first side that has all its contested values. If it needs several
 * of the first `sidesMax` for that, it goes into none: to a replica without field versions, that side would seem to replace the others.
 *
 * Five documents, the best first, come from {a:0, b:0, c:0}. Each has written the fields that are not 0, so `a` and `b` are contested:
 *
 *     0  {a:1, b:1, c:0}    becomes the side {a:1, b:1, c:5}
 *     1  {a:2, b:2, c:0}    becomes the side {a:2, b:2, c:5}
 *     2  {a:2, b:0, c:0}    goes into the second side, which has its a:2
 *     3  {a:0, b:0, c:5}    has no contested value, so it goes into the first side
 *     4  {a:1, b:2, c:0}    goes into none: its a:1 is in the first side, and its b:2 in the second
 *
 * The result has these two sides, with the indexes [0, 3] and [1, 2].
 * @param ownValues for each document one more value that must stay, such as a text that could not be merged
 */
export function mergeDocumentsByField(
  documents: readonly VersionedField[],
  ownValues: readonly unknown[],
  { dropped, scope = noFieldRules, sidesMax, times = new Map() }: FieldMergeOptions,
): readonly MergedConflictSide[] {
  const contested = new Map(documents.map(({ descendsFrom }, at) => [descendsFrom, [ownValues[at]]]));
  assert(contested.size === documents.length, 'each document has a key of its own');
  const renamed = new Set<RevisionKey>();
  const choose = choiceOf(documents, { contested, dropped, renamed, scope, times });
  const sides: (MergedConflictSide & { readonly visible: Set<unknown> })[] = [];
  for (const [at, { descendsFrom }] of documents.entries()) {
    const values = contested.get(descendsFrom)!;
    const side = sides.find(({ visible }) => values.every((value) => visible.has(value)));
    const isVisible = (value: unknown) => sides.slice(0, sidesMax).some(({ visible }) => visible.has(value));
    const visible = new Set([ownValues[at]]);
    if (side) side.indexes.push(at);
    else if (!values.every(isVisible) || renamed.has(descendsFrom)) {
      sides.push({ ...choose(descendsFrom, visible), visible, indexes: [at] });
      assert(
        values.every((value) => visible.has(value)),
        'a new side shows all contested values of its document (invariant 2)',
      );
    }
  }
  return sides;
}

interface FieldMergeContext {
  /** Collects the contested values of each revision. */
  readonly contested: ReadonlyMap<RevisionKey, unknown[]>;
  /** Collects the revisions that lack a contested old name. In a side that has it, the upgrade would hide their value of the new name. */
  readonly renamed: Set<RevisionKey>;
  readonly dropped: readonly FieldVersionVector[];
  readonly scope: FieldRuleScope;
  readonly times: WriteTimes;
}

function choiceOf(fields: readonly VersionedField[], context: FieldMergeContext): Choice {
  const { contested, dropped, renamed, scope, times } = context;
  const isCumulative = fields.some(({ value }) => isTallyable(scope.rule, value));
  const joined = isCumulative ? joinTalliedFields(fields, scope.rule) : fields;
  const surviving = survivingFieldValues(joined, dropped, isCumulative);
  // The removal of an object would discard concurrent changes of the counters and sets inside it.
  const isTimed = scope.rule === 'latest' && !(scope.hasTallies && surviving.some(({ key }) => key === '{'));
  const groups = isTimed && surviving.length > 1 ? latestFieldValues(surviving, times) : surviving;
  const choices = groups.map((group) => [group, choiceInGroup(group, context)] as const);
  const [first] = choices;
  assert(first, 'a field keeps a value (invariant 1)');
  if (choices.length === 1) return first[1];
  const own = new Map<RevisionKey, Choice>();
  for (const [group, choice] of choices) {
    const isOldName = group.key === '' && group.vector.heads.some(isMovedWrite);
    const replacing = isOldName ? findReplacingChoices(group, choices) : [];
    for (const [at, { descendsFrom }] of group.fields.entries()) {
      const taken = replacing[at] ?? choice;
      contested.get(descendsFrom)!.push(taken);
      own.set(descendsFrom, taken);
      if (isOldName && taken === choice) renamed.add(descendsFrom);
    }
  }
  return (revisionKey, visible) => {
    // A side that showed another value than that of its ancestor would seem to have replaced it.
    const inherited = ([{ vector }]: (typeof choices)[number]) =>
      [...vector.heads, ...realWritesOf(vector)].some(revisionKey);
    // Without its old name, a value that this name hides would show again. So such a side follows another one that lacks the name.
    const fellow = renamed.has(revisionKey) ? [...renamed].find((each) => own.has(each)) : undefined;
    const choice = own.get(revisionKey) ?? choices.find(inherited)?.[1] ?? (fellow && own.get(fellow)) ?? first[1];
    return choice(revisionKey, visible.add(choice));
  };
}

/**
 * For each revision that lacks an old name, the value that an old app has written there after it. The removal stays in the conflict
 * for the other revisions. Such a revision must not go on with it, or it would show its replaced value of the new name again.
 */
function findReplacingChoices(
  removal: RevisionsSharingFieldValue,
  choices: readonly (readonly [RevisionsSharingFieldValue, Choice])[],
): readonly (Choice | undefined)[] {
  const others = choices.flatMap(([group, choice]) =>
    group === removal ? [] : { choice, knows: createHasSeenPredicate(group), written: group.vector },
  );
  const replacing = removal.fields.map(({ vector }) => {
    const replaces = ({ knows, written }: (typeof others)[number]) =>
      vector.heads.every((head) => knows(head) || replacesMovedWrite(written, vector, head));
    return vector.heads.length > 0 ? others.find(replaces)?.choice : undefined;
  });
  // Some revision must keep the removal, also where version vectors contradict each other, or no side would show it (invariant 2).
  return replacing.includes(undefined) ? replacing : [];
}

function choiceInGroup({ key, vector, fields }: RevisionsSharingFieldValue, context: FieldMergeContext): Choice {
  const { dropped, scope } = context;
  const inner = Array.from(versionedFieldNamesOf(fields), (name) => {
    const versions = fields.map((field) => versionedSubfieldOf(field, name));
    const below = dropped.flatMap(
      (each) => (ownFieldIfJsonObject(each.members, name) as FieldVersionVector | undefined) ?? [],
    );
    return [name, choiceOf(versions, { ...context, dropped: below, scope: scope.inside(name) })] as const;
  });
  const sources = fields.map((field) => field.vector);
  return (revisionKey, visible) => {
    const chosen = inner.map(([name, choice]) => [name, choice(revisionKey, visible)] as const);
    const values = chosen.flatMap(([name, { value }]) => (value === undefined ? [] : [[name, value]]));
    const value = key === '{' ? Object.fromEntries(values) : fields[0]!.value;
    const listed = chosen.map(([name, field]) => [name, field.vector] as const);
    const built = buildObjectVersionVector(vector, sources, value, listed);
    if (!isTallyable(scope.rule, value)) return { value, vector: built };
    // Tallies of the same writes may have begun at different revisions. Each side then keeps its own.
    const { tally } = (fields.find(({ descendsFrom }) => descendsFrom === revisionKey) ?? fields[0]!).vector;
    return { value, vector: { ...built, tally } };
  };
}
