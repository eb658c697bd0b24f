/** A thread that spends nearly all of its time in calls of LevelDB's addon, and never finishes that work. */

import { workerData } from 'node:worker_threads';
import { enableThreadSafepoints, runAllowingThreadTermination } from '../../src/core/runtime/safepoints.ts';
import type { WorkerThreadData } from '../../src/core/runtime/thread.ts';
import { serveThreadRequests } from '../../src/core/runtime/thread-server.ts';
import { openIndexLevelDb } from '../../src/storage/store/index-leveldb.ts';

export type Work = 'nothing' | 'reads' | 'reads between functions' | 'an endless function';

const { data: directory, state } = workerData as WorkerThreadData<string>;
enableThreadSafepoints(state);
const level = await openIndexLevelDb(directory);
/** The addon copies a bound while it opens an iterator. A long one keeps the thread in that call. */
const range = { from: Buffer.alloc(1_000_000), to: Buffer.of(1) };

serveThreadRequests<Work>(async (work) => {
  while (work !== 'nothing') {
    const scans = Array.from({ length: 20 }, () => level.entries(range));
    if (work !== 'reads')
      runAllowingThreadTermination(() => {
        while (work === 'an endless function');
      });
    await Promise.all(scans);
  }
  return 'open';
}, String);
