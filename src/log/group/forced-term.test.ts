import { expect, it } from 'vitest';
import { forcedTerm } from './forced-term.ts';

const nowMs = 1_800_000_000_000;
const hour = 3_600_000;

it('a forced term is about what the clock says, as long as that is beyond what is known', () => {
  expect(forcedTerm({ nowMs: nowMs + 5, known: 7, place: 2 })).toBe(nowMs + 2);
  expect(forcedTerm({ nowMs: nowMs + 100, known: nowMs + 2, place: 0 })).toBe(nowMs + 64);
});

it('a forced term is beyond one that was forced before the clock was set back, and all that elections made of it', () => {
  const before = forcedTerm({ nowMs: nowMs + 5 * hour, known: 7, place: 0 });
  const again = forcedTerm({ nowMs, known: before + 1_000, place: 0 });
  expect(again).toBeGreaterThan(before + 1_000_000);
  expect(forcedTerm({ nowMs: nowMs + 1, known: again, place: 0 })).toBeGreaterThan(again);
  expect(again).toBeLessThan(2 ** 48);
});

it('two sides that are forced at the same moment have terms of their own, whatever each has heard', () => {
  for (const [one, other] of [
    [7, 7],
    [7, 8],
    [nowMs + hour, nowMs + hour],
    [nowMs + hour + 1, nowMs + hour],
  ] as const) {
    const terms = [one, other].map((known, place) => forcedTerm({ nowMs, known, place }));
    expect(terms[0]).not.toBe(terms[1]);
  }
});
