import { expect, test } from 'vitest';
import { TestClock } from '../../../../test/support/test-clock.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { LeadershipServices } from '../../../replication/services/node-services.ts';
import type { HttpExchange } from '../exchange/exchange.ts';
import { forwardUnlessLeader } from './leader-forwarding.ts';

test('a node that leaves its group while a request waits for the next leader refuses that request alone', async () => {
  const left = failure('service_unavailable', 'This node is entering its region; try again.');
  const group = {
    followerWrites: 'forward',
    leader: async () => ({ kind: 'there', name: 'n2', url: 'http://n2' }),
    onLeaderChange: () => {
      throw left;
    },
  } as unknown as LeadershipServices;
  const forward = async () => ({ kind: 'failed', isRepeatable: true, error: failure('not_leader') });
  const clock = new TestClock();
  const exchange = {
    services: { clock },
    segments: ['notes'],
    header: () => undefined,
    bufferedBody: new Uint8Array(0),
    mustHaveLogin: () => undefined,
    shared: { forwarder: { forward } },
  } as unknown as HttpExchange;
  await expect(forwardUnlessLeader(exchange, group)).rejects.toBe(left);
  // A timer that outlives the request would throw here, and in a node it would end the process.
  expect(() => clock.pass(150)).not.toThrow();
});
