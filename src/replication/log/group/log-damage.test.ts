/** A replica whose disk changed a part of its log goes on only if it still knows all its promises. */

import { describe, expect, test } from 'vitest';
import type { NodeId } from '../../../core/replication/replication-core.ts';
import { createMemoryStore } from '../../../storage/store/memory-store.ts';
import type { StoreEntry as StoredPair } from '../../../storage/store/store.ts';
import { planDamagedLogRepair } from './log-damage.ts';
import { decodeRaftLog, RaftLogWriter, raftLogEntryKey, raftLogKeyRange } from './log-storage.ts';
import { asLogIndex, asRaftTerm, type RaftEntryBody, type RaftLogEntry } from './raft/log-entry.ts';

const group = 1;
const data: RaftEntryBody = { kind: 'data', data: Uint8Array.of(1, 2, 3) };
const epoch: RaftEntryBody = { kind: 'epoch', leader: 'n1' as NodeId };

function entry(index: number, term: number, body: RaftEntryBody = data): RaftLogEntry {
  return { index: asLogIndex(index), term: asRaftTerm(term), body };
}

const entries = [
  entry(1, 1, epoch),
  ...[2, 3, 4].map((index) => entry(index, 1)),
  entry(5, 2, epoch),
  ...[6, 7, 8].map((index) => entry(index, 2)),
];

async function logWithout(lostIndexes: readonly number[]) {
  const store = createMemoryStore();
  const start = { index: asLogIndex(0), term: asRaftTerm(0), membership: undefined, epochs: [] };
  const commit = (operations: Parameters<typeof store.commit>[0], onDone: (error?: Error) => void) =>
    void store.commit(operations).then(() => onDone());
  const write = async (
    bounds: ReturnType<typeof decodeRaftLog>['bounds'],
    log: Parameters<RaftLogWriter['persist']>[0],
  ) => new Promise((resolve) => new RaftLogWriter({ group, bounds, commit }).persist(log, resolve));
  const hardState = { term: asRaftTerm(2), vote: undefined, lineage: asRaftTerm(0) };
  await write({ start: asLogIndex(0), last: asLogIndex(0) }, [
    { hardState, reset: false, truncateFrom: undefined, entries, start },
  ]);
  for (const index of lostIndexes) store.corrupt(raftLogEntryKey(group, index));
  const [sound, lost]: [StoredPair[], StoredPair[]] = [[], []];
  const scan = async () => {
    sound.length = 0;
    for await (const chunk of store.scan(raftLogKeyRange(group), { onLost: (pair) => lost.push(pair) }))
      sound.push(...chunk);
    return sound;
  };
  return { store, lost, sound: await scan(), scan, write };
}

describe('a log with changed entries', () => {
  test('begins behind what is applied, with the epochs that came before', async () => {
    const { lost, scan, sound, store, write } = await logWithout([4, 7]);
    const shortened = planDamagedLogRepair(sound, lost, { index: asLogIndex(7), term: asRaftTerm(2) });
    await write(shortened.bounds, [shortened.write]);
    const { durable } = decodeRaftLog(await scan());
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
    const through = { index: asLogIndex(applied), term: asRaftTerm(2) };
    expect(() => planDamagedLogRepair(sound, lost, through)).toThrow(/promised/);
    expect(() => planDamagedLogRepair(sound, lost, undefined)).toThrow(/promised/);
  });
});
