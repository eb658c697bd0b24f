/**
 * Records in a collaborative (Yjs) text which lines several people edited concurrently. A text merge keeps the words of
 * both, which may make no sense together, so it writes such a record. Editors and the text's history show the record
 * until somebody removes it.
 *
 *     before   Lunch at noon
 *     sides    Lunch at one │ Lunch at two          merged   Lunch at one two
 *     record   {"sides": ["Lunch at one", "Lunch at two"]}
 *
 * People who type in one paragraph cause a record with each merge, and the state keeps removed ones too. So a record grows with
 * the changes, and not with the paragraph.
 */

import type { Doc } from 'yjs';
import type { DigestFunction } from '../graph/revision.ts';
import { applyTextDiff, diffTextByLines, diffTextByWords, splitTextIntoLines, type TextDiffHunk } from './text-diff.ts';
import { writeAsDeterministicYjsClient } from './yjs-snapshots.ts';

/** The name of the map in Yjs. Its keys follow from the records, so two nodes that find the same clash record it once. */
export const clashesName = 'clashes';

/** A text with more records is not compared any more. */
const recordsMax = 100;
const excerptLengthMax = 2_000;
const wholeLinesLengthMax = 200;
/** Of longer lines, so many characters stay on each side of a change. */
const contextLength = 30;
const keyLength = 16;
const encoder = new TextEncoder();

export interface ConcurrentLineEdit {
  /** The lines as each side left them. In long ones, `…` stands for words that are far from its changes. */
  readonly sides: readonly string[];
}

interface ClashRecord extends ConcurrentLineEdit {
  /** Only lost-words.ts reads it. */
  readonly lost?: object;
}

/** The records that nobody has removed yet, by their keys. */
export function listConcurrentLineEdits(doc: Doc): ReadonlyMap<string, ConcurrentLineEdit> {
  const records = [...doc.getMap<Partial<ConcurrentLineEdit> | null>(clashesName).entries()];
  const forPeople = ({ lost, ...clash }: ClashRecord) => clash;
  // Editors can write into the map, too.
  return new Map(records.flatMap(([key, record]) => (isClash(record) ? [[key, forPeople(record)]] : [])));
}

function isClash(record: Partial<ConcurrentLineEdit> | null): record is ConcurrentLineEdit {
  return Array.isArray(record?.sides) && record.sides.every((side) => typeof side === 'string');
}

export function recordConcurrentLineEdits(
  doc: Doc,
  before: string,
  sides: readonly string[],
  digest: DigestFunction,
): void {
  const records = doc.getMap<ConcurrentLineEdit>(clashesName);
  // The last line gets an end, too, so that a line behind it does not change it.
  const ended = (text: string) => text && `${text.replaceAll('\r\n', '\n')}\n`;
  for (const clash of records.size < recordsMax ? clashingLines(ended(before), sides.map(ended)) : []) {
    if (records.size >= recordsMax) return;
    recordClash(doc, clash, digest);
  }
}

export function hasCapacityForClashes(doc: Doc): boolean {
  return doc.getMap(clashesName).size < recordsMax;
}

/** Keeps the lines that somebody wrote in place of those of a rich text. The record has them whole, because the text does not. */
export function recordLinesWrittenOverRichText(doc: Doc, words: string, written: string, digest: DigestFunction): void {
  for (const { insert, remove } of diffTextByLines(`${words}\n`, `${written}\n`))
    recordClash(doc, { sides: [remove.slice(0, -1), insert.slice(0, -1)] }, digest);
}

export function recordClash(doc: Doc, clash: ClashRecord, digest: DigestFunction): void {
  const records = doc.getMap<ConcurrentLineEdit>(clashesName);
  const key = digest(encoder.encode(JSON.stringify(clash)));
  const name = key.slice(0, keyLength);
  if (!records.has(name)) writeAsDeterministicYjsClient(doc, key, () => records.set(name, clash));
}

/** A change of one side, in whole lines. */
interface Hunk extends TextDiffHunk {
  readonly side: number;
}

function clashingLines(before: string, sides: readonly string[]): readonly ConcurrentLineEdit[] {
  const hunks = sides.flatMap((text, side) =>
    diffTextByLines(before, text)
      .flatMap(lineByLine)
      .map((change): Hunk => ({ ...change, side })),
  );
  return grouped(hunks.toSorted((a, b) => a.index - b.index || endOf(a) - endOf(b))).flatMap((group) => {
    // Lines that are only added stand beside each other.
    const changers = new Set(group.filter(({ remove }) => remove !== '').map(({ side }) => side));
    if (changers.size < 2) return [];
    const [from, to] = [group[0]!.index, group.reduce((end, hunk) => Math.max(end, endOf(hunk)), 0)];
    const excerpts = [...changers].sort().map((side) => {
      const own = group.filter((hunk) => hunk.side === side).map((hunk) => ({ ...hunk, index: hunk.index - from }));
      const lines = before.slice(from, to);
      return excerptOf(lines.slice(0, -1), applyTextDiff(lines, own).slice(0, -1));
    });
    return new Set(excerpts).size < 2 ? [] : [{ sides: excerpts }];
  });
}

/** Neighbouring lines that were each changed clash each by itself. */
function lineByLine(change: TextDiffHunk): readonly TextDiffHunk[] {
  const [before, after] = [splitTextIntoLines(change.remove), splitTextIntoLines(change.insert)];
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

function endOf({ index, remove }: TextDiffHunk): number {
  return index + remove.length;
}

function excerptOf(before: string, after: string): string {
  if (after.length <= wholeLinesLengthMax) return after;
  let [excerpt, at] = ['', 0];
  for (const [count, change] of diffTextByWords(before, after).entries()) {
    excerpt += elideText(before.slice(at, change.index), count > 0 ? contextLength : 0, contextLength) + change.insert;
    at = endOf(change);
  }
  excerpt += elideText(before.slice(at), contextLength, 0);
  return elideText(excerpt, excerptLengthMax, 0);
}

/** Keeps so many characters at each end, and splits no surrogate pair. */
export function elideText(text: string, first: number, last: number): string {
  const head = [...text.slice(0, 2 * first)].slice(0, first).join('');
  const tail = last > 0 ? [...text.slice(-2 * last)].slice(-last).join('') : '';
  return head.length + tail.length < text.length ? `${head}…${tail}` : text;
}
