/**
 * Finds the letters that an editor has moved to other lines, for moved-formats.ts. Yjs knows no move: Enter deletes a part of a line
 * and writes it anew. So only the words tell a move from a deletion, and the person may have changed some of them since.
 */

import { ContentFormat, ContentString, type XmlText } from 'yjs';
import { yjsItemsOf } from './line-letters.ts';

/** A shorter passage may be equal by chance, unless it has a whole word or is all that was deleted. */
const passageLengthMin = 8;
/** A live document searches in the node's main thread. */
const searchedLettersMax = 20_000_000;

export type FormatsOfLetter = (key: string) => unknown;

/** The lines that may hold moved letters, as one text with a space around each line. */
export class CopiedLines {
  readonly #text: string;
  readonly #lines: ReadonlySet<XmlText>;
  /** The places in the text where each format gets another value. */
  readonly #changes = new Map<string, { readonly at: number; readonly value: unknown }[]>();
  #searched = 0;

  constructor(lines: readonly XmlText[]) {
    let text = ' ';
    const change = (key: string, value: unknown) => {
      if (!this.#changes.has(key)) this.#changes.set(key, []);
      this.#changes.get(key)!.push({ at: text.length, value });
    };
    for (const line of lines) {
      const contents = yjsItemsOf(line).flatMap(({ content, deleted }) => (deleted ? [] : content));
      for (const content of contents)
        if (content instanceof ContentString) text += content.str;
        else if (content instanceof ContentFormat) change(content.key, content.value);
      for (const content of contents) if (content instanceof ContentFormat) change(content.key, null);
      text += ' ';
    }
    this.#text = text;
    this.#lines = new Set(lines);
  }

  has(line: XmlText): boolean {
    return this.#lines.has(line);
  }

  /** The formats of a letter. The first one is at 1. */
  formatsAt(at: number): FormatsOfLetter {
    return (key) => {
      const changes = this.#changes.get(key) ?? [];
      let [low, high] = [0, changes.length];
      while (low < high) {
        const middle = (low + high) >> 1;
        if (changes[middle]!.at <= at) low = middle + 1;
        else high = middle;
      }
      return changes[low - 1]?.value;
    };
  }

  /** For each letter, the formats of its copy, if it has one. Undefined when the search takes too long. */
  formatsOfCopies(letters: string): readonly (FormatsOfLetter | undefined)[] | undefined {
    const [wanted, text] = [` ${letters} `, this.#text];
    const found: FormatsOfLetter[] = [];
    for (let from = 0; from < wanted.length - 1;) {
      let [at, length] = [0, 0];
      while (from + length < wanted.length) {
        const next = text.indexOf(wanted.slice(from, from + length + 1), at);
        this.#searched += (next < 0 ? text.length : next) - at + length;
        if (this.#searched > searchedLettersMax) return undefined;
        if (next < 0) break;
        at = next;
        while (from + length < wanted.length && wanted[from + length] === text[at + length]) length++;
      }
      const isCopy = length >= passageLengthMin || length > letters.length || / \S+ /.test(text.slice(at, at + length));
      if (isCopy) for (let step = 0; step < length; step++) found[from + step] ??= this.formatsAt(at + step);
      // A space ends one word and begins the next one.
      from += isCopy ? length - 1 : 1;
    }
    return found.slice(1);
  }
}
