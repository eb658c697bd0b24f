/**
 * Makes sure that nodes know each move of a config file's `upgrade` (core/document/merge/declared-moves.ts). `tercet push` adds
 * the rules for the moves that show in an empty document. The file has to name the others, and a write that meets one says so.
 */

import { type FieldRules, formatDeclaredMove } from '../../../core/document/merge/field-rules.ts';
import type { MovedField } from '../../../core/document/merge/renamed-fields.ts';
import { invalidCallError } from '../client-errors.ts';
import { findMovedFields, movesWithoutRule } from './moved-fields.ts';
import type { UpgradeDefinition } from './upgrade-function.ts';

const foundRules = new WeakMap<UpgradeDefinition, FieldRules>();

const rulesFor = (moved: readonly MovedField[]): FieldRules =>
  Object.fromEntries(moved.map(({ from, to }) => [formatDeclaredMove({ from, to: [to] }), 'conflict']));

export function foundMoveRulesOf({ upgrade }: UpgradeDefinition): FieldRules {
  return rulesFor(upgrade ? findMovedFields({ _id: 'a' }, upgrade as never) : []);
}

/** @throws RequestError 400 `not_upgraded` */
export function requireMoveRules(moved: readonly MovedField[], definition: UpgradeDefinition): void {
  const { fields, resolver = 'merge' } = definition;
  if (!fields && resolver !== 'merge' && resolver !== 'text') return;
  if (!foundRules.has(definition)) foundRules.set(definition, foundMoveRulesOf(definition));
  const missing = movesWithoutRule(moved, { ...fields, ...foundRules.get(definition) });
  if (missing.length === 0) return;
  const rules = JSON.stringify(rulesFor(missing));
  const reason = `Nodes do not know that \`upgrade\` moves a field, so an old app could hide an edit. Add ${rules} to \`fields\` in the config file, and push.`;
  throw invalidCallError(reason, 'not_upgraded');
}
