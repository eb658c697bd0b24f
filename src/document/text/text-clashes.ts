/**
 * Notes for the people who edited the same lines of a text while they were apart. The merge keeps the words of both, which may make
 * no sense together. So the text says where that happened, and shows the lines of each side, until somebody removes the note.
 *
 *     before   Lunch at noon
 *     sides    Lunch at one │ Lunch at two          merged   Lunch at one two
 *     note     {"sides": ["Lunch at one", "Lunch at two"]}
 */

import type { Doc } from 'yjs';
import type { Digest } from '../graph/revision.ts';
import { applied, type Difference, lineDifferences, linesOf } from './text-differences.ts';
import { writeAs } from './text-states.ts';

/** The name of the map in Yjs. Its keys follow from the notes, so two nodes that find the same clash note it once. */
const clashesName = 'clashes';

/** A text with more notes is not compared any more. */
const notesMax = 100;
const shownLengthMax = 2_000;
const keyLength = 16;
const encoder = new TextEncoder();

export interface Clash {
  /** The lines as each side left them. */
  readonly sides: readonly string[];
}

/** The notes that nobody has removed yet, by their keys. */
export function clashesOf(doc: Doc): ReadonlyMap<string, Clash> {
  const notes = [...doc.getMap<Partial<Clash> | null>(clashesName).entries()];
  // Editors can write into the map, too.
  return new Map(notes.flatMap(([key, note]) => (isClash(note) ? [[key, note]] : [])));
}

function isClash(note: Partial<Clash> | null): note is Clash {
  return Array.isArray(note?.sides) && note.sides.every((side) => typeof side === 'string');
}

/** Notes the lines that several sides have changed. */
export function noteClashes(doc: Doc, before: string, sides: readonly string[], digest: Digest): void {
  const notes = doc.getMap<Clash>(clashesName);
  // The last line gets an end, too, so that a line behind it does not change it.
  const ended = (text: string) => text && `${text.replaceAll('\r\n', '\n')}\n`;
  for (const clash of notes.size < notesMax ? clashingLines(ended(before), sides.map(ended)) : []) {
    if (notes.size >= notesMax) return;
    const key = digest(encoder.encode(JSON.stringify(clash)));
    const name = key.slice(0, keyLength);
    if (!notes.has(name)) writeAs(doc, key, () => notes.set(name, clash));
  }
}

/** A change of one side, in whole lines. */
interface Hunk extends Difference {
  readonly side: number;
}

function clashingLines(before: string, sides: readonly string[]): readonly Clash[] {
  const hunks = sides.flatMap((text, side) =>
    lineDifferences(before, text)
      .flatMap(lineByLine)
      .map((change): Hunk => ({ ...change, side })),
  );
  return grouped(hunks.toSorted((a, b) => a.index - b.index || endOf(a) - endOf(b))).flatMap((group) => {
    // Lines that are only added stand beside each other.
    const changers = new Set(group.filter(({ remove }) => remove !== '').map(({ side }) => side));
    if (changers.size < 2) return [];
    const [from, to] = [group[0]!.index, group.reduce((end, hunk) => Math.max(end, endOf(hunk)), 0)];
    const shown = [...changers].sort().map((side) => {
      const own = group.filter((hunk) => hunk.side === side).map((hunk) => ({ ...hunk, index: hunk.index - from }));
      return shortened(applied(before.slice(from, to), own));
    });
    return new Set(shown).size < 2 ? [] : [{ sides: shown }];
  });
}

/** Neighbouring lines that were each changed clash each by itself. */
function lineByLine(change: Difference): readonly Difference[] {
  const [before, after] = [linesOf(change.remove), linesOf(change.insert)];
  if (before.length !== after.length) return [change];
  let { index } = change;
  return before.flatMap((remove, at) => {
    index += remove.length;
    return remove === after[at] ? [] : { index: index - remove.length, insert: after[at]!, remove };
  });
}

/** Changes that touch the same lines, together. */
function grouped(hunks: readonly Hunk[]): readonly (readonly Hunk[])[] {
  const groups: Hunk[][] = [];
  let end = -1;
  for (const hunk of hunks) {
    if (hunk.index < end) groups.at(-1)!.push(hunk);
    else groups.push([hunk]);
    end = Math.max(end, endOf(hunk));
  }
  return groups;
}

function endOf({ index, remove }: Difference): number {
  return index + remove.length;
}

function shortened(lines: string): string {
  const text = lines.slice(0, -1);
  return text.length > shownLengthMax ? `${text.slice(0, shownLengthMax)}…` : text;
}
