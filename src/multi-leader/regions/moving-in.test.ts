import { expect, test } from 'vitest';
import { openTestDatabases, write } from '../../database/test-database.ts';
import { systemClock } from '../../runtime/system-clock.ts';
import type { ReplicationRequest } from '../replication-request.ts';
import { MovingIn } from './moving-in.ts';
import { MovingReplicas } from './moving-replicas.ts';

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
  for (const name of ['notes-local-1', 'notes-local-2']) await write(databases.get(name), 'own', {});
  const moved: unknown[] = [];
  const movingIn = new MovingIn({
    databases,
    moving: new MovingReplicas(databases),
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
  movingIn.close();
  expect(moved).toEqual([{ kind: 'local', name: 'notes-local-2' }]);
});
