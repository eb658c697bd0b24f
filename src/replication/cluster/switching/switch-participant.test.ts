import { expect, it, vi } from 'vitest';
import { openTestDatabases } from '../../../../test/support/memory-database.ts';
import { failure } from '../../../core/errors/errors.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import { StrategySwitchStepExecutor } from './switch-participant.ts';

it('tells the leader why it cannot do a step of a try', async () => {
  const databases = await openTestDatabases();
  await databases.create('notes');
  const replication = { strategy: 'multi-leader', reference: 3, switching: { prepared: 5, closed: 7 } };
  vi.spyOn(databases, 'replication').mockReturnValue(replication as never);
  const participant = new StrategySwitchStepExecutor({
    self: 'n1',
    databases,
    store: databases.store,
    clock: systemClock,
    cluster: { appliedThrough: async () => {} },
    region: { log: {} },
    leaderless: { placementOf: () => undefined },
    readiness: { wouldWait: () => false },
    inbox: { handleRequest: () => {} },
    copying: {
      progress: () => ({}),
      gather: () => Promise.reject(failure('service_unavailable', 'This node has not gathered everything.')),
    },
  } as never);
  const question = { op: 'gather', closed: 7, ends: [] } as const;
  const envelope = { name: 'notes', reference: 3, prepared: 5, question };
  const statuses = await participant.requestStep(['n1'], envelope, 60_000);
  expect(statuses.get('n1')?.hindrance).toBe('refused a step: This node has not gathered everything');
});
