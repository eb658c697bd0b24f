/** The letters of a line of rich text, each with its Yjs id, for the records of lost-words.ts. */

import { ContentString, createID, type ID, type Item, type XmlElement, type XmlText } from 'yjs';

/** Letters of one author whose clocks follow each other. */
export type LetterRun = readonly [client: number, clock: number, letters: string];

export interface IdentifiedLetter extends ID {
  readonly text: string;
}

/** Also the deleted ones. */
export function yjsItemsOf(type: XmlElement | XmlText): readonly Item[] {
  const items: Item[] = [];
  for (let item = type._start; item !== null; item = item.right) items.push(item);
  return items;
}

export function lettersOfYjsItem({ content, id }: Item): readonly IdentifiedLetter[] {
  return content instanceof ContentString ? lettersOfRun([id.client, id.clock, content.str]) : [];
}

/** Yjs counts the two halves of a surrogate pair, too. */
export function lettersOfRun([client, clock, letters]: LetterRun): readonly IdentifiedLetter[] {
  return letters.split('').map((text, at) => ({ ...createID(client, clock + at), text }));
}

export function runsOfLetters(letters: readonly IdentifiedLetter[]): readonly LetterRun[] {
  const runs: [...LetterRun][] = [];
  for (const { client, clock, text } of letters) {
    const last = runs.at(-1);
    if (last?.[0] === client && last[1] + last[2].length === clock) last[2] += text;
    else runs.push([client, clock, text]);
  }
  return runs;
}
