/**
 * An editor returns with a guess that the page lacks (text-provenance.ts), and the page has the same words from other edits.
 *
 *     editor   milk, +eggs, and "!" typed offline     page   (milk, eggs)     both   milk, eggs!, milk, eggs
 *
 * The page takes that guess back, and keeps what people have typed. It must have the revisions of the guess, or their words are lost.
 */

import { type Doc, type Snapshot, snapshot } from 'yjs';
import type { DigestFunction } from '../graph/revision.ts';
import { recordConcurrentLineEdits } from './concurrent-line-edits.ts';
import { editYjsTextAsNewAuthor, textAtYjsSnapshot } from './shared-text.ts';
import { mergeConcurrentPlainTexts } from './text-merge.ts';
import { deleteYjsTextRanges, isPieceInSnapshot, listYjsTextPieces } from './text-pieces.ts';
import { broadcastInferredEditsSince, recordInferredEdit } from './text-provenance.ts';
import { intersectYjsSnapshots, subtractYjsSnapshot, unionYjsSnapshots } from './yjs-snapshots.ts';

/** Returns whether there was such a guess. @param doc has the edits of the page and of the editor */
export function revertStaleInferredEdits(doc: Doc, live: Snapshot, editor: Snapshot, digest: DigestFunction): boolean {
  const inferred = subtractYjsSnapshot(
    unionYjsSnapshots(broadcastInferredEditsSince(doc, live).map(({ edits }) => edits)),
    live,
  );
  if (inferred === undefined) return false;
  const both = snapshot(doc);
  const textOf = (state: Snapshot) => textAtYjsSnapshot(doc, intersectYjsSnapshots(state, both));
  const [base, texts] = [
    textOf(unionYjsSnapshots([intersectYjsSnapshots(live, editor), inferred])),
    [live, editor].map(textOf),
  ];
  const reverted = listYjsTextPieces(doc).filter((piece) => piece.isVisible && isPieceInSnapshot(inferred, piece));
  deleteYjsTextRanges(doc, reverted);
  recordInferredEdit(editYjsTextAsNewAuthor(doc, mergeConcurrentPlainTexts(base, texts, digest), digest), both, digest);
  recordConcurrentLineEdits(doc, base, texts, digest);
  return true;
}
