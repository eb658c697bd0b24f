/**
 * Two people made the same change apart from each other. Yjs keeps the edits of both, and the merge removes what is too much.
 *
 *     before   one side                  other side   by Yjs   merged
 *     [ ]      [x]                       [x]          [xx]     [x]
 *     [ ]      [x], and then [ ] again   [x]          [x ]     [x]
 *     (empty)  a⏎                        a⏎b⏎         a⏎a⏎b⏎   a⏎b⏎
 *
 * The same happens when two nodes have guessed the edits of two revisions that one device wrote in a row.
 *
 * These rules only delete. So nodes that merge each other's merges come to an end, also with nodes that lack the rules.
 */

import type { Snapshot, Text } from 'yjs';
import { isKnownIn, isShownIn, type Piece, piecesOf, removePlaces } from './text-pieces.ts';

/** @param text has the edits of the base and of both sides */
export function removeRepeatedEdits(
  text: Text,
  base: Snapshot,
  [one, other]: readonly [Snapshot, Snapshot],
): void {
  // Without a base, the pieces that both sides have stand in for it.
  const states = base.sv.size === 0 ? [one, other] : [base, one, other];
  const surplus = changedStretches(piecesOf(text, states), states).flatMap((stretch) => {
    const shown = stretch.filter(({ isShown }) => isShown);
    const ofOne = shown.filter((piece) => !isKnownIn(other, piece));
    const ofOther = shown.filter((piece) => !isKnownIn(one, piece));
    if (ofOne.length === 0 || ofOther.length === 0 || shown.some((piece) => piece.text === '')) return [];
    // One side has words of the base from another guess, so that side has neither replaced them nor written them anew.
    if (shown.some((piece) => isKnownIn(base, piece))) return twins(stretch, [ofOne, ofOther]);
    if (isTakenBack(stretch, base, [one, other])) return ofOne;
    return isTakenBack(stretch, base, [other, one]) ? ofOther : twins(stretch, [ofOne, ofOther]);
  });
  removePlaces(text, surplus);
}

/** The pieces between the shown ones that all these states have. */
function changedStretches(
  pieces: readonly Piece[],
  states: readonly Snapshot[],
): readonly (readonly Piece[])[] {
  const stretches: Piece[][] = [[]];
  for (const piece of pieces) {
    if (piece.isShown && states.every((state) => isKnownIn(state, piece))) stretches.push([]);
    else stretches.at(-1)!.push(piece);
  }
  return stretches;
}

/** Whether the first side has written the words of the base anew, while the second one has replaced them. */
function isTakenBack(
  stretch: readonly Piece[],
  base: Snapshot,
  [one, other]: readonly [Snapshot, Snapshot],
): boolean {
  const shownIn = (state: Snapshot) => stretch.filter((piece) => isShownIn(state, piece));
  const lettersIn = (state: Snapshot) =>
    shownIn(state)
      .map(({ text }) => text)
      .join('');
  const before = lettersIn(base);
  const isReplaced =
    !lettersIn(other).includes(before) && !shownIn(other).some((piece) => isKnownIn(base, piece));
  return isReplaced && lettersIn(one) === before;
}

/** One of each two pieces that were written between the same characters, and are equal except for further lines. */
function twins(stretch: readonly Piece[], sides: readonly (readonly Piece[])[]): readonly Piece[] {
  const counts = new Map<number, number>();
  for (const { id } of stretch) counts.set(id.client, (counts.get(id.client) ?? 0) + 1);
  // Parts of two different words may be equal by chance. So a twin is all that its author wrote here.
  const [ofOne = [], ofOther = []] = sides.map((side) =>
    side.filter(({ id }) => counts.get(id.client) === 1),
  );
  const keyOf = ({ between, text }: Piece) => JSON.stringify([between, firstLine.exec(text)?.[0] ?? text]);
  const byKey = new Map(ofOne.map((piece) => [keyOf(piece), piece]));
  return ofOther.flatMap((piece) => {
    const twin = byKey.get(keyOf(piece));
    byKey.delete(keyOf(piece));
    if (twin === undefined) return [];
    // The order in the text is the same on all nodes, so no node deletes the first of the longest twins.
    if (twin.text === piece.text) return twin.place > piece.place ? twin : piece;
    if (addsLines(twin, piece)) return piece;
    return addsLines(piece, twin) ? twin : [];
  });
}

const firstLine = /^\s*\S.*/;

/** Whether the first piece is the second one with more lines at its end. */
function addsLines({ text }: Piece, { text: start }: Piece): boolean {
  return text.startsWith(start) && (start.endsWith('\n') || text[start.length] === '\n');
}
