/** A merge for a person to begin with. Unlike the nodes' rule, it does not give up at a clash. */

import { valueAtFieldPath } from '../../src/core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../src/core/document/json/json-values.ts';
import { stringifyLosslessJson } from '../../src/core/document/json/lossless-json.ts';
import type { FieldDifference, FieldValueOrMissing } from '../../src/core/document/merge/field-differences.ts';
import type { FieldRuleScope } from '../../src/core/document/merge/field-rules.ts';

/** Nodes send members in one order, so equal values have equal texts. */
function changesOf({ before, values }: FieldDifference): readonly FieldValueOrMissing[] {
  const distinct = new Map(values.map((value) => [stringifyLosslessJson(value), value]));
  distinct.delete(stringifyLosslessJson(before));
  return [...distinct.values()];
}

export function isClash(difference: FieldDifference): boolean {
  return changesOf(difference).length > 1;
}

/**
 * The counters and sets that all sides have changed to one value. They may be the reason for the conflict: two sides
 * that went from 3 to 4 can stand for one vote or for two.
 */
export function* equallyChangedTallies(
  base: JsonObject,
  sides: readonly unknown[],
  scope: FieldRuleScope,
  path: readonly string[] = [],
): Generator<FieldDifference> {
  if (sides.every(isJsonObject)) {
    for (const name of Object.keys(sides[0] ?? {})) {
      const inner = sides.map((side) => valueAtFieldPath(side, [name]));
      yield* equallyChangedTallies(base, inner, scope.inside(name), [...path, name]);
    }
  } else if (isTallied(scope)) {
    const [before, ...values] = [valueAtFieldPath(base, path), ...sides].map(
      (value): FieldValueOrMissing => (value === undefined ? { kind: 'missing' } : { kind: 'value', value }),
    );
    const [old, ...texts] = [before, ...values].map((value) => stringifyLosslessJson(value));
    if (texts.every((text) => text === texts[0] && text !== old)) yield { path, before: before!, values };
  }
}

export function isTallied({ rule }: FieldRuleScope): boolean {
  return rule === 'counter' || rule === 'set';
}

/** Changes `content`, which is that of any side: each field gets the value of the first side that changed it. */
export function applyChanges(content: JsonObject, differences: readonly FieldDifference[]): JsonObject {
  for (const difference of differences) {
    const [change = difference.before] = changesOf(difference);
    const name = difference.path.at(-1)!;
    const parent = difference.path.slice(0, -1).reduce((outer, step) => outer[step] as JsonObject, content);
    if (change.kind === 'missing') Reflect.deleteProperty(parent, name);
    // An assignment would not make a member called `__proto__`.
    else Object.defineProperty(parent, name, { value: change.value, enumerable: true });
  }
  return content;
}
