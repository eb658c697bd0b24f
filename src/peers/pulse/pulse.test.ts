import { afterEach, expect, it, vi } from 'vitest';
import { closeTestNodes, link, startNode, untilUp } from '../../../test/support/peer-nodes.ts';
import { TestClock } from '../../../test/support/test-clock.ts';

afterEach(closeTestNodes);

it('comes from a busy leader beside its stream, and its silence is told', async () => {
  const [leaderClock, followerClock] = [new TestClock(), new TestClock()];
  const onPulseStopped = vi.fn();
  const leader = await startNode('n1', { clock: leaderClock });
  const follower = await startNode('n2', { clock: followerClock, onPulseStopped });
  link(leader, follower);
  await untilUp(leader, follower);
  const work = (writes: number) => {
    for (let write = 0; write < writes; write++) {
      leader.transport.noteWrite();
      leaderClock.pass(50);
    }
  };
  work(41);
  await expect.poll(() => follower.sockets[1]?.bytesWritten).toBeGreaterThan(0);

  for (let look = 0; look < 20; look++) {
    work(20);
    await new Promise((resolve) => follower.sockets[1]!.once('data', resolve));
    followerClock.pass(50);
  }
  expect(onPulseStopped).not.toHaveBeenCalled();
  // No bytes can arrive while this clock runs.
  followerClock.pass(350);
  expect(onPulseStopped.mock.calls).toEqual([['n1']]);
  expect(leader.transport.linkState('n2').kind).toBe('up');
});
