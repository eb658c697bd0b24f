/**
 * Notes for the people who edited the same lines of a text while they were apart. The merge keeps the words of both, which may make
 * no sense together. So the text says where that happened, and shows the lines of each side, until somebody removes the note.
 *
 *     before   Lunch at noon
 *     sides    Lunch at one │ Lunch at two          merged   Lunch at onetwo
 *     note     {"sides": ["Lunch at one", "Lunch at two"]}
 */

import type { Doc, Snapshot } from 'yjs';
import type { Digest } from '../graph/revision.ts';
import { isEqualState, textWith } from './live-text.ts';
import { lineDifferences } from './text-differences.ts';
import { sharedBy, writeAs } from './text-states.ts';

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

/** Notes the lines that both sides have changed. @param doc has the edits of both */
export function noteClashes(doc: Doc, [one, other]: readonly [Snapshot, Snapshot], digest: Digest): void {
  const shared = sharedBy(one, other);
  if (isEqualState(shared, one) || isEqualState(shared, other)) return;
  if (doc.getMap(clashesName).size >= notesMax) return;
  // The last line gets an end, too, so that a line behind it does not change it.
  const textOf = (state: Snapshot) => `${textWith(doc, state).replaceAll('\r\n', '\n')}\n`;
  addClashes(doc, clashingLines(textOf(shared), [one, other].map(textOf)), digest);
}

export function addClashes(doc: Doc, clashes: Iterable<Clash>, digest: Digest): void {
  const notes = doc.getMap<Clash>(clashesName);
  for (const clash of clashes) {
    if (notes.size >= notesMax) return;
    const key = digest(encoder.encode(JSON.stringify(clash)));
    const name = key.slice(0, keyLength);
    if (!notes.has(name)) writeAs(doc, key, () => notes.set(name, clash));
  }
}

/** A change of one side: whole lines of the earlier text from `from` up to `to`, and what is there instead. */
interface Hunk {
  readonly side: number;
  readonly from: number;
  readonly to: number;
  readonly lines: string;
}

function clashingLines(before: string, sides: readonly string[]): readonly Clash[] {
  const hunks = sides.flatMap((text, side) =>
    lineDifferences(before, text).map(
      ({ index, insert, remove }): Hunk => ({ side, from: index, to: index + remove.length, lines: insert }),
    ),
  );
  return grouped(hunks.toSorted((a, b) => a.from - b.from || a.to - b.to)).flatMap((group) => {
    // Lines that are only added stand beside each other.
    if (new Set(group.filter(({ from, to }) => to > from).map(({ side }) => side)).size < 2) return [];
    const [from, to] = [group[0]!.from, group.reduce((end, hunk) => Math.max(end, hunk.to), 0)];
    const shown = sides.map((_, side) => {
      const own = group.filter((hunk) => hunk.side === side);
      return shortened(applied(before, own, { from, to }));
    });
    return shown[0] === shown[1] ? [] : [{ sides: shown }];
  });
}

/** Changes that touch the same lines, together. */
function grouped(hunks: readonly Hunk[]): readonly (readonly Hunk[])[] {
  const groups: Hunk[][] = [];
  let end = -1;
  for (const hunk of hunks) {
    if (hunk.from < end) groups.at(-1)!.push(hunk);
    else groups.push([hunk]);
    end = Math.max(end, hunk.to);
  }
  return groups;
}

function applied(
  before: string,
  hunks: readonly Hunk[],
  { from, to }: { readonly from: number; readonly to: number },
): string {
  let [lines, at] = ['', from];
  for (const hunk of hunks) {
    lines += before.slice(at, hunk.from) + hunk.lines;
    at = hunk.to;
  }
  return lines + before.slice(at, to);
}

function shortened(lines: string): string {
  const text = lines.slice(0, -1);
  return text.length > shownLengthMax ? `${text.slice(0, shownLengthMax)}…` : text;
}
