import { expect, it } from 'vitest';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import { LinearizableReadBarrier } from './linearizable-reads.ts';

function readsAt(applied: { index: number; lineage?: number; onAsk?: () => unknown }, readMsMax = 10_000) {
  const hurried = { count: 0 };
  const asked = { count: 0 };
  const reads = new LinearizableReadBarrier({
    clock: systemClock,
    readMsMax,
    requestReadIndex: async () => {
      asked.count += 1;
      await applied.onAsk?.();
      return { kind: 'ready', index: applied.index, by: 'quorum' };
    },
    appliedIndex: () => applied.index,
    lineage: () => applied.lineage ?? 0,
    refusal: () => undefined,
    hurry: () => {
      hurried.count += 1;
    },
  });
  return { reads, hurried, asked };
}

it('hurries what is applied for who waits, and for as long as somebody does', async () => {
  const applied = { index: 1 };
  const { reads, hurried } = readsAt(applied);
  await reads.appliedThrough(1, 10_000);
  expect([reads.isAwaited, hurried.count]).toEqual([false, 0]);
  const done = reads.expedite();
  const waited = reads.appliedThrough(2, 10_000);
  expect([reads.isAwaited, hurried.count]).toEqual([true, 2]);
  done();
  done();
  expect(reads.isAwaited).toBe(true);
  applied.index = 2;
  reads.applied();
  await waited;
  expect(reads.isAwaited).toBe(false);
});

it('calls back for applied entries without hurry, and for all when leadership is lost or it is closed', () => {
  const applied = { index: 1 };
  const { reads, hurried } = readsAt(applied);
  const calledBack: number[] = [];
  const whenAppliedOrDeposed = (index: number) => reads.whenAppliedOrDeposed(index, () => calledBack.push(index));
  for (const index of [1, 2, 4, 3, 5]) whenAppliedOrDeposed(index);
  expect(calledBack).toEqual([1]);
  applied.index = 3;
  reads.applied();
  expect(calledBack).toEqual([1, 2, 3]);
  reads.leadershipLost();
  expect(calledBack).toEqual([1, 2, 3, 4, 5]);
  whenAppliedOrDeposed(6);
  reads.close();
  whenAppliedOrDeposed(7);
  expect(calledBack).toEqual([1, 2, 3, 4, 5, 6, 7]);
  expect([reads.isAwaited, hurried.count]).toEqual([false, 0]);
});

it('asks once for reads that arrive together, and again for a later one', async () => {
  const { reads, asked } = readsAt({ index: 3 });
  const together = await Promise.all([reads.barrier(), reads.barrier(), reads.barrier()]);
  expect(together.map(({ index }) => index)).toEqual([3, 3, 3]);
  expect(asked.count).toBe(1);
  await reads.barrier();
  expect(asked.count).toBe(2);
});

it('asks again, and does not know how old things are, when a forced membership replaces what was confirmed', async () => {
  const applied = { index: 3, lineage: 0, onAsk: () => {} };
  const { reads, asked } = readsAt(applied);
  await reads.barrier();
  applied.onAsk = () => {
    if (asked.count === 2) applied.lineage = 9;
  };
  await reads.barrier();
  expect(asked.count).toBe(3);
  // This begins confirmations of its own, so it comes after the counting.
  expect(reads.stalenessMs()).toBeDefined();
  applied.lineage = 10;
  expect(reads.stalenessMs()).toBeUndefined();
  reads.close();
});

it('refuses a read in time that the core never answers, and asks anew for the next one', async () => {
  const applied = { index: 3, onAsk: (): unknown => new Promise(() => {}) };
  const { reads, asked } = readsAt(applied, 20);
  await expect(reads.barrier()).rejects.toMatchObject({ code: 'service_unavailable' });
  applied.onAsk = () => {};
  await expect(reads.barrier()).resolves.toMatchObject({ index: 3 });
  expect(asked.count).toBeGreaterThan(1);
});
