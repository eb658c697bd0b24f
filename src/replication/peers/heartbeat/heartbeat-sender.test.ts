import { afterEach, expect, it, vi } from 'vitest';
import { closePeerNodes, linkPeerNodes, startPeerNode, untilLinkUp } from '../../../../test/support/peer-nodes.ts';
import { TestClock } from '../../../../test/support/test-clock.ts';

afterEach(closePeerNodes);

it('comes from a busy leader beside its stream, and its silence is told', async () => {
  const [leaderClock, followerClock] = [new TestClock(), new TestClock()];
  const onHeartbeatStopped = vi.fn();
  const leader = await startPeerNode('n1', { clock: leaderClock });
  const follower = await startPeerNode('n2', { clock: followerClock, onHeartbeatStopped });
  linkPeerNodes(leader, follower);
  await untilLinkUp(leader, follower);
  const work = (writes: number) => {
    for (let write = 0; write < writes; write++) {
      leader.transport.recordLeaderWrite();
      leaderClock.pass(50);
    }
  };
  work(41);
  await expect.poll(() => follower.sockets[1]?.bytesWritten).toBeGreaterThan(0);

  for (let check = 0; check < 20; check++) {
    work(20);
    await new Promise((resolve) => follower.sockets[1]!.once('data', resolve));
    followerClock.pass(50);
  }
  expect(onHeartbeatStopped).not.toHaveBeenCalled();
  // No bytes can arrive while this clock runs.
  followerClock.pass(350);
  expect(onHeartbeatStopped.mock.calls).toEqual([['n1']]);
  expect(leader.transport.linkState('n2').kind).toBe('up');
});
