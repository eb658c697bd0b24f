/** Turns a part of an answer of `_sync`, up to a mark, into one change of the replica. */

import { nodeOf } from '../../document/graph/revision-graph.ts';
import {
  readHistory,
  type SyncedDocument,
  type SyncMark,
  type SyncOpening,
  type Traces,
} from '../../document/synced-document.ts';
import { receive } from './arrivals.ts';
import { compared } from './comparing.ts';
import { doubted, type Entry, forgotten, isUnsent, neverTaken, sidesIn, type Writing } from './entry.ts';
import type { Change, Facts, Pages } from './pages.ts';

export interface Pulled extends SyncOpening, SyncMark {
  readonly documents: readonly (SyncedDocument & Traces)[];
  /** So many of the first documents were asked for by their ids. */
  readonly asked: number;
  /** No pull has come to its end since the tab was opened or the line broke. */
  readonly isResumed: boolean;
  readonly isShared?: boolean;
}

/** Undefined when there is no news. */
export function changeFor(pages: Pages, pulled: Pulled, writing: Writing): Change | undefined {
  const { anew, asked, documents, end, instance, isTimed, lag, position, rule } = pulled;
  const { facts } = pages;
  const isAnother = (facts.instance ?? instance) !== instance;
  const mayLack = pulled.rewound || pulled.doubted || isAnother;
  const comparison = mayLack ? (facts.comparison ?? 0) + 1 : facts.comparison;
  const refillsFrom = anew || mayLack ? facts.sequence : facts.refillsFrom;
  const changed = new Map<string, Entry>();
  // A new shared database of the same name may have other readers. So nothing of the old one goes there unasked.
  for (const [id, entry] of isAnother && pulled.isShared ? pages.entries : []) {
    const unsent = neverTaken(entry);
    const versions = entry.versions.map((each) => ({ ...each, isOwn: unsent?.includes(each.rev) }));
    changed.set(id, { ...entry, unsent, versions });
  }
  for (const [at, document] of documents.entries()) {
    const before = changed.get(document.id) ?? pages.entry(document.id);
    // A node that lags cannot tell that a version is lost, so the entry stays stale.
    if (lag && at < asked && !document.history) continue;
    const entry = (at < asked && !lag ? answered : followed)(before, document, comparison, writing);
    const isNews = refillsFrom !== undefined || JSON.stringify(entry) !== JSON.stringify(before);
    if (isNews && (entry.history || entry.isStale || before.history || before.isStale)) changed.set(entry.id, entry);
  }
  const takenFrom = pulled.isResumed ? facts.takenFrom : undefined;
  if (end === 'all' && (refillsFrom || takenFrom !== undefined))
    for (const [id, stored] of pages.entries) {
      const entry = changed.get(id) ?? stored;
      if (!entry.history) continue;
      const isLeftOver = entry === stored && stored.sequence! <= refillsFrom!;
      const isUnproven = stored.sequence! > takenFrom! && entry.versions.some(({ isOwn }) => isOwn);
      if (isUnproven || (refillsFrom && entry.comparison !== comparison)) changed.set(id, doubted(entry));
      else if (isLeftOver) changed.set(id, isUnsent(entry) ? { ...entry, isStale: true } : forgotten(entry));
    }
  const isSame =
    position === facts.position && rule === facts.rule && isTimed === facts.isTimed && facts.takenFrom === undefined;
  if (changed.size === 0 && isSame) return undefined;
  const progress = end === 'all' ? { isFilled: true, refillsFrom: undefined, takenFrom: undefined } : { refillsFrom };
  return {
    entries: [...changed.values()],
    facts: { instance, isTimed, position, rule, comparison, ...progress },
  };
}

/** The facts that are stored with a node's answer to a push. */
export function factsAfterPush({ facts }: Pages): Partial<Facts> {
  return { takenFrom: facts.takenFrom ?? facts.sequence };
}

/** A document of the feed. When it differs from the entry, only an answer by id tells why. */
function followed(entry: Entry, arrival: SyncedDocument, comparison: Facts['comparison'], writing: Writing): Entry {
  if (entry.history && entry.comparison !== comparison) {
    const theirs = readHistory(arrival.history);
    if (readHistory(entry.history).leaves.some(({ revision }) => !nodeOf(theirs, revision))) return doubted(entry);
  }
  const next = receive(entry, arrival, writing);
  const sidesOf = (each: Entry) => String(sidesIn(each).map(({ rev }) => rev));
  if (next.isStale || (!isUnsent(next) && sidesOf(next) !== sidesOf(arrival))) return { ...next, isStale: true };
  return next.comparison === comparison ? next : { ...next, comparison };
}

function answered(
  entry: Entry,
  answer: SyncedDocument & Traces,
  comparison: Facts['comparison'],
  writing: Writing,
): Entry {
  const { known, purged, ...arrival } = answer;
  const mayLack = entry.comparison !== comparison || purged === 'yes' || known === '';
  return { ...receive(mayLack ? compared(entry, answer) : entry, arrival, writing), comparison };
}
