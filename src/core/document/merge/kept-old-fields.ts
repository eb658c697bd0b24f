/**
 * Finds the edits that write the new field of a declared move, and leave its old field as it is. An app's `upgrade` makes the new field
 * from the old one, so the edit would never show. A node cannot run the upgrade, so it takes no old value for harmless: not `null`, and
 * not one that equals the new value, which the upgrade may negate or convert.
 */

import { findStoredFields, mayHaveStoredField, type StoredField } from '../json/stored-json-fields.ts';
import { pairsItsWildcards } from './declared-moves.ts';
import type { DeclaredMove } from './field-rules.ts';

export interface KeptOldField {
  readonly rule: DeclaredMove;
  /** The paths in this document. */
  readonly move: DeclaredMove;
}

/** For each revision and all rules, because a write batch waits for the search. */
export const searchStepsMax = 20_000;

const keyOf = (names: readonly string[]) => JSON.stringify(names);

/**
 * @param edited the stored JSON after the edit
 * @param parents that of the revisions which it replaces. Most edits have only one shape, and need none of them.
 */
export function findKeptOldField(
  edited: string,
  parents: Iterable<string>,
  rules: readonly DeclaredMove[],
  onSteps: (steps: number) => void,
): KeptOldField | 'too many fields' | undefined {
  const search = (json: string, wanted: readonly DeclaredMove[]) => {
    const patterns = wanted.flatMap(({ from, to }) => [from, to]);
    const { found, steps } = findStoredFields(json, patterns, searchStepsMax);
    onSteps(steps);
    const fields = wanted.map((rule, at) => ({ rule, old: found[2 * at]!, current: found[2 * at + 1]! }));
    return steps > searchStepsMax ? undefined : fields;
  };
  const possible = rules.filter(({ from, to }) => mayHaveStoredField(edited, from) && mayHaveStoredField(edited, to));
  const after = search(edited, possible)?.filter(({ current, old }) => old.length > 0 && current.length > 0);
  if (after === undefined) return 'too many fields';
  const concerned = after.map(({ rule }) => rule);
  for (const parent of concerned.length > 0 ? parents : []) {
    const before = search(parent, concerned);
    if (before === undefined) return 'too many fields';
    for (const [at, { current, old, rule }] of after.entries()) {
      const isUnchanged = isAmong(before[at]!.current);
      const written = current.filter((field) => !isUnchanged(field));
      const move = written.length > 0 && findPair(rule, old.filter(isAmong(before[at]!.old)), written);
      if (move) return { move, rule };
    }
  }
  return undefined;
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
    if (old) return { from: old.path, to: field.path };
  }
  return undefined;
}
