/**
 * Converts MongoDB's extended JSON in imported rows to plain values, for row-documents.ts. It reads the relaxed,
 * canonical and older forms. Types without a plain form, such as timestamps and regular expressions, stay objects.
 *
 *     {"$oid":"65f1…"} → "65f1…"     {"$numberLong":"9007199254740993"} → 9007199254740993
 *     {"$date":{"$numberLong":"0"}} → "1970-01-01T00:00:00.000Z"
 */

import { isJsonObject, type JsonObject } from '../document/json/json-values.ts';
import { parseJsonNumberText } from './csv-cells.ts';

/** A value without such types is returned itself. */
export function fromMongoExtendedJson(value: unknown): unknown {
  if (Array.isArray(value)) {
    const items = value.map(fromMongoExtendedJson);
    return items.some((item, at) => item !== value[at]) ? items : value;
  }
  if (!isJsonObject(value)) return value;
  const names = Object.keys(value);
  const plain = names[0]?.startsWith('$') ? plainValue(names.toSorted().join(), value) : undefined;
  if (plain !== undefined) return plain;
  const fields = names.map((name) => [name, fromMongoExtendedJson(value[name])] as const);
  return fields.some(([name, field]) => field !== value[name]) ? Object.fromEntries(fields) : value;
}

function plainValue(names: string, typed: JsonObject): unknown {
  const inner = typed[names];
  switch (names) {
    case '$oid':
    case '$uuid':
    case '$symbol':
      return typeof inner === 'string' ? inner : undefined;
    case '$numberInt':
    case '$numberLong':
    case '$numberDouble':
    case '$numberDecimal':
      // JSON has no number for NaN and Infinity, so they stay text.
      return typeof inner === 'string' ? (parseJsonNumberText(inner) ?? inner) : undefined;
    case '$date':
      return dateOf(fromMongoExtendedJson(inner));
    case '$binary':
      return isJsonObject(inner) ? binaryOf(inner.base64, inner.subType) : undefined;
    case '$binary,$type':
      return binaryOf(typed.$binary, typed.$type);
    default:
      return undefined;
  }
}

/** All dates get milliseconds and UTC, so that their texts sort by time. */
function dateOf(value: unknown): string | undefined {
  const hasZone = typeof value === 'string' && /^\d{4}-.*T.*(?:Z|[+-]\d\d:?\d\d)$/.test(value);
  const date = hasZone || typeof value === 'number' ? new Date(value) : undefined;
  return date === undefined || Number.isNaN(date.getTime()) ? undefined : date.toISOString();
}

/** A UUID in its usual form, and other bytes as base64. */
function binaryOf(base64: unknown, subtype: unknown): string | undefined {
  if (typeof base64 !== 'string') return undefined;
  if (Number(subtype) !== 4 || !/^[A-Za-z0-9+/]{22}==$/.test(base64)) return base64;
  const hex = Array.from(atob(base64), (byte) => byte.charCodeAt(0).toString(16).padStart(2, '0')).join('');
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
}
