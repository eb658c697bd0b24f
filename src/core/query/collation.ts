/**
 * Compares JSON values in CouchDB's order, for views and for Mango queries on nodes and devices: null, false, true,
 * numbers, strings, arrays, objects.
 *
 * Strings are in the order of Unicode's root collation (a < B < c), so every node sorts alike, whatever its language. Different
 * strings can be equal in that order, such as ü written as one character and as two. Objects are compared field by field, in
 * the order of their names. CouchDB uses the order in which fields were written, which Tercet does not keep, because it stores
 * canonical JSON.
 */

import { compareCodeUnits } from './code-units.ts';

/** Made when it is first needed: many nodes never sort, and would start later for it. */
let inCollation = (a: string, b: string): number => {
  // English uses the root collation unchanged; other languages adapt it.
  inCollation = new Intl.Collator('en', { usage: 'sort', sensitivity: 'variant', numeric: false }).compare;
  return inCollation(a, b);
};

/** The order of the values: ids of documents are ordered by code units. */
export type CollationMode = 'collated' | 'code_units';

type CompareTexts = (a: string, b: string) => number;

/** The order of selectors and indexes: negative when `a` comes first. Both values come from JSON.parse. */
export function compareCollated(a: unknown, b: unknown): number {
  return compare(a, b, collateTexts);
}

/** As {@link compareCollated}, but 0 only for the same value: code units decide between strings that collate alike. */
export function compareCollatedWithTieBreak(a: unknown, b: unknown): number {
  return compare(a, b, compareTexts);
}

function compare(a: unknown, b: unknown, texts: CompareTexts): number {
  const rank = rankOf(a);
  const order = rank - rankOf(b);
  if (order !== 0) return order;
  if (typeof a === 'number') return a - (b as number);
  if (typeof a === 'string') return texts(a, b as string);
  if (Array.isArray(a)) return compareArrays(a, b as readonly unknown[], texts);
  if (typeof a === 'object' && a !== null) return compareObjects(a, b as object, texts);
  return 0;
}

function rankOf(value: unknown): number {
  switch (typeof value) {
    case 'boolean':
      return value ? 3 : 2;
    case 'number':
      return 4;
    case 'string':
      return 5;
    default:
      return value === null ? 1 : Array.isArray(value) ? 6 : 7;
  }
}

function collateTexts(a: string, b: string): number {
  return a === b ? 0 : inCollation(a, b);
}

function compareTexts(a: string, b: string): number {
  return collateTexts(a, b) || compareCodeUnits(a, b);
}

function compareArrays(a: readonly unknown[], b: readonly unknown[], texts: CompareTexts): number {
  for (let i = 0; i < a.length && i < b.length; i++) {
    const order = compare(a[i], b[i], texts);
    if (order !== 0) return order;
  }
  return a.length - b.length;
}

function compareObjects(a: object, b: object, texts: CompareTexts): number {
  const fieldsOfA = Object.entries(a).sort(byName);
  const fieldsOfB = Object.entries(b).sort(byName);
  for (let i = 0; i < fieldsOfA.length && i < fieldsOfB.length; i++) {
    const [nameInA, valueInA] = fieldsOfA[i]!;
    const [nameInB, valueInB] = fieldsOfB[i]!;
    const order = texts(nameInA, nameInB) || compare(valueInA, valueInB, texts);
    if (order !== 0) return order;
  }
  return fieldsOfA.length - fieldsOfB.length;
}

function byName([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number {
  return compareTexts(a, b);
}
