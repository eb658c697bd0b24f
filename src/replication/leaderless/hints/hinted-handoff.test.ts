import { expect, test } from 'vitest';
import { systemClock } from '../../../core/runtime/system-clock.ts';
import { runAtEndOfTick } from '../../../core/runtime/tick-end.ts';
import type { HandoffHint } from './hint-store.ts';
import { HintedHandoff, type HintedHandoffOptions } from './hinted-handoff.ts';

test('stores the waiting hints when it closes, and none of a write that ends later', async () => {
  const stored: string[] = [];
  const handoff = new HintedHandoff({
    clock: systemClock,
    scheduler: { dueAt: () => undefined },
    store: { add: async (hints: readonly HandoffHint[]) => stored.push(...hints.map(({ id }) => id)) },
  } as unknown as HintedHandoffOptions);
  const keep = (id: string) =>
    handoff.enqueueHints('n2', { database: { name: 'carts' }, identity: 'carts-1' } as never, [{ id } as never]);
  keep('early');
  await handoff.close();
  expect(stored).toEqual(['early']);
  keep('late');
  await new Promise<void>(runAtEndOfTick);
  expect(stored).toEqual(['early']);
});
