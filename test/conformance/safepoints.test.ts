/** A thread that is terminated inside a call of LevelDB's addon ends its whole process. Here that is the process of the tests. */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { WorkerThread } from '../../src/core/runtime/thread.ts';
import { openIndexLevelDb } from '../../src/storage/store/index-leveldb.ts';
import type { Work } from './safepoints-child.ts';

test.each<Work>(['reads', 'reads between functions', 'an endless function'])(
  'a thread that is busy with %s is ended, and its successor opens the same LevelDB',
  async (work) => {
    const directory = await mkdtemp(join(tmpdir(), 'tercet-safepoints-'));
    const module = new URL('./safepoints-child', import.meta.url);
    const thread = new WorkerThread<Work>({ module, data: directory, heapMegabytesMax: 128 });
    onTestFinished(async () => {
      await thread.close();
      await rm(directory, { recursive: true });
    });
    for (const timeMsMax of [10, 20, 30]) {
      expect(await thread.request('nothing')).toBe('open');
      await expect(thread.request(work, timeMsMax)).rejects.toMatchObject({ isTooSlow: true });
    }
    await thread.close();
    await (await openIndexLevelDb(directory)).close();
  },
);
