/**
 * An editor returns with a guess that was never stored (text-sources.ts), and the page has the same words from other edits.
 *
 *     editor   milk, +eggs, and "!" typed offline     page   (milk, eggs)     both   milk, eggs!, milk, eggs
 *
 * The page takes that guess back, and keeps what the person has typed.
 */

import { type Doc, type Snapshot, snapshot } from 'yjs';
import type { Digest, Revision } from '../graph/revision.ts';
import { rewriteText, textMember, textWith } from './live-text.ts';
import { isKnownIn, piecesOf, removePlaces } from './text-pieces.ts';
import { noteGuess, shownGuessesBeyond } from './text-sources.ts';
import { editsBeyond, editsOfAll, sharedBy } from './text-states.ts';
import { mergeWords } from './word-merge.ts';

interface Return {
  readonly page: Snapshot;
  readonly editor: Snapshot;
  /** Whether the page has the changes of this revision. */
  readonly hasRevision: (revision: Revision) => boolean;
}

/** Returns whether that has settled the changes of both. @param doc has the edits of the page and of the editor */
export function takeBackGuesses(doc: Doc, { editor, hasRevision, page }: Return, digest: Digest): boolean {
  const outdated = shownGuessesBeyond(doc, page).filter(({ revisions }) => revisions.every(hasRevision));
  const guessed = editsBeyond(editsOfAll(outdated.map(({ edits }) => edits)), page);
  if (guessed === undefined) return false;
  const both = snapshot(doc);
  const textOf = (state: Snapshot) => textWith(doc, sharedBy(state, both));
  const shown = textOf(editsOfAll([sharedBy(page, editor), guessed]));
  const { hasClash, text } = mergeWords(shown, [textOf(page), textOf(editor)]);
  const shared = doc.getText(textMember);
  removePlaces(
    shared,
    piecesOf(shared).filter((piece) => piece.isShown && isKnownIn(guessed, piece)),
  );
  if (!hasClash) rewriteText(doc, text, digest);
  noteGuess(doc, both, digest);
  return !hasClash;
}
