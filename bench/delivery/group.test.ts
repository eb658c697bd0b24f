import { afterEach, expect, it, vi } from 'vitest';
import { Group, type Seat } from './group.ts';
import { usualGroup } from './rows.ts';

afterEach(() => vi.useRealTimers());

it('fails when a receiver misses an edit, however often the others see it', async () => {
  const seats: Seat[] = [];
  const join = async (seat: Seat) => {
    seats.push(seat);
    const edit = async (number: number) => {
      for (const { onEdit } of number === 1 ? seats : [seats[0]!, seats[0]!, seat]) onEdit(number);
    };
    return { edit, close() {} };
  };
  const group = new Group({ port: 0, pid: process.pid, join, async stop() {} }, { ...usualGroup, people: 3 });
  await group.join();
  try {
    await group.run({ edits: 1, intervalMs: 0 });
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    const second = group.run({ edits: 1, intervalMs: 0 });
    vi.runAllTimers();
    await expect(second).rejects.toThrow('1 of 2 receivers saw edit 2');
  } finally {
    await group.close();
  }
});
