/**
 * Finds the formats that lose their letters in a line that stays, for lost-words.ts. Enter deletes a part of a line and writes it anew,
 * without the formats that others give it meanwhile. Their markers stay in the old line.
 *
 *     sides    Buy ¶ tea │ ‹bold›Buy tea‹plain›        joined   ‹bold›Buy ‹plain› ¶ tea        record   <bold>tea
 *
 * 1. A format is lost on the letters whose copies lack it (moved-letters.ts), or on all its letters if none is left anywhere.
 * 2. Two states tell what each side had seen. The single update of a connected editor does not, so its pieces have to.
 */

import { equalityDeep } from 'lib0/function';
import {
  ContentDeleted,
  ContentFormat,
  ContentString,
  ContentType,
  createDeleteSet,
  createID,
  type Doc,
  findIndexSS,
  getItem,
  type ID,
  Item,
  isDeleted,
  iterateDeletedStructs,
  type Snapshot,
  XmlElement,
  XmlText,
} from 'yjs';
import { type IdentifiedLetter, lettersOfYjsItem, yjsItemsOf } from './line-letters.ts';
import { spansOf, tagOfFormat } from './lost-tags.ts';
import { CopiedLines, type FormatsOfLetter } from './moved-letters.ts';
import { isTextPieceInYjsSnapshot } from './text-pieces.ts';
import type { YjsDeletions } from './yjs-snapshots.ts';

const blanksMax = 100;
/** Of all formats of a line together, which may overlap. */
const formattedLettersMax = 2_000_000;

type Clocks = ReadonlyMap<number, number>;

/** What is known of a person who has formatted a line, and of another one who has deleted letters from it. */
interface Race {
  /** By the first person. */
  readonly wasShown: (piece: ID) => boolean;
  /** By the second one. */
  readonly wasDeleted: (letter: ID) => boolean;
  /** Whether the second one has left this letter in the line. Enter moves nothing from between two such letters. */
  readonly wasKept: (letter: ID) => boolean;
  /** Whether the second one lacked this marker. With `perhaps`, only a copy without the format shows that. */
  readonly wasUnseen: (marker: ID) => boolean | 'perhaps';
  readonly copies: () => CopiedLines;
}

/** @param doc has at least the edits of the formatter */
export function findFormatsMovedBetween(joined: Doc, doc: Doc, formatter: Snapshot, mover: Snapshot) {
  const has = (state: Snapshot, id: ID) => isTextPieceInYjsSnapshot(state, { id });
  const wasShown = (id: ID) => has(formatter, id) && !isDeleted(formatter.ds, id);
  let copies: CopiedLines | undefined;
  const race: Race = {
    wasShown,
    wasDeleted: (id) => isDeleted(mover.ds, id),
    wasKept: (id) => has(mover, id) && !isDeleted(mover.ds, id),
    wasUnseen: (id) => !has(mover, id),
    copies: () => (copies ??= new CopiedLines(linesAmong(itemsSince(joined, formatter.sv)))),
  };
  const markers = itemsSince(doc, mover.sv).filter(
    (item) => item.content instanceof ContentFormat && wasShown(item.id),
  );
  return linesAround(markers)
    .filter(({ _item }) => isIn(joined, _item!.id))
    .flatMap((line) => findMovedFormats(line, race));
}

/** An update of an editor, which the document has just taken. */
export interface AppliedUpdate {
  /** The state vector without it. */
  readonly before: Clocks;
  /** What it has deleted. */
  readonly made: YjsDeletions;
  /** The deleted letters of which a text without a history has only the length. Other lengths may have been markers. */
  readonly dropped: YjsDeletions;
}

/** For a connected editor's Enter that follows somebody's format. It reads only lines that lose letters while another line is made. */
export function findFormatsOfLateSplit(doc: Doc, { before, made }: AppliedUpdate) {
  const newLines = linesAmong(itemsSince(doc, before));
  if (newLines.length === 0) return [];
  const deleted: Item[] = [];
  doc.transact((transaction) =>
    iterateDeletedStructs(transaction, made, (piece) => piece instanceof Item && deleted.push(piece)),
  );
  let copies: CopiedLines | undefined;
  const race: Race = {
    wasShown: (id) => !isNewSince(before, id) && (isIn(doc, id) || isDeleted(made, id)),
    wasDeleted: (id) => isDeleted(made, id),
    wasKept: () => false,
    wasUnseen: (id) => isIn(doc, id) && 'perhaps',
    copies: () => (copies ??= new CopiedLines(newLines)),
  };
  return linesAround(deleted).flatMap((line) => (line._item!.deleted ? [] : findMovedFormats(line, race)));
}

/**
 * For a format that follows somebody's Enter. It reads only lines that get a marker beside a deleted letter, so a typed key costs nothing.
 * @param heard the deletions of a returning editor. If it has heard of the Enter, its state does not tell that its format came first,
 *   and Yjs has deleted the markers that have no letters left
 */
export function findLateFormats(doc: Doc, { before, dropped, made }: AppliedUpdate, heard?: YjsDeletions) {
  const itemAt = (id: ID) => getItem(doc.store, id);
  const isNew = (id: ID) => isNewSince(before, id);
  const isLetter = (id: ID) => itemAt(id).content instanceof ContentString || isDeleted(dropped, id);
  const wasDeletedBefore = (id: ID) => !isIn(doc, id) && !isNew(id) && !isDeleted(made, id) && isLetter(id);
  const isMarker = ({ content, deleted, id }: Item) =>
    content instanceof ContentFormat && isNew(id) && (heard !== undefined || !deleted);

  // Yjs puts a marker behind the deleted pieces that its author knows of. So its author still saw the letter after it.
  // An undo puts it before the old marker instead.
  const seen = new Set<Item>();
  for (const { rightOrigin: next } of itemsSince(doc, before).filter(isMarker))
    if (next !== null && wasDeletedBefore(next) && (heard === undefined || isDeleted(heard, next)))
      seen.add(itemAt(next));
  return linesAround([...seen]).flatMap((line) => {
    if (line._item!.deleted) return [];
    const gone = gapsAround(line, (item) => seen.has(item));
    const wasDeleted = (id: ID) => gone.has(itemAt(id)) && wasDeletedBefore(id);
    let neighbours: CopiedLines | undefined;
    return findMovedFormats(line, {
      wasShown: (id) => isIn(doc, id) || wasDeleted(id) || (gone.has(itemAt(id)) && isMarker(itemAt(id))),
      wasDeleted,
      wasKept: () => false,
      wasUnseen: isNew,
      copies: () => (neighbours ??= new CopiedLines([lineBeside(line, 'left'), lineBeside(line, 'right')].flat())),
    });
  });
}

function isNewSince(known: Clocks, { client, clock }: ID): boolean {
  return clock >= (known.get(client) ?? 0);
}

function isIn({ store }: Doc, id: ID): boolean {
  return !getItem(store, id).deleted;
}

/** The deleted letters of all lines, as far as the document still has them. */
export function deletedLettersOf({ store }: Doc): YjsDeletions {
  const letters = createDeleteSet();
  for (const [client, pieces] of store.clients) {
    const ranges = pieces.flatMap((piece) =>
      piece.deleted &&
      piece instanceof Item &&
      piece.content instanceof ContentString &&
      piece.parent instanceof XmlText
        ? { clock: piece.id.clock, len: piece.length }
        : [],
    );
    if (ranges.length > 0) letters.clients.set(client, ranges);
  }
  return letters;
}

function findMovedFormats(line: XmlText, { copies, wasDeleted, wasKept, wasShown, wasUnseen }: Race) {
  if (!yjsItemsOf(line).some(({ content }) => content instanceof ContentFormat)) return [];
  const { letters, spans } = spansOf(line, wasShown, lettersOrBlanksOf);
  const [first, last] = [letters.findIndex(wasKept), letters.findLastIndex(wasKept)];
  const reach = Math.ceil(formattedLettersMax / spans.length);
  const parts = [letters.slice(0, Math.max(first, 0)), letters.slice(last + 1)].map((part) => part.filter(wasDeleted));
  let copied: ReturnType<typeof copiesOf> | undefined;
  return spans.flatMap(([start, end]) => {
    if (start === undefined || start.value === null) return [];
    if (!wasUnseen(start.id) && !(end !== undefined && wasUnseen(end.id))) return [];
    const own = letters.slice(Math.max(start.at, (end?.at ?? letters.length) - reach), end?.at);
    if (!own.some(wasDeleted)) return [];
    copied ??= copiesOf(line, parts, copies());
    const moved = own.filter((letter) => copied!.has(letter));
    const lacking = moved.filter((letter) => !equalityDeep(copied!.get(letter)!(start.key), start.value));
    const isEmptied = wasUnseen(start.id) === true && own.every(wasDeleted) && moved.every(isSpace);
    if (!isEmptied && lacking.every(isSpace)) return [];
    const lost = (isEmptied ? own : lacking).filter(({ text }) => text !== '');
    return tagOfFormat(start, lost);
  });
}

/** The formats of each letter's copy. @param parts the deleted head and tail of the line */
function copiesOf(line: XmlText, parts: readonly (readonly IdentifiedLetter[])[], copies: CopiedLines) {
  const copied = new Map<IdentifiedLetter, FormatsOfLetter>();
  for (const [index, part] of parts.entries()) {
    if (part.length === 0) continue;
    const read = part.filter(({ text }) => text !== '');
    const found = read.length === 0 ? undefined : copies.formatsOfCopies(read.map(({ text }) => text).join(''));
    if (found !== undefined) {
      for (const [at, letter] of read.entries()) if (found[at] !== undefined) copied.set(letter, found[at]);
      continue;
    }
    // Letters that cannot be compared are taken to be where Enter would have put them.
    const [beside] = lineBeside(line, index === 0 ? 'left' : 'right');
    if (beside === undefined || !copies.has(beside)) continue;
    const copy = new CopiedLines([beside]);
    for (const [at, letter] of part.entries()) copied.set(letter, copy.formatsAt(at + 1));
  }
  return copied;
}

function isSpace({ text }: IdentifiedLetter): boolean {
  return text === ' ';
}

/** A text without a history has only the length of deleted letters. An editor can send any length, so few stand for many. */
function lettersOrBlanksOf(item: Item): readonly IdentifiedLetter[] {
  if (!(item.content instanceof ContentDeleted)) return lettersOfYjsItem(item);
  const { client, clock } = item.id;
  const length = Math.min(item.length, blanksMax);
  return Array.from({ length }, (_, at) => ({ ...createID(client, clock + item.length - length + at), text: '' }));
}

/** The deleted pieces that no shown letter keeps apart from a wanted one. */
function gapsAround(line: XmlText, isWanted: (item: Item) => boolean): ReadonlySet<Item> {
  const gaps: Item[][] = [[]];
  for (const item of yjsItemsOf(line)) {
    if (item.deleted) gaps.at(-1)!.push(item);
    else if (!(item.content instanceof ContentFormat)) gaps.push([]);
  }
  return new Set(gaps.filter((gap) => gap.some(isWanted)).flat());
}

/** The nearest line with letters on one side, if there is one. */
function lineBeside(line: XmlText, side: 'left' | 'right'): readonly XmlText[] {
  const stack: Item[] = [];
  for (let item = line._item; item !== null; item = (item.parent as XmlElement)._item)
    if (item[side] !== null) stack.push(item[side]);
  stack.reverse();
  for (let item = stack.pop(); item !== undefined; item = stack.pop()) {
    if (item[side] !== null) stack.push(item[side]);
    const type = !item.deleted && item.content instanceof ContentType && item.content.type;
    if (type instanceof XmlText && type.length > 0) return [type];
    if (type instanceof XmlElement && type._start !== null) stack.push(yjsItemsOf(type).at(side === 'left' ? -1 : 0)!);
  }
  return [];
}

/** In an order that is the same on all replicas. */
function itemsSince({ store }: Doc, known: Clocks): readonly Item[] {
  const added: (readonly [client: number, items: readonly Item[]])[] = [];
  for (const [client, pieces] of store.clients) {
    const [clock, last] = [known.get(client) ?? 0, pieces.at(-1)!];
    if (clock < last.id.clock + last.length)
      added.push([client, pieces.slice(findIndexSS(pieces, clock)).filter((piece) => piece instanceof Item)]);
  }
  return added.sort(([a], [b]) => a - b).flatMap(([, items]) => items);
}

function linesAmong(items: readonly Item[]): readonly XmlText[] {
  return items.flatMap(({ content, deleted }) =>
    !deleted && content instanceof ContentType && content.type instanceof XmlText ? [content.type] : [],
  );
}

function linesAround(items: readonly Item[]): readonly XmlText[] {
  return [...new Set(items.flatMap(({ parent }) => (parent instanceof XmlText && parent._item ? [parent] : [])))];
}
