/**
 * Finds the edits that write the new field of a declared move, and leave its old field as it is. An app's `upgrade` makes the new field
 * from the old one, so the edit would never show. A node cannot run the upgrade, so it takes no old value for harmless, not even `null`.
 */

import { findStoredFields, type StoredField } from '../json/stored-json-fields.ts';
import { pairsItsWildcards } from './declared-moves.ts';
import type { DeclaredMove } from './field-rules.ts';

export interface KeptOldField {
  readonly rule: DeclaredMove;
  /** The paths in this document. */
  readonly move: DeclaredMove;
}

const keyOf = (names: readonly string[]) => JSON.stringify(names);

/** @param bodies the stored JSON before and after the edit */
export function findKeptOldField(
  bodies: { readonly before: string; readonly after: string },
  rules: readonly DeclaredMove[],
): KeptOldField | undefined {
  const oldFields = findStoredFields(
    bodies.after,
    rules.map(({ from }) => from),
  );
  // Most documents have no old field, and are read only this once.
  const concerned = rules.filter((_, at) => oldFields[at]!.length > 0);
  const patterns = concerned.flatMap(({ from, to }) => [from, to]);
  const [before, after] = [findStoredFields(bodies.before, patterns), findStoredFields(bodies.after, patterns)];
  const fieldsAt = (at: number, { areChanged }: { readonly areChanged: boolean }) => {
    const texts = new Map(before[at]!.map(({ path, text }) => [keyOf(path), text]));
    return after[at]!.filter(({ path, text }) => (texts.get(keyOf(path)) !== text) === areChanged);
  };
  for (const [at, rule] of concerned.entries()) {
    const move = findPair(rule, fieldsAt(2 * at, { areChanged: false }), fieldsAt(2 * at + 1, { areChanged: true }));
    if (move) return { move, rule };
  }
  return undefined;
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
