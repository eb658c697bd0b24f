/**
 * Keeps the words that a join of Yjs states drops from a rich text, as a clash. Merges, devices and live documents call it. An editor
 * replaces a block to change its kind, and Yjs then deletes all that others type into the old block at the same time.
 *
 *     before   <paragraph>Buy tea</paragraph>
 *     sides    <heading>Buy tea</heading> │ <paragraph>Buy tea and ham</paragraph>
 *     joined   <heading>Buy tea</heading>            record   {"sides": ["", "and ham"]}
 *
 * 1. A letter is lost if the join has deleted it and no side had. Only the join can tell, because Yjs does not store who deleted what.
 * 2. A record has whole words, because an editor that sends a difference takes some letters of a new word from its neighbour.
 * 3. A line has one record. Replicas lose different parts of what somebody types, so a record names its letters, and a join unites them.
 * 4. A record gives way only to one with more letters, or with the same ones and a lower key. So crossing joins never delete both.
 * 5. A lost element, attribute or format has a record of its own, which begins with a tag (lost-tags.ts, moved-formats.ts).
 */

import {
  ContentType,
  type Doc,
  getItem,
  getState,
  type ID,
  Item,
  isDeleted,
  iterateDeletedStructs,
  type Snapshot,
  snapshot,
  XmlElement,
  XmlText,
} from 'yjs';
import type { DigestFunction } from '../graph/revision.ts';
import { isJsonObject } from '../json/json-values.ts';
import { clashesName, recordClash } from './concurrent-line-edits.ts';
import {
  type IdentifiedLetter,
  type LetterRun,
  lettersOfRun,
  lettersOfYjsItem,
  runsOfLetters,
  yjsItemsOf,
} from './line-letters.ts';
import { findLostTags, type YjsJoinKnowledge } from './lost-tags.ts';
import { findFormatsMovedBetween } from './moved-formats.ts';
import { isTextPieceInYjsSnapshot } from './text-pieces.ts';
import { subtractYjsDeletions, unionYjsDeletions, type YjsDeletions } from './yjs-snapshots.ts';

export interface LostWords {
  /** Names the `XmlText` that had the words, or the piece of rule 5 and then its tag. */
  readonly line: string;
  readonly runs: readonly LetterRun[];
}

/** One side of a join. The document has at least the edits of the state. */
export interface YjsJoinSide {
  readonly doc: Doc;
  readonly state: Snapshot;
}

/** Reads the words from the sides, because a state without a history may lack the contents of its deleted blocks. */
export function findWordsLostInJoin(joined: Doc, sides: readonly YjsJoinSide[]): readonly LostWords[] {
  const deleted = snapshot(joined).ds;
  const lost = subtractYjsDeletions(deleted, unionYjsDeletions(sides.map(({ state }) => state.ds)));
  const hadDeleterSeen = (id: ID, block: ID) =>
    sides.some(({ state }) => isDeleted(state.ds, block) && isTextPieceInYjsSnapshot(state, { id }));
  return sides.flatMap(({ doc, state }) => {
    const wasShown = (id: ID) => isTextPieceInYjsSnapshot(state, { id }) && !isDeleted(state.ds, id);
    const moved = sides.flatMap((other) => findFormatsMovedBetween(joined, doc, state, other.state));
    return [...findLostWords(doc, lost, { joined, hadDeleterSeen, wasShown }), ...moved];
  });
}

export function findLostWords(doc: Doc, lost: YjsDeletions, known: YjsJoinKnowledge): readonly LostWords[] {
  if (lost.clients.size === 0) return [];
  const blocks = new Set<XmlElement | XmlText>();
  doc.transact((transaction) =>
    iterateDeletedStructs(transaction, lost, (piece) => {
      if (!(piece instanceof Item)) return;
      for (const type of [piece.parent, piece.content instanceof ContentType && piece.content.type])
        if ((type instanceof XmlElement || type instanceof XmlText) && type._item) blocks.add(type);
    }),
  );
  const isLost = (letter: ID) => isDeleted(lost, letter);
  const lines = [...blocks].filter((block) => block instanceof XmlText);
  const words = lines.map((line) => {
    const { id } = line._item!;
    const letters = yjsItemsOf(line)
      .flatMap(lettersOfYjsItem)
      .filter((letter) => isLost(letter) || known.wasShown(letter, id));
    // The space behind a word keeps it apart from the next lost one.
    const kept = [...textOf(letters).matchAll(/(\S*)\s?/g)].flatMap(({ 0: spaced, 1: word, index }) => {
      const own = letters.slice(index, index + spaced.length);
      return own.slice(0, word!.length).some(isLost) ? own : own.filter(isLost);
    });
    return { line: `${id.client} ${id.clock}`, runs: runsOfLetters(kept) };
  });
  return [...words, ...[...blocks].flatMap((block) => findLostTags(block, { ...known, isLost }))];
}

/** Also unites the records that a line has already (rule 3). */
export function recordLostWords(doc: Doc, found: readonly LostWords[], digest: DigestFunction): void {
  const records = recordsOf(doc);
  const all: readonly (LostWords & { readonly key?: string })[] = [...records, ...found];
  for (const line of new Set(all.map((part) => part.line).sort())) {
    const parts = all.filter((part) => part.line === line);
    if (parts.length === 1 && parts[0]!.key !== undefined) continue;
    const byId = new Map(parts.flatMap(({ runs }) => runs.flatMap(lettersOfRun)).map((one) => [nameOf(one), one]));
    const whole = parts.find(({ key, runs }) => key !== undefined && runs.flatMap(lettersOfRun).length === byId.size);
    for (const { key } of parts) if (key !== undefined && key !== whole?.key) doc.getMap(clashesName).delete(key);
    if (whole !== undefined) continue;
    const letters = inTextOrder(doc, [...byId.values()]);
    const words = (/<.*/s.exec(line)?.[0] ?? '') + textOf(letters).replace(/ +/g, ' ').trim();
    if (words !== '') recordClash(doc, { sides: ['', words], lost: { line, runs: runsOfLetters(letters) } }, digest);
  }
}

export function hasLineWithSeveralLostWordRecords(doc: Doc): boolean {
  const lines = recordsOf(doc).map(({ line }) => line);
  return new Set(lines).size < lines.length;
}

/** In the order of their keys. */
function recordsOf(doc: Doc): readonly (LostWords & { readonly key: string })[] {
  const records = doc.getMap<{ readonly lost?: unknown } | null>(clashesName);
  return [...records.keys()].sort().flatMap((key) => {
    const lost = records.get(key)?.lost;
    return isLostWords(lost) ? { ...lost, key } : [];
  });
}

/** Editors can write into the map, too. */
function isLostWords(value: unknown): value is LostWords {
  const isCount = (number: unknown) => Number.isSafeInteger(number) && (number as number) >= 0;
  const isRun = (run: unknown) =>
    Array.isArray(run) && isCount(run[0]) && isCount(run[1]) && typeof run[2] === 'string';
  return isJsonObject(value) && typeof value.line === 'string' && Array.isArray(value.runs) && value.runs.every(isRun);
}

/** Letters keep their order if the state has dropped their line, as releases up to 0.5.0 do without a history. */
function inTextOrder(doc: Doc, letters: readonly IdentifiedLetter[]): readonly IdentifiedLetter[] {
  const pieces = letters.map((letter) =>
    letter.clock < getState(doc.store, letter.client) ? getItem(doc.store, letter) : undefined,
  );
  const line = pieces[0]?.parent;
  if (!(line instanceof XmlText) || pieces.some((piece) => piece?.parent !== line)) return letters;
  const places = new Map(yjsItemsOf(line).map((item, place) => [item, place]));
  return letters
    .map((letter, at) => ({ letter, place: places.get(pieces[at]!) ?? 0 }))
    .sort((a, b) => a.place - b.place || a.letter.clock - b.letter.clock)
    .map(({ letter }) => letter);
}

function textOf(letters: readonly IdentifiedLetter[]): string {
  return letters.map(({ text }) => text).join('');
}

function nameOf({ client, clock }: ID): string {
  return `${client} ${clock}`;
}
