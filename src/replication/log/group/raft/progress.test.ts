import { expect, it } from 'vitest';
import { asLogIndex } from './log-entry.ts';
import {
  createFollowerProgress,
  isAppendEntriesStalled,
  recordAppendEntriesAccepted,
  recordAppendEntriesSent,
} from './progress.ts';
import { raftDefaults } from './state.ts';

function sentAt0(bytes: number) {
  const progress = createFollowerProgress(asLogIndex(1), 0);
  recordAppendEntriesAccepted(progress, asLogIndex(1), asLogIndex(0));
  recordAppendEntriesSent(progress, { last: asLogIndex(2), bytes, sentAt: 0 });
  return progress;
}

it('a long append is given time to arrive before it is taken for lost', () => {
  const timeoutTicks = raftDefaults.electionTicksMin;
  expect(isAppendEntriesStalled(sentAt0(100), timeoutTicks, raftDefaults)).toBe(true);
  expect(isAppendEntriesStalled(sentAt0(50_000_000), timeoutTicks, raftDefaults)).toBe(false);
  expect(isAppendEntriesStalled(sentAt0(50_000_000), 10 * timeoutTicks, raftDefaults)).toBe(false);
  expect(isAppendEntriesStalled(sentAt0(50_000_000), 100 * timeoutTicks, raftDefaults)).toBe(true);
});
