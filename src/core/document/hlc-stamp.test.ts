import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  clampHlcStampToNow,
  compareHlcStamps,
  compareHlcTimes,
  earliestHlcTime,
  encodeHlcStampAuthor,
  type HlcStamp,
  hlcCounterMax,
  hlcTimeMsMax,
  isValidHlcStamp,
  laterHlcTime,
  mergeHlcStamps,
  nextHlcTime,
  parseHlcStamp,
  parseHlcStampAuthor,
} from './hlc-stamp.ts';

const stamps: fc.Arbitrary<HlcStamp> = fc.record({
  ms: fc.integer({ min: 0, max: 5 }),
  counter: fc.integer({ min: 0, max: 3 }),
  node: fc.constantFrom('n1', 'n2', 'n3'),
});

describe('a hybrid logical clock', () => {
  it('never makes a stamp that is not above all it has seen, however the wall clock jumps', async () => {
    const step = fc.oneof(
      fc.record({ kind: fc.constant('make' as const), now: fc.integer({ min: -5, max: 5 }) }),
      fc.record({ kind: fc.constant('see' as const), stamp: stamps }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
        let seen = earliestHlcTime;
        for (const now of steps) {
          const before = seen;
          if (now.kind === 'see') seen = laterHlcTime(seen, now.stamp);
          else {
            seen = nextHlcTime(seen, now.now);
            expect(compareHlcTimes(seen, before)).toBeGreaterThan(0);
          }
          expect(compareHlcTimes(seen, before)).toBeGreaterThanOrEqual(0);
        }
      }),
    );
  });

  it('follows the wall clock when that goes ahead, and counts within a millisecond', () => {
    const first = nextHlcTime(earliestHlcTime, 1_000);
    expect(first).toEqual({ ms: 1_000, counter: 0 });
    expect(nextHlcTime(first, 1_000)).toEqual({ ms: 1_000, counter: 1 });
    expect(nextHlcTime(first, 900)).toEqual({ ms: 1_000, counter: 1 });
    expect(nextHlcTime(first, 1_001.9)).toEqual({ ms: 1_001, counter: 0 });
  });

  it('borrows from the next millisecond when the counter is used up', () => {
    expect(nextHlcTime({ ms: 7, counter: hlcCounterMax }, 3)).toEqual({ ms: 8, counter: 0 });
  });
});

describe('stamps', () => {
  it('are merged by minimum, in any order and as often as one likes', async () => {
    await fc.assert(
      fc.property(stamps, stamps, stamps, (a, b, c) => {
        expect(mergeHlcStamps(a, b)).toEqual(mergeHlcStamps(b, a));
        expect(mergeHlcStamps(a, mergeHlcStamps(b, c))).toEqual(mergeHlcStamps(mergeHlcStamps(a, b), c));
        expect(mergeHlcStamps(a, a)).toBe(a);
        expect(compareHlcStamps(mergeHlcStamps(a, b)!, a)).toBeLessThanOrEqual(0);
      }),
    );
    expect(mergeHlcStamps(undefined, { ms: 1, counter: 0, node: 'n' })).toEqual({ ms: 1, counter: 0, node: 'n' });
  });

  it('are refused when they could not be kept', () => {
    expect(isValidHlcStamp({ ms: hlcTimeMsMax, counter: hlcCounterMax, node: 'n' })).toBe(true);
    for (const wrong of [{ ms: -1 }, { ms: 0.5 }, { ms: hlcTimeMsMax + 1 }, { counter: 65_536 }, { node: 'ü' }]) {
      expect(isValidHlcStamp({ ms: 1, counter: 0, node: 'n', ...wrong })).toBe(false);
    }
  });
});

describe('a stamp that a client brings', () => {
  it('is read as a replica tells it, and nothing else is one', async () => {
    await fc.assert(
      fc.property(stamps, (stamp) => {
        expect(parseHlcStamp(JSON.parse(JSON.stringify(stamp)))).toEqual(stamp);
      }),
    );
    const sound = { ms: 1, counter: 0, node: 'n1' };
    for (const wrong of [
      null,
      7,
      'n1',
      [],
      {},
      { ...sound, ms: '1' },
      { ...sound, counter: undefined },
      { ...sound, node: 1 },
      { ...sound, ms: 1.5 },
      { ...sound, ms: -1 },
      { ...sound, counter: hlcCounterMax + 1 },
      { ...sound, ms: hlcTimeMsMax + 1 },
      { ...sound, node: 'n'.repeat(256) },
    ]) {
      expect(parseHlcStamp(wrong)).toBeUndefined();
    }
  });

  it('is never later than now', () => {
    const stamp = { ms: 100, counter: 7, node: 'n1' };
    expect([clampHlcStampToNow(stamp, 100), clampHlcStampToNow(stamp, 250.5)]).toEqual([stamp, stamp]);
    expect(clampHlcStampToNow(stamp, 99.5)).toEqual({ ms: 99, counter: 0, node: 'n1' });
  });
});

describe('the author that a stamp names', () => {
  const stampOf = (node: string, user?: string): HlcStamp => ({
    ms: 1,
    counter: 0,
    node: encodeHlcStampAuthor({ node, user, isArrivalTime: false }),
  });

  it.each([undefined, 'anna', 'jörg/2', '한나', ''])('comes back: %s', (user) => {
    const stamp = stampOf('n1', user);
    expect(isValidHlcStamp(stamp)).toBe(true);
    expect(parseHlcStampAuthor(stamp)).toEqual({ node: 'n1', user, isArrivalTime: false });
  });

  it('may have brought what somebody else made', () => {
    const brought = { node: 'n1', user: 'anna', isArrivalTime: true };
    const stamp = { ms: 1, counter: 0, node: encodeHlcStampAuthor(brought) };
    expect(isValidHlcStamp(stamp)).toBe(true);
    expect(parseHlcStampAuthor(stamp)).toEqual(brought);
  });

  it('is the node alone where the name of the user does not fit, or is no text', () => {
    expect(parseHlcStampAuthor(stampOf('n1', 'x'.repeat(300)))).toEqual({
      node: 'n1',
      user: undefined,
      isArrivalTime: false,
    });
    expect(parseHlcStampAuthor(stampOf('n1', '\ud83d'))).toEqual({ node: 'n1', user: undefined, isArrivalTime: false });
    expect(parseHlcStampAuthor({ ms: 1, counter: 0, node: 'n1/%' })).toEqual({
      node: 'n1',
      user: '%',
      isArrivalTime: false,
    });
  });
});
