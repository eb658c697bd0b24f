/**
 * Finds the keys that a returning live editor has typed into a block which somebody else has replaced, if the editor heard of that
 * before its keys left. It has deleted them with the block by then, so the join itself deletes nothing (lost-words.ts).
 *
 *     the keys arrive as                          from                               the clash has
 *     deleted letters of that block               a `Doc` with `gc: false`           the letters, also those that were taken back
 *     a length in that block                      a text without a history           `…`
 *     a length that does not name its block       any other `Doc`                    `…`, unless the editor has deleted a block too
 *
 * In the last row, keys in a block that the person has deleted arrive as the same bytes.
 */

import {
  ContentDeleted,
  ContentType,
  createDeleteSet,
  type Doc,
  type GC,
  Item,
  isDeleted,
  iterateDeletedStructs,
  Text,
} from 'yjs';
import { findLostWords, type LostWords } from './lost-words.ts';
import { richTextFragmentNamesOf } from './rich-text.ts';
import { subtractYjsDeletions, type YjsDeletions } from './yjs-snapshots.ts';

/** The edits of a returning editor, which the document has just taken. */
export interface ReturnedEdits {
  /** The document's state vector without them. */
  readonly before: ReadonlyMap<number, number>;
  /** All deletions of the editor, except those that the document was waiting to make. */
  readonly sent: YjsDeletions;
  /** What they have deleted in the document. */
  readonly made: YjsDeletions;
}

export function findUnsentKeys(doc: Doc, { before, made, sent }: ReturnedEdits): readonly LostWords[] {
  if (richTextFragmentNamesOf(doc).length === 0) return [];
  const old = createDeleteSet();
  for (const [client, len] of before) old.clients.set(client, [{ clock: 0, len }]);
  /** For each new block so far, whether it lies in one that both sides had deleted. Blocks can be nested to any depth. */
  const goneByBlock = new Map<Item, boolean>();
  const isGone = (block: Item | null): boolean => {
    const path: Item[] = [];
    for (; block !== null && !isDeleted(old, block.id) && !goneByBlock.has(block); block = blockOf(block))
      path.push(block);
    const gone =
      block !== null && (goneByBlock.get(block) ?? (isDeleted(sent, block.id) && !isDeleted(made, block.id)));
    for (const each of path) goneByBlock.set(each, gone);
    return gone;
  };
  const lost = createDeleteSet();
  let unread: Item | GC | undefined;
  let hasDeletedBlock = false;
  forEachPiece(doc, made, (piece) => {
    hasDeletedBlock ||= piece instanceof Item && mayBeBlock(piece);
  });
  forEachPiece(doc, subtractYjsDeletions(sent, old), (piece) => {
    if (piece instanceof Item ? !isGone(blockOf(piece)) : hasDeletedBlock) return;
    if (!(piece instanceof Item) || piece.content instanceof ContentDeleted) unread ??= piece;
    else {
      const { client, clock } = piece.id;
      if (!lost.clients.has(client)) lost.clients.set(client, []);
      lost.clients.get(client)!.push({ clock, len: piece.length });
    }
  });
  const words = findLostWords(doc, lost, {
    joined: doc,
    wasShown: () => false,
    hadDeleterSeen: (id) => isDeleted(old, id),
  });
  if (unread === undefined) return words;
  const { client, clock } = unread.id;
  return [...words, { line: `${client} ${clock} unread`, runs: [[client, clock, '…']] }];
}

function blockOf({ parent }: Item): Item | null {
  return (parent as Text)._item;
}

function mayBeBlock({ content, parent }: Item): boolean {
  return content instanceof ContentDeleted ? !(parent instanceof Text) : content instanceof ContentType;
}

function forEachPiece(doc: Doc, ranges: YjsDeletions, visit: (piece: Item | GC) => void): void {
  doc.transact((transaction) => iterateDeletedStructs(transaction, ranges, visit));
}
