/**
 * Refuses an edit that writes a moved field and keeps its old name, for apply-writes.ts. The app's `upgrade` would show the old value,
 * and its next save would erase the new one. An app's own edits pass, because an old version may use both names.
 */

import { formatFieldPath } from '../../../core/document/json/field-paths.ts';
import { findMoveThatHidesEdit } from '../../../core/document/merge/declared-moves.ts';
import { listDeclaredMoves } from '../../../core/document/merge/field-rules.ts';
import { parseRevisionBody } from '../../../core/document/merge/field-versions.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import { spendOnComparison } from '../conflicts/batch-field-versions.ts';
import type { DocumentEdit } from '../model.ts';
import type { DocumentHead } from '../storage/records.ts';
import { readRevisionBodyInBatch } from './edited-revision.ts';
import type { WriteBatch } from './write-batch.ts';

export function checkHiddenEdit(
  batch: WriteBatch,
  { base, body, deleted, isOutsideApp, sides }: DocumentEdit,
  head: DocumentHead | undefined,
): TercetError | undefined {
  if (!isOutsideApp || !batch.fieldRules || deleted || sides || !head || !base) return undefined;
  const moves = listDeclaredMoves(batch.fieldRules);
  const before = moves.length > 0 && readRevisionBodyInBatch(batch, head, base);
  if (!before || !spendOnComparison(batch, [before, { attachments: [], body }])) return undefined;
  const move = findMoveThatHidesEdit([parseRevisionBody(before), parseRevisionBody({ body })], moves);
  if (move === undefined) return undefined;
  const [from, to] = [move.from, move.to].map((path) => JSON.stringify(formatFieldPath(path)));
  return failure(
    'bad_request',
    `The app makes ${to} from the old field ${from}, so it would not show this value. Remove ${from} in the same write. If this document uses both names, send the name of your app, by the option \`app\` or the parameter \`tercet_app\`.`,
  );
}
