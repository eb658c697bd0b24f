/** Serves an app's `changes()` call from the browser's offline replica: a changes feed with local checkpoints. */

import { parseRevisionHistory } from '../../../core/sync/synced-document.ts';
import { checkCallOptions, feedCallOptionNames } from '../../client/input/options.ts';
import type { Change, ChangesOptions } from '../../client/types/client-types.ts';
import { deviceEntryLiveLeaves } from '../core/document-entry.ts';
import { watchChangedDocumentIds } from './changed-document-ids.ts';
import { compileDeviceSelector } from './compiled-query.ts';
import type { OpenedDeviceDatabase } from './open-device-database.ts';

/** Sequences and checkpoints are those of this device. */
export async function* followDeviceChanges<Body>(
  database: OpenedDeviceDatabase<Body>,
  options: ChangesOptions,
  ofView: object | undefined,
): AsyncIterable<Change<Body>> {
  checkCallOptions(options, feedCallOptionNames);
  const { checkpoint, includeDocuments, live, selector, signal } = options;
  const matches = compileDeviceSelector(selector);
  const isInView = compileDeviceSelector(ofView);
  const replica = await database.loaded();
  const { notes } = replica.options.storage;
  const key = `checkpoint ${replica.space}${checkpoint}`;
  let since = (checkpoint && notes.get(key)) || (options.since ?? '');
  let left = options.limit ?? Number.POSITIVE_INFINITY;
  for await (const [pages, ids] of watchChangedDocumentIds(database, { signal })) {
    const ending = `-${pages.last?.epoch}`;
    if (since === 'now') since = pages.facts.sequence + ending;
    const sinceSequence = since.endsWith(ending) ? Number.parseInt(since, 10) : 0;
    const entries = [...ids].map((id) => pages.entry(id)).filter(({ sequence = 0 }) => sequence > sinceSequence);
    for (const entry of entries.sort((a, b) => a.sequence! - b.sequence!)) {
      if (left <= 0 || signal?.aborted) return;
      const { id } = entry;
      const [winner] = deviceEntryLiveLeaves(entry);
      const document = winner && database.documentOf(id, winner);
      const rev = winner?.rev ?? parseRevisionHistory(entry.history).leaves[0]?.revision;
      const doc = document ?? ({ _id: id, _rev: rev, _deleted: true } as unknown as NonNullable<typeof document>);
      since = entry.sequence + ending;
      if (matches(doc) && (!winner || isInView(doc))) {
        left -= 1;
        const documentFields = includeDocuments !== false && { document, ...(includeDocuments && { doc }) };
        yield { seq: since, id, changes: rev ? [{ rev }] : [], ...(!winner && { deleted: true }), ...documentFields };
      }
      if (checkpoint) notes.set(key, since);
    }
    if (!live || left <= 0) return;
  }
}
