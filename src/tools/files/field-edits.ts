/**
 * Compares documents field by field, and applies the edits of an imported row, for import-plans.ts. Objects are compared
 * by their fields. An array is one value, and so is an attachment.
 */

import { attachmentContentTypeDefault } from '../../core/document/attachment-input.ts';
import { canonicalStoredJson } from '../../core/document/json/canonical-json.ts';
import { ExactNumber } from '../../core/document/json/exact-number.ts';
import { type FieldPathAndValue, formatFieldPath, valueAtFieldPath } from '../../core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject, ownFieldIfJsonObject } from '../../core/document/json/json-values.ts';
import { stringifyLosslessJson } from '../../core/document/json/lossless-json.ts';
import { fromMongoExtendedJson } from './extended-json.ts';
import { quoteForImportMessage, type RowEdits } from './rows.ts';

/** Undefined: the field is missing. */
export interface ImportFieldChange {
  readonly path: readonly string[];
  readonly before: unknown;
  readonly after: unknown;
}

const shownLengthMax = 100;

export function isSameFieldValue(one: unknown, other: unknown): boolean {
  if (one === other || one === undefined || other === undefined) return one === other;
  return canonicalStoredJson(one) === canonicalStoredJson(other);
}

export function changedFields(before: JsonObject, after: JsonObject): ImportFieldChange[] {
  const comparable = ({ _attachments, _rev, ...fields }: JsonObject) => ({
    ...fields,
    _attachments: isJsonObject(_attachments) ? _attachments : {},
  });
  return [...changesBelow([], comparable(before), comparable(after))];
}

/** The change as a preview shows it. Long values are cut shortly before the place where they begin to differ. */
export function describeFieldChange({ after, before, path }: ImportFieldChange) {
  const [old, next] = [before, after].map((value) => {
    if (value === undefined) return undefined;
    return isAttachment(path)
      ? `(${valueAtFieldPath(value, ['content_type']) ?? attachmentContentTypeDefault})`
      : stringifyLosslessJson(value);
  });
  let common = 0;
  while (old?.[common] !== undefined && old[common] === next?.[common]) common += 1;
  const from = common < shownLengthMax / 2 ? 0 : common - shownLengthMax / 4;
  const cut = (text: string | undefined) =>
    text &&
    `${from > 0 ? '…' : ''}${text.slice(from, from + shownLengthMax)}${text.length > from + shownLengthMax ? '…' : ''}`;
  return { field: JSON.stringify(formatFieldPath(path)).slice(1, -1), before: cut(old), after: cut(next) };
}

function* changesBelow(path: readonly string[], before: unknown, after: unknown): Generator<ImportFieldChange> {
  if (isAttachment(path)) {
    if (!isSameAttachment(before, after)) yield { path, before, after };
  } else if (isJsonObject(before) && isJsonObject(after)) {
    for (const name of new Set([...Object.keys(before), ...Object.keys(after)]))
      yield* changesBelow([...path, name], ownFieldIfJsonObject(before, name), ownFieldIfJsonObject(after, name));
  } else if (!isSameFieldValue(before, after)) yield { path, before, after };
}

function isAttachment(path: readonly string[]): boolean {
  return path.length === 2 && path[0] === '_attachments';
}

/** An attachment that was read without its content is known by its digest. */
function isSameAttachment(one: unknown, other: unknown): boolean {
  if (!isJsonObject(one) || !isJsonObject(other)) return one === other;
  const key = 'data' in one && 'data' in other ? 'data' : 'digest';
  const typeOf = ({ content_type }: JsonObject) => content_type ?? attachmentContentTypeDefault;
  return one[key] === other[key] && typeOf(one) === typeOf(other);
}

/** A copy with these values. Undefined removes a field, and the objects that had no other field. */
export function withFieldEdits(document: JsonObject, edits: readonly FieldPathAndValue[]): JsonObject {
  return withEdits(document, edits) as JsonObject;
}

/** Copies each object once, however many of its fields change. */
function withEdits(parent: unknown, edits: readonly FieldPathAndValue[]): unknown {
  const whole = edits.findLastIndex(([path]) => path.length === 0);
  if (whole >= 0) return withEdits(edits[whole]![1], edits.slice(whole + 1));
  const byName = new Map<string, FieldPathAndValue[]>();
  for (const [[name = '', ...below], value] of edits)
    (byName.get(name) ?? byName.set(name, []).get(name)!).push([below, value]);
  let edited: unknown[] | Map<string, unknown> | undefined;
  for (const [name, below] of byName) {
    const before = valueAtFieldPath(parent, [name]);
    const after = withEdits(before, below);
    if (after === before) continue;
    edited ??= Array.isArray(parent) ? [...parent] : new Map(Object.entries(isJsonObject(parent) ? parent : {}));
    if (Array.isArray(edited) && !isItemOf(edited, name)) edited = new Map();
    if (Array.isArray(edited)) edited[Number(name)] = after ?? null;
    else if (after === undefined) edited.delete(name);
    else edited.set(name, after);
  }
  if (!(edited instanceof Map)) return edited ?? parent;
  return edited.size === 0 ? undefined : Object.fromEntries(edited);
}

/** Whether the name is the position of an item, or the one behind the last item. */
export function isItemOf(parent: unknown, name: string): boolean {
  return Array.isArray(parent) && /^(?:0|[1-9]\d*)$/.test(name) && Number(name) <= parent.length;
}

/**
 * Nothing in a row tells a field that the person removed from one that was never exported.
 * @param isWhole the person says that the row has all fields. Its attachments count only if it names any
 */
export function editsOfJsonRow(row: JsonObject, stored: JsonObject, isWhole: boolean): RowEdits {
  const changes = changedFields(stored, { _attachments: stored._attachments, ...row });
  const isLacking = ({ after }: ImportFieldChange) => after === undefined;
  const emptiness = new Map<unknown, boolean>();
  const edits = changes.flatMap((change) => {
    const { after, before, path } = change;
    if (!isLacking(change)) return editsOfValue(path, before, after);
    if (!isWhole) return [];
    // A removal takes an emptied object along, but the row has that object.
    const parent = path.slice(0, -1);
    const object = valueAtFieldPath(row, parent);
    if (!emptiness.has(object)) emptiness.set(object, isJsonObject(object) && Object.keys(object).length === 0);
    return [emptiness.get(object) ? [parent, {}] : [path, undefined]] satisfies FieldPathAndValue[];
  });
  const lacking = isWhole ? undefined : changes.find(isLacking);
  if (lacking === undefined) return { edits, notes: [] };
  const text = `Fields that a row lacks, such as ${quoteForImportMessage(formatFieldPath(lacking.path))}, stay in its document.`;
  return { edits, notes: [{ topic: 'lacking', text, option: 'removeMissing' }] };
}

function editsOfValue(path: readonly string[], before: unknown, after: unknown): FieldPathAndValue[] {
  if (isAttachment(path)) return [[path, after]];
  if (isSameAfterReading(before, after)) return [];
  // The export of `tags.0` is `{"tags":{"0":…}}`.
  const names = isJsonObject(after) ? Object.keys(after) : [];
  if (names.length === 0 || !names.every((name) => isJsonObject(before) || isItemOf(before, name)))
    return [[path, after]];
  return names.flatMap((name) =>
    editsOfValue([...path, name], valueAtFieldPath(before, [name]), valueAtFieldPath(after, [name])),
  );
}

/** Many tools round a long number, and the import converts a field such as `$date`. Neither is an edit. */
function isSameAfterReading(before: unknown, after: unknown): boolean {
  const rounded = (value: unknown) => Number(stringifyLosslessJson(value));
  if (before instanceof ExactNumber && rounded(before) === after) return true;
  return isSameFieldValue(before, after) || isSameFieldValue(fromMongoExtendedJson(before), after);
}
