/** A merge for a person to begin with. Unlike the nodes' rule, it does not give up at a clash. */

import type { JsonObject } from '../../src/document/json/json-values.ts';
import { stringifyLosslessJson } from '../../src/document/json/lossless-json.ts';
import type { FieldDifference, FieldValueOrMissing } from '../../src/document/merge/field-differences.ts';

/** Nodes send members in one order, so equal values have equal texts. */
function changesOf({ before, values }: FieldDifference): readonly FieldValueOrMissing[] {
  const distinct = new Map(values.map((value) => [stringifyLosslessJson(value), value]));
  distinct.delete(stringifyLosslessJson(before));
  return [...distinct.values()];
}

export function isClash(difference: FieldDifference): boolean {
  return changesOf(difference).length > 1;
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
