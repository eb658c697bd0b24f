/**
 * Converts the types that MongoDB and Firebase write into JSON to plain values, for an import. It reads MongoDB's relaxed,
 * canonical and older forms. Types without a plain form, such as regular expressions, stay objects.
 *
 *     {"$oid":"65f1…"} → "65f1…"     {"$numberLong":"9007199254740993"} → 9007199254740993
 *     {"$date":{"$numberLong":"0"}} → "1970-01-01T00:00:00.000Z"
 */

import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import { parseJsonNumberText } from './csv-cells.ts';

/** A value without such types is returned itself. */
export function fromMongoExtendedJson(value: unknown): unknown {
  return withPlainValues(value, (names, typed) =>
    names[0]?.startsWith('$') ? plainValue(names.toSorted().join(), typed) : undefined,
  );
}

/** Reads the exports of the Realtime Database, and those of the usual programs for Firestore. */
export function fromFirebaseJson(value: unknown): unknown {
  return withPlainValues(value, (names, typed) => {
    const { __collections__, ...fields } = typed;
    if (isJsonObject(__collections__) && Object.keys(__collections__).length === 0) return fromFirebaseJson(fields);
    switch (names.length === 2 && names.toSorted().join()) {
      case '.priority,.value':
        return typed['.value'];
      case '__datatype__,value':
        return fromFirebaseJson(typed.value);
      case '_latitude,_longitude':
        return { latitude: typed._latitude, longitude: typed._longitude };
      case '_nanoseconds,_seconds':
        return firestoreTimeOf(typed);
      default:
        return undefined;
    }
  });
}

function withPlainValues(value: unknown, plainOf: (names: readonly string[], typed: JsonObject) => unknown): unknown {
  if (Array.isArray(value)) {
    const items = value.map((item) => withPlainValues(item, plainOf));
    return items.some((item, at) => item !== value[at]) ? items : value;
  }
  if (!isJsonObject(value)) return value;
  const names = Object.keys(value);
  const plain = plainOf(names, value);
  if (plain !== undefined) return plain;
  const fields = names.map((name) => [name, withPlainValues(value[name], plainOf)] as const);
  return fields.some(([name, field]) => field !== value[name]) ? Object.fromEntries(fields) : value;
}

/** Digits beyond the milliseconds stay, unless they are zeros. */
function firestoreTimeOf({ _nanoseconds, _seconds }: JsonObject): string | undefined {
  if (!Number.isInteger(_seconds) || !/^\d{1,9}$/.test(String(_nanoseconds))) return undefined;
  const fraction = String(_nanoseconds)
    .padStart(9, '0')
    .replace(/0{1,6}$/, '');
  return isoDateOf(Number(_seconds) * 1_000)?.replace('000Z', `${fraction}Z`);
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
      return isoDateOf(fromMongoExtendedJson(inner));
    case '$binary':
      return isJsonObject(inner) ? binaryOf(inner.base64, inner.subType) : undefined;
    case '$binary,$type':
      return binaryOf(typed.$binary, typed.$type);
    default:
      return undefined;
  }
}

/** All dates get milliseconds and UTC, so that their texts sort by time. */
export function isoDateOf(value: unknown): string | undefined {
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
