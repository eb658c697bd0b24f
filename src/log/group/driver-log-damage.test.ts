/** A replica whose disk changed a part of its log goes on only if it still knows all its promises. */

import { describe, expect, test } from 'vitest';
import type { NodeId } from '../../replication/strategy.ts';
import { createMemoryStore } from '../../store/memory-store.ts';
import type { Entry as StoredPair } from '../../store/store.ts';
import { DriverLog, entryKey, logRange, readLog } from './driver-log.ts';
import { shortenedLog } from './driver-log-damage.ts';
import { asIndex, asTerm, type Entry, type EntryBody } from './raft/entry.ts';

const group = 1;
const data: EntryBody = { kind: 'data', data: Uint8Array.of(1, 2, 3) };
const epoch: EntryBody = { kind: 'epoch', leader: 'n1' as NodeId };

function entry(index: number, term: number, body: EntryBody = data): Entry {
  return { index: asIndex(index), term: asTerm(term), body };
}

const entries = [
  entry(1, 1, epoch),
  ...[2, 3, 4].map((index) => entry(index, 1)),
  entry(5, 2, epoch),
  ...[6, 7, 8].map((index) => entry(index, 2)),
];

async function logWithout(lostIndexes: readonly number[]) {
  const store = createMemoryStore();
  const start = { index: asIndex(0), term: asTerm(0), membership: undefined, epochs: [] };
  const commit = (operations: Parameters<typeof store.commit>[0], settled: (error?: Error) => void) =>
    void store.commit(operations).then(() => settled());
  const write = async (found: ReturnType<typeof readLog>['found'], log: Parameters<DriverLog['persist']>[0]) =>
    new Promise((resolve) => new DriverLog({ group, found, commit }).persist(log, resolve));
  const hardState = { term: asTerm(2), vote: undefined, lineage: asTerm(0) };
  await write({ start: asIndex(0), last: asIndex(0) }, [
    { hardState, reset: false, truncateFrom: undefined, entries, start },
  ]);
  for (const index of lostIndexes) store.spoil(entryKey(group, index));
  const [sound, lost]: [StoredPair[], StoredPair[]] = [[], []];
  const scan = async () => {
    sound.length = 0;
    for await (const chunk of store.scan(logRange(group), { onLost: (pair) => lost.push(pair) })) sound.push(...chunk);
    return sound;
  };
  return { store, lost, sound: await scan(), scan, write };
}

describe('a log with changed entries', () => {
  test('begins behind what is applied, with the epochs that came before', async () => {
    const { lost, scan, sound, store, write } = await logWithout([4, 7]);
    const shortened = shortenedLog(sound, lost, { index: asIndex(7), term: asTerm(2) });
    await write(shortened.found, [shortened.write]);
    const { durable } = readLog(await scan());
    expect(durable?.start).toMatchObject({ index: 7, term: 2 });
    expect(durable?.start.epochs.map(({ term }) => term)).toEqual([1, 2]);
    expect(durable?.entries).toEqual([entry(8, 2)]);
    expect(store.damage().keys).toEqual([]);
  });

  test.each([
    ['is not applied yet', [8], 7],
    ['may have begun an epoch', [5], 7],
  ])('is refused where a lost entry %s', async (_, indexes, applied) => {
    const { lost, sound } = await logWithout(indexes);
    const through = { index: asIndex(applied), term: asTerm(2) };
    expect(() => shortenedLog(sound, lost, through)).toThrow(/promised/);
    expect(() => shortenedLog(sound, lost, undefined)).toThrow(/promised/);
  });
});
