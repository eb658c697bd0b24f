import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { openTestDatabases, writeDocument } from '../../../../test/support/memory-database.ts';
import { failure } from '../../../core/errors/errors.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import type { ReplicationRequest } from '../../replicator/replication-request.ts';
import { ReplacedReplicaMerger } from './replaced-replica-merger.ts';
import { ReplacedReplicaTracker } from './replaced-replica-tracker.ts';

test('documents of a deleted database do not move into a new one of its name', async () => {
  const databases = await openTestDatabases();
  const kept = { strategy: 'multi-leader', movesInto: 'notes' } as const;
  const placed = { incarnation: 'a'.repeat(16) };
  await databases.create('notes', {
    ...placed,
    replication: { strategy: 'multi-leader', reference: 9, identity: 'new', region: 'n1#a' },
  });
  await databases.create('notes-local-1', { ...placed, replication: { ...kept, movesIntoIdentity: 'old' } });
  await databases.create('notes-local-2', { ...placed, replication: { ...kept, movesIntoIdentity: 'new' } });
  for (const name of ['notes-local-1', 'notes-local-2']) await writeDocument(databases.get(name), 'own', {});
  const moved: unknown[] = [];
  const movingIn = new ReplacedReplicaMerger({
    databases,
    moving: new ReplacedReplicaTracker(databases),
    scheduler: {
      add: ({ source }: ReplicationRequest) => {
        moved.push(source);
      },
      jobIdOf: () => '',
    } as never,
    clock: systemClock,
    log: { info: () => {}, warn: () => {}, error: () => {} },
    onDefect: () => {},
  });
  movingIn.start();
  await movingIn.close();
  expect(moved).toEqual([{ kind: 'local', name: 'notes-local-2' }]);
});

test('a replica without a database to move into is deleted only if it has no local document either', async () => {
  const databases = await openTestDatabases();
  const replication = { strategy: 'multi-leader', movesInto: 'notes', movesIntoIdentity: 'notes' } as const;
  const setAside = (name: string) => databases.create(name, { incarnation: 'a'.repeat(16), replication });
  await (await setAside('notes-local-1')).writeLocal('_local/a', undefined, Buffer.from('{}'));
  await setAside('notes-local-2');
  const movingIn = new ReplacedReplicaMerger({
    databases,
    moving: new ReplacedReplicaTracker(databases),
    scheduler: {} as never,
    clock: systemClock,
    log: { info: () => {}, warn: () => {}, error: () => {} },
    onDefect: (error) => expect.fail(String(error)),
  });
  onTestFinished(() => movingIn.close());
  movingIn.start();
  await vi.waitUntil(() => !databases.has('notes-local-2'));
  expect(databases.names()).toEqual(['notes-local-1']);
});

test('a move is over only when this node has applied what the leader of its region has acknowledged', async () => {
  const databases = await openTestDatabases();
  const [strategy, incarnation] = ['multi-leader', 'a'.repeat(16)] as const;
  const ofRegion = { strategy, reference: 1, identity: 'notes', region: 'n1#a' };
  const notes = await databases.create('notes', { incarnation, replication: ofRegion });
  const replication = { strategy, movesInto: 'notes', movesIntoIdentity: 'notes' };
  await writeDocument(await databases.create('notes-local-1', { incarnation, replication }), 'own', {});
  const moving = new ReplacedReplicaTracker(databases);
  const unmergedAtBarriers: (string | undefined)[] = [];
  vi.spyOn(notes, 'ensureFullCommit').mockImplementation(async () => {
    await nextTick();
    if (unmergedAtBarriers.push(moving.unmergedReplicaOf('notes')) === 1)
      throw failure('service_unavailable', 'No leader is known.');
  });
  const add = vi.fn((_request, _origin, onEnd) => setImmediate(onEnd, { outcome: { kind: 'completed' } }));
  const movingIn = new ReplacedReplicaMerger({
    databases,
    moving,
    scheduler: { add, jobIdOf: () => '' } as never,
    clock: systemClock,
    log: { info: () => {}, warn: () => {}, error: () => {} },
    onDefect: (error) => expect.fail(String(error)),
  });
  onTestFinished(() => movingIn.close());
  movingIn.start();
  await vi.waitUntil(() => !databases.has('notes-local-1'), { timeout: 20_000 });
  expect(unmergedAtBarriers).toEqual(['notes-local-1', 'notes-local-1']);
  expect(moving.unmergedReplicaOf('notes')).toBeUndefined();
});

test('many replicas move a few at a time, until all are gone', async () => {
  const databases = await openTestDatabases();
  const [strategy, incarnation] = ['multi-leader', 'a'.repeat(16)] as const;
  for (let reference = 1; reference <= 100; reference += 1) {
    const name = `person-${reference}`;
    await databases.create(name, { incarnation, replication: { strategy, reference, identity: name, region: 'n1#a' } });
    const replication = { strategy, movesInto: name, movesIntoIdentity: name };
    await writeDocument(await databases.create(`${name}-local-1`, { incarnation, replication }), 'own', {});
  }
  const add = vi.fn((_request, _origin, onEnd) => setImmediate(onEnd, { outcome: { kind: 'completed' } }));
  const movingIn = new ReplacedReplicaMerger({
    databases,
    moving: new ReplacedReplicaTracker(databases),
    scheduler: { add, jobIdOf: () => '' } as never,
    clock: systemClock,
    log: { info: () => {}, warn: () => {}, error: () => {} },
    onDefect: (error) => expect.fail(String(error)),
  });
  onTestFinished(() => movingIn.close());
  movingIn.start();
  expect(add).toHaveBeenCalledTimes(32);
  await vi.waitUntil(() => databases.count === 100, { timeout: 20_000 });
  expect(add).toHaveBeenCalledTimes(100);
});
