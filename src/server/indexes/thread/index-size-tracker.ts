/**
 * Measures the disk space that the indexes of a database take together, and refuses rows beyond its storage quota.
 * index-batch-job.ts asks it before it writes a batch.
 *
 * LevelDB tells only the size of its files, and new rows reach them late. So rows count as written until their range is compacted.
 */

import { failure } from '../../../core/errors/errors.ts';
import type { IndexLevelDb } from '../../../storage/store/index-leveldb.ts';
import type { StoredIndexList } from './index-catalog.ts';
import { keyRangeOfWholeIndex } from './row-keys.ts';
import type { DocumentIndexRows } from './row-store.ts';

/** About what the keys of a row take besides its own key and id. */
const rowBytes = 30;

export class IndexSizeTracker {
  readonly #level: IndexLevelDb;
  readonly #catalog: StoredIndexList;
  /** By the number of the database. */
  readonly #written = new Map<number, number>();

  constructor(level: IndexLevelDb, catalog: StoredIndexList) {
    this.#level = level;
    this.#catalog = catalog;
  }

  /** @param options.reclaims frees the space of replaced rows first, which makes the result exact */
  async bytes(database: number, { reclaims }: { readonly reclaims: boolean }): Promise<number> {
    let bytes = 0;
    for (const index of await this.#catalog.indexesOf(database)) {
      const range = keyRangeOfWholeIndex(index);
      if (reclaims) await this.#level.compact(range);
      bytes += await this.#level.approximateBytes(range);
    }
    if (reclaims) this.#written.delete(database);
    return bytes + (this.#written.get(database) ?? 0);
  }

  /** @throws TercetError `quota_exceeded` */
  async admit(
    documents: readonly DocumentIndexRows[],
    { bytesMax, database }: { readonly database: number; readonly bytesMax: number },
  ): Promise<void> {
    let wanted = 0;
    for (const { id, rows } of documents)
      for (const { key, value } of rows)
        wanted += rowBytes + id.length + Buffer.byteLength(JSON.stringify([key, value]));
    if (wanted === 0) return;
    const fits = async (reclaims: boolean) => (await this.bytes(database, { reclaims })) + wanted <= bytesMax;
    if (wanted > bytesMax || !((await fits(false)) || (await fits(true)))) {
      const reason = `The size of this database leaves ${bytesMax} bytes for its indexes. Emit less, or delete documents or indexes.`;
      throw failure('quota_exceeded', reason);
    }
    this.#written.set(database, (this.#written.get(database) ?? 0) + wanted);
  }
}
