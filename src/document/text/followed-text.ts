/**
 * The text that open editors get when their document changes. It reads as the document does, with `\n` for `\r\n`.
 *
 * Editors can only take further edits. Usually the new state of the document continues the one that they have. But a plain text
 * can become edits in several ways, for example in two steps for the editors and in one step for a merge:
 *
 *     editors    milk, +eggs, +ham        document   milk, +(eggs, ham)         both   milk, eggs, ham, eggs, ham
 *
 * Then the edits that only the editors have are taken back. The unstored words of people are no part of either text, so they stay.
 */

import { type Doc, snapshot } from 'yjs';
import type { Digest } from '../graph/revision.ts';
import { addEdits, applyChanges, copyOf, hasAllOf, rewriteText, sharedText } from './live-text.ts';
import { aroundPictures, isKnownIn, piecesOf, removePlaces } from './text-pieces.ts';

const returnsOfLineEnds = /(?<!\r)\r+(?=\n)/g;

interface StoredNow {
  readonly text: Doc;
  /** The states that the bodies have, without edits for their plain texts. */
  readonly states: readonly Doc[];
}

/** @param former the stored text that the editors have. It may be changed */
export function followed(former: Doc, { states, text }: StoredNow, digest: Digest): Doc {
  const wanted = forEditors(text);
  const both = copyOf(former);
  // The copy lacks edits that wait for unknown ones. Such edits are the unstored words of people on another node.
  addEdits(both, copyOf(text));
  if (forEditors(both) === wanted) return both;
  if (states.every((state) => hasAllOf(former, state))) return rewriteText(former, wanted, digest);
  const stored = snapshot(text);
  const surplus = piecesOf(both, [stored]).filter((piece) => piece.isShown && !isKnownIn(stored, piece));
  removePlaces(both, surplus);
  return rewriteText(both, wanted, digest);
}

/** Editors count a line end as one place, and Yjs counts `\r\n` as two. Nodes that delete the same characters make the same edit. */
export function shortenLineEnds(doc: Doc): void {
  const found = sharedText(doc).matchAll(returnsOfLineEnds);
  const returns = Array.from(found, ({ 0: remove, index }) => ({ index, insert: '', remove }));
  if (returns.length > 0) applyChanges(doc, aroundPictures(doc, returns));
}

function forEditors(doc: Doc): string {
  return sharedText(doc).replace(returnsOfLineEnds, '');
}
