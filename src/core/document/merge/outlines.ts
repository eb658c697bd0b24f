/**
 * The outline of a content has a short hash in place of each value. A compaction leaves it, so that a late edit can still be compared
 * with its parent (traced-field-versions.ts, outlined-content.ts).
 *
 * An attachment has the hash of its content, and behind it that of its type. The two are stored apart, because releases up to 0.6.0
 * write and expect only the first.
 */

import { parseAttachmentValue } from '../attachment-values.ts';
import type { DigestFunction } from '../graph/revision.ts';
import { isJsonObject, type JsonObject } from '../json/json-values.ts';
import { fieldValueComparisonKey } from './field-merge.ts';
import { digestOfString, type FieldVersions } from './field-versions.ts';

interface ContentOrOutline {
  readonly value: JsonObject;
  readonly isOutline?: boolean;
}

const hashLength = 10;

export function storedOutlineOf(
  value: JsonObject,
  digest: DigestFunction,
): Pick<FieldVersions, 'outline' | 'outlinedTypes'> {
  const outline = outlineOf(value, digest);
  const types = Object.values(outline._attachments as JsonObject).map((file) => splitOutlinedAttachment(file).type);
  return { outline: withoutTypes(outline), outlinedTypes: types.length > 0 ? types : undefined };
}

export function readOutline({ outline, outlinedTypes }: Partial<FieldVersions> = {}): JsonObject | undefined {
  if (!isJsonObject(outline)) return undefined;
  return {
    ...outline,
    _attachments: mapValues(outline._attachments, (file, at) => `${file}${outlinedTypes?.[at] ?? ''}`),
  };
}

/** The type is empty in the outline of an earlier release. */
export function splitOutlinedAttachment(file: unknown): { readonly content: string; readonly type: string } {
  return { content: String(file).slice(0, hashLength), type: String(file).slice(hashLength) };
}

export function outlineOfValue(value: unknown, digest: DigestFunction): JsonObject | string {
  if (isJsonObject(value)) return mapValues(value, (inner) => outlineOfValue(inner, digest));
  return digestOfString(fieldValueComparisonKey(value), digest).slice(0, hashLength);
}

/** All become outlines if one of them is an outline, and all go without the types of attachments if one does. */
export function withComparableValues<Of extends ContentOrOutline>(
  revisions: readonly Of[],
  digest: DigestFunction,
): readonly Of[] {
  if (!revisions.some(({ isOutline }) => isOutline)) return revisions;
  const all = revisions.map((each) => (each.isOutline ? each : { ...each, value: outlineOf(each.value, digest) }));
  const files = all.flatMap(({ value }) => Object.values(value._attachments ?? {}));
  const haveTypes = files.every((file) => splitOutlinedAttachment(file).type !== '');
  return haveTypes ? all : all.map((each) => ({ ...each, value: withoutTypes(each.value) }));
}

function outlineOf({ _attachments, ...fields }: JsonObject, digest: DigestFunction): JsonObject {
  const files = mapValues(_attachments, (value) => {
    const { blob, contentType } = parseAttachmentValue(String(value));
    return `${outlineOfValue(blob, digest)}${outlineOfValue(contentType, digest)}`;
  });
  return { ...mapValues(fields, (value) => outlineOfValue(value, digest)), _attachments: files };
}

function withoutTypes(outline: JsonObject): JsonObject {
  return { ...outline, _attachments: mapValues(outline._attachments, (file) => splitOutlinedAttachment(file).content) };
}

function mapValues(object: unknown, map: (value: unknown, at: number) => unknown): JsonObject {
  return Object.fromEntries(Object.entries(object ?? {}).map(([name, value], at) => [name, map(value, at)]));
}
