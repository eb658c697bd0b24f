/** The order of ids. It stands apart from collation.ts, because a device needs it in its first download, and the collation only later. */

/** By code units: the order of ids and keys in the store. */
export function compareCodeUnits(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
