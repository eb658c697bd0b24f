/**
 * A device pushes several edits as one change, so a validation function misses the values in between. Such a value is a *detour*.
 * checked-field-versions.ts finds detours, and this file makes the documents about which the function is then asked.
 *
 *     done: false → false     the sender claims a write       may he write true, and then false?
 *     votes: 5 → 5            his tally has +1 and -1         may he write 6, and then 5?
 *
 * A sender who may take both steps could have pushed them one by one. So any value proves his right, also one that he never wrote.
 */

import { isJsonObject, type JsonObject, ownFieldIfJsonObject } from '../json/json-values.ts';
import { fieldValueComparisonKey, findUnseenFieldWrites } from './field-merge.ts';
import { mergeableFieldsOf, type RevisionBodyAndAttachments, type VersionedField } from './field-versions.ts';
import { contentOfFields } from './outlined-content.ts';

export interface Detour {
  readonly path: readonly string[];
  readonly value: unknown;
  /** Only a tally tells the real value in between. The others are estimates. */
  readonly source: 'tally' | 'rival' | 'made_up';
}

/** `unverified`: the function has refused an estimate, and might have accepted the real value. */
export type DetourResult = 'allowed' | 'unverified' | 'forbidden';

/** May the sender write `to` over his base, and his revision over `from`? The answer counts for the fields at `paths`. */
export interface DetourCheck {
  readonly paths: readonly Detour['path'][];
  readonly to: RevisionBodyAndAttachments;
  readonly from: RevisionBodyAndAttachments;
  /** `from` differs from the base in one concurrent value. If the sender may not replace that, his write is forbidden. */
  readonly isOfRival: boolean;
}

/** Each check copies the document, so further estimates share one. */
const separateEstimatesMax = 16;

/** Takes a concurrent value of the field, or else another value of the same type. */
export function estimateDetour(path: Detour['path'], base: VersionedField, leaves: readonly VersionedField[]): Detour {
  const key = fieldValueComparisonKey(base.value);
  const rival = leaves.find(
    (leaf) => fieldValueComparisonKey(leaf.value) !== key && findUnseenFieldWrites([base], leaf),
  );
  return rival
    ? { path, value: rival.value, source: 'rival' }
    : { path, value: valueNear(base.value), source: 'made_up' };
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
  if (detours.length === 0) return [];
  const ofSource = (wanted: Detour['source']) => detours.filter(({ source }) => source === wanted);
  const estimates = [...ofSource('rival'), ...ofSource('made_up')];
  const separate = estimates.slice(0, separateEstimatesMax).map((estimate) => [estimate]);
  const [before, after] = [mergeableFieldsOf(base), mergeableFieldsOf(pushed)];
  return [ofSource('tally'), ...separate, estimates.slice(separateEstimatesMax)]
    .filter((group) => group.length > 0)
    .map((group) => ({
      paths: group.map(({ path }) => path),
      to: contentOfFields(withValuesAt(after, group) as JsonObject, pushed.attachments),
      from: contentOfFields(withValuesAt(before, group) as JsonObject, base.attachments),
      isOfRival: group.length === 1 && group[0]!.source === 'rival',
    }));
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
