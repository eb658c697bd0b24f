/**
 * Reads the stored field versions of a revision, for document reads and write batches. These version vectors tell the
 * conflict rules `merge` and `text` which edits the revision has seen. Here they are an opaque text.
 *
 * They are a record of their own, so that releases which do not know them can read all other records. The record
 * outlives the revision's body, and goes when the revision leaves the graph. A merge can do without them, so a record
 * that the disk lost counts as absent, and a compaction deletes records that were left behind.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import type { DocumentReadContext } from '../reading/reads.ts';

const decoder = new TextDecoder();

export function readFieldVersionsRecord(
  { keys, store }: Pick<DocumentReadContext, 'keys' | 'store'>,
  id: string,
  revision: RevisionId,
): string | undefined {
  const record = readUnlessDamaged(() => store.get(keys.fieldVersions(id, revision)));
  return record && decoder.decode(record);
}
