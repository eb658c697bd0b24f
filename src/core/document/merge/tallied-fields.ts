/**
 * Puts the tallies of a document's counters and sets (tallies.ts) into its version vectors, and decides for each field
 * whether the difference of an edit is known. ruled-revisions.ts calls it once the version vectors are done.
 */

import { generationOf, type RevisionId } from '../graph/revision.ts';
import { canonicalStoredJson } from '../json/canonical-json.ts';
import { isJsonObject, type JsonObject, ownFieldIfJsonObject } from '../json/json-values.ts';
import type { FieldWriteIdOptions } from './edit-field-versions.ts';
import { joinTalliedFields } from './field-merge.ts';
import type { FieldRuleName, FieldRuleScope } from './field-rules.ts';
import {
  createSeenWritePredicate,
  type FieldVersions,
  type FieldVersionVector,
  type FieldWriteId,
  generationOfWrite,
  isUpgradeWrite,
  listVersionVectorWriteIds,
  splitFieldWriteId,
  truncateFieldWriteHistory,
  type VersionedField,
  versionedSubfieldOf,
  writeIdOfRevision,
} from './field-versions.ts';
import {
  counterValueOf,
  emptyTalliedValue,
  isCounterTally,
  isTallyable,
  isTallyOfValue,
  isWellFormedTally,
  startTally,
  type TalliedEdit,
  type TalliedValue,
  tallyAfterEdit,
} from './tallies.ts';
import type { DocumentHistoryReader } from './traced-field-versions.ts';
import { hasDefaultValues } from './yielding-roots.ts';

type VersionedDocument = VersionedField<FieldVersions>;
type VectorChange = (
  field: VersionedField,
  others: readonly VersionedField[],
  rule: FieldRuleName,
) => FieldVersionVector;

/** Changes the vector of each counter and set. `change` also gets that field of the other revisions. */
function mapTalliedFields<Of extends FieldVersionVector>(
  field: VersionedField<Of>,
  others: readonly VersionedField[],
  { hasTallies, inside, rule }: FieldRuleScope,
  change: VectorChange,
): Of {
  const { value, vector } = field;
  if (!hasTallies) return vector;
  if (!isJsonObject(value)) return isTallyable(rule, value) ? (change(field, others, rule) as Of) : vector;
  const changed = Object.keys(value).flatMap((name) => {
    const inner = versionedSubfieldOf(field, name);
    const innerOthers = others.map((other) => versionedSubfieldOf(other, name));
    const next = mapTalliedFields(inner, innerOthers, inside(name), change);
    return next === inner.vector ? [] : [[name, next]];
  });
  return changed.length > 0 ? { ...vector, members: { ...vector.members, ...Object.fromEntries(changed) } } : vector;
}

/**
 * Gives each counter and set of a revision a tally: the recorded one, or one that begins with its last write. So all revisions that
 * have one value when the field becomes a counter begin alike. A first revision is an edit like any other, so two people who create
 * one document both count. A default's numbers and items are no such edit, and a forgotten first revision may have been a default.
 */
export function withStartingTallies(
  own: VersionedDocument,
  recorded: FieldVersions | undefined,
  [revision, ownId, { digest, graph }]: readonly [RevisionId, FieldWriteId, DocumentHistoryReader],
  scope: FieldRuleScope,
): FieldVersions {
  return mapTalliedFields(own, recorded ? [{ ...own, vector: recorded }] : [], scope, ({ value, vector }, [stored]) => {
    const tally = stored?.vector.tally;
    if (isTallyOfValue(tally, value)) return { ...vector, tally };
    const [last, ...others] = recorded?.times ? stored!.vector.heads : [];
    const writeId = last && others.length === 0 ? splitFieldWriteId(last)[0] : ownId;
    const started = { ...vector, tally: startTally(value, writeId) };
    if (generationOfWrite(writeId) > 1) return started;
    const isWriter = (each: RevisionId) => generationOf(each) === 1 && writeIdOfRevision(each, digest) === writeId;
    const root = writeId === ownId ? revision : graph.nodes.findLast((node) => isWriter(node.revision))?.revision;
    const isEmpty = Array.isArray(value) ? value.length === 0 : value === 0;
    if (!isEmpty && (root === undefined || hasDefaultValues(root))) return started;
    return { ...vector, tally: tallyAfterEdit(emptyTalliedValue(value), value, { writeId }) };
  });
}

/**
 * Records an edit in the tallies of its parents. A field gets none if its difference is not known.
 * @param parents with their starting tallies. None for a document that was deleted: an undo must not count its votes again
 */
export function withTalliesAfterEdit(
  own: VersionedDocument,
  parents: readonly VersionedField[],
  scope: FieldRuleScope,
  edit: TalliedEdit & Pick<FieldWriteIdOptions, 'isUpgrade'>,
): FieldVersions {
  const skipped = new Set(edit.skipped);
  const isSkipped = (writeId: FieldWriteId) => skipped.has(splitFieldWriteId(writeId)[0]);
  return mapTalliedFields(own, parents, scope, (field, before, rule) => {
    const start = talliedValueBefore(field.value, before, rule);
    const isMoved = edit.isUpgrade && start && canonicalStoredJson(start.value) !== canonicalStoredJson(field.value);
    const isOwn = start !== undefined && !isMoved && !hasBorrowedWrites(field, before);
    const hasSkippedChange = rule === 'counter' && listVersionVectorWriteIds(field.vector).some(isSkipped);
    const tally = isOwn ? tallyAfterEdit(start, field.value, { ...edit, hasSkippedChange }) : undefined;
    return { ...field.vector, tally };
  });
}

/** As {@link withTalliesAfterEdit}, for the fields without a tally. The difference of one that an upgrade has changed is not the person's. */
export function withMissingTallies(
  own: VersionedDocument,
  parents: readonly VersionedField[],
  scope: FieldRuleScope,
  edit: TalliedEdit,
): FieldVersions {
  const counted = { ...own, vector: withTalliesAfterEdit(own, parents, scope, edit) };
  return mapTalliedFields(own, [counted, ...parents], scope, ({ vector }, [field, ...before]) => {
    const inherited = before.flatMap((each) => listVersionVectorWriteIds(each.vector));
    const isUpgraded = listVersionVectorWriteIds(vector).some(
      (each) => isUpgradeWrite(each) && !inherited.includes(each),
    );
    return vector.tally || isUpgraded ? vector : field!.vector;
  });
}

function talliedValueBefore(
  value: unknown,
  parents: readonly VersionedField[],
  rule: FieldRuleName,
): TalliedValue | undefined {
  const written = parents.filter((parent) => parent.value !== undefined || parent.vector.heads.length > 0);
  if (written.length === 0) return parents.length > 0 ? emptyTalliedValue(value) : undefined;
  if (!written.every((parent) => isTallyable(rule, parent.value))) return undefined;
  const joined = joinTalliedFields(written, rule);
  const [{ tally }, before] = [joined[0]!.vector, joined[0]!.value];
  if (tally === undefined || joined.some(({ vector }) => vector.tally !== tally)) return undefined;
  // A person who resolves different values sets the value. If that were a difference, the equal choices of two people would add up.
  const key = canonicalStoredJson(before);
  const isChoice =
    key !== canonicalStoredJson(value) && written.some((each) => canonicalStoredJson(each.value) !== key);
  return isChoice ? undefined : { tally, value: before };
}

/** A replica without rules may have merged other people's writes into the revision. Their difference is not that of this edit. */
function hasBorrowedWrites({ descendsFrom, vector }: VersionedField, parents: readonly VersionedField[]): boolean {
  const isInherited = createSeenWritePredicate(parents.flatMap((parent) => listVersionVectorWriteIds(parent.vector)));
  return listVersionVectorWriteIds(vector).some((writeId) => !isInherited(writeId) && !descendsFrom(writeId));
}

/** Unknown edits may cancel each other out, so their revision counts as a writer also of counters and sets that look unchanged. */
export function withAllTalliesWritten(
  own: VersionedDocument,
  scope: FieldRuleScope,
  { skipped = [], writeId }: TalliedEdit,
): FieldVersions {
  return mapTalliedFields(own, [], scope, ({ vector }) => {
    const earlier = listVersionVectorWriteIds(vector).filter((each) => !each.startsWith(writeId));
    return { ...vector, heads: [writeId], past: truncateFieldWriteHistory([...earlier, ...skipped]) };
  });
}

/** An outline has a hash in place of each value. The counters that kept their tallies get their numbers back. */
export function withCountersOfOutline(outline: JsonObject, { members }: FieldVersionVector): JsonObject {
  const restored = Object.entries(outline).map(([name, value]) => {
    const vector = ownFieldIfJsonObject(members, name) as FieldVersionVector | undefined;
    if (vector && isJsonObject(value)) return [name, withCountersOfOutline(value, vector)];
    return [name, isCounterTally(vector?.tally) ? counterValueOf(vector.tally) : value];
  });
  return Object.fromEntries(restored);
}

/** A text that is equal for two revisions if their tallies have counted the same edits. Empty for a revision without tallies. */
export function formatTallies({ members = {}, tally }: FieldVersionVector): string {
  const inner = Object.entries(members).flatMap(([name, vector]) => {
    const text = formatTallies(vector);
    return text === '' ? [] : [`${JSON.stringify(name)}(${text})`];
  });
  const counted = isWellFormedTally(tally) ? [tally.base, tally.folded, ...Object.keys(tally.runs).sort()].join() : '';
  return counted + inner.sort().join();
}
