/** Formats counts for the output of CLI commands such as backup: `12,000`, `1 document`, the same in every locale. */

export function formatCount(count: number): string {
  return count.toLocaleString('en');
}

export function formatCountWithNoun(count: number, noun: string): string {
  return `${formatCount(count)} ${noun}${count === 1 ? '' : 's'}`;
}

/** At most about one line of names: `a, b and 3,000 more`. @param count that of all names, if the list has only the first ones */
export function formatNameList(names: readonly string[], count = names.length): string {
  const listed = names.slice(0, 20);
  return `${listed.join(', ')}${count > listed.length ? ` and ${formatCount(count - listed.length)} more` : ''}`;
}

/** The progress of a backup or restore. Its revisions include tombstones and conflicts, which the number of documents leaves out. */
export function formatProgress(revisions: number, documents: number): string {
  return `${formatCount(revisions)} ${revisions > documents ? 'revisions' : `of ${formatCount(documents)}`}`;
}

export function formatByteSize(bytes: number): string {
  const units = { TB: 1e12, GB: 1e9, MB: 1e6, KB: 1e3 };
  const [unit, size] = Object.entries(units).find(([, each]) => bytes >= each) ?? ['B', 1];
  return `${Number((bytes / size).toFixed(1))} ${unit}`;
}

/** `90 seconds`, `3 hours`: in the largest unit of which there are at least two. */
export function formatTimeSpan(ms: number): string {
  const units = { day: 86_400_000, hour: 3_600_000, minute: 60_000 };
  const [unit, length] = Object.entries(units).find(([, each]) => ms >= 2 * each) ?? ['second', 1_000];
  return formatCountWithNoun(Math.floor(ms / length), unit);
}
