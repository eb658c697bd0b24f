/**
 * Checks for merge-seams.ts that a Yjs merge of two texts has left new words in their lines. A client that writes plain
 * text does not say to which side of a line end its words belong, so its edits may tear a line of the other side apart,
 * or tie two lines together.
 *
 *     before   one side   other side   by Yjs
 *     tea      tea hot    tea⏎toast    tea⏎toast hot
 */

import type { Snapshot } from 'yjs';
import { isTextPieceInYjsSnapshot, isTextPieceVisibleInYjsSnapshot, type YjsTextPiece } from './text-pieces.ts';
import { yjsAuthorCategoryOf } from './yjs-snapshots.ts';

export const lineEndPattern = /[\r\n]/;

export const isYjsPieceFromPlainTextWrite = ({ id }: YjsTextPiece) => yjsAuthorCategoryOf(id.client) === 'writer';

const isWord = ({ isVisible, text }: YjsTextPiece) => isVisible && /\S/.test(text);

/**
 * The law: a new word shares a line with its neighbour in the join exactly if it does in its own side, and no other word comes
 * between the words of a new line.
 */
export function textMergeKeepsWordsInLines(pieces: readonly YjsTextPiece[], sides: readonly Snapshot[]): boolean {
  const isNew = (piece: YjsTextPiece) => !sides.every((side) => isTextPieceInYjsSnapshot(side, piece));
  return sides.every((side) => {
    const isInSide = (piece: YjsTextPiece) => isTextPieceVisibleInYjsSnapshot(side, piece);
    const lines = linesOfPieces(pieces.filter(isInSide), isNew);
    const words = pieces.flatMap((piece, at) => (isWord(piece) && isInSide(piece) ? at : []));
    return words.slice(1).every((to, at) => {
      const span = pieces.slice(words[at], to + 1);
      const [left, right] = [span[0]!, span.at(-1)!];
      if (![left, right].some(isNew) || !span.some((piece) => isNew(piece) && isYjsPieceFromPlainTextWrite(piece)))
        return true;
      const spaces = left.text.slice(left.text.trimEnd().length) + right.text.slice(0, right.text.search(/\S/));
      if (lineEndPattern.test(spaces)) return true;
      const between = span.slice(1, -1);
      const ends = between.filter(({ text }) => lineEndPattern.test(text));
      const isBroken = ends.some(({ isVisible }) => isVisible);
      if (ends.some(isInSide)) return isBroken;
      return !isBroken && !(lines.get(left)!.isNew && between.some(isWord));
    });
  });
}

/** The line in which each piece ends. A line is new if all its words are. */
function linesOfPieces(pieces: readonly YjsTextPiece[], isNew: (piece: YjsTextPiece) => boolean) {
  let line = { isNew: true };
  const lines = new Map<YjsTextPiece, typeof line>();
  for (const piece of pieces) {
    for (const [at, part] of piece.text.split(lineEndPattern).entries()) {
      if (at > 0) line = { isNew: true };
      line.isNew &&= isNew(piece) || !/\S/.test(part);
    }
    lines.set(piece, line);
  }
  return lines;
}
