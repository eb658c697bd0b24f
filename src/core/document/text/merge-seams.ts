/**
 * Repairs a collaborative text where two sides' concurrent edits meet, for text merges and live documents. Yjs has
 * joined the edits: it keeps every character, in an order that depends on the edits alone, but knows nothing of words.
 *
 *     before   one side   other side   by Yjs        repaired
 *     six      seven      eight        seveneight    seven eight
 *     [ ]      [x]        [x]          [xx]          [x]            the same correction counts once
 *     tea      tea⏎       tea⏎         tea⏎⏎         tea⏎⏎          new text of both is kept
 *
 * 1. Of two equal corrections the first one stays. The order is the same everywhere, so crossing merges never delete both.
 * 2. A separator follows from the character behind it alone. So all replicas make the same edit, whatever stands before it there.
 */

import { writeVarUint } from 'lib0/encoding';
import { applyUpdate, ContentString, createID, type Doc, Item, type Snapshot, UpdateEncoderV1 } from 'yjs';
import type { DigestFunction } from '../graph/revision.ts';
import { recordConcurrentLineEdits } from './concurrent-line-edits.ts';
import { isYjsPieceFromPlainTextWrite, lineEndPattern, textMergeKeepsWordsInLines } from './merged-lines.ts';
import { textAtYjsSnapshot, yjsSnapshotHasAllEditsOf } from './shared-text.ts';
import { textAuthorshipRecordsOf } from './text-authorship.ts';
import { wordCharacterPattern } from './text-diff.ts';
import {
  deleteYjsTextRanges,
  isTextPieceInYjsSnapshot,
  isTextPieceVisibleInYjsSnapshot,
  listYjsTextPieces,
  type YjsTextPiece,
} from './text-pieces.ts';
import { findUnusedYjsClientId, intersectYjsSnapshots } from './yjs-snapshots.ts';

type Sides = readonly [Snapshot, Snapshot];

const beginsWithLetter = new RegExp(`^${wordCharacterPattern}`, 'u');
const endsWithLetter = new RegExp(`${wordCharacterPattern}$`, 'u');
const partOfWord = new RegExp(`^${wordCharacterPattern}{1,100}$`, 'u');

/**
 * @param doc has the edits of both sides
 * @returns false if words may have got into another line (merged-lines.ts)
 */
export function repairTextMergeSeams(doc: Doc, sides: Sides, digest: DigestFunction): boolean {
  if (yjsSnapshotHasAllEditsOf(...sides) || yjsSnapshotHasAllEditsOf(sides[1], sides[0])) return true;
  const spans = spansOf(listYjsTextPieces(doc, sides), sides);
  const repeats = spans.flatMap((span) => repeatsIn(span, sides, doc));
  deleteYjsTextRanges(doc, repeats);
  for (const seam of seamsOf(listYjsTextPieces(doc, sides), sides)) separate(doc, seam, digest);
  const textOf = (state: Snapshot) => textAtYjsSnapshot(doc, state);
  recordConcurrentLineEdits(doc, textOf(intersectYjsSnapshots(...sides)), sides.map(textOf), digest);
  return textMergeKeepsWordsInLines(listYjsTextPieces(doc, sides), sides);
}

/** Pieces between two characters that no side has changed. A span does not end within a word that goes on in further pieces. */
interface Span {
  readonly before: string;
  readonly pieces: YjsTextPiece[];
  after: string;
}

function spansOf(pieces: readonly YjsTextPiece[], sides: Sides): readonly Span[] {
  const spans: Span[] = [{ before: '', pieces: [], after: '' }];
  for (const piece of pieces) {
    const last = spans.at(-1)!;
    if (sides.every((side) => isTextPieceVisibleInYjsSnapshot(side, piece)) && !partOfWord.test(piece.text)) {
      last.after = firstOf(piece);
      spans.push({ before: lastOf(piece), pieces: [], after: '' });
    } else last.pieces.push(piece);
  }
  return spans;
}

/** The pieces that make one change a second time. */
function repeatsIn(span: Span, sides: Sides, doc: Doc): readonly YjsTextPiece[] {
  const { pieces } = span;
  const shared = pieces.filter((piece) => sides.every((side) => isTextPieceInYjsSnapshot(side, piece)));
  const views = sides.map((side, at) => {
    const own = pieces.filter(
      (piece) => isTextPieceInYjsSnapshot(side, piece) && !isTextPieceInYjsSnapshot(sides[1 - at]!, piece),
    );
    return {
      own,
      added: own.filter(isVisible),
      visible: pieces.filter((piece) => isTextPieceVisibleInYjsSnapshot(side, piece)),
    };
  });
  if (views.some(({ added }) => added.length === 0 || added.some(({ text }) => text === ''))) return [];
  views.sort((a, b) => a.added[0]!.position - b.added[0]!.position);
  const [first, second] = views as [(typeof views)[0], (typeof views)[0]];
  const isSame =
    lettersOf(first.visible) === lettersOf(second.visible) &&
    isCorrection(span, [...first.added, ...second.added], () => isReplaced(shared, views, sides, doc));
  for (const one of views) {
    const other = one === first ? second : first;
    // Invariant 1. A side whose letters the other one has partly deleted cannot stand for both.
    if (isSame && one.visible.every(isVisible)) return other.added;
    // One side has made the change of the other one, and has then written the old words again.
    const isTakenBack =
      !isSame &&
      lettersOf(one.own.filter((piece) => !piece.isVisible)) === lettersOf(other.added) &&
      lettersOf(shared.filter((piece) => !piece.isVisible)).includes(lettersOf(one.added));
    if (isTakenBack) return one.added;
  }
  return repeatedWrites(first.own, second.own);
}

/** Whether equal pieces of two sides change words that were there. Otherwise each person has begun something new with the same keys. */
function isCorrection({ after, before, pieces }: Span, added: readonly YjsTextPiece[], replaces: () => boolean) {
  const written = lettersOf(added);
  const isEnclosed = /\S$/.test(before) && /^\S/.test(after);
  if (written.trim() === '') return isEnclosed && !lineEndPattern.test(written) && replaces();
  const isInWord =
    isEnclosed ||
    endsWithLetter.test(before) ||
    beginsWithLetter.test(after) ||
    pieces.filter(isVisible).length > added.length;
  return added.some(isYjsPieceFromPlainTextWrite) || (isInWord && !/\s/.test(written)) || replaces();
}

/** Whether the sides have deleted shared pieces. Yjs does not say when a piece was deleted, but an authorship record does. */
function isReplaced(
  shared: readonly YjsTextPiece[],
  views: readonly { readonly added: readonly YjsTextPiece[] }[],
  sides: Sides,
  doc: Doc,
): boolean {
  const gone = shared.filter((piece) => !piece.isVisible);
  if (gone.length === 0) return false;
  const added = views.flatMap((view) => view.added);
  const authorships = textAuthorshipRecordsOf(doc).filter(({ client }) => added.some(({ id }) => id.client === client));
  if (authorships.length === 0) return !lineEndPattern.test(lettersOf(added));
  return authorships
    .filter((authorship) => !sides.every((side) => isTextPieceInYjsSnapshot(side, { id: authorship })))
    .flatMap(({ deleted }) => deleted)
    .some(([client, from, length]) =>
      gone.some(({ id }) => id.client === client && from <= id.clock && id.clock < from + length),
    );
}

/** A write of a whole text may reach two nodes, as when a client repeats it, and one side may have gone on from there. */
function repeatedWrites(one: readonly YjsTextPiece[], other: readonly YjsTextPiece[]): readonly YjsTextPiece[] {
  const writesOf = (own: readonly YjsTextPiece[]) => {
    const writes = new Map<number, YjsTextPiece[]>(
      own.filter(isYjsPieceFromPlainTextWrite).map(({ id }) => [id.client, []]),
    );
    for (const piece of own) writes.get(piece.id.client)?.push(piece);
    return [...writes.values()].filter((write) => write.every(isVisible) && lettersOf(write).trim() !== '');
  };
  const earlier = new Map(writesOf(one).map((write) => [lettersOf(write), write]));
  return writesOf(other).flatMap((write) => {
    const twin = earlier.get(lettersOf(write));
    earlier.delete(lettersOf(write));
    return twin === undefined ? [] : twin[0]!.position > write[0]!.position ? twin : write;
  });
}

/** What stands beside a piece, from the closest to the widest. The ends of the text count as line ends. */
const gaps = { letter: 0, sign: 1, space: 2, line: 3 };

/** Two pieces that follow each other in the join and in no side. */
interface Seam {
  readonly left: YjsTextPiece;
  readonly right: YjsTextPiece;
  /** The closest gap that a side has behind the left piece, and before the right one. */
  readonly behind: number;
  readonly before: number;
}

function seamsOf(pieces: readonly YjsTextPiece[], sides: Sides): readonly Seam[] {
  const views = sides.map((side) => {
    const visible = pieces.filter((piece) => isTextPieceVisibleInYjsSnapshot(side, piece));
    return new Map(visible.map((piece, at) => [piece, [visible[at - 1], visible[at + 1]]]));
  });
  const neighboursOf = (piece: YjsTextPiece, end: 0 | 1) =>
    views.flatMap((view) => (view.has(piece) ? [view.get(piece)![end]] : []));
  const visible = pieces.flatMap((piece, at) => (piece.isVisible ? at : []));
  return visible.slice(1).flatMap((to, at) => {
    const [left, right] = [pieces[visible[at]!]!, pieces[to]!];
    const areOfSides = [left, right].every((piece) => views.some((view) => view.has(piece)));
    if (!areOfSides || neighboursOf(left, 1).includes(right)) return [];
    // Two sides may delete the same line, one with the line end before it and one with the line end behind it.
    const lineEnds = pieces.slice(visible[at]! + 1, to).filter(({ text }) => lineEndPattern.test(text));
    if (views.every((view) => view.has(left) && view.has(right) && lineEnds.some((end) => view.has(end))))
      return { left, right, behind: gaps.line, before: gaps.line };
    const behind = neighboursOf(left, 1).map((next) => gapOf(next && firstOf(next), beginsWithLetter));
    const before = neighboursOf(right, 0).map((last) => gapOf(last && lastOf(last), endsWithLetter));
    return { left, right, behind: Math.min(...behind), before: Math.min(...before) };
  });
}

function gapOf(character = '\n', isLetter: RegExp): number {
  if (lineEndPattern.test(character)) return gaps.line;
  if (/\s/.test(character)) return gaps.space;
  return isLetter.test(character) ? gaps.letter : gaps.sign;
}

function separatorOf({ before, behind, left, right }: Seam): string | undefined {
  const [last, first] = [lastOf(left), firstOf(right)];
  if (!/\S/.test(last) || !/\S/.test(first)) return undefined;
  if (Math.min(before, behind) === gaps.line) return '\n';
  const areLetters = endsWithLetter.test(last) && beginsWithLetter.test(first);
  const areWords = areLetters ? Math.max(before, behind) > gaps.letter : Math.min(before, behind) > gaps.sign;
  return areWords ? ' ' : undefined;
}

/**
 * Invariant 2. The separator is written between the same characters as the piece behind it, by an author with a higher number than
 * all others. So Yjs puts it directly before that piece, also when the word before it grows meanwhile.
 */
function separate(doc: Doc, seam: Seam, digest: DigestFunction): void {
  const separator = separatorOf(seam);
  if (separator === undefined) return;
  const { id, origin } = seam.right;
  const digits = digest(new TextEncoder().encode(`${id.client} ${id.clock}${separator}`));
  const author = findUnusedYjsClientId(doc, digits, 'separator');
  // An update is a list of authors with their pieces, and then a list of deletions.
  const update = new UpdateEncoderV1();
  for (const number of [1, 1, author, 0]) writeVarUint(update.restEncoder, number);
  const content = new ContentString(separator);
  new Item(createID(author, 0), null, origin, null, id, null, null, content).write(update, 0);
  writeVarUint(update.restEncoder, 0);
  applyUpdate(doc, update.toUint8Array());
}

const isVisible = (piece: YjsTextPiece) => piece.isVisible;
const lettersOf = (pieces: readonly YjsTextPiece[]) => pieces.map(({ text }) => text).join('');
/** Both are empty for a picture. */
const firstOf = ({ text }: YjsTextPiece) => [...text.slice(0, 2)][0] ?? '';
const lastOf = ({ text }: YjsTextPiece) => [...text.slice(-2)].at(-1) ?? '';
