/**
 * Counts the merges in a row that brought no edit of a person. Two nodes may put the same lines in different orders, and each then
 * takes the merge of the other one for a change. Without a limit they could go on for ever.
 */

import type { Doc } from 'yjs';
import type { Digest } from '../graph/revision.ts';
import { textMember } from './live-text.ts';
import { piecesOf } from './text-pieces.ts';
import { note } from './text-sources.ts';

const roundsName = 'tercet:rounds';
/** Leaders in a ring need about one round each. */
export const roundsMax = 16;

/** 0 for a text that somebody has edited since its last merge. */
export function roundsOf(doc: Doc): number {
  const [notes, size] = [doc.getMap(roundsName), sizeOf(doc)];
  let rounds = roundsMax;
  while (rounds > 0 && !notes.has(`${size} ${rounds}`)) rounds--;
  return rounds;
}

export function noteRounds(doc: Doc, rounds: number, digest: Digest): void {
  if (rounds > roundsOf(doc)) note(doc, roundsName, [`${sizeOf(doc)} ${rounds}`], true, digest);
}

/** The numbers of characters that were ever written and that are shown. No edit leads back to an earlier pair. */
function sizeOf(doc: Doc): string {
  const text = doc.getText(textMember);
  return `${piecesOf(text).reduce((sum, { length }) => sum + length, 0)} ${text.length}`;
}
