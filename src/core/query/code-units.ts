/** Compares document ids by code units, for queries on nodes and devices. */

export function compareCodeUnits(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
