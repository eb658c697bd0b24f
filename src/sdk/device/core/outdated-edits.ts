/**
 * Merges an edit into a body that has changed since the program read it, for the transactions of `tercet/tanstack` on a device.
 *
 *     seen {votes: 0}   wanted {votes: 1}   present {votes: 1}     with the rule `counter`: 2     without it: no merge
 *
 * A program computes numbers and lists from their old values. A merge that chose one side, or took equal sides for one edit, would lose
 * an increment or an item.
 */

import { listChangedFields, listChangedPaths } from './changed-fields.ts';
import type { DeviceWriteContext } from './document-entry.ts';
import { fieldRuleAtPath } from './own-values.ts';
import { mergedInto } from './save-merge.ts';

/** Undefined when the edit clashes with the present body, or could be lost in it. */
export function mergeOutdatedEdit(
  { present, seen, wanted }: Readonly<Record<'present' | 'seen' | 'wanted', string>>,
  context: DeviceWriteContext,
): string | undefined {
  const changedSince = listChangedPaths(seen, present);
  const mayBeLost = listChangedFields(JSON.parse(seen), JSON.parse(wanted)).some(([path, , value]) => {
    const neededRule = typeof value === 'number' ? 'counter' : Array.isArray(value) && 'set';
    return neededRule && changedSince.includes(path) && fieldRuleAtPath(path, context) !== neededRule;
  });
  return mayBeLost ? undefined : mergedInto(present, { seen, wanted }, context);
}
