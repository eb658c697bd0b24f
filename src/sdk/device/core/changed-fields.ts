/** Lists the fields in which two bodies differ, by their paths. The device remembers its own writes and saves by these paths. */

import { attachmentValuesOf } from '../../../core/document/attachment-values.ts';
import { isJsonObject, ownFieldIfJsonObject } from '../../../core/document/json/json-values.ts';
import { digestOfString } from '../../../core/document/merge/field-versions.ts';
import type { DeviceWriteContext } from './document-entry.ts';
import type { DeviceEdit } from './edits.ts';

/** Attachments count as one more object, as they do in a merge. */
export function writableFieldsOf({ attachments, body }: Pick<DeviceEdit, 'attachments' | 'body'>): unknown {
  return { ...JSON.parse(body), _attachments: attachmentValuesOf(attachments) };
}

/** The path is the JSON of each name, joined by commas. */
export type ChangedField = readonly [path: string, before: unknown, after: unknown];

/** Looks inside objects, also inside those that only one of the two has. */
export function listChangedFields(before: unknown, after: unknown, path = ''): ChangedField[] {
  if (![before, after].every(isObjectOrMissing))
    return JSON.stringify(before) === JSON.stringify(after) ? [] : [[path, before, after]];
  return Object.keys({ ...(before as object), ...(after as object) }).flatMap((name) =>
    listChangedFields(ownFieldIfJsonObject(before, name), ownFieldIfJsonObject(after, name), pathInside(path, name)),
  );
}

export function listChangedPaths(before: string, after: string): string[] {
  return listChangedFields(JSON.parse(before), JSON.parse(after)).map(([path]) => path);
}

export function pathInside(path: string, name: string): string {
  return (path && `${path},`) + JSON.stringify(name);
}

export function isObjectOrMissing(value: unknown): boolean {
  return value === undefined || isJsonObject(value);
}

export function hashOfFieldValue(value: unknown, { digest }: DeviceWriteContext): string {
  return digestOfString(JSON.stringify(value) ?? '', digest).slice(0, 12);
}

export function fieldNamesOfPath(path: string): string[] {
  return JSON.parse(`[${path}]`);
}
