/**
 * Lists, inserts and deletes the pieces of a Yjs text: runs of characters by one author, deleted ones included. The
 * code that edits and merges collaborative texts builds on it. Yjs counts an embedded picture as one position, and the
 * plain text does not have it.
 *
 *     plain text   a b   c          index      0 1   2
 *     shared text  a b ▣ c          position   0 1 2 3
 */

import {
  ContentString,
  createID,
  type Doc,
  getItemCleanEnd,
  getState,
  type ID,
  Item,
  isDeleted,
  type Snapshot,
} from 'yjs';
import type { TextDiffHunk } from './text-diff.ts';

export const yjsTextKey = 'text';

export interface TextRange {
  readonly position: number;
  readonly length: number;
}

export interface YjsTextPiece extends TextRange {
  readonly id: ID;
  /** The character behind which the author wrote the piece. */
  readonly origin: ID | null;
  /** Empty for a picture. */
  readonly text: string;
  readonly isVisible: boolean;
}

/** @param states each of them has a piece whole or not at all */
export function listYjsTextPieces(doc: Doc, states: readonly Snapshot[] = []): readonly YjsTextPiece[] {
  const text = doc.getText(yjsTextKey);
  const pieces: YjsTextPiece[] = [];
  doc.transact(() => {
    // Yjs splits pieces at the bounds of a state that it shows, and joins them again after the transaction.
    for (const state of states) text.toDelta(state);
    let position = 0;
    for (let item = text._start; item !== null; item = item.right) {
      if (!item.countable) continue;
      const { content, deleted, id, length, origin } = item;
      const letters = content instanceof ContentString ? content.str : '';
      pieces.push({ id, origin, text: letters, isVisible: !deleted, position, length });
      if (!deleted) position += length;
    }
  });
  return pieces;
}

export function isTextPieceInYjsSnapshot({ sv }: Snapshot, { id }: { readonly id: ID }): boolean {
  return id.clock < (sv.get(id.client) ?? 0);
}

export function isTextPieceVisibleInYjsSnapshot(state: Snapshot, piece: YjsTextPiece): boolean {
  return isTextPieceInYjsSnapshot(state, piece) && !isDeleted(state.ds, piece.id);
}

export interface TextInsertion {
  readonly position: number;
  readonly insert: string;
}

/**
 * Each insertion gets the format of the character before it. `insert` and `delete` of Yjs do not serve here: they either pass over the
 * whole text for each call, or jump to a remembered position, where they do not know the format.
 * @param insertions in the order of their positions
 */
export function insertIntoYjsText(doc: Doc, insertions: readonly TextInsertion[]): void {
  const text = doc.getText(yjsTextKey);
  const visible = listYjsTextPieces(doc).filter(({ isVisible }) => isVisible);
  doc.transact((transaction) => {
    // All releases number the pieces of an inferred edit from the end.
    for (const { insert, position } of insertions.toReversed()) {
      while ((visible.at(-1)?.position ?? -1) >= position) visible.pop();
      const piece = visible.at(-1);
      const behind = piece && createID(piece.id.client, piece.id.clock + position - piece.position - 1);
      let left = behind ? getItemCleanEnd(transaction, doc.store, behind) : null;
      let right = left === null ? text._start : left.right;
      while (right?.deleted) [left, right] = [right, right.right];
      const id = createID(doc.clientID, getState(doc.store, doc.clientID));
      const content = new ContentString(insert);
      const item = new Item(id, left, left?.lastId ?? null, right, right?.id ?? null, text, null, content);
      item.integrate(transaction, 0);
    }
    // The positions that Yjs remembers have moved.
    text._searchMarker?.splice(0);
  });
}

/** @param ranges do not overlap */
export function deleteYjsTextRanges(doc: Doc, ranges: readonly TextRange[]): void {
  let at = 0;
  const steps = ranges
    .toSorted((a, b) => a.position - b.position)
    .flatMap(({ length, position }) => {
      const retain = position - at;
      at = position + length;
      return [{ retain }, { delete: length }];
    });
  doc.getText(yjsTextKey).applyDelta(steps);
}

/** Moves differences of the plain text to their positions. A writer of plain text does not see the pictures, so they stay. */
export function shiftDiffAroundEmbeds(doc: Doc, differences: readonly TextDiffHunk[]): readonly TextDiffHunk[] {
  const embeds = listYjsTextPieces(doc)
    .filter((piece) => piece.isVisible && piece.text === '')
    .map(({ position }, count) => position - count);
  const placed: TextDiffHunk[] = [];
  let passed = 0;
  const next = () => embeds[passed] ?? Number.POSITIVE_INFINITY;
  for (let { index, insert, remove } of differences) {
    do {
      while (next() < index || (next() === index && remove !== '')) passed++;
      const length = Math.min(remove.length, next() - index);
      placed.push({ index: index + passed, insert, remove: remove.slice(0, length) });
      [index, insert, remove] = [index + length, '', remove.slice(length)];
    } while (remove !== '');
  }
  return placed;
}
