/** Dropping a database of the group, also when a crash or a full disk interrupts it. */

import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { bodyValue, write } from '../../../test/support/memory-database.ts';
import { applyInBatches, openReplica, TestLog } from '../../../test/support/scripted-log.ts';
import { transfer } from '../../../test/support/state-transfer.ts';
import { failure } from '../../errors/errors.ts';
import { createMemoryStore } from '../../store/memory-store.ts';
import type { CommittedEntry } from '../group/group.ts';
import { type Command, encodeCommand } from './commands.ts';

const ack = { policy: 'semi-sync', followers: 'majority', onTimeout: 'fail', timeoutMs: 1_000 } as const;

function created(incarnation: string): Command {
  return { kind: 'create', name: 'ledger', incarnation, replication: { strategy: 'single-leader', ack } };
}

function logOf(...commands: readonly Command[]): readonly CommittedEntry[] {
  return commands.map((command, at) => {
    return { index: at + 1, term: 1, data: encodeCommand(command) } as unknown as CommittedEntry;
  });
}

const twoOfOneName = logOf(created('aa'), created('bb'), { kind: 'drop', database: 1 });

it('a creation that lost to another of its name does not win when a crash repeats it after the drop', async () => {
  const disk = { isStuck: false };
  const sync = async () => {
    if (disk.isStuck) await new Promise<never>(() => {});
  };
  const replica = await openReplica(createMemoryStore({ sync }));
  await applyInBatches(replica, twoOfOneName.slice(0, 1), [1]);
  const dropped = new Promise<void>((resolve) => {
    replica.databases.onUpdate(() => {
      disk.isStuck = true;
      resolve();
    });
  });
  // This drop never settles, because its store is given up.
  void applyInBatches(replica, twoOfOneName.slice(1), [2]);
  await dropped;
  await setImmediate();
  const survivor = replica.store.crash();
  disk.isStuck = false;
  const restarted = await openReplica(survivor);
  await applyInBatches(restarted, twoOfOneName.slice(restarted.catalog.appliedIndex()), [1]);
  expect(restarted.databases.names()).toEqual([]);
});

it('a drop that a full disk refused is not passed over when it is tried again', async () => {
  const disk = { isFull: false };
  const sync = async () => {
    if (disk.isFull) throw failure('insufficient_storage');
  };
  const replica = await openReplica(createMemoryStore({ sync }));
  await applyInBatches(replica, twoOfOneName.slice(0, 2), [2]);
  disk.isFull = true;
  await expect(applyInBatches(replica, twoOfOneName.slice(2), [1])).rejects.toMatchObject({ status: 507 });
  expect(replica.databases.names()).toEqual(['ledger']);
  disk.isFull = false;
  await applyInBatches(replica, twoOfOneName.slice(2), [1]);
  expect(replica.databases.names()).toEqual([]);
});

it('one that is created and dropped before its creator is answered is of unknown outcome', async () => {
  const log = new TestLog();
  const { cluster } = await log.openLeader();
  const creating = cluster.createDatabase('ledger', { strategy: 'single-leader', ack });
  await cluster.log.log([{ kind: 'drop', database: 1 }], ack, {});
  await expect(creating).rejects.toMatchObject({ error: 'write_outcome_unknown' });
});

it.each(['log', 'state'])('a drop that comes by the %s keeps only replicas with later writes', async (way) => {
  const replication = { strategy: 'multi-leader' } as const;
  const entries = logOf(
    { kind: 'create', name: 'notes', incarnation: 'aa', replication },
    { kind: 'create', name: 'plans', incarnation: 'bb', replication },
    { kind: 'create', name: 'quiet', incarnation: 'cc', replication },
    ...[1, 2, 3].map((database): Command => ({ kind: 'drop', database })),
    { kind: 'create', name: 'notes', incarnation: 'dd', replication },
  );
  const [from, to] = [await openReplica(), await openReplica(undefined, async (name) => name !== 'quiet')];
  const { databases } = to;
  await applyInBatches(from, entries, [7]);
  await applyInBatches(to, entries.slice(0, 3), [3]);
  for (const name of databases.names()) await write(databases.get(name), 'late', { name });
  await (way === 'log' ? applyInBatches(to, entries.slice(3), [4]) : transfer({ from, to }));
  expect(databases.names().map((name) => [name, bodyValue(databases.get(name), 'late')])).toEqual([
    ['notes', undefined],
    ['notes-local-aa', { name: 'notes' }],
    ['plans-local-bb', { name: 'plans' }],
  ]);
  expect([...to.catalog.names()]).toEqual([[7, 'notes']]);
});
