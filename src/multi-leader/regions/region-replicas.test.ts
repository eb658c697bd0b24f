import { expect, test } from 'vitest';
import { arrival, bodyValue, write } from '../../../test/support/memory-database.ts';
import { applyInBatches, openReplica, type TestReplica } from '../../../test/support/scripted-log.ts';
import { changeSettingsInTurn } from '../../database/writing/local-writes.ts';
import { AppliedLog } from '../../log/catalog/applied-log.ts';
import { encodeCommand } from '../../log/catalog/commands.ts';
import type { CommittedEntry } from '../../log/group/group.ts';
import type { Arrival, ArrivedDatabase } from '../../log/state-transfer/arrangement.ts';
import { DatabaseKeys, keyKinds } from '../../store/keys.ts';
import { createMemoryStore, type MemoryStore } from '../../store/memory-store.ts';
import { RegionContent } from './region-content.ts';
import { arrangeRegion } from './region-replicas.ts';

async function openNotes(store: MemoryStore): Promise<TestReplica> {
  const replica = await openReplica(store);
  const data = encodeCommand({
    kind: 'create',
    name: 'notes',
    incarnation: 'f'.repeat(16),
    replication: { strategy: 'multi-leader' },
  });
  await applyInBatches(replica, [{ index: 1, term: 1, data } as unknown as CommittedEntry], [1]);
  return replica;
}

/** Puts the region's replicas, which have nothing, in the place of those that are here. */
async function enter(replica: TestReplica, arrived: Arrival['databases'] = []): Promise<void> {
  const { databases, store } = replica;
  const arrival = { databases: arrived } as unknown as Arrival;
  const arranged = await arrangeRegion(replica, { clusterApplied: 1, region: 'n2#b' }, arrival);
  await databases.exchange(arranged, async (operations) => {
    await store.commit([...operations, ...arranged.operations()]);
    return true;
  });
}

test('the first write of a database, made while its node enters a region, is kept aside', async () => {
  let onSync = () => {};
  const replica = await openNotes(createMemoryStore({ sync: async () => onSync() }));
  const { databases } = replica;
  let writing: Promise<unknown> | undefined;
  onSync = () => {
    writing ??= write(databases.get('notes'), 'first', { n: 1 });
  };
  await enter(replica);
  await writing;
  const kept = databases.names().filter((name) => bodyValue(databases.get(name), 'first') !== undefined);
  expect(kept).toEqual([expect.stringMatching(/^notes-local-/)]);
});

test('settings that the disk damaged do not keep the state of the region away', async () => {
  const replica = await openNotes(createMemoryStore());
  const { databases, store } = replica;
  await enter(replica);
  const before = databases.numberOf('notes');
  await databases.get('notes').setSecurity(databases.get('notes').security());
  store.spoil(new DatabaseKeys(before).single(keyKinds.settings));
  const identity = 'f'.repeat(16);
  const offered = { reference: 1, name: 'notes', identity } as ArrivedDatabase['offered'];
  await enter(replica, [{ offered, number: await databases.reserve(), kept: undefined, records: [] }]);
  expect(databases.numberOf('notes')).toBeGreaterThan(before);
});

test('a write reaches the database that it was meant for, and no other one that has the same reference', async () => {
  const replica = await openNotes(createMemoryStore());
  const { databases, store } = replica;
  await enter(replica);
  const log = new AppliedLog({ store, group: 2 });
  const content = new RegionContent({ ...replica, log, clusterApplied: async () => {} });
  const entries = ['f', 'e'].map((digit, at) => {
    const written = arrival(`of-${digit}`, 1, ['a'.repeat(32)], { digit });
    const revisions = [{ ...written, attachments: [] }];
    const data = encodeCommand({ kind: 'write', database: 1, identity: digit.repeat(16), revisions });
    return { index: at + 2, term: 1, data } as unknown as CommittedEntry;
  });
  await content.apply(entries, { index: 3, term: 1 } as Parameters<RegionContent['apply']>[1], () => true);
  expect(bodyValue(databases.get('notes'), 'of-f')).toEqual({ digit: 'f' });
  expect(bodyValue(databases.get('notes'), 'of-e')).toBeUndefined();
});

test('a setting that one replica hears of earlier does not make it keep other histories', async () => {
  const replica = await openNotes(createMemoryStore());
  const { databases, store } = replica;
  await enter(replica);
  await databases.get('notes').submit((turn) => {
    changeSettingsInTurn(turn, { revisionsLimit: 1 }, databases.get('notes').inTurn);
  });
  const log = new AppliedLog({ store, group: 2 });
  const content = new RegionContent({ ...replica, log, clusterApplied: async () => {} });
  const digests = ['c', 'b', 'a'].map((digit) => digit.repeat(32));
  const revisions = [{ ...arrival('long', 3, digests, {}), attachments: [] }];
  const data = encodeCommand({ kind: 'write', database: 1, identity: 'f'.repeat(16), revisions });
  const entry = { index: 2, term: 1, data } as unknown as CommittedEntry;
  await content.apply([entry], { index: 2, term: 1 } as Parameters<RegionContent['apply']>[1], () => true);
  const notes = databases.get('notes');
  expect(notes.revisionsLimit()).toBe(1);
  expect(notes.revisionsDifference(new Map([['long', [`1-${digests[2]}`]]])).size).toBe(0);
});
