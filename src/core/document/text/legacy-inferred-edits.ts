/**
 * Tells the merge of collaborative texts (text-merge.ts) when Yjs states of old releases cannot be joined safely.
 * Releases before 0.3.0 inferred edits from plain text without recording that (text-provenance.ts). A state counts as
 * one of theirs unless it has a marker: the edit of an author that only a later release can have.
 *
 * Release 0.3.0 also turned a whole text into edits that may cut words, or write them anew. Their authors look like editors, so they
 * are known only in a text that has had no editor.
 */

import { createSnapshot, type Doc, type Snapshot } from 'yjs';
import { isDatabaseStamp } from './database-stamps.ts';
import { plainTextOfYjsDoc, textAtYjsSnapshot, yjsSnapshotHasAllEditsOf } from './shared-text.ts';
import { textAuthorshipRecordsOf } from './text-authorship.ts';
import { diffTextByWords, splitTextIntoLines, splitTextIntoWords, wordCharacterPattern } from './text-diff.ts';
import { isTextPieceInYjsSnapshot, isTextPieceVisibleInYjsSnapshot, listYjsTextPieces } from './text-pieces.ts';
import { yjsClientIdsOfTextMetadata } from './text-provenance.ts';
import { authorNamesByYjsClient, wasTextEditedLive } from './text-versions.ts';
import { areMergedWordCountsValid, hasWordCountGrown, threeWayMergeByWords } from './word-merge.ts';
import { intersectYjsSnapshots, yjsAuthorCategoryOf } from './yjs-snapshots.ts';

const twoLetters = new RegExp(`${wordCharacterPattern}{2}`, 'u');
const noLetter = new RegExp(`(?!${wordCharacterPattern}).`, 'su');

/** Whether a state may have an unrecorded inferred edit, beyond the edits that it shares with another one. */
export function mayHaveUnrecordedInferredTextEdit(doc: Doc, state: Snapshot, shared: Snapshot): boolean {
  const markerAuthors = [
    ...[...doc.store.clients.keys()].filter(
      (author) => yjsAuthorCategoryOf(author) !== 'editor' && !isDatabaseStamp(author),
    ),
    ...textAuthorshipRecordsOf(doc).map(({ client }) => client),
    ...yjsClientIdsOfTextMetadata(doc),
  ];
  if (markerAuthors.some((author) => shared.sv.has(author))) return false;
  // An inferred edit that only deletes has no author.
  if (!markerAuthors.some((author) => state.sv.has(author))) return !yjsSnapshotHasAllEditsOf(shared, state);
  // Editors may begin a live document on two nodes.
  if (shared.sv.size === 0 && wasTextEditedLive(doc)) return false;
  const truthful = new Set([...markerAuthors, ...[...authorNamesByYjsClient(doc).keys()].map(Number)]);
  return listYjsTextPieces(doc, [state, shared]).some(
    (piece) =>
      isTextPieceInYjsSnapshot(state, piece) &&
      !isTextPieceInYjsSnapshot(shared, piece) &&
      !truthful.has(piece.id.client),
  );
}

/**
 * Whether both sides may have one change from different inferred edits, or an inferred edit of single letters has broken a word.
 * @param doc is their join
 * @param ancestor the text from which both come, if it is known
 */
export function mayOldReleaseEditsGarbleMerge(
  doc: Doc,
  sides: readonly [Snapshot, Snapshot],
  ancestor: string | undefined,
): boolean {
  const shared = intersectYjsSnapshots(...sides);
  const inferredSides = sides.filter((side) => mayHaveUnrecordedInferredTextEdit(doc, side, shared)).length;
  const isLive = wasTextEditedLive(doc);
  if (inferredSides === 0 && isLive) return false;
  const texts = sides.map((side) => textAtYjsSnapshot(doc, side));
  const before = isLive ? textAtYjsSnapshot(doc, shared) : baseOf(doc, shared, ancestor);
  if (!isLive && hasDoubtfulEdits(doc, shared, () => threeWayMergeByWords(before, texts))) return true;
  if (!areMergedWordCountsValid(before, texts, plainTextOfYjsDoc(doc))) return true;
  if (inferredSides < 2) return false;
  const [one, other] = sides.map((side, at) =>
    [texts[at]!, textAtYjsSnapshot(doc, createSnapshot(shared.ds, side.sv))]
      .flatMap((text) => diffTextByWords(before, text))
      .flatMap(({ insert }) => splitTextIntoWords(insert)),
  );
  const words = new Set(one);
  return other!.some((word) => words.has(word));
}

/**
 * The text against which the words of two sides are counted. The shared edits give it without an ancestor, but lack the characters
 * that both sides have deleted. If that cuts a word, its rest would pass for an old word, so the ancestor counts then.
 */
function baseOf(doc: Doc, shared: Snapshot, ancestor: string | undefined): string {
  const parts: string[] = [];
  let hadGap = false;
  for (const piece of listYjsTextPieces(doc, [shared])) {
    if (isTextPieceVisibleInYjsSnapshot(shared, piece)) {
      // Two words stay apart although both sides have deleted the space between them.
      if (hadGap && twoLetters.test(`${parts.at(-1)?.at(-1) ?? ''}${piece.text.slice(0, 1)}`)) parts.push(' ');
      parts.push(piece.text);
      hadGap = false;
    } else hadGap ||= isTextPieceInYjsSnapshot(shared, piece) && noLetter.test(piece.text);
  }
  const text = parts.join('');
  return ancestor !== undefined && hasWordCountGrown(ancestor, text) ? ancestor : text;
}

/** Edits of release 0.3.0 count if they replace nothing that both sides have deleted, and if the plain texts merge to the same lines. */
function hasDoubtfulEdits(doc: Doc, shared: Snapshot, merge: () => string | undefined): boolean {
  let [isFound, followsDeletion] = [false, false];
  for (const piece of listYjsTextPieces(doc, [shared])) {
    if (isTextPieceInYjsSnapshot(shared, piece))
      followsDeletion = !piece.isVisible && (followsDeletion || !isTextPieceVisibleInYjsSnapshot(shared, piece));
    else if (yjsAuthorCategoryOf(piece.id.client) === 'editor') {
      if (followsDeletion) return true;
      isFound = true;
    }
  }
  // Lines that two sides add at one place have no right order.
  const trimmed = (text: string) => splitTextIntoLines(text).map((line) => line.trim());
  const lines = (text?: string) => text && trimmed(text).sort().join('\n');
  return isFound && lines(plainTextOfYjsDoc(doc)) !== lines(merge());
}
