/**
 * Inserts a Yjs item (a piece) into a live-edited text without blocking the node, for `TimeSlicedYjsDoc`. If very many
 * pieces lie between the two neighbours that its author saw, Yjs would compare it with all of them in one go. This code
 * finds the same position with pauses, and gives Yjs the piece with its final neighbours.
 */

import { AbstractType, compareIDs, type Doc, decodeUpdate, getItem, getState, ID, Item } from 'yjs';

const comparedAtOnce = 1_000;

/** Asks the caller to end its transaction before the next step. */
export const endYjsTransactionSignal = Symbol('end of transaction');
export type YjsIntegrationYieldValue = typeof endYjsTransactionSignal | undefined;

/**
 * Each step has to run in a transaction, and nothing else may change the text between the steps.
 * @param update a step of split-updates.ts
 * @returns false when the update is left to Yjs
 */
export function* integrateYjsItemInSteps(doc: Doc, update: Uint8Array): Generator<YjsIntegrationYieldValue, boolean> {
  if (!isFar(newPiece(doc, update))) return false;
  // The end of a transaction joins pieces. That must not happen to those that the search holds.
  yield endYjsTransactionSignal;
  const piece = newPiece(doc, update);
  if (piece === undefined) return false;
  doc.transact(({ _mergeStructs }) => _mergeStructs.splice(0));
  piece.left = yield* finalLeft(doc, piece);
  piece.right = firstRival(piece);
  doc.transact((transaction) => piece.integrate(transaction, 0));
  return true;
}

/** The part of the update's piece that the text lacks, with its author's neighbours. Undefined when there is no position to find. */
function newPiece(doc: Doc, update: Uint8Array): Item | undefined {
  const [piece] = decodeUpdate(update).structs;
  if (!(piece instanceof Item)) return undefined;
  const { client, clock } = piece.id;
  const known = getState(doc.store, client) - clock;
  const isUnknown = (id: unknown) => id instanceof ID && id.clock >= getState(doc.store, id.client);
  if (known < 0 || known >= piece.length || [piece.origin, piece.rightOrigin, piece.parent].some(isUnknown))
    return undefined;
  if (known > 0) {
    piece.id = new ID(client, clock + known);
    piece.origin = new ID(client, clock + known - 1);
    piece.content = piece.content.splice(known);
    piece.length -= known;
  }
  if (typeof piece.parent === 'string') piece.parent = doc.get(piece.parent);
  doc.transact((transaction) => piece.getMissing(transaction, doc.store));
  return piece.parent instanceof AbstractType ? piece : undefined;
}

function isFar(piece: Item | undefined): boolean {
  if (piece === undefined) return false;
  let count = 0;
  for (let rival = firstRival(piece); rival !== null && rival !== piece.right; rival = rival.right)
    if (++count > comparedAtOnce) return true;
  return false;
}

/** The piece of the text that follows the left neighbour. The values of one key of a map are a list too. */
function firstRival({ left, parent, parentSub }: Item): Item | null {
  if (left !== null) return left.right;
  const { _map, _start } = parent as AbstractType<unknown>;
  let first = parentSub === null ? _start : (_map.get(parentSub) ?? null);
  while (first?.left) first = first.left;
  return first;
}

/** Of pieces that were typed at one place, the lower author comes first, together with everything that was typed after its piece. */
function* finalLeft({ store }: Doc, piece: Item): Generator<undefined, Item | null> {
  const positions = new Map<Item | null, number>([[piece.left, 0]]);
  let { left } = piece;
  for (let rival = firstRival(piece); rival !== null && rival !== piece.right; rival = rival.right) {
    positions.set(rival, positions.size);
    if (compareIDs(rival.origin, piece.origin)) {
      if (rival.id.client < piece.id.client) left = rival;
      else if (compareIDs(rival.rightOrigin, piece.rightOrigin)) break;
    } else {
      const typedAfter = rival.origin === null ? 0 : (positions.get(getItem(store, rival.origin)) ?? 0);
      if (typedAfter === 0) break;
      if (typedAfter <= positions.get(left)!) left = rival;
    }
    if (positions.size % comparedAtOnce === 0) yield;
  }
  return left;
}
