/** Turns a part of an answer of `_sync`, up to a mark, into one change of the replica. */

import { isLeaf } from '../../document/graph/revision-graph.ts';
import {
  readHistory,
  type SyncedDocument,
  type SyncMark,
  type SyncOpening,
} from '../../document/synced-document.ts';
import { receive } from './arrivals.ts';
import { type Entry, forgotten, isUnsent, type Writing } from './entry.ts';
import { unsentAgain } from './offers.ts';
import type { Change, Pages } from './pages.ts';

export interface Pulled extends SyncOpening, SyncMark {
  readonly documents: readonly SyncedDocument[];
}

/** Undefined when there is no news. */
export function changeFor(pages: Pages, pulled: Pulled, writing: Writing): Change | undefined {
  const { anew, documents, end, instance, position, rewound, rule } = pulled;
  const { facts } = pages;
  const refillsFrom = anew ? facts.sequence : facts.refillsFrom;
  const changed = new Map<string, Entry>(
    rewound || (facts.instance ?? instance) !== instance ? ownEditsOf(pages) : [],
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

/**
 * The database was made anew, or its data was put back from a copy. This device may have the last copy of its own edits. The node
 * sends all documents again, so the edits that it has stop being unsent without a push.
 */
function ownEditsOf({ entries }: Pages): (readonly [string, Entry])[] {
  return [...entries].flatMap(([id, entry]) => {
    const own = entry.versions
      .filter(({ isOwn, rev }) => isOwn && isLeaf(readHistory(entry.history), rev))
      .map(({ rev }) => rev);
    return own.length > 0 ? [[id, unsentAgain(entry, own)] as const] : [];
  });
}
