/** Reads and type-checks single JSON fields, such as `sort`, for Mango queries and indexes. */

import { limits } from '../../../core/config/config.ts';
import { isLargeJsonValue } from '../../../core/document/json/canonical-json.ts';
import type { JsonObject } from '../../../core/document/json/json-values.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import { ownJsonField } from '../json-arguments.ts';

const formattedLengthMax = 200;

/** @throws TercetError `invalid_key` for an unknown field, which may be misspelt */
export function refuseUnknownFields(body: JsonObject, known: readonly string[]): void {
  const unknown = Object.keys(body).find((name) => !known.includes(name));
  if (unknown !== undefined) throw failure('invalid_key', `Invalid key ${unknown} for this request.`);
}

/** @throws TercetError `missing_required_key` */
export function readRequiredField(body: JsonObject, name: string): unknown {
  const value = ownJsonField(body, name);
  if (value === undefined) throw failure('missing_required_key', `Missing required key: ${name}`);
  return value;
}

/** @throws TercetError `bad_request` */
export function readBooleanField(body: JsonObject, name: string, byDefault: boolean): boolean {
  const value = ownJsonField(body, name) ?? byDefault;
  if (typeof value !== 'boolean') throw invalidFieldError(name, value, 'true or false');
  return value;
}

/** @throws TercetError `bad_request` */
export function readIntegerField(
  body: JsonObject,
  name: string,
  { byDefault, min }: { readonly byDefault: number; readonly min: number },
): number {
  const value = ownJsonField(body, name) ?? byDefault;
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < min) {
    throw invalidFieldError(name, value, `a whole number from ${min} on`);
  }
  return value;
}

/** @throws TercetError `bad_request` */
export function readStringField(body: JsonObject, name: string): string | undefined {
  const value = ownJsonField(body, name);
  if (value === undefined) return undefined;
  if (typeof value !== 'string' || value === '') throw invalidFieldError(name, value, 'a text that is not empty');
  return value;
}

function invalidFieldError(name: string, value: unknown, expected: string): TercetError {
  return failure('bad_request', `\`${name}\` must be ${expected}, not ${formatValueForError(value)}.`);
}

export function formatValueForError(value: unknown): string {
  if (isLargeJsonValue(value)) return 'a very long value';
  const text = JSON.stringify(value) ?? 'nothing';
  return text.length <= formattedLengthMax ? text : `${text.slice(0, formattedLengthMax)}…`;
}

export interface MangoSortSpec {
  readonly fields: readonly string[];
  readonly descending: boolean;
}

/**
 * Reads `["year", {"title": "asc"}]`, from a query or an index.
 * @throws TercetError `invalid_sort_json`, `invalid_sort_field`, `unsupported_mixed_sort`
 */
export function parseMangoSortSpec(value: unknown): MangoSortSpec {
  if (!Array.isArray(value)) {
    throw failure('invalid_sort_json', `Sort must be an array of sort specs, not: ${formatValueForError(value)}`);
  }
  if (value.length > limits.shownFieldsMax) {
    const reason = `Sort has more than ${limits.shownFieldsMax} fields (shownFieldsMax).`;
    throw failure('invalid_sort_json', reason, { limit: 'shownFieldsMax' });
  }
  const specs = value.map(fieldAndDirection);
  const isDescending = specs[0]?.direction === 'desc';
  if (specs.some(({ direction }) => (direction === 'desc') !== isDescending)) {
    throw failure('unsupported_mixed_sort');
  }
  return { fields: specs.map(({ field }) => field), descending: isDescending };
}

function fieldAndDirection(spec: unknown): { readonly field: string; readonly direction: string } {
  const entries = typeof spec === 'string' ? [[spec, 'asc']] : Object.entries((spec ?? {}) as object);
  const [[field, direction] = ['', '']] = entries;
  const isKnown = direction === 'asc' || direction === 'desc';
  if (entries.length !== 1 || field === '' || !isKnown || Array.isArray(spec)) {
    throw failure('invalid_sort_field', `Invalid sort field: ${formatValueForError(spec)}`);
  }
  return { field: field as string, direction };
}
