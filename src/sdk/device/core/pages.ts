/**
 * The storage layout of the browser's offline replica: a log of numbered pages, each with many document entries,
 * because IndexedDB is slow for each record. `DeviceReplica` keeps this index in memory, and plans its writes with it.
 *
 *     7 [a b c]   9 [d]   ── b and d change ──►   7 [a b c]   10 [b d]
 *
 * A change adds a page, and the latest entry of an id counts. So a tab catches up with the others by reading the pages after
 * its last one. A page that is half outdated, or small and the last one, moves its entries into the new page and goes.
 */

import { assert } from '../../../core/errors/errors.ts';
import { removedSyncedDocument, type SyncResponseFirstLine } from '../../../core/sync/synced-document.ts';
import { blindCut, type DeviceDocumentEntry, hasUnsentOrRefusedEdits, unknownPastCut } from './document-entry.ts';

/** Every page stores this under `facts`, so entries and the position that they lead to are stored together. */
export interface DeviceSyncMetadata
  extends Partial<
    Pick<SyncResponseFirstLine, 'fields' | 'instance' | 'isPartial' | 'isTimed' | 'purges' | 'rule' | 'takesKeys'>
  > {
  readonly sequence: number;
  /** Beside `fields`: how far the clocks of the nodes are ahead of the device's. */
  readonly clockOffsetMs?: number | undefined;
  readonly position?: string | undefined;
  /** The first sync has ended. This key and the next one are part of the stored format. */
  readonly isFilled?: boolean;
  /** The JSON of each selector of the last complete pull. An empty text stands for all documents. Older releases store none. */
  readonly selectors?: readonly string[] | undefined;
  /** In a first sync: the sequence at its beginning. */
  readonly refillsFrom?: number | undefined;
  /** In a first sync: the ids for which calls wait. The next pull asks for them, in whichever tab. Older releases ignore them. */
  readonly lookups?: readonly string[] | undefined;
  /** Counts the occasions on which the node may have lost revisions; see lost-revisions.ts. */
  readonly comparison?: number | undefined;
  /** The sequence before the first edit that a node has taken, and that no complete pull or batch has shown. `position` does not cover it. */
  readonly takenFrom?: number | undefined;
}

export interface DeviceStoragePage {
  readonly number: number;
  /** Changes when the replica is emptied or lost. */
  readonly epoch: string;
  readonly facts: DeviceSyncMetadata;
  /** The entries, as JSON. */
  readonly text: string;
}

export interface DeviceReplicaChange {
  readonly entries?: readonly DeviceDocumentEntry[];
  readonly facts?: Partial<DeviceSyncMetadata>;
  /** Removes all other entries and facts. */
  readonly isFresh?: boolean;
}

export interface DevicePageWriteWithEntries {
  readonly added: readonly (readonly [DeviceStoragePage, readonly DeviceDocumentEntry[]])[];
  readonly removed: readonly number[];
}

interface PageContents {
  readonly number: number;
  readonly size: number;
  /** The entries that no later page has. */
  readonly ids: Set<string>;
}

const pageLength = 131_072;
const smallPageLength = 16_384;
const deletedMax = 1_000;

export class DeviceReplicaPageIndex {
  readonly entries = new Map<string, DeviceDocumentEntry>();
  /** The few entries that are unsent, refused, stale or in conflict. */
  readonly pending = new Map<string, DeviceDocumentEntry>();
  /** The entries of the latest deleted documents as they were before, for a save that brings one back. Only the memory has them. */
  readonly deleted = new Map<string, DeviceDocumentEntry>();
  last: DeviceStoragePage | undefined;
  /** Hears of each changed entry at once. The indexes of queries set it. */
  onChanged: ((id: string) => void) | undefined;
  readonly #pages = new Map<number, PageContents>();
  readonly #pageById = new Map<string, PageContents>();

  get facts(): DeviceSyncMetadata {
    return this.last?.facts ?? { sequence: 0 };
  }

  entry(id: string): DeviceDocumentEntry {
    const entry = this.entries.get(id) ?? removedSyncedDocument(id);
    const { isFilled, isPartial } = this.facts;
    if (entry.history) return entry;
    return { ...entry, cut: isFilled ? (isPartial ? unknownPastCut : undefined) : blindCut };
  }

  /** Gives the ids that have changed. */
  apply(page: DeviceStoragePage, entries: readonly DeviceDocumentEntry[] = JSON.parse(page.text)): string[] {
    const { number } = page;
    const contents = { number, size: entries.length, ids: new Set<string>() };
    const changed: string[] = [];
    const { deleted } = this;
    // No node tells which of the deleted documents it has purged.
    if (page.facts.purges !== this.facts.purges) deleted.clear();
    for (const entry of entries) {
      const { id } = entry;
      const latestPage = this.#pageById.get(id);
      if (latestPage?.ids.delete(id) && latestPage.ids.size === 0) this.#pages.delete(latestPage.number);
      this.#pageById.set(id, contents);
      contents.ids.add(id);
      const before = this.entries.get(id);
      if (before?.sequence === entry.sequence) continue;
      // A refused or purged version has left the history.
      if (before?.sides && !entry.sides && entry.history.includes(before.versions[0]!.rev)) deleted.set(id, before);
      if (deleted.size > deletedMax) deleted.delete(deleted.keys().next().value!);
      changed.push(id);
      this.entries.set(id, entry);
      this.onChanged?.(id);
      if (hasUnsentOrRefusedEdits(entry) || entry.isStale || entry.sides > 1) this.pending.set(id, entry);
      else this.pending.delete(id);
    }
    if (entries.length > 0) this.#pages.set(number, contents);
    this.last = page;
    return changed;
  }

  /** The writes that store a change. Nothing changes here until the added pages are applied. */
  plan(
    { entries = [], facts: changedFacts, isFresh }: DeviceReplicaChange,
    newEpoch: string,
  ): DevicePageWriteWithEntries {
    const { last } = this;
    let { sequence } = this.facts;
    const written = new Map<string, DeviceDocumentEntry>(
      entries.map((entry) => [entry.id, { ...entry, sequence: ++sequence }]),
    );
    const removed = new Set(isFresh ? this.#pages.keys() : this.#outdatedBy(written.keys()));
    if (last && last.text.length < smallPageLength) removed.add(last.number);
    for (const number of isFresh ? [] : removed)
      for (const id of this.#pages.get(number)?.ids ?? []) if (!written.has(id)) written.set(id, this.entry(id));
    const facts = { ...(!isFresh && this.facts), ...changedFacts, sequence };
    const epoch = last && !isFresh ? last.epoch : newEpoch;
    const added = splitIntoPages(written.values()).map(
      (some, at) => [{ number: (last?.number ?? 0) + 1 + at, epoch, facts, text: JSON.stringify(some) }, some] as const,
    );
    return { added, removed: [...removed] };
  }

  #outdatedBy(ids: Iterable<string>): number[] {
    const left = new Map<PageContents, number>();
    for (const id of ids) {
      const latestPage = this.#pageById.get(id);
      if (latestPage) left.set(latestPage, (left.get(latestPage) ?? latestPage.ids.size) - 1);
    }
    return [...left].filter(([{ size }, count]) => 2 * count <= size).map(([{ number }]) => number);
  }
}

export function sequenceOfStoredEntry({ sequence }: DeviceDocumentEntry): number {
  assert(sequence !== undefined, 'each entry of a page has a sequence');
  return sequence;
}

export function estimateDeviceEntryLength({ history, id, versions }: DeviceDocumentEntry): number {
  return versions.reduce((sum, { body }) => sum + body.length, id.length + history.length + 100);
}

function splitIntoPages(entries: Iterable<DeviceDocumentEntry>): DeviceDocumentEntry[][] {
  const pages: DeviceDocumentEntry[][] = [[]];
  let length = 0;
  for (const entry of entries) {
    if (length > 0 && length + estimateDeviceEntryLength(entry) > pageLength) {
      pages.push([]);
      length = 0;
    }
    pages.at(-1)!.push(entry);
    length += estimateDeviceEntryLength(entry);
  }
  return pages;
}
