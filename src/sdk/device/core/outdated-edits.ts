/**
 * Merges an edit into a body that has changed since the program read it, for the transactions of `tercet/tanstack` on a device.
 *
 *     seen {votes: 0}   wanted {votes: 1}   present {votes: 1}     with the rule `counter`: 2     without it: no merge
 *
 * A program computes numbers and lists from their old values. A merge that chose one side, or took equal sides for one edit, would lose
 * an increment or an item. Only a field that the rules name as `latest`, such as a time, may lose that.
 */

import { formatFieldPath } from '../../../core/document/json/field-paths.ts';
import { isJsonObject } from '../../../core/document/json/json-values.ts';
import { fieldNamesOfPath, listChangedFields } from './changed-fields.ts';
import type { DeviceWriteContext } from './document-entry.ts';
import { fieldRuleAtPath } from './own-values.ts';
import { mergedInto } from './save-merge.ts';

type Sides<Value> = Readonly<Record<'present' | 'seen' | 'wanted', Value>>;

/** Undefined when the edit clashes with the present body, or could be lost in it. */
export function mergeOutdatedEdit(
  { present, seen, wanted }: Sides<string>,
  context: DeviceWriteContext,
): string | undefined {
  const changesTo = (body: string) => listChangedFields(JSON.parse(seen), JSON.parse(body));
  const changedSince = new Map(changesTo(present).map(([path, , value]) => [path, value]));
  const isLost = changesTo(wanted).some(
    ([path, before, after]) =>
      changedSince.has(path) &&
      mayBeLost(path, { present: changedSince.get(path), seen: before, wanted: after }, context),
  );
  return isLost ? undefined : mergedInto(present, { seen, wanted }, context);
}

/** For a field that both sides have changed. */
function mayBeLost(path: string, values: Sides<unknown>, context: DeviceWriteContext): boolean {
  if (context.rules?.[formatFieldPath(fieldNamesOfPath(path))] === 'latest') return false;
  const rule = fieldRuleAtPath(path, context);
  if (typeof values.wanted === 'number') return rule !== 'counter';
  if (Array.isArray(values.wanted)) return rule !== 'set' || replacesSameItem(values);
  return hasNumberOrList(values.wanted);
}

/** A set takes a change inside an item for a removal and an addition, so two equal changes count as one. */
function replacesSameItem(values: Sides<unknown>): boolean {
  const itemsOf = (side: keyof typeof values) =>
    new Set([values[side] ?? []].flat().map((item) => JSON.stringify(item)));
  const [present, seen, wanted] = [itemsOf('present'), itemsOf('seen'), itemsOf('wanted')];
  const isRemovedTwice = (item: string) => !present.has(item) && !wanted.has(item) && hasNumberOrList(JSON.parse(item));
  return [...seen].some(isRemovedTwice) && [...wanted].some((item) => !seen.has(item));
}

function hasNumberOrList(value: unknown): boolean {
  return isJsonObject(value)
    ? Object.values(value).some(hasNumberOrList)
    : typeof value === 'number' || Array.isArray(value);
}
