import { expect, it } from 'vitest';
import { termForForcedLeadership } from './forced-term.ts';

const nowMs = 1_800_000_000_000;
const hour = 3_600_000;

it('a forced term is about what the clock says, as long as that is beyond what is known', () => {
  expect(termForForcedLeadership({ nowMs: nowMs + 5, known: 7, rank: 2 })).toBe(nowMs + 2);
  expect(termForForcedLeadership({ nowMs: nowMs + 100, known: nowMs + 2, rank: 0 })).toBe(nowMs + 64);
});

it('a forced term is beyond one that was forced before the clock was set back, and all that elections made of it', () => {
  const before = termForForcedLeadership({ nowMs: nowMs + 5 * hour, known: 7, rank: 0 });
  const again = termForForcedLeadership({ nowMs, known: before + 1_000, rank: 0 });
  expect(again).toBeGreaterThan(before + 1_000_000);
  expect(termForForcedLeadership({ nowMs: nowMs + 1, known: again, rank: 0 })).toBeGreaterThan(again);
  expect(again).toBeLessThan(2 ** 48);
});

it('two sides that are forced at the same moment have terms of their own, whatever each has heard', () => {
  for (const [one, other] of [
    [7, 7],
    [7, 8],
    [nowMs + hour, nowMs + hour],
    [nowMs + hour + 1, nowMs + hour],
  ] as const) {
    const terms = [one, other].map((known, rank) => termForForcedLeadership({ nowMs, known, rank }));
    expect(terms[0]).not.toBe(terms[1]);
  }
});
