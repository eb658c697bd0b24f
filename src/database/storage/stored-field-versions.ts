/**
 * The marks of a revision tell the rules `merge` and `text` which edits it has seen. Here they are only a text.
 *
 * Each revision's marks are a record of their own, so that nodes which know nothing of marks read all other records. The
 * record outlives the revision's body, and goes when the revision leaves the graph. A merge can do without marks, so a
 * record that the disk lost counts as absent, and a compaction deletes records that were left behind.
 */

import type { Revision } from '../../document/graph/revision.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import type { DatabaseKeyBuilder } from '../../store/keys.ts';
import type { KeyValueStore } from '../../store/store.ts';

const decoder = new TextDecoder();

export function readFieldVersionsRecord(
  { keys, store }: { readonly keys: DatabaseKeyBuilder; readonly store: Pick<KeyValueStore, 'get'> },
  id: string,
  revision: Revision,
): string | undefined {
  const record = readUnlessDamaged(() => store.get(keys.fieldVersions(id, revision)));
  return record && decoder.decode(record);
}
