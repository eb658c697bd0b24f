/** Adds up what a database has in the store, before compression: all keys and values, and the contents of attachments. */

import { blobOf, keyKinds, kindOf } from '../../store/keys.ts';
import type { Operation } from '../../store/store.ts';
import type { DatabaseContext } from '../context.ts';
import { contentBytes } from './blobs.ts';
import { attachmentsIn } from './compaction.ts';

export interface Weight {
  /** Everything but the contents without a name. */
  readonly kept: number;
  readonly unnamed: number;
  /** The part of `kept` that local documents have. */
  readonly local: number;
}

/** At most what a batch adds to the weight. */
export function bytesPut(operations: readonly Operation[]): number {
  let bytes = 0;
  for (const each of operations)
    if (each.kind === 'put') bytes += each.key.length + each.value.length + (each.tail?.length ?? 0);
  return bytes;
}

/** Reads one snapshot, which is taken at the call. @param held contents that count as named */
export async function weigh(
  { keys, range, store }: Pick<DatabaseContext, 'keys' | 'range' | 'store'>,
  held: ReadonlySet<string>,
): Promise<Weight> {
  const unnamed = new Map<string, number>();
  let [all, local] = [0, 0];
  // Only chunks lie before the records of contents. A value that the disk lost must not stop all writes.
  const records = { from: keys.range(keyKinds.blob).from, to: range.to };
  for await (const entries of store.scan(records, { onLost: () => {} })) {
    for (const entry of entries) {
      const { key, value } = entry;
      const kind = kindOf(key);
      const bytes = kind === keyKinds.blob ? contentBytes(value) : key.length + value.length;
      all += bytes;
      if (kind === keyKinds.local) local += bytes;
      else if (kind === keyKinds.blob && !held.has(blobOf(key))) unnamed.set(blobOf(key), bytes);
      else if (unnamed.size > 0) for (const { blob } of attachmentsIn(entry)) unnamed.delete(blob);
    }
  }
  const unnamedBytes = [...unnamed.values()].reduce((sum, bytes) => sum + bytes, 0);
  return { kept: all - unnamedBytes, unnamed: unnamedBytes, local };
}
