/**
 * Removes doubled words when an offline editor reconnects to a live document (database/text/live-document-jobs.ts). The
 * editor has Yjs edits that a node inferred from plain text (text-provenance.ts), and the live document has the same
 * words from other edits.
 *
 *     editor   milk, +eggs, and "!" typed offline     live   (milk, eggs)     both   milk, eggs!, milk, eggs
 *
 * The live document reverts the inferred edits and keeps what people typed. It must have their revisions, or those words are lost.
 */

import { type Doc, type Snapshot, snapshot } from 'yjs';
import type { DigestFunction } from '../graph/revision.ts';
import { recordConcurrentLineEdits } from './concurrent-line-edits.ts';
import { editYjsTextAsNewAuthor, textAtYjsSnapshot } from './shared-text.ts';
import { mergeConcurrentPlainTexts } from './text-merge.ts';
import { deleteYjsTextRanges, isTextPieceInYjsSnapshot, listYjsTextPieces } from './text-pieces.ts';
import { broadcastInferredTextEditsSince, recordInferredTextEdit } from './text-provenance.ts';
import { intersectYjsSnapshots, subtractYjsSnapshot, unionYjsSnapshots } from './yjs-snapshots.ts';

/** Returns whether there was any. @param doc has the edits of the live document and of the editor */
export function revertStaleInferredTextEdits(
  doc: Doc,
  live: Snapshot,
  editor: Snapshot,
  digest: DigestFunction,
): boolean {
  const inferred = subtractYjsSnapshot(
    unionYjsSnapshots(broadcastInferredTextEditsSince(doc, live).map(({ edits }) => edits)),
    live,
  );
  if (inferred === undefined) return false;
  const both = snapshot(doc);
  const textOf = (state: Snapshot) => textAtYjsSnapshot(doc, intersectYjsSnapshots(state, both));
  const [base, texts] = [
    textOf(unionYjsSnapshots([intersectYjsSnapshots(live, editor), inferred])),
    [live, editor].map(textOf),
  ];
  const reverted = listYjsTextPieces(doc).filter(
    (piece) => piece.isVisible && isTextPieceInYjsSnapshot(inferred, piece),
  );
  deleteYjsTextRanges(doc, reverted);
  recordInferredTextEdit(
    editYjsTextAsNewAuthor(doc, mergeConcurrentPlainTexts(base, texts, digest), digest),
    both,
    digest,
  );
  recordConcurrentLineEdits(doc, base, texts, digest);
  return true;
}
