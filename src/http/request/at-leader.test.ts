import { expect, test } from 'vitest';
import { TestClock } from '../../../test/support/test-clock.ts';
import { failure } from '../../errors/errors.ts';
import type { LeaderServices } from '../../services/services.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { goToLeader } from './at-leader.ts';

test('a node that leaves its group while a request waits for the next leader refuses that request alone', async () => {
  const left = failure('service_unavailable', 'This node is entering its region; try again.');
  const group = {
    followerWrites: 'forward',
    leader: async () => ({ kind: 'there', name: 'n2', url: 'http://n2' }),
    onLeaderChange: () => {
      throw left;
    },
  } as unknown as LeaderServices;
  const forward = async () => ({ kind: 'failed', isRepeatable: true, error: failure('not_leader') });
  const clock = new TestClock();
  const exchange = {
    services: { clock },
    header: () => undefined,
    heldBody: new Uint8Array(0),
    shared: { bodies: { mustBeWhole: () => undefined }, forwarder: { forward } },
  } as unknown as Exchange;
  await expect(goToLeader(exchange, group)).rejects.toBe(left);
  // A timer that outlives the request would throw here, and in a node it would end the process.
  expect(() => clock.pass(150)).not.toThrow();
});
