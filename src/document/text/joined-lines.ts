/**
 * Whether a join has left new words in their lines. A writer of whole texts does not say to which side of a line end its words
 * belong, so its edits may tear a line of the other side apart, or tie two lines together.
 *
 *     before   one side   other side   by Yjs
 *     tea      tea hot    tea⏎toast    tea⏎toast hot
 */

import type { Snapshot } from 'yjs';
import { isKnownIn, isShownIn, type Piece } from './text-pieces.ts';
import { kindOfAuthor } from './text-states.ts';

export const lineEnd = /[\r\n]/;

export const isWritten = ({ id }: Piece) => kindOfAuthor(id.client) === 'writer';

const isWord = ({ isShown, text }: Piece) => isShown && /\S/.test(text);

/**
 * The law: a new word shares a line with its neighbour in the join exactly if it does in its own side, and no other word comes
 * between the words of a new line.
 */
export function keepsLines(pieces: readonly Piece[], sides: readonly Snapshot[]): boolean {
  const isNew = (piece: Piece) => !sides.every((side) => isKnownIn(side, piece));
  return sides.every((side) => {
    const isInSide = (piece: Piece) => isShownIn(side, piece);
    const lines = linesOfPieces(pieces.filter(isInSide), isNew);
    const words = pieces.flatMap((piece, at) => (isWord(piece) && isInSide(piece) ? at : []));
    return words.slice(1).every((to, at) => {
      const span = pieces.slice(words[at], to + 1);
      const [left, right] = [span[0]!, span.at(-1)!];
      if (![left, right].some(isNew) || !span.some((piece) => isNew(piece) && isWritten(piece))) return true;
      const spaces = left.text.slice(left.text.trimEnd().length) + right.text.slice(0, right.text.search(/\S/));
      if (lineEnd.test(spaces)) return true;
      const between = span.slice(1, -1);
      const ends = between.filter(({ text }) => lineEnd.test(text));
      const isBroken = ends.some(({ isShown }) => isShown);
      if (ends.some(isInSide)) return isBroken;
      return !isBroken && !(lines.get(left)!.isNew && between.some(isWord));
    });
  });
}

/** The line in which each piece ends. A line is new if all its words are. */
function linesOfPieces(pieces: readonly Piece[], isNew: (piece: Piece) => boolean) {
  let line = { isNew: true };
  const lines = new Map<Piece, typeof line>();
  for (const piece of pieces) {
    for (const [at, part] of piece.text.split(lineEnd).entries()) {
      if (at > 0) line = { isNew: true };
      line.isNew &&= isNew(piece) || !/\S/.test(part);
    }
    lines.set(piece, line);
  }
  return lines;
}
