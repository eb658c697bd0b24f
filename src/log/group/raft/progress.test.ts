import { expect, it } from 'vitest';
import { asIndex } from './entry.ts';
import { createProgress, isStalled, recordAccepted, recordAppend } from './progress.ts';
import { raftDefaults } from './state.ts';

function sentAt0(bytes: number) {
  const progress = createProgress(asIndex(1), 0);
  recordAccepted(progress, asIndex(1), asIndex(0));
  recordAppend(progress, { last: asIndex(2), bytes, sentAt: 0 });
  return progress;
}

it('a long append is given time to arrive before it is taken for lost', () => {
  const patience = raftDefaults.electionTicksMin;
  expect(isStalled(sentAt0(100), patience, raftDefaults)).toBe(true);
  expect(isStalled(sentAt0(50_000_000), patience, raftDefaults)).toBe(false);
  expect(isStalled(sentAt0(50_000_000), 10 * patience, raftDefaults)).toBe(false);
  expect(isStalled(sentAt0(50_000_000), 100 * patience, raftDefaults)).toBe(true);
});
