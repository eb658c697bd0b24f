/**
 * Brings the Yjs text of open editors up to date when their stored document changes. The live documents of nodes and
 * devices call it. The result reads as the document does, with `\n` for `\r\n`.
 *
 * Editors can only take further edits. Usually the new Yjs state of the document continues the one that they have. But a plain text
 * can become edits in several ways, for example in two steps for the editors and in one step for a merge:
 *
 *     editors    milk, +eggs, +ham        document   milk, +(eggs, ham)         both   milk, eggs, ham, eggs, ham
 *
 * Then the edits that only the editors have are taken back. The unstored words of people are no part of either text, so they stay.
 */

import { type Doc, snapshot } from 'yjs';
import type { DigestFunction } from '../graph/revision.ts';
import { recordLinesWrittenOverRichText } from './concurrent-line-edits.ts';
import { flagRichText, isRichText, wordsOfRichText } from './rich-text.ts';
import { deletePlainText, wasTextEverConverted } from './rich-text-conversion.ts';
import { joinYjsDocsInto } from './rich-text-join.ts';
import {
  applyDiffToYjsText,
  cloneYjsDoc,
  copyRichText,
  editYjsTextAsNewAuthor,
  plainTextOfYjsDoc,
  yjsDocHasAllEditsOf,
} from './shared-text.ts';
import {
  deleteYjsTextRanges,
  isTextPieceInYjsSnapshot,
  listYjsTextPieces,
  shiftDiffAroundEmbeds,
} from './text-pieces.ts';

const returnsOfLineEnds = /(?<!\r)\r+(?=\n)/g;

interface StoredNow {
  readonly text: Doc;
  /** The states that the bodies have, without edits for their plain texts. */
  readonly states: readonly Doc[];
}

/** @param former the stored text that the editors have. It may be changed */
export function reconcileEditorText(former: Doc, { states, text }: StoredNow, digest: DigestFunction): Doc {
  const wanted = forEditors(text);
  const both = cloneYjsDoc(former);
  // The conversion has not deleted words that only these editors have inferred.
  if (isRichText(text) && wasTextEverConverted(text)) deletePlainText(both);
  // The copy lacks edits that wait for unknown ones. Such edits are the unstored words of people on another node.
  joinYjsDocsInto(both, [cloneYjsDoc(text)], digest);
  // A deletion has taken the blocks from the editors, and the document has come back with them.
  if (isRichText(text) && !isRichText(former) && wordsOfRichText(both) !== wordsOfRichText(text)) {
    copyRichText(text, both, digest);
    flagRichText(both, digest);
  }
  if (isRichText(both)) {
    // A client has dropped the state, and may have written other words.
    if (!isRichText(text) && wanted !== '') recordLinesWrittenOverRichText(both, wordsOfRichText(both), wanted, digest);
    return both;
  }
  if (forEditors(both) === wanted) return both;
  if (states.every((state) => yjsDocHasAllEditsOf(former, state)))
    return editYjsTextAsNewAuthor(former, wanted, digest);
  const stored = snapshot(text);
  const surplus = listYjsTextPieces(both, [stored]).filter(
    (piece) => piece.isVisible && !isTextPieceInYjsSnapshot(stored, piece),
  );
  deleteYjsTextRanges(both, surplus);
  return editYjsTextAsNewAuthor(both, wanted, digest);
}

/** Editors count a line end as one position, and Yjs counts `\r\n` as two. Nodes that delete the same characters make the same edit. */
export function normalizeLineEndings(doc: Doc): void {
  const found = plainTextOfYjsDoc(doc).matchAll(returnsOfLineEnds);
  const returns = Array.from(found, ({ 0: remove, index }) => ({ index, insert: '', remove }));
  if (returns.length > 0) applyDiffToYjsText(doc, shiftDiffAroundEmbeds(doc, returns));
}

function forEditors(doc: Doc): string {
  return plainTextOfYjsDoc(doc).replace(returnsOfLineEnds, '');
}
