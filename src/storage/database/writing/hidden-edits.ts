/**
 * Refuses an edit that writes a moved field and keeps its old name, for apply-writes.ts. The app's `upgrade` would show the old value,
 * and its next save would erase the new one. An app's own edits pass, because an old version may use both names.
 */

import { formatFieldPath } from '../../../core/document/json/field-paths.ts';
import { matchesNewShapeToo } from '../../../core/document/merge/declared-moves.ts';
import { formatDeclaredMove, listDeclaredMoves } from '../../../core/document/merge/field-rules.ts';
import { findKeptOldField, type KeptOldField, searchStepsMax } from '../../../core/document/merge/kept-old-fields.ts';
import { failure, type TercetError } from '../../../core/errors/errors.ts';
import type { DocumentEdit } from '../model.ts';
import type { DocumentHead } from '../storage/records.ts';
import { readRevisionBodyInBatch } from './edited-revision.ts';
import { isDesignDocId, type WriteBatch } from './write-batch.ts';
import { writeCostWeights } from './write-batch-cost.ts';

const decoder = new TextDecoder();
const namingTheApp = 'name your app by the option `app` or the parameter `tercet_app`';

export function checkHiddenEdit(
  batch: WriteBatch,
  { base, body, deleted, id, isOutsideApp, sides }: DocumentEdit,
  head: DocumentHead | undefined,
): TercetError | undefined {
  if (!isOutsideApp || !batch.fieldRules || deleted || !head || !base) return undefined;
  const rules = listDeclaredMoves(batch.fieldRules);
  if (rules.length === 0 || isDesignDocId(id)) return undefined;
  const textOf = (bytes: Uint8Array) => {
    batch.spend(bytes.length * writeCostWeights.versionedTextByte);
    return decoder.decode(bytes);
  };
  function* parents() {
    for (const revision of sides ?? [base!]) {
      const parent = readRevisionBodyInBatch(batch, head!, revision);
      if (parent) yield textOf(parent.body);
    }
  }
  const spendOnSteps = (steps: number) => batch.spend(steps * writeCostWeights.searchStep);
  const kept = findKeptOldField(textOf(body), parents(), rules, spendOnSteps);
  return kept && failure('bad_request', reasonOf(kept));
}

function reasonOf(kept: KeptOldField | 'too many fields'): string {
  if (kept === 'too many fields')
    return `The rules for moves in \`fields\` match over ${searchStepsMax} names in this document, too many to check that no old field hides this write. If none does, ${namingTheApp}.`;
  const [from, to] = [kept.move.from, kept.move.to].map((path) => JSON.stringify(formatFieldPath(path)));
  const cause = `This write changes ${to} and keeps ${from}, which the app may show in its place (rule ${JSON.stringify(formatDeclaredMove(kept.rule))}).`;
  // Nobody should be told to remove a field of the new shape.
  if (matchesNewShapeToo(kept.rule)) return `${cause} If the document has no old field, ${namingTheApp}.`;
  return `${cause} Write the new shape, without ${from}. If ${from} has to stay, ${namingTheApp}.`;
}
