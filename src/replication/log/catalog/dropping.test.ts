/** Dropping a database of the group, also when a crash or a full disk interrupts it. */

import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { readBodyValue, writeDocument } from '../../../../test/support/memory-database.ts';
import { applyEntriesInBatches, openScriptedFollower, ScriptedRaftLog } from '../../../../test/support/scripted-log.ts';
import { transferSnapshot } from '../../../../test/support/state-transfer.ts';
import { failure } from '../../../core/errors/errors.ts';
import { adminsOnlySecurity } from '../../../storage/database/settings.ts';
import { createMemoryStore } from '../../../storage/store/memory-store.ts';
import type { CommittedLogEntry } from '../group/raft-group.ts';
import { encodeRaftCommand, type RaftCommand } from './raft-commands.ts';

const ack = { policy: 'semi-sync', followers: 'majority', onTimeout: 'fail', timeoutMs: 1_000 } as const;

function created(incarnation: string): RaftCommand {
  return { kind: 'create', name: 'ledger', incarnation, replication: { strategy: 'single-leader', ack } };
}

function logOf(...commands: readonly RaftCommand[]): readonly CommittedLogEntry[] {
  return commands.map((command, at) => {
    return { index: at + 1, term: 1, data: encodeRaftCommand(command) } as unknown as CommittedLogEntry;
  });
}

const twoOfOneName = logOf(created('aa'), created('bb'), { kind: 'drop', database: 1 });

it('a creation that lost to another of its name does not win when a crash repeats it after the drop', async () => {
  const disk = { isStuck: false };
  const sync = async () => {
    if (disk.isStuck) await new Promise<never>(() => {});
  };
  const replica = await openScriptedFollower(createMemoryStore({ sync }));
  await applyEntriesInBatches(replica, twoOfOneName.slice(0, 1), [1]);
  const dropped = new Promise<void>((resolve) => {
    replica.databases.onUpdate(() => {
      disk.isStuck = true;
      resolve();
    });
  });
  // This drop never settles, because its store is given up.
  void applyEntriesInBatches(replica, twoOfOneName.slice(1), [2]);
  await dropped;
  await setImmediate();
  const survivor = replica.store.crash();
  disk.isStuck = false;
  const restarted = await openScriptedFollower(survivor);
  await applyEntriesInBatches(restarted, twoOfOneName.slice(restarted.catalog.appliedIndex()), [1]);
  expect(restarted.databases.names()).toEqual([]);
});

it('a drop that a full disk refused is not passed over when it is tried again', async () => {
  const disk = { isFull: false };
  const sync = async () => {
    if (disk.isFull) throw failure('insufficient_storage');
  };
  const replica = await openScriptedFollower(createMemoryStore({ sync }));
  await applyEntriesInBatches(replica, twoOfOneName.slice(0, 2), [2]);
  disk.isFull = true;
  await expect(applyEntriesInBatches(replica, twoOfOneName.slice(2), [1])).rejects.toMatchObject({ status: 507 });
  expect(replica.databases.names()).toEqual(['ledger']);
  disk.isFull = false;
  await applyEntriesInBatches(replica, twoOfOneName.slice(2), [1]);
  expect(replica.databases.names()).toEqual([]);
});

it('one that is created and dropped before its creator is answered is of unknown outcome', async () => {
  const log = new ScriptedRaftLog();
  const { cluster } = await log.openLeader();
  const creating = cluster.createDatabase('ledger', { strategy: 'single-leader', ack });
  await cluster.log.propose([{ kind: 'drop', database: 1 }], ack, {});
  await expect(creating).rejects.toMatchObject({ error: 'write_outcome_unknown' });
});

it.each(['log', 'snapshot'])('a drop that comes by the %s keeps only replicas with later writes', async (path) => {
  const replication = { strategy: 'multi-leader' } as const;
  const entries = logOf(
    { kind: 'create', name: 'notes', incarnation: 'aa', replication },
    { kind: 'create', name: 'plans', incarnation: 'bb', replication },
    { kind: 'create', name: 'quiet', incarnation: 'cc', replication },
    ...[1, 2, 3].map((database): RaftCommand => ({ kind: 'drop', database })),
    { kind: 'create', name: 'notes', incarnation: 'dd', replication },
  );
  const [from, to] = [
    await openScriptedFollower(),
    await openScriptedFollower(undefined, async (name) => name !== 'quiet'),
  ];
  const { databases } = to;
  await applyEntriesInBatches(from, entries, [7]);
  await applyEntriesInBatches(to, entries.slice(0, 3), [3]);
  for (const name of databases.names()) await writeDocument(databases.get(name), 'late', { name });
  await (path === 'log' ? applyEntriesInBatches(to, entries.slice(3), [4]) : transferSnapshot({ from, to }));
  expect(databases.names().map((name) => [name, readBodyValue(databases.get(name), 'late')])).toEqual([
    ['notes', undefined],
    ['notes-local-aa', { name: 'notes' }],
    ['plans-local-bb', { name: 'plans' }],
  ]);
  expect([...to.catalog.names()]).toEqual([[7, 'notes']]);
});

it('a shared database that a forced membership never knew stays for admins only, and an ordinary one keeps its rights', async () => {
  const replication = { strategy: 'multi-leader' } as const;
  const members = { names: ['anna'], roles: [] };
  const ordinary = { ...adminsOnlySecurity, members };
  const entries = logOf(
    { kind: 'create', name: 'notes', incarnation: 'aa', replication },
    { kind: 'create', name: 'shared', incarnation: 'bb', replication },
    { kind: 'settings', database: 1, change: { security: ordinary } },
    { kind: 'settings', database: 2, change: { security: { ...ordinary, tercet_managers: members } } },
  );
  const [from, to] = [await openScriptedFollower(), await openScriptedFollower()];
  await applyEntriesInBatches(to, entries, [4]);
  await transferSnapshot({ from, to, scope: 'whole' });
  expect(to.databases.names().map((name) => [name, to.databases.get(name).security()])).toEqual([
    [expect.stringMatching(/^notes-local-/), ordinary],
    [expect.stringMatching(/^shared-local-/), adminsOnlySecurity],
  ]);
});
