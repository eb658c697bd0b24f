/**
 * The outline of a content has a short hash in place of each value. A compaction leaves it, so that a late edit can still be compared
 * with its parent (traced-field-versions.ts, outlined-content.ts).
 *
 * An attachment has the hash of its content, and behind it that of its type. Releases up to 0.6.0 have stored only the first.
 */

import { parseAttachmentValue } from '../attachment-values.ts';
import type { DigestFunction } from '../graph/revision.ts';
import { isJsonObject, type JsonObject } from '../json/json-values.ts';
import { fieldValueComparisonKey } from './field-merge.ts';
import { digestOfString } from './field-versions.ts';

interface ContentOrOutline {
  readonly value: JsonObject;
  readonly isOutline?: boolean;
}

const hashLength = 10;

export function outlineOf({ _attachments, ...fields }: JsonObject, digest: DigestFunction): JsonObject {
  const files = mapValues(_attachments, (value) => outlineOfAttachment(String(value), digest));
  return { ...mapValues(fields, (value) => outlineOfValue(value, digest)), _attachments: files };
}

export function outlineOfValue(value: unknown, digest: DigestFunction): JsonObject | string {
  return isJsonObject(value) ? mapValues(value, (inner) => outlineOfValue(inner, digest)) : hashOf(value, digest);
}

export function outlineOfAttachment(value: string, digest: DigestFunction): string {
  const { blob, contentType } = parseAttachmentValue(value);
  return hashOf(blob, digest) + hashOf(contentType, digest);
}

export const withoutHashOfType = (outlinedAttachment: unknown) => String(outlinedAttachment).slice(0, hashLength);

/** All become outlines if one of them is an outline, and all go without the types of attachments if one does. */
export function withComparableValues<Of extends ContentOrOutline>(
  revisions: readonly Of[],
  digest: DigestFunction,
): readonly Of[] {
  if (!revisions.some(({ isOutline }) => isOutline)) return revisions;
  const all = revisions.map((each) => (each.isOutline ? each : { ...each, value: outlineOf(each.value, digest) }));
  const files = all.flatMap(({ value }) => Object.values(value._attachments ?? {}));
  if (files.every((file) => file !== withoutHashOfType(file))) return all;
  return all.map(({ value, ...each }) => ({
    ...(each as Of),
    value: { ...value, _attachments: mapValues(value._attachments, withoutHashOfType) },
  }));
}

function hashOf(value: unknown, digest: DigestFunction): string {
  return digestOfString(fieldValueComparisonKey(value), digest).slice(0, hashLength);
}

function mapValues(object: unknown, map: (value: unknown) => unknown): JsonObject {
  return Object.fromEntries(Object.entries(object ?? {}).map(([name, value]) => [name, map(value)]));
}
