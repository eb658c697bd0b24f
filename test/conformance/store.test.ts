import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type LevelDbStore, openLevelDbStore } from '../../src/store/leveldb-store.ts';
import { createMemoryStore, type MemoryStore } from '../../src/store/memory-store.ts';
import type { KeyValueStore } from '../../src/store/store.ts';
import { describeStore } from './store-conformance.ts';

describeStore('the memory store', async () => ({
  open: async () => createMemoryStore(),
  reopen: async (store: KeyValueStore) => (store as MemoryStore).crash(),
  syncCount: (store: KeyValueStore) => (store as MemoryStore).syncCount(),
  remove: async () => {},
}));

describeStore('the LevelDB store', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'tercet-store-'));
  const open = () => openLevelDbStore(directory, { createdBy: '0.0.0' });
  return {
    open,
    reopen: async (store: KeyValueStore) => {
      await store.close();
      return open();
    },
    syncCount: (store: KeyValueStore) => (store as LevelDbStore).syncCount(),
    remove: () => rm(directory, { recursive: true }),
  };
});
