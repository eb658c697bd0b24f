/**
 * Recognises Yjs updates that only delete redundant rich-text formatting, so that live editing neither stores nor
 * refuses them as edits. Yjs keeps a format as markers between the characters. When a change arrives, each editor
 * deletes the markers that have no effect, and sends that deletion like the edit of a person.
 *
 *     arrived   ‹bold›‹bold›tea‹plain›‹plain›        sent back   ‹bold›tea‹plain›
 */

import { type AbstractType, ContentFormat, type Doc, decodeSnapshot, findIndexSS, getState, Item } from 'yjs';
import type { YjsUpdateFragments } from '../../core/document/text/split-updates.ts';

/** Whether these edits would do no more than delete format markers that have no effect. */
export function isFormattingCleanupOnly(doc: Doc, { pieces, snapshot }: YjsUpdateFragments): boolean {
  if (pieces > 0) return false;
  const formats: Item[] = [];
  for (const [client, ranges] of decodeSnapshot(snapshot).ds.clients)
    for (const { clock, len } of ranges) {
      const end = clock + len;
      if (len === 0 || end > getState(doc.store, client)) return false;
      const all = doc.store.clients.get(client)!;
      for (const piece of all.slice(findIndexSS(all, clock), findIndexSS(all, end - 1) + 1)) {
        if (piece.deleted) continue;
        if (!(piece instanceof Item && piece.content instanceof ContentFormat)) return false;
        formats.push(piece);
      }
    }
  return areRedundant(formats);
}

/** Whether each character has the same format without these markers. */
function areRedundant(formats: readonly Item[]): boolean {
  const leaving = new Set(formats);
  for (const text of new Set(formats.map(({ parent }) => parent as AbstractType<unknown>))) {
    const formatWithout = new Map<string, unknown>();
    const differing = new Set<string>();
    for (let item = text._start; item !== null; item = item.right) {
      if (item.deleted) continue;
      if (item.content instanceof ContentFormat) {
        const { key, value } = item.content;
        if (!leaving.has(item)) formatWithout.set(key, value);
        if ((formatWithout.get(key) ?? null) === value) differing.delete(key);
        else differing.add(key);
      } else if (differing.size > 0) return false;
    }
  }
  return true;
}
