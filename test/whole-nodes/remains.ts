/** Searches every key and value that the nodes have stored, with their indexes, for texts that should be erased. */

import { cpSync, existsSync, rmSync } from 'node:fs';
import { SortKeyEncoder } from '../../src/core/query/sort-key.ts';
import { TextCollationEncoder } from '../../src/core/query/text-collation.ts';
import { loadCollationTable } from '../../src/server/indexes/thread/collation.ts';
import { openIndexLevelDb } from '../../src/storage/store/index-leveldb.ts';
import { behindAllLevelDbKeys } from '../../src/storage/store/leveldb-open.ts';
import type { StoreEntry } from '../../src/storage/store/store.ts';
import type { Host } from './machines/host.ts';
import { BrokenPromise } from './model/broken-promise.ts';
import type { World } from './world.ts';

export interface Remain {
  readonly marker: string;
  readonly host: string;
  /** `index`, or the letters of store/keys.ts: `R` is a log, and `Dh` the head of a document. */
  readonly place: string;
}

const jumpHours = 3;
const runMs = 2_500;
let sortKeys: SortKeyEncoder | undefined;

/** The key of an index has a text in the form in which it sorts. */
export function sortKeyOf(marker: string): Buffer {
  sortKeys ??= new SortKeyEncoder(new TextCollationEncoder(loadCollationTable()));
  return Buffer.from(sortKeys.encode(marker));
}

/** Each place is named once for each marker and member. */
export async function findRemains(world: World, markers: readonly string[]): Promise<Remain[]> {
  const remains: Remain[] = [];
  for (const host of world.cluster.members) {
    const [records, rows] = [await host.records(), await indexRecordsOf(host)];
    for (const marker of markers) {
      const places = new Set(having(records, marker).map(({ key }) => placeOf(key)));
      if (having(rows, marker).length + having(rows, sortKeyOf(marker)).length > 0) places.add('index');
      for (const place of places) remains.push({ marker, host: host.name, place });
    }
  }
  return remains;
}

/** Lets the 24 hours pass that the manual states, without a request. Between the jumps the nodes have the time for an election. */
export async function passErasureTime({ time }: World, beforeJump?: (hour: number) => Promise<void>): Promise<void> {
  for (let hour = 0; hour < 24; hour += jumpHours) {
    await beforeJump?.(hour);
    time.jump(jumpHours * 3_600_000 - runMs);
    await time.wait(runMs);
  }
}

/** @throws BrokenPromise */
export async function requireErased(world: World, markers: readonly string[]): Promise<void> {
  const remains = (await findRemains(world, markers)).map(({ host, marker, place }) => `${host} ${place} ${marker}`);
  if (remains.length > 0) throw new BrokenPromise('erased data is gone', `The stores have ${remains.join(', ')}.`);
}

function having(entries: readonly StoreEntry[], wanted: string | Buffer): readonly StoreEntry[] {
  const has = ({ buffer, byteOffset, length }: Uint8Array) => Buffer.from(buffer, byteOffset, length).includes(wanted);
  return entries.filter(({ key, value }) => has(key) || has(value));
}

function placeOf(key: Uint8Array): string {
  const first = String.fromCharCode(key[0]!);
  return first === 'D' ? first + String.fromCharCode(key[5]!) : first;
}

/** Reads a copy, because the node has the files open. */
async function indexRecordsOf({ indexDirectory }: Host): Promise<readonly StoreEntry[]> {
  if (!existsSync(indexDirectory)) return [];
  const copy = `${indexDirectory}-copy`;
  cpSync(indexDirectory, copy, { recursive: true });
  try {
    const level = await openIndexLevelDb(copy);
    const entries = await level.entries({ from: Buffer.alloc(0), to: behindAllLevelDbKeys });
    await level.close();
    return entries.map(([key, value]) => ({ key, value }));
  } finally {
    rmSync(copy, { recursive: true });
  }
}
