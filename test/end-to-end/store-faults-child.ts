/**
 * A process that commits numbered batches until it is killed, for the fault tests. Says on standard output what was
 * answered: `done 7`, or `failed 7 insufficient_storage`, and `health read_only` whenever it changes. Behind a write that takes
 * long it asks for space back, as a compaction does that knows nothing of the disk.
 *
 * Arguments: the data directory.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { TercetError } from '../../src/core/errors/errors.ts';
import { openLevelDbStore } from '../../src/storage/store/leveldb-store.ts';
import { batchOf } from './store-faults-batches.ts';

const [directory] = process.argv.slice(2);
if (directory === undefined) throw new Error('the data directory is missing');
const store = await openLevelDbStore(directory, {
  createdBy: '0.0.0',
  writeBufferBytes: 65_536,
  retryMsMax: 300,
  silenceMsMax: 500,
});

const say = (line: string): void => {
  process.stdout.write(`${line}\n`);
};

const everything = { from: Uint8Array.of(0), to: Uint8Array.of(0xff) };
/** For so long a disk that works does not take, and less than the store's patience. */
const slowMs = 200;

let health = '';
for (let number = 0; ; number += 1) {
  const reclaiming = setTimeout(() => void store.reclaim(everything).catch(() => {}), slowMs);
  try {
    await store.commit(batchOf(number));
    say(`done ${number}`);
  } catch (error) {
    if (!(error instanceof TercetError)) throw error;
    say(`failed ${number} ${error.code}`);
    // A client whose write was refused waits before it tries again.
    await sleep(20);
  } finally {
    clearTimeout(reclaiming);
  }
  const { kind } = store.health();
  if (kind !== health) say(`health ${kind}`);
  health = kind;
}
