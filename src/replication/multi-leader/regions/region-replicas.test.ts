import { expect, test } from 'vitest';
import { readBodyValue, replicatedRevision, writeDocument } from '../../../../test/support/memory-database.ts';
import {
  applyEntriesInBatches,
  openScriptedFollower,
  type ScriptedLogReplica,
} from '../../../../test/support/scripted-log.ts';
import { applyDatabaseSettingsChange } from '../../../storage/database/writing/local-store-write-path.ts';
import { DatabaseKeyBuilder, databaseKeyKinds } from '../../../storage/store/keys.ts';
import { createMemoryStore, type MemoryStore } from '../../../storage/store/memory-store.ts';
import { AppliedLogIndexTracker } from '../../log/catalog/applied-index-tracker.ts';
import { encodeRaftCommand } from '../../log/catalog/raft-commands.ts';
import type { CommittedLogEntry } from '../../log/group/raft-group.ts';
import type { ReceivedSnapshot, ReceivedSnapshotDatabase } from '../../log/state-transfer/snapshot-install-plan.ts';
import { planRegionSnapshotInstall } from './region-replicas.ts';
import { RegionStateMachine } from './region-state-machine.ts';

async function openNotes(store: MemoryStore): Promise<ScriptedLogReplica> {
  const replica = await openScriptedFollower(store);
  const data = encodeRaftCommand({
    kind: 'create',
    name: 'notes',
    incarnation: 'f'.repeat(16),
    replication: { strategy: 'multi-leader' },
  });
  await applyEntriesInBatches(replica, [{ index: 1, term: 1, data } as unknown as CommittedLogEntry], [1]);
  return replica;
}

/** Puts the region's replicas, which have nothing, in the place of those that are here. */
async function enter(replica: ScriptedLogReplica, arrived: ReceivedSnapshot['databases'] = []): Promise<void> {
  const { databases, store } = replica;
  const arrival = { databases: arrived } as unknown as ReceivedSnapshot;
  const arranged = await planRegionSnapshotInstall(replica, { clusterApplied: 1, region: 'n2#b' }, arrival);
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
    writing ??= writeDocument(databases.get('notes'), 'first', { n: 1 });
  };
  await enter(replica);
  await writing;
  const kept = databases.names().filter((name) => readBodyValue(databases.get(name), 'first') !== undefined);
  expect(kept).toEqual([expect.stringMatching(/^notes-local-/)]);
});

test('settings that the disk damaged do not keep the state of the region away', async () => {
  const replica = await openNotes(createMemoryStore());
  const { databases, store } = replica;
  await enter(replica);
  const before = databases.numberOf('notes');
  await databases.get('notes').setSecurity(databases.get('notes').security());
  store.corrupt(new DatabaseKeyBuilder(before).single(databaseKeyKinds.settings));
  const identity = 'f'.repeat(16);
  const offered = { reference: 1, name: 'notes', identity } as ReceivedSnapshotDatabase['offered'];
  await enter(replica, [{ offered, number: await databases.reserve(), kept: undefined, records: [] }]);
  expect(databases.numberOf('notes')).toBeGreaterThan(before);
});

test('a write reaches the database that it was meant for, and no other one that has the same reference', async () => {
  const replica = await openNotes(createMemoryStore());
  const { databases, store } = replica;
  await enter(replica);
  const log = new AppliedLogIndexTracker({ store, group: 2 });
  const content = new RegionStateMachine({ ...replica, log, clusterApplied: async () => {} });
  const entries = ['f', 'e'].map((digit, at) => {
    const written = replicatedRevision(`of-${digit}`, 1, ['a'.repeat(32)], { digit });
    const revisions = [{ ...written, attachments: [] }];
    const data = encodeRaftCommand({ kind: 'write', database: 1, identity: digit.repeat(16), revisions });
    return { index: at + 2, term: 1, data } as unknown as CommittedLogEntry;
  });
  await content.apply(entries, { index: 3, term: 1 } as Parameters<RegionStateMachine['apply']>[1], () => true);
  expect(readBodyValue(databases.get('notes'), 'of-f')).toEqual({ digit: 'f' });
  expect(readBodyValue(databases.get('notes'), 'of-e')).toBeUndefined();
});

test('a setting that one replica hears of earlier does not make it keep other histories', async () => {
  const replica = await openNotes(createMemoryStore());
  const { databases, store } = replica;
  await enter(replica);
  await databases.get('notes').submit((batch) => {
    applyDatabaseSettingsChange(batch, { revisionsLimit: 1 }, databases.get('notes').batchContext);
  });
  const log = new AppliedLogIndexTracker({ store, group: 2 });
  const content = new RegionStateMachine({ ...replica, log, clusterApplied: async () => {} });
  const digests = ['c', 'b', 'a'].map((digit) => digit.repeat(32));
  const revisions = [{ ...replicatedRevision('long', 3, digests, {}), attachments: [] }];
  const data = encodeRaftCommand({ kind: 'write', database: 1, identity: 'f'.repeat(16), revisions });
  const entry = { index: 2, term: 1, data } as unknown as CommittedLogEntry;
  await content.apply([entry], { index: 2, term: 1 } as Parameters<RegionStateMachine['apply']>[1], () => true);
  const notes = databases.get('notes');
  expect(notes.revisionsLimit()).toBe(1);
  expect(notes.revisionsDifference(new Map([['long', [`1-${digests[2]}`]]])).size).toBe(0);
});
