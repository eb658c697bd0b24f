/** Shortens a long list of database names for the messages of the leaderless strategy and of a node's removal. */

const namedMax = 5;

/** `a, b`, or `a, b, c, d, e and 9995 more`. */
export function formatTruncatedNameList(names: readonly string[]): string {
  const named = names.toSorted().slice(0, namedMax).join(', ');
  return names.length > namedMax ? `${named} and ${names.length - namedMax} more` : named;
}
