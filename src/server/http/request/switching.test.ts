import { expect, it, vi } from 'vitest';
import { openTestDatabases } from '../../../../test/support/memory-database.ts';
import { failure } from '../../../core/errors/errors.ts';
import { strategySwitchedError } from '../../../storage/database/write-gate.ts';
import { handleDuringStrategySwitch } from './switching.ts';

it('refuses a waiting write when the successor of its database cannot be opened', async () => {
  const databases = await openTestDatabases();
  const replica = await databases.create('notes');
  replica.gate.follow(7);
  // A write that waits again and again gives no timer its turn, so only a count can end this test.
  const opened = replica.gate.opened.bind(replica.gate);
  const waits = vi.spyOn(replica.gate, 'opened').mockImplementation(() => {
    if (waits.mock.calls.length > 100) throw new Error('The write waits in an endless loop.');
    return opened();
  });
  const exchange = { method: 'PUT', segments: ['notes', 'a'], services: { databases } };
  const answer = handleDuringStrategySwitch(exchange as never, {} as never, () => {}).catch((error: unknown) => error);

  vi.spyOn(databases, 'load').mockRejectedValue(failure('damaged_data'));
  const exchanging = databases.exchange(
    { placed: [], dropped: ['notes'], refusal: strategySwitchedError() },
    async () => false,
  );
  await expect(exchanging).rejects.toMatchObject({ code: 'damaged_data' });
  expect(await answer).toMatchObject({ status: 503 });
});
