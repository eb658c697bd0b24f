/**
 * Compares document ids by code units, for queries on nodes and devices. It stands apart from collation.ts, because a
 * device needs it in its first download, and the collation only later.
 */

export function compareCodeUnits(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
