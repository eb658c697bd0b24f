import { expect, it, vi } from 'vitest';
import { ScriptedRaftLog } from '../../../../test/support/scripted-log.ts';
import { failure } from '../../../core/errors/errors.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import { SnapshotServer, snapshotServerDefaults } from './snapshot-server.ts';

it('closes the snapshot of the store when a piece could not be read and the peer does not return', async () => {
  const leader = await new ScriptedRaftLog().openLeader();
  const ack = { policy: 'async', followers: 'majority', onTimeout: 'block', timeoutMs: 1_000 } as const;
  for (const name of ['damaged', 'sound'])
    await leader.cluster.createDatabase(name, { strategy: 'single-leader', ack });
  const timers = new Set<() => void>();
  const after = (_: number, fire: () => void) => {
    timers.add(fire);
    return () => void timers.delete(fire);
  };
  const source = new SnapshotServer({
    ...leader,
    clock: { ...systemClock, after },
    log: { info: () => {}, warn: () => {}, error: () => {} },
    group: () => ({ snapshotMetadataAt: () => ({}) as never }),
    settings: snapshotServerDefaults,
  });
  const snapshot = leader.store.snapshot();
  vi.spyOn(leader.store, 'snapshot').mockReturnValue(snapshot);
  const close = vi.spyOn(snapshot, 'close');
  vi.spyOn(snapshot, 'scan').mockImplementationOnce(async function* () {
    yield [];
    throw failure('damaged_data');
  });

  await source.serve('n2', { op: 'begin', atLeast: 0 });
  const piece = source.serve('n2', { op: 'next', session: 1, piece: 0 });
  await expect(piece).rejects.toMatchObject({ code: 'damaged_data' });
  expect(source.servedIndexOf('n2')).toBe(leader.catalog.appliedIndex());
  for (const fire of [...timers]) fire();
  await expect.poll(() => close).toHaveBeenCalled();
});
