/**
 * Finds the edits that write the new field of a declared move, and leave its old field as it is. An app's `upgrade` makes the new field
 * from the old one, so the edit would never show. A node cannot run the upgrade, so it takes no old value for harmless, not even `null`.
 */

import { findStoredFields, type StoredField } from '../json/stored-json-fields.ts';
import { pairsItsWildcards } from './declared-moves.ts';
import type { DeclaredMove } from './field-rules.ts';

export interface KeptOldField {
  readonly rule: DeclaredMove;
  /** The paths in this document. Missing if the rule covers too many fields to compare them. */
  readonly move?: DeclaredMove;
}

/** For each side of a rule with `*`. A write batch waits for the comparison. */
export const comparedFieldsMax = 5_000;

const keyOf = (names: readonly string[]) => JSON.stringify(names);

/** @param bodies the stored JSON before and after the edit */
export function findKeptOldField(
  bodies: { readonly before: string; readonly after: string },
  rules: readonly DeclaredMove[],
): KeptOldField | undefined {
  const after = findMovedFields(bodies.after, rules);
  // Most documents have only one shape, and are read only this once.
  const concerned = [...after].flatMap(([rule, { from, to }]) => (from.length > 0 && to.length > 0 ? rule : []));
  const before = findMovedFields(bodies.before, concerned);
  for (const [rule, former] of before) {
    const { from, to } = after.get(rule)!;
    if ([from, to, former.from, former.to].some(({ length }) => length > comparedFieldsMax)) return { rule };
    const [isKept, isUnwritten] = [isAmong(former.from), isAmong(former.to)];
    const written = to.filter((field) => !isUnwritten(field));
    const move = findPair(rule, from.filter(isKept), written);
    if (move) return { move, rule };
  }
  return undefined;
}

function findMovedFields(json: string, rules: readonly DeclaredMove[]) {
  const patterns = rules.flatMap(({ from, to }) => [from, to]);
  const found = findStoredFields(json, patterns, comparedFieldsMax + 1);
  return new Map(rules.map((rule, at) => [rule, { from: found[2 * at]!, to: found[2 * at + 1]! }]));
}

function isAmong(fields: readonly StoredField[]): (field: StoredField) => boolean {
  const texts = new Map(fields.map(({ path, text }) => [keyOf(path), text]));
  return ({ path, text }) => texts.get(keyOf(path)) === text;
}

function findPair(
  rule: DeclaredMove,
  kept: readonly StoredField[],
  written: readonly StoredField[],
): DeclaredMove | undefined {
  const isPaired = pairsItsWildcards(rule);
  const groupOf = ({ path }: StoredField, pattern: readonly string[]) =>
    keyOf(path.filter((_, at) => isPaired && pattern[at] === '*'));
  const keptByGroup = new Map(kept.map((old) => [groupOf(old, rule.from), old]));
  for (const field of written) {
    const old = keptByGroup.get(groupOf(field, rule.to));
    // A copy of the one old value shows anyway.
    if (old && !(isPaired && old.text === field.text)) return { from: old.path, to: field.path };
  }
  return undefined;
}
