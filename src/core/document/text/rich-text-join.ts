/**
 * Joins Yjs states so that a rich text neither loses typed words (lost-words.ts) nor has a converted text twice
 * (rich-text-conversion.ts). Merges, writes, open editors and live documents call it. Equal joins make equal edits on every replica.
 */

import { applyUpdate, type Doc, encodeStateAsUpdate, snapshot } from 'yjs';
import type { DigestFunction } from '../graph/revision.ts';
import {
  findWordsLostInJoin,
  hasLineWithSeveralLostWordRecords,
  type LostWords,
  recordLostWords,
  type YjsJoinSide,
} from './lost-words.ts';
import { richTextFragmentNamesOf } from './rich-text.ts';
import { hasRivalOfConversion, resolveRivalConversions, reviveRichTextConversion } from './rich-text-conversion.ts';

/** Adds the edits of other states to a document. */
export function joinYjsDocsInto(doc: Doc, others: readonly Doc[], digest: DigestFunction): void {
  const all = [doc, ...others];
  const sides = all.some(hasBlocks) ? all.map((side): YjsJoinSide => ({ doc: side, state: snapshot(side) })) : [];
  for (const other of others) applyUpdate(doc, encodeStateAsUpdate(other));
  if (sides.length === 0) return;
  const lost = findWordsLostInJoin(doc, sides);
  reviveRichTextConversion(doc, sides, digest);
  repairRichText(doc, lost, digest);
}

function hasBlocks(doc: Doc): boolean {
  return richTextFragmentNamesOf(doc).length > 0;
}

/** For a document that has taken the edits of others already. */
export function repairRichText(doc: Doc, lost: readonly LostWords[], digest: DigestFunction): void {
  recordLostWords(doc, lost, digest);
  resolveRivalConversions(doc, digest);
}

/** Whether the records or conversions of several replicas have met in the document. */
export function needsRichTextRepair(doc: Doc): boolean {
  return hasLineWithSeveralLostWordRecords(doc) || hasRivalOfConversion(doc);
}
