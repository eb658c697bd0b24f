import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type LevelDbStore, openLevelDbStore } from '../../src/storage/store/leveldb-store.ts';
import { createMemoryStore, type MemoryStore } from '../../src/storage/store/memory-store.ts';
import type { KeyValueStore } from '../../src/storage/store/store.ts';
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
