import { expect, test } from 'vitest';
import { RaftCatchUpTracker } from './catch-up-tracker.ts';
import type { RaftNotice } from './raft/events.ts';
import type { RaftMessage } from './raft/messages.ts';
import type { RaftState } from './raft/state.ts';

/** A follower that has just started, and has heard a heartbeat. */
function follower(appliedIndex: number, kind = 'voter') {
  const tracker = new RaftCatchUpTracker();
  const membership = { lineage: 0, members: [{ id: 'n2', kind }] };
  const raft = {
    self: 'n2',
    term: 1,
    lineage: 0,
    role: { kind: 'follower', leader: 'n1' },
    memberships: [{ membership }],
  };
  const replica = { appliedIndex, raft: raft as unknown as RaftState };
  return {
    replica,
    hear: (commit: number, term = 1) =>
      tracker.recordMessage(replica, { kind: 'append_request', term, commit } as RaftMessage),
    notice: (notice: object) => tracker.recordNotice(notice as RaftNotice),
    isCatchingUp: () => tracker.isCatchingUp(replica),
  };
}

test('a follower that starts is catching up until it knows that it is near its leader, which moves on meanwhile', () => {
  const { hear, isCatchingUp, replica } = follower(100);
  hear(100, 0);
  expect(isCatchingUp()).toBe(true);
  hear(5_000);
  hear(9_000);
  replica.appliedIndex = 5_000;
  expect(isCatchingUp()).toBe(true);
  replica.appliedIndex = 8_000;
  expect(isCatchingUp()).toBe(false);
});

test('neither a burst of writes nor an election makes a follower unready, but a long absence does', () => {
  const { hear, isCatchingUp, notice, replica } = follower(100);
  hear(100);
  hear(50_000);
  expect(isCatchingUp()).toBe(false);
  replica.appliedIndex = 50_000;
  notice({ kind: 'role', role: 'follower' });
  expect(isCatchingUp()).toBe(false);
  hear(90_000);
  expect(isCatchingUp()).toBe(true);
});

test('a follower that needs a snapshot is catching up, however few entries it lacks', () => {
  const { hear, isCatchingUp, notice, replica } = follower(100);
  hear(100);
  notice({ kind: 'state_needed', atLeast: 101 });
  hear(101);
  expect(isCatchingUp()).toBe(true);
  replica.appliedIndex = 101;
  expect(isCatchingUp()).toBe(false);
});

test('a witness is never catching up', () => {
  expect(follower(0, 'witness').isCatchingUp()).toBe(false);
});
