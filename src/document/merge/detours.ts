/**
 * A device pushes several edits as one change, so a validation function misses the values in between. Such a value is a *detour*.
 * checked-field-versions.ts finds detours, and this file makes the documents about which the function is then asked.
 *
 *     done: false → false     the sender claims a write       may he change `done` from true to false?
 *     votes: 5 → 5            his tally has +1 and -1         may he write 6, and then 5?
 */

import { isJsonObject, type JsonObject, ownFieldIfJsonObject } from '../json/json-values.ts';
import { fieldValueComparisonKey } from './field-merge.ts';
import { mergeableFieldsOf, type RevisionBodyAndAttachments, type VersionedField } from './field-versions.ts';
import { contentOfFields } from './outlined-content.ts';

export interface Detour {
  readonly path: readonly string[];
  readonly value: unknown;
  /** Only a tally tells the real value in between. An estimate may break a schema, so it stands only in the old document. */
  readonly source: 'tally' | 'rival' | 'made_up';
}

/** May the sender write `to` over his base, and his revision over `from`? The answer counts for the fields at `paths`. */
export interface DetourCheck {
  readonly paths: readonly Detour['path'][];
  readonly to: RevisionBodyAndAttachments | undefined;
  readonly from: RevisionBodyAndAttachments;
}

/** Each check copies the document, so further estimates share their checks. */
const separateEstimatesMax = 16;

/** Takes the value that the write would replace in another side, or else another value of the same type. */
export function estimateDetour(path: Detour['path'], value: unknown, leaves: readonly VersionedField[]): Detour {
  const rival = leaves.find((leaf) => fieldValueComparisonKey(leaf.value) !== fieldValueComparisonKey(value));
  return rival ? { path, value: rival.value, source: 'rival' } : { path, value: valueNear(value), source: 'made_up' };
}

function valueNear(value: unknown): unknown {
  if (typeof value === 'string') return `${value}?`;
  if (typeof value === 'number') return value + 1;
  return Array.isArray(value) && value.length > 0 ? value.slice(0, -1) : !value;
}

/** Each estimate gets a check of its own, so that a protected field does not take the other writes with it. */
export function planDetourChecks(
  detours: readonly Detour[],
  { base, pushed }: Readonly<Record<'base' | 'pushed', RevisionBodyAndAttachments>>,
): readonly DetourCheck[] {
  const [tallied, ...estimated] = ['tally', 'rival', 'made_up'].map((each) =>
    detours.filter(({ source }) => source === each),
  );
  // A made-up value never shares a check with a rival, because it might grant the right to replace that rival.
  const split = (all: readonly Detour[]) => [
    ...all.slice(0, separateEstimatesMax).map((one) => [one]),
    all.slice(separateEstimatesMax),
  ];
  const groups = [tallied!, ...estimated.flatMap(split)];
  return groups
    .filter((group) => group.length > 0)
    .map((group) => {
      const withDetours = (content: RevisionBodyAndAttachments) =>
        contentOfFields(withValuesAt(mergeableFieldsOf(content), group) as JsonObject, content.attachments);
      const to = group === tallied ? withDetours(pushed) : undefined;
      return { paths: group.map(({ path }) => path), to, from: withDetours(base) };
    });
}

function withValuesAt(object: unknown, detours: readonly Detour[], depth = 0): unknown {
  if (detours[0]!.path.length === depth) return detours[0]!.value;
  const byName = new Map<string, Detour[]>();
  for (const detour of detours) {
    const name = detour.path[depth]!;
    if (!byName.has(name)) byName.set(name, []);
    byName.get(name)!.push(detour);
  }
  const fields = new Map<string, unknown>(Object.entries(isJsonObject(object) ? object : {}));
  for (const [name, inner] of byName)
    fields.set(name, withValuesAt(ownFieldIfJsonObject(object, name), inner, depth + 1));
  return Object.fromEntries([...fields].filter(([, value]) => value !== undefined));
}
