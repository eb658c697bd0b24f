/**
 * Tells `SharedText` whether an open Yjs document can follow its draft back to an earlier state, as after a restore. Yjs cannot take a
 * deletion back. A plain text gets its words as new ones, but only an app's editor knows how to make its blocks and shapes again.
 */

import { type AbstractType, type Doc, findRootTypeKey, Item, iterateDeletedStructs, snapshot } from 'yjs';
import { clashesName } from '../../../core/document/text/concurrent-line-edits.ts';
import { yjsTextHistoryKey } from '../../../core/document/text/text-authorship.ts';
import { yjsTextKey } from '../../../core/document/text/text-pieces.ts';

const namesOfTercet = [yjsTextKey, yjsTextHistoryKey, clashesName];

/** Whether the open document has deleted a part of the app's own shared types that the stored one shows. */
export function hasDeletedStoredContent(open: Doc, stored: Doc): boolean {
  const types = new Set<AbstractType<unknown>>();
  stored.transact((transaction) =>
    iterateDeletedStructs(transaction, snapshot(open).ds, (piece) => {
      if (piece instanceof Item && !piece.deleted) types.add(piece.parent as AbstractType<unknown>);
    }),
  );
  return [...types].some((type) => {
    const name = type.parent === null ? findRootTypeKey(type) : '';
    return !namesOfTercet.includes(name) && !name.startsWith('tercet:');
  });
}
