/**
 * Mends the places at which the edits of two sides meet. Yjs has joined them: it keeps every character, in an order that depends
 * on the edits alone. But it knows nothing of words.
 *
 *     before   one side   other side   by Yjs        mended
 *     six      seven      eight        seveneight    seven eight
 *     [ ]      [x]        [x]          [xx]          [x]            the same correction counts once
 *     tea      tea⏎       tea⏎         tea⏎⏎         tea⏎⏎          new text of both is kept
 *
 * 1. Of two equal corrections the first one stays. The order is the same everywhere, so crossing merges never delete both.
 * 2. A separator follows from the character behind it alone. So all replicas make the same edit, whatever stands before it there.
 */

import { writeVarUint } from 'lib0/encoding';
import { applyUpdate, ContentString, createID, type Doc, Item, type Snapshot, UpdateEncoderV1 } from 'yjs';
import type { Digest } from '../graph/revision.ts';
import { isWritten, keepsLines, lineEnd } from './joined-lines.ts';
import { includes, textWith } from './live-text.ts';
import { signaturesOf } from './signatures.ts';
import { noteClashes } from './text-clashes.ts';
import { letter } from './text-differences.ts';
import { isKnownIn, isShownIn, type Piece, piecesOf, removePlaces } from './text-pieces.ts';
import { freeAuthor, sharedBy } from './text-states.ts';

type Sides = readonly [Snapshot, Snapshot];

const beginsWithLetter = new RegExp(`^${letter}`, 'u');
const endsWithLetter = new RegExp(`${letter}$`, 'u');
const partOfWord = new RegExp(`^${letter}{1,100}$`, 'u');

/**
 * @param doc has the edits of both sides
 * @returns false if words may have got into another line (joined-lines.ts)
 */
export function mendJoin(doc: Doc, sides: Sides, digest: Digest): boolean {
  if (includes(...sides) || includes(sides[1], sides[0])) return true;
  const stretches = stretchesOf(piecesOf(doc, sides), sides);
  const repeats = stretches.flatMap((stretch) => repeatsIn(stretch, sides, doc));
  removePlaces(doc, repeats);
  for (const seam of seamsOf(piecesOf(doc, sides), sides)) separate(doc, seam, digest);
  const textOf = (state: Snapshot) => textWith(doc, state);
  noteClashes(doc, textOf(sharedBy(...sides)), sides.map(textOf), digest);
  return keepsLines(piecesOf(doc, sides), sides);
}

/** Pieces between two characters that no side has changed. A stretch does not end within a word that goes on in further pieces. */
interface Stretch {
  readonly before: string;
  readonly pieces: Piece[];
  after: string;
}

function stretchesOf(pieces: readonly Piece[], sides: Sides): readonly Stretch[] {
  const stretches: Stretch[] = [{ before: '', pieces: [], after: '' }];
  for (const piece of pieces) {
    const last = stretches.at(-1)!;
    if (sides.every((side) => isShownIn(side, piece)) && !partOfWord.test(piece.text)) {
      last.after = firstOf(piece);
      stretches.push({ before: lastOf(piece), pieces: [], after: '' });
    } else last.pieces.push(piece);
  }
  return stretches;
}

/** The pieces that make one change a second time. */
function repeatsIn(stretch: Stretch, sides: Sides, doc: Doc): readonly Piece[] {
  const { pieces } = stretch;
  const shared = pieces.filter((piece) => sides.every((side) => isKnownIn(side, piece)));
  const views = sides.map((side, at) => {
    const own = pieces.filter((piece) => isKnownIn(side, piece) && !isKnownIn(sides[1 - at]!, piece));
    return { own, added: own.filter(isShown), shown: pieces.filter((piece) => isShownIn(side, piece)) };
  });
  if (views.some(({ added }) => added.length === 0 || added.some(({ text }) => text === ''))) return [];
  views.sort((a, b) => a.added[0]!.place - b.added[0]!.place);
  const [first, second] = views as [(typeof views)[0], (typeof views)[0]];
  const isSame =
    lettersOf(first.shown) === lettersOf(second.shown) &&
    isCorrection(stretch, [...first.added, ...second.added], () => isReplaced(shared, views, sides, doc));
  for (const one of views) {
    const other = one === first ? second : first;
    // Invariant 1. A side whose letters the other one has partly deleted cannot stand for both.
    if (isSame && one.shown.every(isShown)) return other.added;
    // One side has made the change of the other one, and has then written the old words again.
    const isTakenBack =
      !isSame &&
      lettersOf(one.own.filter((piece) => !piece.isShown)) === lettersOf(other.added) &&
      lettersOf(shared.filter((piece) => !piece.isShown)).includes(lettersOf(one.added));
    if (isTakenBack) return one.added;
  }
  return repeatedWrites(first.own, second.own);
}

/** Whether equal pieces of two sides change words that were there. Otherwise each person has begun something new with the same keys. */
function isCorrection({ after, before, pieces }: Stretch, added: readonly Piece[], replaces: () => boolean) {
  const written = lettersOf(added);
  const isEnclosed = /\S$/.test(before) && /^\S/.test(after);
  if (written.trim() === '') return isEnclosed && !lineEnd.test(written) && replaces();
  const isInWord =
    isEnclosed ||
    endsWithLetter.test(before) ||
    beginsWithLetter.test(after) ||
    pieces.filter(isShown).length > added.length;
  return added.some(isWritten) || (isInWord && !/\s/.test(written)) || replaces();
}

/** Whether the sides have deleted shared pieces. Yjs does not say when a piece was deleted, but a signature does. */
function isReplaced(
  shared: readonly Piece[],
  views: readonly { readonly added: readonly Piece[] }[],
  sides: Sides,
  doc: Doc,
): boolean {
  const gone = shared.filter((piece) => !piece.isShown);
  if (gone.length === 0) return false;
  const added = views.flatMap((view) => view.added);
  const signatures = signaturesOf(doc).filter(({ client }) => added.some(({ id }) => id.client === client));
  if (signatures.length === 0) return !lineEnd.test(lettersOf(added));
  return signatures
    .filter((signature) => !sides.every((side) => isKnownIn(side, { id: signature })))
    .flatMap(({ deleted }) => deleted)
    .some(([client, from, length]) =>
      gone.some(({ id }) => id.client === client && from <= id.clock && id.clock < from + length),
    );
}

/** A write of a whole text may reach two nodes, as when a client repeats it, and one side may have gone on from there. */
function repeatedWrites(one: readonly Piece[], other: readonly Piece[]): readonly Piece[] {
  const writesOf = (own: readonly Piece[]) => {
    const writes = new Map<number, Piece[]>(own.filter(isWritten).map(({ id }) => [id.client, []]));
    for (const piece of own) writes.get(piece.id.client)?.push(piece);
    return [...writes.values()].filter((write) => write.every(isShown) && lettersOf(write).trim() !== '');
  };
  const earlier = new Map(writesOf(one).map((write) => [lettersOf(write), write]));
  return writesOf(other).flatMap((write) => {
    const twin = earlier.get(lettersOf(write));
    earlier.delete(lettersOf(write));
    return twin === undefined ? [] : twin[0]!.place > write[0]!.place ? twin : write;
  });
}

/** What stands beside a piece, from the closest to the widest. The ends of the text count as line ends. */
const gaps = { letter: 0, sign: 1, space: 2, line: 3 };

/** Two pieces that follow each other in the join and in no side. */
interface Seam {
  readonly left: Piece;
  readonly right: Piece;
  /** The closest gap that a side has behind the left piece, and before the right one. */
  readonly behind: number;
  readonly before: number;
}

function seamsOf(pieces: readonly Piece[], sides: Sides): readonly Seam[] {
  const views = sides.map((side) => {
    const shown = pieces.filter((piece) => isShownIn(side, piece));
    return new Map(shown.map((piece, at) => [piece, [shown[at - 1], shown[at + 1]]]));
  });
  const neighboursOf = (piece: Piece, end: 0 | 1) =>
    views.flatMap((view) => (view.has(piece) ? [view.get(piece)![end]] : []));
  const shown = pieces.filter(isShown);
  return shown.slice(1).flatMap((right, at) => {
    const left = shown[at]!;
    const areOfSides = [left, right].every((piece) => views.some((view) => view.has(piece)));
    if (!areOfSides || neighboursOf(left, 1).includes(right)) return [];
    const behind = neighboursOf(left, 1).map((next) => gapOf(next && firstOf(next), beginsWithLetter));
    const before = neighboursOf(right, 0).map((last) => gapOf(last && lastOf(last), endsWithLetter));
    return { left, right, behind: Math.min(...behind), before: Math.min(...before) };
  });
}

function gapOf(character = '\n', isLetter: RegExp): number {
  if (lineEnd.test(character)) return gaps.line;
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
function separate(doc: Doc, seam: Seam, digest: Digest): void {
  const separator = separatorOf(seam);
  if (separator === undefined) return;
  const { id, origin } = seam.right;
  const digits = digest(new TextEncoder().encode(`${id.client} ${id.clock}${separator}`));
  const author = freeAuthor(doc, digits, 'separator');
  // An update is a list of authors with their pieces, and then a list of deletions.
  const update = new UpdateEncoderV1();
  for (const number of [1, 1, author, 0]) writeVarUint(update.restEncoder, number);
  const content = new ContentString(separator);
  new Item(createID(author, 0), null, origin, null, id, null, null, content).write(update, 0);
  writeVarUint(update.restEncoder, 0);
  applyUpdate(doc, update.toUint8Array());
}

const isShown = (piece: Piece) => piece.isShown;
const lettersOf = (pieces: readonly Piece[]) => pieces.map(({ text }) => text).join('');
/** Both are empty for a picture. */
const firstOf = ({ text }: Piece) => [...text.slice(0, 2)][0] ?? '';
const lastOf = ({ text }: Piece) => [...text.slice(-2)].at(-1) ?? '';
