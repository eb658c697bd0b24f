/**
 * Makes sure that nodes know each move of a config file's `upgrade` (core/document/merge/declared-moves.ts). `tercet push` adds
 * the rules for the moves that show in an empty document. The file has to name the others, and a write that meets one says so.
 */

import { buildDocumentFromFieldPaths, formatFieldPath } from '../../../core/document/json/field-paths.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { type DeclaredMove, type FieldRules, formatDeclaredMove } from '../../../core/document/merge/field-rules.ts';
import { invalidCallError } from '../client-errors.ts';
import { isSameValue } from './document-differences.ts';
import { type FoundMove, findMovedFields, movesWithoutRule, unlessThrown } from './moved-fields.ts';
import { runUpgrade, type UpgradeDefinition } from './upgrade-function.ts';

const emptyDocument = { _id: 'a' };
const foundRules = new WeakMap<UpgradeDefinition, FieldRules>();

const asDeclared = ({ from, target }: FoundMove) => ({ from, to: target });
const rulesFor = (moves: readonly DeclaredMove[]): FieldRules =>
  Object.fromEntries(moves.map((move) => [formatDeclaredMove(move), 'conflict']));

export function foundMoveRulesOf({ fields, upgrade }: UpgradeDefinition): FieldRules {
  const moved = upgrade ? findMovedFields(emptyDocument, upgrade as never) : [];
  // After a second rename, the writers of the first new name are old apps too.
  const betweenOldNames = moved.flatMap((one) =>
    moved.filter((other) => outranks(one, other, upgrade as never)).map(({ from }) => ({ from: one.from, to: from })),
  );
  // The type of the documents lacks the old name, so the file cannot give it a rule.
  const ofOldNames = moved.flatMap(({ from, isRename, target }) => {
    const rule = Object.entries(fields ?? {}).find(([path]) => path === formatFieldPath(target))?.[1];
    return isRename && rule ? [[formatFieldPath(from), rule]] : [];
  });
  return { ...Object.fromEntries(ofOldNames), ...rulesFor([...moved.map(asDeclared), ...betweenOldNames]) };
}

function outranks(one: FoundMove, other: FoundMove, upgrade: (document: JsonObject) => JsonObject): boolean {
  if (one === other || !isSameValue(one.target, other.target)) return false;
  const valueWith = (...moves: FoundMove[]) => {
    const fields = moves.map(({ from }, at) => [from, `${at}`] as const);
    return unlessThrown(() => runUpgrade(upgrade, buildDocumentFromFieldPaths(fields, emptyDocument))[one.to]);
  };
  return valueWith(one) !== undefined && isSameValue(valueWith(one), valueWith(one, other));
}

/** @throws RequestError 400 `not_upgraded` */
export function requireMoveRules(moved: readonly FoundMove[], definition: UpgradeDefinition): void {
  const { fields = {}, resolver = 'merge' } = definition;
  if (Object.keys(fields).length === 0 && resolver !== 'merge' && resolver !== 'text') return;
  if (!foundRules.has(definition)) foundRules.set(definition, foundMoveRulesOf(definition));
  const missing = movesWithoutRule(moved, { ...foundRules.get(definition), ...fields });
  if (missing.length === 0) return;
  const rules = JSON.stringify(rulesFor(missing.map(asDeclared)));
  const reason = `The config file has no rule for a field that \`upgrade\` moves, so an old app could hide an edit. Add ${rules} to \`fields\`, push, and publish the app again.`;
  throw invalidCallError(reason + adviceForMaps(asDeclared(missing[0]!)), 'not_upgraded');
}

/** One document cannot tell whether `n1` in `notes.n1.text` is a field or an id, and a rule for each id would never end. */
function adviceForMaps({ from, to }: DeclaredMove): string {
  const at = from.findIndex((name, depth) => name !== to[depth]) - 1;
  if (at < 1) return '';
  const starred = (path: readonly string[]) => path.map((name, depth) => (depth === at ? '*' : name));
  const rule = formatDeclaredMove({ from: starred(from), to: starred(to) });
  return ` If "${from[at]}" is a key of a map, write the rule as ${JSON.stringify(rule)}, which covers all keys.`;
}
