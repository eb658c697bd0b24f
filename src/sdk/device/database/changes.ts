/** Serves an app's `changes()` call from the browser's offline replica: a changes feed with local checkpoints. */

import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import { checkSelectorIsJson } from '../../client/input/json-checks.ts';
import { checkCallOptions, feedCallOptionNames } from '../../client/input/options.ts';
import type { Change, ChangesOptions, Doc } from '../../client/types/client-types.ts';
import { type DeviceDocumentEntry, deviceEntryLiveLeaves } from '../core/document-entry.ts';
import { type DeviceReplicaPageIndex, sequenceOfStoredEntry } from '../core/pages.ts';
import { watchChangedDocumentIds } from './changed-document-ids.ts';
import { compileDeviceSelector } from './compiled-query.ts';
import type { OpenedDeviceDatabase } from './open-device-database.ts';

interface LatestState<Body> {
  readonly kind: 'live' | 'deleted';
  readonly id: string;
  /** Undefined for a document that has left the replica with its history. */
  readonly rev: string | undefined;
  /** The winner, or a tombstone. */
  readonly doc: Doc<Body>;
}

/** Sequences and checkpoints are those of this device. */
export async function* followDeviceChanges<Body>(
  database: OpenedDeviceDatabase<Body>,
  options: ChangesOptions,
  ofView: object | undefined,
): AsyncIterable<Change<Body>> {
  checkCallOptions(options, feedCallOptionNames);
  const { checkpoint, includeDocuments, live, selector, signal } = options;
  checkSelectorIsJson(selector, database.strictness);
  const matches = compileDeviceSelector(selector);
  const isInView = compileDeviceSelector(ofView);
  // A tombstone has no fields that tell its view, so each view gets it.
  const isWanted = ({ doc, kind }: LatestState<Body>) => matches(doc) && (kind === 'deleted' || isInView(doc));
  const replica = await database.loaded();
  const { notes } = replica.options.storage;
  const key = `checkpoint ${replica.space}${checkpoint}`;
  let since = (checkpoint && notes.get(key)) || (options.since ?? '');
  let left = options.limit ?? Number.POSITIVE_INFINITY;
  for await (const [pages, ids] of watchChangedDocumentIds(database, { signal })) {
    const epochSuffix = `-${pages.last?.epoch}`;
    if (since === 'now') since = pages.facts.sequence + epochSuffix;
    // A sequence of another epoch says nothing about these pages, so the feed begins again.
    const sinceSequence = since.endsWith(epochSuffix) ? Number.parseInt(since, 10) : 0;
    for (const entry of entriesAfter(pages, ids, sinceSequence)) {
      if (left <= 0 || signal?.aborted) return;
      const latest = latestStateOf(database, entry);
      since = entry.sequence + epochSuffix;
      if (isWanted(latest)) {
        left -= 1;
        yield changeOf(latest, since, includeDocuments);
      }
      if (checkpoint) notes.set(key, since);
    }
    if (!live || left <= 0) return;
  }
}

function entriesAfter(pages: DeviceReplicaPageIndex, ids: Iterable<string>, since: number): DeviceDocumentEntry[] {
  return [...ids]
    .map((id) => pages.entry(id))
    .filter(({ sequence = 0 }) => sequence > since)
    .sort((a, b) => sequenceOfStoredEntry(a) - sequenceOfStoredEntry(b));
}

function latestStateOf<Body>(database: OpenedDeviceDatabase<Body>, entry: DeviceDocumentEntry): LatestState<Body> {
  const { id } = entry;
  const [winner] = deviceEntryLiveLeaves(entry);
  if (winner) return { kind: 'live', id, rev: winner.rev, doc: database.documentOf(id, winner) };
  const rev = parseRevisionHistory(entry.history).leaves[0]?.revision;
  return { kind: 'deleted', id, rev, doc: { _id: id, _rev: rev, _deleted: true } as unknown as Doc<Body> };
}

/** As in the client, a change has `document` by default, and CouchDB's `doc` only on request. */
function changeOf<Body>(
  { doc, id, kind, rev }: LatestState<Body>,
  seq: string,
  includeDocuments: boolean | undefined,
): Change<Body> {
  return {
    seq,
    id,
    changes: rev ? [{ rev }] : [],
    ...(kind === 'deleted' && { deleted: true }),
    ...(includeDocuments !== false && { document: kind === 'live' ? doc : undefined }),
    ...(includeDocuments && { doc }),
  };
}
