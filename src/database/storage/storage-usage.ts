/** Measures the bytes that a database has in the store before compression, with attachments, for its storage quota. */

import { blobDigestOfKey, databaseKeyKindOf, databaseKeyKinds } from '../../store/keys.ts';
import type { StoreOperation } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import { storedBlobBytes } from './blobs.ts';
import { attachmentStubsOfKeyValuePair } from './compaction.ts';

export interface DatabaseStorageUsage {
  /** Everything but the attachment contents that no revision names. */
  readonly kept: number;
  readonly unnamed: number;
  /** The part of `kept` that local documents have. */
  readonly local: number;
}

/** At most what a batch adds to the usage. */
export function bytesWrittenByOperations(operations: readonly StoreOperation[]): number {
  let bytes = 0;
  for (const each of operations)
    if (each.kind === 'put') bytes += each.key.length + each.value.length + (each.tail?.length ?? 0);
  return bytes;
}

/** Reads one snapshot, which is taken at the call. @param held contents that count as named */
export async function measureStorageUsage(
  { keys, range, store }: Pick<ServerDatabaseContext, 'keys' | 'range' | 'store'>,
  held: ReadonlySet<string>,
): Promise<DatabaseStorageUsage> {
  const unnamed = new Map<string, number>();
  let [all, local] = [0, 0];
  // Only chunks lie before the records of contents. A value that the disk lost must not stop all writes.
  const records = { from: keys.range(databaseKeyKinds.blob).from, to: range.to };
  for await (const entries of store.scan(records, { onLost: () => {} })) {
    for (const entry of entries) {
      const { key, value } = entry;
      const kind = databaseKeyKindOf(key);
      const bytes = kind === databaseKeyKinds.blob ? storedBlobBytes(value) : key.length + value.length;
      all += bytes;
      if (kind === databaseKeyKinds.local) local += bytes;
      else if (kind === databaseKeyKinds.blob && !held.has(blobDigestOfKey(key)))
        unnamed.set(blobDigestOfKey(key), bytes);
      else if (unnamed.size > 0) for (const { blob } of attachmentStubsOfKeyValuePair(entry)) unnamed.delete(blob);
    }
  }
  const unnamedBytes = [...unnamed.values()].reduce((sum, bytes) => sum + bytes, 0);
  return { kept: all - unnamedBytes, unnamed: unnamedBytes, local };
}
