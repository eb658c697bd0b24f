import { setImmediate as nextTick } from 'node:timers/promises';
import { afterEach, expect, it } from 'vitest';
import { closeClusterNodes, startClusterNode } from '../../../test/support/single-leader-nodes.ts';
import { requestsAwaitingLeaderMax } from '../log/leader-tracker.ts';

afterEach(closeClusterNodes);

it('refuses at once who comes to wait for a leader behind thousands, until their wait is over', async () => {
  const { cluster } = await startClusterNode('n1', ['n1', 'n2']);
  const waiting = Array.from({ length: requestsAwaitingLeaderMax }, () => cluster.leader(1_000));
  const refused = [cluster.leader(600_000), cluster.readBarrier()] as const;
  expect(await refused[0]).toEqual({ kind: 'none' });
  await expect(refused[1]).rejects.toMatchObject({
    code: 'service_unavailable',
    reason: 'Too many requests wait for a leader already.',
  });
  await Promise.all(waiting);
  const next = cluster.leader(1_000);
  expect(await Promise.race([next, nextTick('waits')])).toBe('waits');
  await next;
});
