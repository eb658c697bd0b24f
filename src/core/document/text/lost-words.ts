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
 * 5. A lost element without children, such as an image, has a record of its own, whose letters spell its tag.
 */

import {
  ContentString,
  ContentType,
  createID,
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
import { clashesName, elideText, recordClash } from './concurrent-line-edits.ts';
import { isTextPieceInYjsSnapshot } from './text-pieces.ts';
import { subtractYjsDeletions, unionYjsDeletions, type YjsDeletions } from './yjs-snapshots.ts';

/** An attribute may hold a whole picture. */
const attributeLengthMax = 500;

/** Letters of one author whose clocks follow each other. */
type Run = readonly [client: number, clock: number, letters: string];

export interface LostWords {
  /** Names the `XmlText` that had the words, or the element of rule 5. */
  readonly line: string;
  readonly runs: readonly Run[];
}

/** One side of a join. The document has at least the edits of the state. */
export interface YjsJoinSide {
  readonly doc: Doc;
  readonly state: Snapshot;
}

interface Letter extends ID {
  readonly text: string;
}

/** Reads the words from the sides, because a state without a history may lack the contents of its deleted blocks. */
export function findWordsLostInJoin(joined: Doc, sides: readonly YjsJoinSide[]): readonly LostWords[] {
  const lost = subtractYjsDeletions(snapshot(joined).ds, unionYjsDeletions(sides.map(({ state }) => state.ds)));
  return sides.flatMap(({ doc, state }) =>
    findLostWords(doc, lost, (id) => isTextPieceInYjsSnapshot(state, { id }) && !isDeleted(state.ds, id)),
  );
}

/** @param wasShown whether the side that had the line showed this letter beside the lost ones */
export function findLostWords(
  doc: Doc,
  lost: YjsDeletions,
  wasShown: (letter: ID, line: ID) => boolean,
): readonly LostWords[] {
  if (lost.clients.size === 0) return [];
  const [lines, tags] = [new Set<XmlText>(), [] as LostWords[]];
  doc.transact((transaction) =>
    iterateDeletedStructs(transaction, lost, (piece) => {
      if (!(piece instanceof Item)) return;
      if (piece.parent instanceof XmlText && piece.parent._item) lines.add(piece.parent);
      tags.push(...tagOf(piece, lost));
    }),
  );
  const isLost = (letter: ID) => isDeleted(lost, letter);
  const words = [...lines].map((line) => {
    const { id } = line._item!;
    const letters = itemsOf(line)
      .flatMap(({ content, id }) =>
        content instanceof ContentString ? lettersOf([id.client, id.clock, content.str]) : [],
      )
      .filter((letter) => isLost(letter) || wasShown(letter, id));
    // The space behind a word keeps it apart from the next lost one.
    const kept = [...textOf(letters).matchAll(/(\S*)\s?/g)].flatMap(({ 0: spaced, 1: word, index }) => {
      const own = letters.slice(index, index + spaced.length);
      return own.slice(0, word!.length).some(isLost) ? own : own.filter(isLost);
    });
    return { line: `${id.client} ${id.clock}`, runs: runsOf(kept) };
  });
  return [...words, ...tags];
}

/** Rule 5. Only a schema tells an empty block from other content, so the element needs an attribute that is a string, as a source is. */
function tagOf({ content, id }: Item, lost: YjsDeletions): readonly LostWords[] {
  const element = content instanceof ContentType && content.type;
  if (!(element instanceof XmlElement) || element._start !== null) return [];
  const attributes = [...element._map.keys()].sort().flatMap((name) => {
    const item = element._map.get(name)!;
    const value: unknown = item.content.getContent().at(-1);
    if (typeof value !== 'string' || !isDeleted(lost, item.lastId)) return [];
    return { id: item.lastId, text: `${name}=${JSON.stringify(elideText(value, attributeLengthMax, 0))}` };
  });
  if (attributes.length === 0) return [];
  const tag = `<${element.nodeName} ${attributes.map(({ text }) => text).join(' ')}>`;
  // Replicas may have lost different attributes, and a join must not mix the letters of two tags.
  const line = [id, ...attributes.map((attribute) => attribute.id)].map(nameOf).join(' ');
  return [{ line, runs: [[id.client, id.clock, tag]] }];
}

/** Also unites the records that a line has already (rule 3). */
export function recordLostWords(doc: Doc, found: readonly LostWords[], digest: DigestFunction): void {
  const records = recordsOf(doc);
  const all: readonly (LostWords & { readonly key?: string })[] = [...records, ...found];
  for (const line of new Set(all.map((part) => part.line).sort())) {
    const parts = all.filter((part) => part.line === line);
    if (parts.length === 1 && parts[0]!.key !== undefined) continue;
    const byId = new Map(parts.flatMap(({ runs }) => runs.flatMap(lettersOf)).map((one) => [nameOf(one), one]));
    const whole = parts.find(({ key, runs }) => key !== undefined && runs.flatMap(lettersOf).length === byId.size);
    for (const { key } of parts) if (key !== undefined && key !== whole?.key) doc.getMap(clashesName).delete(key);
    if (whole !== undefined) continue;
    const letters = inTextOrder(doc, [...byId.values()]);
    const words = textOf(letters).replace(/ +/g, ' ').trim();
    if (words !== '') recordClash(doc, { sides: ['', words], lost: { line, runs: runsOf(letters) } }, digest);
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
function inTextOrder(doc: Doc, letters: readonly Letter[]): readonly Letter[] {
  const pieces = letters.map((letter) =>
    letter.clock < getState(doc.store, letter.client) ? getItem(doc.store, letter) : undefined,
  );
  const line = pieces[0]?.parent;
  if (!(line instanceof XmlText) || pieces.some((piece) => piece?.parent !== line)) return letters;
  const places = new Map(itemsOf(line).map((item, place) => [item, place]));
  return letters
    .map((letter, at) => ({ letter, place: places.get(pieces[at]!) ?? 0 }))
    .sort((a, b) => a.place - b.place || a.letter.clock - b.letter.clock)
    .map(({ letter }) => letter);
}

function itemsOf(line: XmlText): readonly Item[] {
  const items: Item[] = [];
  for (let item = line._start; item !== null; item = item.right) items.push(item);
  return items;
}

/** Yjs counts the two halves of a surrogate pair, too. */
function lettersOf([client, clock, letters]: Run): readonly Letter[] {
  return letters.split('').map((text, at) => ({ ...createID(client, clock + at), text }));
}

function runsOf(letters: readonly Letter[]): readonly Run[] {
  const runs: [...Run][] = [];
  for (const { client, clock, text } of letters) {
    const last = runs.at(-1);
    if (last?.[0] === client && last[1] + last[2].length === clock) last[2] += text;
    else runs.push([client, clock, text]);
  }
  return runs;
}

function textOf(letters: readonly Letter[]): string {
  return letters.map(({ text }) => text).join('');
}

function nameOf({ client, clock }: ID): string {
  return `${client} ${clock}`;
}
