/**
 * Limits the field versions of a pushed edit to the change that a validation function has seen. pushed-revision.ts calls it. The
 * function sees only the body, but the next merge follows the field versions:
 *
 *     title is unchanged, and its vector claims a later write     →  the vector of the base takes its place
 *     votes has grown by 1, and its tally by 1,000 and by -999    →  the tally goes, so a concurrent vote is a conflict
 *
 * The field versions of an honest edit stay as they are, because its device goes on merging by its own copy of them.
 */

import { canonicalStoredJson } from '../json/canonical-json.ts';
import { isJsonObject } from '../json/json-values.ts';
import { fieldValueComparisonKey, findUnseenFieldWrites } from './field-merge.ts';
import {
  buildObjectVersionVector,
  emptyVersionVector,
  encodeFieldVersions,
  type FieldVersions,
  type FieldVersionVector,
  type VersionedField,
  versionedFieldNamesOf,
  versionedSubfieldOf,
} from './field-versions.ts';
import {
  amountOf,
  emptyTalliedValue,
  entriesByRun,
  generationOfEntry,
  isTallyOfValue,
  joinTallies,
  runOf,
  type TalliedValue,
  type Tally,
} from './tallies.ts';
import { joinWriteTimes, withWriteTimes } from './write-times.ts';

type VersionedDocument = VersionedField<FieldVersions>;

/**
 * Undefined when they claim to have seen a write of a leaf that no base has seen.
 * @param edit its `descendsFrom` tells the sender's own writes
 * @param bases the sides that the edit replaces. The function has compared it with the first one
 */
export function checkPushedFieldVersions(
  edit: VersionedDocument,
  bases: readonly VersionedDocument[],
  leaves: readonly VersionedDocument[],
): string | undefined {
  const { dropped, isDeletion, origin, times } = edit.vector;
  const checked = { ...edit, vector: checkField(edit, bases, leaves).vector };
  const known = [...bases, { ...edit, value: undefined, vector: emptyVersionVector }];
  const unseenOf = (fields: readonly VersionedField[], other: Pick<VersionedField, 'value' | 'vector'>) =>
    JSON.stringify(findUnseenFieldWrites(fields, other));
  if (leaves.some((leaf) => unseenOf(known, leaf) !== unseenOf([...known, checked], leaf))) return undefined;
  const isDroppedSeen = dropped && unseenOf(known, { value: undefined, vector: dropped }) === undefined;
  const vector = { ...checked.vector, origin, isDeletion, dropped: isDroppedSeen ? dropped : undefined };
  const ownTimes = [...joinWriteTimes([edit.vector])].filter(([writeId]) => edit.descendsFrom(writeId));
  const allTimes = new Map([...ownTimes, ...joinWriteTimes(bases.map((base) => base.vector))]);
  return encodeFieldVersions(times ? withWriteTimes(vector, allTimes) : vector);
}

function checkField(
  field: VersionedField,
  bases: readonly VersionedField[],
  leaves: readonly VersionedField[],
): { readonly vector: FieldVersionVector; readonly isChanged: boolean } {
  const [{ value }, base] = [field, bases[0]!];
  let isChanged = bases.some((each) => fieldValueComparisonKey(each.value) !== fieldValueComparisonKey(value));
  if (!isJsonObject(value)) {
    const { born, heads, members, past } = isChanged ? field.vector : base.vector;
    const tally = checkTally(field, base, leaves, isChanged) ?? (isChanged ? undefined : base.vector.tally);
    return { isChanged, vector: { heads, past, born, members, tally } };
  }
  const fields = Array.from(versionedFieldNamesOf([field, ...bases]), (name) => {
    const inside = (each: VersionedField) => versionedSubfieldOf(each, name);
    const inner = checkField(inside(field), bases.map(inside), leaves.map(inside));
    isChanged ||= inner.isChanged;
    return [name, inner.vector] as const;
  });
  const source = isJsonObject(base.value) ? base.vector : field.vector;
  return { isChanged, vector: buildObjectVersionVector((isChanged ? field : base).vector, [source], value, fields) };
}

/** The tally, if the sender's own edits make its whole difference from the base. */
function checkTally(
  { descendsFrom: isOwn, value, vector: { tally } }: VersionedField,
  base: VersionedField,
  leaves: readonly VersionedField[],
  isChanged: boolean,
): Tally | undefined {
  if (!isTallyOfValue(tally, value)) return undefined;
  const before = base.value === undefined ? emptyTalliedValue(value) : { value: base.value, tally: base.vector.tally };
  if (!isTallyOfValue(before.tally, before.value) || Array.isArray(before.value) !== Array.isArray(value))
    return undefined;
  const [former, edited] = [before as TalliedValue, { tally, value }];
  // The base may have no run that the edit lacks, and both must begin with the same value.
  const joined = joinTallies({ ...edited, hasSeen: () => false }, { ...former, hasSeen: () => false });
  if (joined === undefined || Object.keys(joined.tally.runs).join() !== Object.keys(tally.runs).join())
    return undefined;
  const runsBefore = entriesByRun(former.tally);
  const entries = Object.keys(tally.runs).filter((entry) => !Object.hasOwn(former.tally.runs, entry));
  const runs = new Set(entries.map(runOf));
  // An edit that continues a run from an earlier entry would hide the later ones.
  const isFork = leaves.some(({ vector, value }) =>
    Object.keys(isTallyOfValue(vector.tally, value) ? vector.tally.runs : {}).some(
      (entry) =>
        runs.has(runOf(entry)) &&
        !isOwn(entry) &&
        generationOfEntry(entry) > generationOfEntry(runsBefore.get(runOf(entry)) ?? '0'),
    ),
  );
  // Parts that cancel each other out could be separated later.
  const parts = entries.map(
    (entry) => amountOf(tally.runs[entry]) - amountOf(former.tally.runs[runsBefore.get(runOf(entry)) ?? '']),
  );
  const isCancelling = parts.some((part) => part > 0n) && parts.some((part) => part < 0n);
  const isLawful =
    entries.every(isOwn) && entriesByRun(tally).size === Object.keys(tally.runs).length && !isFork && !isCancelling;
  return isLawful && hasLawfulAdditions(edited, former, { isChanged, isOwn }) ? tally : undefined;
}

/** An item that the base has keeps the edits that added it. As a new addition it would survive its concurrent removal. */
function hasLawfulAdditions(
  edited: TalliedValue,
  former: TalliedValue,
  { isChanged, isOwn }: { readonly isChanged: boolean; readonly isOwn: VersionedField['descendsFrom'] },
): boolean {
  const additionsOf = ({ tally, value }: TalliedValue) =>
    Object.entries(tally.items ?? {}).flatMap(([entry, indexes]) =>
      indexes.map((index) => [entry, canonicalStoredJson((value as unknown[])[index])] as const),
    );
  const [before, after] = [additionsOf(former), additionsOf(edited)];
  const [items, additions] = [new Set(before.map(([, item]) => item)), new Set(before.map(String))];
  const isLawful = (addition: (typeof after)[number]) =>
    items.has(addition[1]) ? additions.has(String(addition)) : isOwn(addition[0]);
  return after.every(isLawful) && (isChanged || after.length === before.length);
}
