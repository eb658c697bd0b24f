/** Turns a part of an answer of `_sync`, up to a mark, into one change of the replica. */

import type { SyncedDocument, SyncMark, SyncOpening } from '../../document/synced-document.ts';
import { receive } from './arrivals.ts';
import { type Entry, forgotten, isUnsent, sidesIn, type Writing } from './entry.ts';
import { unsentAgain } from './offers.ts';
import type { Change, Pages } from './pages.ts';

export interface Pulled extends SyncOpening, SyncMark {
  readonly documents: readonly SyncedDocument[];
}

/** Undefined when there is no news. */
export function changeFor(pages: Pages, pulled: Pulled, writing: Writing): Change | undefined {
  const { anew, documents, end, instance, position, rule } = pulled;
  const { facts } = pages;
  const refillsFrom = anew ? facts.sequence : facts.refillsFrom;
  const changed = new Map<string, Entry>(
    facts.instance && facts.instance !== instance ? ownEditsOf(pages) : [],
  );
  for (const document of documents) {
    const before = changed.get(document.id) ?? pages.entry(document.id);
    const entry = receive(before, document, writing);
    const isNews = refillsFrom !== undefined || JSON.stringify(entry) !== JSON.stringify(before);
    if (isNews && (entry.history || entry.isStale || before.history || before.isStale))
      changed.set(entry.id, entry);
  }
  if (end === 'all' && refillsFrom)
    for (const [id, entry] of pages.entries) {
      const isLeftOver = entry.sequence! <= refillsFrom && entry.history && !changed.has(id);
      if (isLeftOver) changed.set(id, isUnsent(entry) ? { ...entry, isStale: true } : forgotten(entry));
    }
  if (changed.size === 0 && position === facts.position && rule === facts.rule) return undefined;
  const progress = end === 'all' ? { isFilled: true, refillsFrom: undefined } : { refillsFrom };
  return { entries: [...changed.values()], facts: { instance, position, rule, ...progress } };
}

/** The database was made anew, perhaps from a backup. This device may have the last copy of its own edits. */
function ownEditsOf({ entries }: Pages): (readonly [string, Entry])[] {
  return [...entries].flatMap(([id, entry]) => {
    const own = sidesIn(entry)
      .filter(({ isOwn }) => isOwn)
      .map(({ rev }) => rev);
    return own.length > 0 ? [[id, unsentAgain(entry, own)] as const] : [];
  });
}
