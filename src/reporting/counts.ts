/** Formats counts for the output of CLI commands such as backup: `12,000`, `1 document`, the same in every locale. */

export function formatCount(count: number): string {
  return count.toLocaleString('en');
}

export function formatCountWithNoun(count: number, noun: string): string {
  return `${formatCount(count)} ${noun}${count === 1 ? '' : 's'}`;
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
