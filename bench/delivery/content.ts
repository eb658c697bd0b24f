/** What the people of a group share. It is the same in all systems. */

export interface CountedDocument {
  /** The number of the last edit. */
  readonly count: number;
  readonly text: string;
}

export const documentIds = Array.from({ length: 10 }, (_, at) => `card-${at}`);

export function idOfEdit(edit: number): string {
  return documentIds[edit % documentIds.length]!;
}

/** Words that do not repeat, so that neither compression nor a search for differences has it easy. */
export function proseOf(length: number): string {
  const wordAt = (at: number) => (Math.imul(at + 1, 0x9e3779b1) >>> 0).toString(36) + (at % 12 === 11 ? '\n' : ' ');
  return Array.from({ length: length / 4 }, (_, at) => wordAt(at))
    .join('')
    .slice(0, length);
}

/** A document whose JSON has this many bytes. */
export function documentOf(bytes: number): CountedDocument {
  const text = proseOf(bytes - JSON.stringify({ count: 0, text: '' }).length).replaceAll('\n', ' ');
  return { count: 0, text };
}

/** A text of `size` characters grows by one with each edit, in its middle. */
export function typeInto(text: { insert(at: number, letter: string): void }, size: number, edit: number): void {
  text.insert(size / 2 + edit - 1, 'x');
}
