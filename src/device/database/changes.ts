/** The changes feed of a replica. */

import { callTakes, feedOptions } from '../../client/options.ts';
import type { Change, ChangesOptions } from '../../client/shapes.ts';
import { readHistory } from '../../document/synced-document.ts';
import { sidesIn } from '../core/entry.ts';
import { matcherOf } from './matching.ts';
import type { OpenDatabase } from './open-database.ts';
import { watch } from './watching.ts';

/** Sequences and checkpoints are those of this device. */
export async function* followChanges<Body>(
  database: OpenDatabase<Body>,
  options: ChangesOptions,
): AsyncIterable<Change<Body>> {
  callTakes(options, feedOptions);
  const { checkpoint, includeDocuments, live, selector, signal } = options;
  const matches = await matcherOf(selector);
  const replica = await database.loaded();
  const { notes } = replica.options.storage;
  const key = `checkpoint ${replica.space}${checkpoint}`;
  let since = (checkpoint && notes.get(key)) || (options.since ?? '');
  let left = options.limit ?? Number.POSITIVE_INFINITY;
  for await (const [pages, ids] of watch(database, { signal })) {
    const ending = `-${pages.last?.epoch}`;
    if (since === 'now') since = pages.facts.sequence + ending;
    const place = since.endsWith(ending) ? Number.parseInt(since, 10) : 0;
    const entries = [...ids].map((id) => pages.entry(id)).filter(({ sequence = 0 }) => sequence > place);
    for (const entry of entries.sort((a, b) => a.sequence! - b.sequence!)) {
      if (left <= 0 || signal?.aborted) return;
      const { id } = entry;
      const [winner] = sidesIn(entry);
      const document = winner && database.documentOf(id, winner);
      const rev = winner?.rev ?? readHistory(entry.history).leaves[0]?.revision;
      const doc = document ?? ({ _id: id, _rev: rev, _deleted: true } as unknown as NonNullable<typeof document>);
      since = entry.sequence + ending;
      if (matches(doc)) {
        left -= 1;
        const shown = includeDocuments !== false && { document, ...(includeDocuments && { doc }) };
        yield { seq: since, id, changes: rev ? [{ rev }] : [], ...(!winner && { deleted: true }), ...shown };
      }
      if (checkpoint) notes.set(key, since);
    }
    if (!live || left <= 0) return;
  }
}
