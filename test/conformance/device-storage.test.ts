/** The storages that need no browser and no other runtime. device/browser-conformance and end-to-end/sqlite have the others. */

import sqlite, { type Database } from 'node-sqlite3-wasm';
import { describe, it, onTestFinished } from 'vitest';
import { memoryStorage, type SqliteDatabase, sqliteStorage } from '../../src/sdk/device/device.ts';
import { sizeOfRun } from '../runner/cases.ts';
import { checkDeviceStorageLaws } from './device-storage-conformance.ts';

/** The drivers of phones cannot run here. These objects have their calls, over a real SQLite. */
const drivers: Readonly<Record<string, (database: Database) => SqliteDatabase>> = {
  'node-sqlite3-wasm': (database) => database,
  'the calls of expo-sqlite': (database) => ({ getAllSync: (sql, values) => database.all(sql, values) }),
  'the calls of op-sqlite': (database) => ({
    executeSync(sql, values) {
      const rows = database.all(sql, values);
      for (const row of rows as Record<string, unknown>[])
        if (row.value instanceof Uint8Array) row.value = row.value.slice().buffer;
      return { rows };
    },
  }),
};

const seeds = Array.from({ length: sizeOfRun(1, 30) }, (_, at) => at);

it('memory keeps the laws of all storages', async () => {
  for (const seed of seeds) {
    const storage = memoryStorage();
    await checkDeviceStorageLaws(() => storage, seed);
  }
});

describe.each(Object.keys(drivers).map((name, at) => [name, at] as const))('SQLite with %s', (name, at) => {
  it.each(seeds.map((seed) => 3 * seed + at))('keeps the laws of all storages, with seed %i', (seed) => {
    const database = new sqlite.Database();
    onTestFinished(() => database.close());
    return checkDeviceStorageLaws(() => sqliteStorage(drivers[name]!(database)), seed);
  });
});
