import { describe, expect, it } from 'vitest';
import { failure } from '../../../core/errors/errors.ts';
import { defaultHintedHandoffLimits, HintDeliveryScheduler } from '../../../core/leaderless/hint-scheduler.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import { createMemoryStore, type MemoryStore } from '../../../storage/store/memory-store.ts';
import { type HandoffHint, type HintStore, openHintStore, type StoredHandoffHint } from './hint-store.ts';

const hint = (owner: string, id: string, identity = 'f00'): HandoffHint => {
  return { owner, database: 'carts', identity, id, revision: '1-a' };
};
const windows = { windowMsOf: () => 1_000, windowMsMin: 1_000 };

interface TestOptions {
  readonly store?: MemoryStore;
  readonly clock?: Clock;
  readonly bytesMax?: number;
}

async function open({ store = createMemoryStore(), clock = systemClock, bytesMax = 1e6 }: TestOptions = {}) {
  const scheduler = new HintDeliveryScheduler({ ...defaultHintedHandoffLimits, bytesMax });
  const random = { next: () => 0.5 };
  return { scheduler, hints: await openHintStore({ store, clock, random, scheduler }) };
}

async function allOf(hints: HintStore, owner: string): Promise<StoredHandoffHint[]> {
  const all: StoredHandoffHint[] = [];
  for await (const part of hints.ofOwner(owner)) all.push(...part);
  return all;
}

async function idsOf(hints: HintStore, owner: string): Promise<string[]> {
  return (await allOf(hints, owner)).map(({ id }) => id);
}

describe('the hint store', () => {
  it("gives an owner's hints oldest first, and nobody else's", async () => {
    const { scheduler, hints } = await open();
    await hints.add([hint('n3', 'b'), hint('n2', 'x'), hint('n3', 'a')]);
    await hints.add([hint('n3', 'c'), hint('n30', 'y'), hint('n', 'z')]);
    expect(await idsOf(hints, 'n3')).toEqual(['b', 'a', 'c']);
    expect([...scheduler.backlogs().keys()].sort()).toEqual(['n', 'n2', 'n3', 'n30']);
  });

  it('has after a crash what was durable, counted, and goes on numbering behind it', async () => {
    let store = createMemoryStore();
    const before = await open({ store });
    await before.hints.add([hint('n3', 'a'), hint('n3', 'b')]);
    store = store.crash();
    const { scheduler, hints } = await open({ store });
    expect(scheduler.backlogs()).toEqual(before.scheduler.backlogs());
    expect(scheduler.dueAt('n3')).toBe(0);
    await hints.add([hint('n3', 'c')]);
    expect(await idsOf(hints, 'n3')).toEqual(['a', 'b', 'c']);
  });

  it('counts what was delivered once, however often it is removed', async () => {
    const { scheduler, hints } = await open();
    await hints.add([hint('n3', 'a'), hint('n3', 'b')]);
    const [first] = await allOf(hints, 'n3');
    await Promise.all([hints.remove([first!], 'delivered'), hints.remove([first!], 'delivered')]);
    await hints.remove([first!], 'delivered');
    expect(hints.counters()).toMatchObject({ stored: 2, delivered: 1 });
    expect(scheduler.backlogs().get('n3')?.hints).toBe(1);
  });

  it('refuses what does not fit, and takes it once there is space', async () => {
    const { scheduler, hints } = await open({ bytesMax: 300 });
    expect(await hints.add([hint('n3', 'a'), hint('n3', 'b')])).toBe('stored');
    expect(await hints.add([hint('n2', 'b'), hint('n2', 'c')])).toBe('refused');
    expect([...scheduler.backlogs().keys()]).toEqual(['n3']);
    await hints.remove(await allOf(hints, 'n3'), 'delivered');
    expect(await hints.add([hint('n2', 'b'), hint('n2', 'c')])).toBe('stored');
    expect(hints.counters()).toMatchObject({ stored: 4, refused: 2, delivered: 2 });
  });

  it('removes what is older than its database keeps hints, and what has no database any more', async () => {
    let now = 0;
    const { scheduler, hints } = await open({ clock: { ...systemClock, now: () => now } });
    await hints.add([hint('n3', 'gone', 'dropped'), hint('n3', 'old'), hint('n3', 'patient', 'long')]);
    await hints.add([hint('n2', 'old')]);
    now = 800;
    await hints.add([hint('n3', 'young'), hint('n3', 'later', 'dropped')]);
    now = 1_200;
    const windowMsOf = (identity: string) => {
      if (identity === 'dropped') return undefined;
      return identity === 'long' ? 10_000 : 1_000;
    };
    await hints.expire({ ...windows, windowMsOf });
    expect(await idsOf(hints, 'n3')).toEqual(['patient', 'young', 'later']);
    expect([...scheduler.backlogs()].map(([owner, { hints: count }]) => [owner, count])).toEqual([['n3', 3]]);
    expect(hints.counters()).toMatchObject({ expired: 2, discarded: 1 });
    now = 2_000;
    await hints.expire({ ...windows, windowMsOf });
    expect(await idsOf(hints, 'n3')).toEqual(['patient']);
  });

  it('gives space back for hints that the disk refused', async () => {
    let isFull = true;
    const store = createMemoryStore({
      sync: async () => {
        if (isFull) throw failure('insufficient_storage');
      },
    });
    const { scheduler, hints } = await open({ store, bytesMax: 200 });
    await expect(hints.add([hint('n3', 'a')])).rejects.toMatchObject({ status: 507 });
    expect(scheduler.backlogs().size).toBe(0);
    isFull = false;
    expect(await hints.add([hint('n3', 'a')])).toBe('stored');
  });
});
