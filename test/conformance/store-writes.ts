/**
 * Every way in which the store writes to LevelDB. Each function leaves its kind of write as the last one in LevelDB's log, which a
 * start inspects, and returns the open store. The value of `writtenKey` then begins with `last`.
 */

import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ClassicLevel } from 'classic-level';
import { TercetError } from '../../src/core/errors/errors.ts';
import { openLevelDb } from '../../src/storage/store/leveldb-open.ts';
import {
  type LevelDbStore,
  type LevelDbStoreOptions,
  openLevelDbStore,
} from '../../src/storage/store/leveldb-store.ts';
import type { StoreOperation } from '../../src/storage/store/store.ts';
import { writeFormat1DataDirectory } from '../support/format-1-directories.ts';

export const writtenKey = Buffer.from('key');
const last = { kind: 'put', key: writtenKey, value: Buffer.from('last') } as const;
const everything = { from: Uint8Array.of(0), to: Uint8Array.of(0xff) };

export function openForWrites(directory: string, options: Partial<LevelDbStoreOptions> = {}): Promise<LevelDbStore> {
  return openLevelDbStore(directory, { createdBy: '0.0.0', replacedBufferBytes: 1, ...options });
}

/** @param write follows a commit of the last value */
function inNewStore(write: (store: LevelDbStore) => Promise<unknown>) {
  return async (directory: string) => {
    const store = await openForWrites(directory);
    await store.commit([last]);
    await write(store);
    return store;
  };
}

function numbered(count: number): StoreOperation[] {
  return Array.from({ length: count }, (_, number) => ({ ...last, key: Buffer.from(`number ${number}`) }));
}

async function until(holds: () => boolean): Promise<void> {
  while (!holds()) await sleep(10);
}

export const kindsOfWrites: Readonly<Record<string, (directory: string) => Promise<LevelDbStore>>> = {
  'a deletion': inNewStore((store) => store.commit([{ kind: 'delete', key: Buffer.from('other') }])),
  'an empty commit': inNewStore((store) => store.commit([])),
  'a group with a delayed commit': inNewStore((store) =>
    Promise.all([store.commit(numbered(1), { delayMsMax: 60_000 }), store.commit([last])]),
  ),
  'a large value': inNewStore((store) => store.commit([{ ...last, tail: Buffer.alloc(3_000_000, 1) }])),
  'very many operations': inNewStore((store) => store.commit(numbered(10_000))),
  'a reclaim': inNewStore((store) => store.reclaim(everything)),
  'a rewrite': inNewStore((store) => store.rewrite([everything])),
  'commits and a reclaim under a long reader': inNewStore(async (store) => {
    store.snapshot();
    await store.commit(numbered(10));
    await store.reclaim(everything);
    await store.commit([last]);
  }),
  'the checksums for format 1': async (directory) => {
    await writeFormat1DataDirectory(directory, [last]);
    const store = await openForWrites(directory);
    await until(() => store.syncCount() > 0);
    return store;
  },
  'the repair of what an earlier release has written': async (directory) => {
    await (await inNewStore(async () => {})(directory)).close();
    await (await openLevelDb(join(directory, 'level'), {})).close();
    return openForWrites(directory);
  },
  'the undoing of a write that a silent disk has made after all': async (directory) => {
    await (await inNewStore(async () => {})(directory)).close();
    const store = await openForWrites(directory, { silenceMsMax: 250 });
    delayNextWrite(() => until(() => store.health().kind === 'read_only'));
    await store.commit([{ ...last, value: Buffer.from('undone') }]).catch((error: unknown) => {
      if (!(error instanceof TercetError && error.code === 'write_outcome_unknown')) throw error;
    });
    await until(() => store.health().kind === 'writable');
    return store;
  },
};

/** The write also reaches a table, so that no cut of the log can remove it. */
function delayNextWrite(wait: () => Promise<void>): void {
  const { prototype } = ClassicLevel;
  const begin = prototype.batch;
  prototype.batch = function (this: ClassicLevel) {
    prototype.batch = begin;
    const batch = this.batch();
    const write = batch.write.bind(batch);
    batch.write = async () => {
      await wait();
      await write();
      await this.compactRange('', '~');
    };
    return batch;
  } as typeof begin;
}
