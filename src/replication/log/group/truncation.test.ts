import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { asLogIndex, asRaftTerm, type RaftLogEntry } from './raft/log-entry.ts';
import { type RaftState, raftDefaults } from './raft/state.ts';
import { findLogTruncationIndex, RaftLogSizeMeter } from './truncation.ts';

const limits = {
  logEntriesKept: 10,
  logEntriesMax: 50,
  logBytesKept: 1_000,
  logBytesMax: 5_000,
  catchUpEntriesMax: 80,
  catchUpBytesMax: 10_000,
};

/** A leader with `count` entries of `entryBytes` each, and members that have the log through `matches`. */
function leader(entryBytes: number, count: number, matches: readonly number[], start = 0): RaftState {
  const entries = Array.from({ length: count }, (_, offset): RaftLogEntry => {
    const data = new Uint8Array(entryBytes);
    return { index: asLogIndex(start + offset + 1), term: asRaftTerm(1), body: { kind: 'data', data } };
  });
  const progress = new Map(matches.map((match, member) => [`n${member}`, { match, heardAt: 0 }]));
  const log = { start: { index: start }, entries };
  return { role: { kind: 'leader', progress }, log, now: 1_000, options: raftDefaults } as unknown as RaftState;
}

describe('The log loses its beginning', () => {
  it.each([
    ['of small entries by their number', leader(1, 100, [100, 100]), 90],
    ['of large entries by their bytes', leader(100, 100, [100, 100]), 90],
    ['of larger ones by fewer entries', leader(500, 100, [100, 100]), 98],
    ['of an entry that is more than is kept', leader(10_000, 100, [100, 100]), 100],
    ['less what a member lacks', leader(1, 100, [100, 70]), 60],
    ['up to a number of entries where a member is away', leader(1, 100, [100, 5]), 50],
    ['up to so many bytes where a member is away', leader(200, 100, [100, 5]), 75],
    ['from where it begins now', leader(1, 100, [1_100, 1_100], 1_000), 1_090],
  ])('%s', (_, raft, through) => {
    expect(findLogTruncationIndex(raft, raft.log.start.index + 100, limits, new RaftLogSizeMeter())).toBe(through);
  });

  it.each([
    ['nothing after the snapshot that a member fetches', leader(1, 100, [1_100, 0], 1_000), 1_030, 1_030],
    ['less what is kept, where that snapshot is recent', leader(1, 100, [1_100, 0], 1_000), 1_070, 1_060],
    ['up to a higher number of entries where the transfer is slow', leader(1, 100, [1_100, 0], 1_000), 1_005, 1_020],
    ['up to more bytes where the transfer is slow', leader(200, 100, [1_100, 0], 1_000), 1_005, 1_050],
    ['as if the member were away where it has lost its race', leader(1, 100, [1_100, 0], 1_000), 999, 1_050],
  ])('%s', (_, raft, served, through) => {
    expect(findLogTruncationIndex(raft, 1_100, limits, new RaftLogSizeMeter(), () => served)).toBe(through);
  });

  it('not while a member that answers is fetching the entries after its snapshot', () => {
    const raft = { ...leader(1, 100, [100, 30]), now: 1 };
    expect(findLogTruncationIndex(raft, 100, limits, new RaftLogSizeMeter())).toBe(30);
  });

  it('once that is worth it', () => {
    expect(findLogTruncationIndex(leader(1, 15, [15]), 15, limits, new RaftLogSizeMeter())).toBeUndefined();
    expect(findLogTruncationIndex(leader(1, 20, [20]), 20, limits, new RaftLogSizeMeter())).toBe(10);
    expect(findLogTruncationIndex(leader(150, 15, [15]), 15, limits, new RaftLogSizeMeter())).toBe(9);
  });

  it('where it leads, and where there is anything to lose', () => {
    const follower = { ...leader(1, 100, []), role: { kind: 'follower' } } as unknown as RaftState;
    expect(findLogTruncationIndex(follower, 100, limits, new RaftLogSizeMeter())).toBeUndefined();
    expect(findLogTruncationIndex(leader(1, 0, [0]), 0, limits, new RaftLogSizeMeter())).toBeUndefined();
    expect(findLogTruncationIndex(leader(1, 100, [0]), 20, limits, new RaftLogSizeMeter())).toBeUndefined();
  });

  it('at the same place, however the log came to be as long as it is', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.record({ grows: fc.nat(40), cuts: fc.nat(30), leads: fc.boolean() }), { maxLength: 12 }),
        fc.nat(400),
        (steps, entryBytes) => {
          const meter = new RaftLogSizeMeter();
          let [start, last] = [0, 0];
          let role: RaftState['role'] | undefined;
          for (const { cuts, grows, leads } of steps) {
            last += grows;
            start = Math.min(start + cuts, last);
            const raft = leader(entryBytes, last - start, [last], start);
            // The same leadership goes on, or another one begins.
            role = leads || role === undefined ? raft.role : role;
            (role as { progress: unknown }).progress = new Map([['n0', { match: last }]]);
            const now = { ...raft, role } as RaftState;
            expect(findLogTruncationIndex(now, last, limits, meter)).toBe(
              findLogTruncationIndex(now, last, limits, new RaftLogSizeMeter()),
            );
          }
        },
      ),
    );
  });
});
