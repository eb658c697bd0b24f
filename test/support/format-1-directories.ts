/** Makes data directories like those of released versions with format 1: values without seals. */

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { levelDbTuning, openLevelDb } from '../../src/storage/store/leveldb-open.ts';
import { makeDirectory } from '../../src/storage/store/make-directory.ts';
import type { StoreEntry } from '../../src/storage/store/store.ts';

export async function writeFormat1DataDirectory(directory: string, entries: readonly StoreEntry[]): Promise<void> {
  makeDirectory(directory);
  await writeFile(join(directory, 'FORMAT'), '{"format":1,"created_by":"0.1.0","identity":"one"}\n');
  const level = await openLevelDb(join(directory, 'level'), levelDbTuning);
  for (const [number, { key, value }] of entries.entries()) {
    const commitNumber = Buffer.alloc(8);
    commitNumber.writeBigUInt64BE(BigInt(number + 1));
    await level.batch().put(new Uint8Array(0), commitNumber).put(key, value).write();
  }
  await level.close();
}
