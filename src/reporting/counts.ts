/** Numbers as the commands print them: `12,000`, `1 document`. The text is the same in every locale. */

export function formatCount(count: number): string {
  return count.toLocaleString('en');
}

export function formatCountWithNoun(count: number, noun: string): string {
  return `${formatCount(count)} ${noun}${count === 1 ? '' : 's'}`;
}
