/**
 * An editor returns with a guess that the page lacks (text-sources.ts), and the page has the same words from other edits.
 *
 *     editor   milk, +eggs, and "!" typed offline     page   (milk, eggs)     both   milk, eggs!, milk, eggs
 *
 * The page takes that guess back, and keeps what people have typed. It must have the revisions of the guess, or their words are lost.
 */

import { type Doc, type Snapshot, snapshot } from 'yjs';
import type { Digest } from '../graph/revision.ts';
import { rewriteText, textWith } from './live-text.ts';
import { mergeWrites } from './merged-text.ts';
import { noteClashes } from './text-clashes.ts';
import { isKnownIn, piecesOf, removePlaces } from './text-pieces.ts';
import { noteGuess, shownGuessesBeyond } from './text-sources.ts';
import { editsBeyond, editsOfAll, sharedBy } from './text-states.ts';

/** Returns whether there was such a guess. @param doc has the edits of the page and of the editor */
export function takeBackGuesses(doc: Doc, page: Snapshot, editor: Snapshot, digest: Digest): boolean {
  const guessed = editsBeyond(editsOfAll(shownGuessesBeyond(doc, page).map(({ edits }) => edits)), page);
  if (guessed === undefined) return false;
  const both = snapshot(doc);
  const textOf = (state: Snapshot) => textWith(doc, sharedBy(state, both));
  const [shown, texts] = [textOf(editsOfAll([sharedBy(page, editor), guessed])), [page, editor].map(textOf)];
  const takenBack = piecesOf(doc).filter((piece) => piece.isShown && isKnownIn(guessed, piece));
  removePlaces(doc, takenBack);
  noteGuess(rewriteText(doc, mergeWrites(shown, texts, digest), digest), both, digest);
  noteClashes(doc, shown, texts, digest);
  return true;
}
