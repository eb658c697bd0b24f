/**
 * Refuses an edit that writes a moved field and keeps its old name, for apply-writes.ts. The app's `upgrade` would show the old value,
 * and its next save would erase the new one. An app's own edits pass, because an old version may use both names.
 */

import { formatFieldPath } from '../../../core/document/json/field-paths.ts';
import { formatDeclaredMove, listDeclaredMoves } from '../../../core/document/merge/field-rules.ts';
import { comparedFieldsMax, findKeptOldField } from '../../../core/document/merge/kept-old-fields.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import type { DocumentEdit } from '../model.ts';
import type { DocumentHead } from '../storage/records.ts';
import { readRevisionBodyInBatch } from './edited-revision.ts';
import type { WriteBatch } from './write-batch.ts';
import { writeCostWeights } from './write-batch-cost.ts';

const decoder = new TextDecoder();

export function checkHiddenEdit(
  batch: WriteBatch,
  { base, body, deleted, isOutsideApp, sides }: DocumentEdit,
  head: DocumentHead | undefined,
): TercetError | undefined {
  if (!isOutsideApp || !batch.fieldRules || deleted || sides || !head || !base) return undefined;
  const rules = listDeclaredMoves(batch.fieldRules);
  const before = rules.length > 0 && readRevisionBodyInBatch(batch, head, base)?.body;
  if (!before) return undefined;
  batch.spend((before.length + body.length) * writeCostWeights.versionedTextByte);
  const kept = findKeptOldField({ before: decoder.decode(before), after: decoder.decode(body) }, rules);
  if (kept === undefined) return undefined;
  const rule = JSON.stringify(formatDeclaredMove(kept.rule));
  const [from, to] = (['from', 'to'] as const).map((side) =>
    JSON.stringify(formatFieldPath((kept.move ?? kept.rule)[side])),
  );
  const cause = kept.move
    ? `This write changes ${to} and keeps ${from}, whose value the app would show in its place (rule ${rule}).`
    : `This document has both shapes of the rule ${rule}, in over ${comparedFieldsMax} fields, which are too many to check that the app would show this write.`;
  return failure(
    'bad_request',
    `${cause} Write the new shape, without ${from}. If this document uses both fields, name your app by the option \`app\` or the parameter \`tercet_app\`.`,
  );
}
