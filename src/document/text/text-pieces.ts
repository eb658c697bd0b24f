/**
 * A shared text as Yjs keeps it: a row of pieces, each by one author, the deleted ones among them. Yjs counts a picture as one place,
 * and the plain text does not have it.
 *
 *     plain text   a b   c          index   0 1   2
 *     shared text  a b ▣ c          place   0 1 2 3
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
import type { Difference } from './text-differences.ts';

/** The name of the shared text in its document of Yjs. */
export const textMember = 'text';

export interface Places {
  readonly place: number;
  readonly length: number;
}

export interface Piece extends Places {
  readonly id: ID;
  /** The character behind which the author wrote the piece. */
  readonly origin: ID | null;
  /** Empty for a picture. */
  readonly text: string;
  readonly isShown: boolean;
}

/** @param states each of them has a piece whole or not at all */
export function piecesOf(doc: Doc, states: readonly Snapshot[] = []): readonly Piece[] {
  const text = doc.getText(textMember);
  const pieces: Piece[] = [];
  doc.transact(() => {
    // Yjs splits pieces at the bounds of a state that it shows, and joins them again after the transaction.
    for (const state of states) text.toDelta(state);
    let place = 0;
    for (let item = text._start; item !== null; item = item.right) {
      if (!item.countable) continue;
      const { content, deleted, id, length, origin } = item;
      const letters = content instanceof ContentString ? content.str : '';
      pieces.push({ id, origin, text: letters, isShown: !deleted, place, length });
      if (!deleted) place += length;
    }
  });
  return pieces;
}

export function isKnownIn({ sv }: Snapshot, { id }: { readonly id: ID }): boolean {
  return id.clock < (sv.get(id.client) ?? 0);
}

export function isShownIn(state: Snapshot, piece: Piece): boolean {
  return isKnownIn(state, piece) && !isDeleted(state.ds, piece.id);
}

export interface Insertion {
  readonly place: number;
  readonly insert: string;
}

/**
 * Each insertion gets the format of the character before it. `insert` and `delete` of Yjs do not serve here: they either pass over the
 * whole text for each call, or jump to a remembered place, where they do not know the format.
 * @param insertions in the order of their places
 */
export function insertAtPlaces(doc: Doc, insertions: readonly Insertion[]): void {
  const text = doc.getText(textMember);
  const shown = piecesOf(doc).filter(({ isShown }) => isShown);
  doc.transact((transaction) => {
    // All releases number the pieces of an inferred edit from the end.
    for (const { insert, place } of insertions.toReversed()) {
      while ((shown.at(-1)?.place ?? -1) >= place) shown.pop();
      const piece = shown.at(-1);
      const behind = piece && createID(piece.id.client, piece.id.clock + place - piece.place - 1);
      let left = behind ? getItemCleanEnd(transaction, doc.store, behind) : null;
      let right = left === null ? text._start : left.right;
      while (right?.deleted) [left, right] = [right, right.right];
      const id = createID(doc.clientID, getState(doc.store, doc.clientID));
      const content = new ContentString(insert);
      const item = new Item(id, left, left?.lastId ?? null, right, right?.id ?? null, text, null, content);
      item.integrate(transaction, 0);
    }
    // The places that Yjs remembers have moved.
    text._searchMarker?.splice(0);
  });
}

/** @param ranges do not overlap */
export function removePlaces(doc: Doc, ranges: readonly Places[]): void {
  let at = 0;
  const steps = ranges
    .toSorted((a, b) => a.place - b.place)
    .flatMap(({ length, place }) => {
      const retain = place - at;
      at = place + length;
      return [{ retain }, { delete: length }];
    });
  doc.getText(textMember).applyDelta(steps);
}

/** Moves differences of the plain text to their places. A writer of plain text does not see the pictures, so they stay. */
export function aroundPictures(doc: Doc, differences: readonly Difference[]): readonly Difference[] {
  const pictures = piecesOf(doc)
    .filter((piece) => piece.isShown && piece.text === '')
    .map(({ place }, count) => place - count);
  const placed: Difference[] = [];
  let passed = 0;
  const next = () => pictures[passed] ?? Number.POSITIVE_INFINITY;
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
