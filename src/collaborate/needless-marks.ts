/**
 * Yjs keeps a format as marks between the characters. When a change arrives, each editor deletes the marks that have no effect, and
 * sends that deletion like the edit of a person.
 *
 *     arrived   ‹bold›‹bold›tea‹plain›‹plain›        sent back   ‹bold›tea‹plain›
 */

import { type AbstractType, ContentFormat, createID, getItem, type Item, type Transaction } from 'yjs';

/** The marks that a running transaction has deleted. Undefined if it has deleted anything else. */
export function deletedMarks({ deleteSet, doc }: Transaction): readonly Item[] | undefined {
  const marks: Item[] = [];
  // Until the transaction ends, each piece has a range of its own.
  for (const [client, ranges] of deleteSet.clients)
    for (const { clock } of ranges) {
      const item = getItem(doc.store, createID(client, clock));
      if (!(item.content instanceof ContentFormat)) return undefined;
      marks.push(item);
    }
  return marks;
}

/** Whether each character has the format that it had with these deleted marks. */
export function wereNeedless(marks: readonly Item[]): boolean {
  const deleted = new Set(marks);
  for (const text of new Set(marks.map(({ parent }) => parent as AbstractType<unknown>))) {
    const formatNow = new Map<string, unknown>();
    const differing = new Set<string>();
    for (let item = text._start; item !== null; item = item.right) {
      if (item.deleted && !deleted.has(item)) continue;
      if (item.content instanceof ContentFormat) {
        const { key, value } = item.content;
        if (!item.deleted) formatNow.set(key, value);
        if ((formatNow.get(key) ?? null) === value) differing.delete(key);
        else differing.add(key);
      } else if (differing.size > 0) return false;
    }
  }
  return true;
}
