import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  authorOf,
  beforeAllStamps,
  compareStamps,
  compareStampTimes,
  isStamp,
  laterStampTime,
  mergedStamp,
  nextStampTime,
  notAfterNow,
  type Stamp,
  stampCounterMax,
  stampedAuthor,
  stampFrom,
  stampMsMax,
} from './stamp.ts';

const stamps: fc.Arbitrary<Stamp> = fc.record({
  ms: fc.integer({ min: 0, max: 5 }),
  counter: fc.integer({ min: 0, max: 3 }),
  node: fc.constantFrom('n1', 'n2', 'n3'),
});

describe('a hybrid logical clock', () => {
  it('never makes a stamp that is not above all it has seen, however the wall clock jumps', () => {
    const step = fc.oneof(
      fc.record({ kind: fc.constant('make' as const), now: fc.integer({ min: -5, max: 5 }) }),
      fc.record({ kind: fc.constant('see' as const), stamp: stamps }),
    );
    fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
        let seen = beforeAllStamps;
        for (const now of steps) {
          const before = seen;
          if (now.kind === 'see') seen = laterStampTime(seen, now.stamp);
          else {
            seen = nextStampTime(seen, now.now);
            expect(compareStampTimes(seen, before)).toBeGreaterThan(0);
          }
          expect(compareStampTimes(seen, before)).toBeGreaterThanOrEqual(0);
        }
      }),
    );
  });

  it('follows the wall clock when that goes ahead, and counts within a millisecond', () => {
    const first = nextStampTime(beforeAllStamps, 1_000);
    expect(first).toEqual({ ms: 1_000, counter: 0 });
    expect(nextStampTime(first, 1_000)).toEqual({ ms: 1_000, counter: 1 });
    expect(nextStampTime(first, 900)).toEqual({ ms: 1_000, counter: 1 });
    expect(nextStampTime(first, 1_001.9)).toEqual({ ms: 1_001, counter: 0 });
  });

  it('borrows from the next millisecond when the counter is used up', () => {
    expect(nextStampTime({ ms: 7, counter: stampCounterMax }, 3)).toEqual({ ms: 8, counter: 0 });
  });
});

describe('stamps', () => {
  it('are merged by minimum, in any order and as often as one likes', () => {
    fc.assert(
      fc.property(stamps, stamps, stamps, (a, b, c) => {
        expect(mergedStamp(a, b)).toEqual(mergedStamp(b, a));
        expect(mergedStamp(a, mergedStamp(b, c))).toEqual(mergedStamp(mergedStamp(a, b), c));
        expect(mergedStamp(a, a)).toBe(a);
        expect(compareStamps(mergedStamp(a, b)!, a)).toBeLessThanOrEqual(0);
      }),
    );
    expect(mergedStamp(undefined, { ms: 1, counter: 0, node: 'n' })).toEqual({
      ms: 1,
      counter: 0,
      node: 'n',
    });
  });

  it('are refused when they could not be kept', () => {
    expect(isStamp({ ms: stampMsMax, counter: stampCounterMax, node: 'n' })).toBe(true);
    for (const wrong of [{ ms: -1 }, { ms: 0.5 }, { ms: stampMsMax + 1 }, { counter: 65_536 }, { node: 'ü' }]) {
      expect(isStamp({ ms: 1, counter: 0, node: 'n', ...wrong })).toBe(false);
    }
  });
});

describe('a stamp that a client brings', () => {
  it('is read as a replica tells it, and nothing else is one', () => {
    fc.assert(
      fc.property(stamps, (stamp) => {
        expect(stampFrom(JSON.parse(JSON.stringify(stamp)))).toEqual(stamp);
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
      { ...sound, counter: stampCounterMax + 1 },
      { ...sound, ms: stampMsMax + 1 },
      { ...sound, node: 'n'.repeat(256) },
    ]) {
      expect(stampFrom(wrong)).toBeUndefined();
    }
  });

  it('is never later than now', () => {
    const stamp = { ms: 100, counter: 7, node: 'n1' };
    expect([notAfterNow(stamp, 100), notAfterNow(stamp, 250.5)]).toEqual([stamp, stamp]);
    expect(notAfterNow(stamp, 99.5)).toEqual({ ms: 99, counter: 0, node: 'n1' });
  });
});

describe('the author that a stamp names', () => {
  const stampOf = (node: string, user?: string): Stamp => ({
    ms: 1,
    counter: 0,
    node: stampedAuthor({ node, user, isBringer: false }),
  });

  it.each([undefined, 'anna', 'jörg/2', '한나', ''])('comes back: %s', (user) => {
    const stamp = stampOf('n1', user);
    expect(isStamp(stamp)).toBe(true);
    expect(authorOf(stamp)).toEqual({ node: 'n1', user, isBringer: false });
  });

  it('may have brought what somebody else made', () => {
    const brought = { node: 'n1', user: 'anna', isBringer: true };
    const stamp = { ms: 1, counter: 0, node: stampedAuthor(brought) };
    expect(isStamp(stamp)).toBe(true);
    expect(authorOf(stamp)).toEqual(brought);
  });

  it('is the node alone where the name of the user has no room, or is no text', () => {
    expect(authorOf(stampOf('n1', 'x'.repeat(300)))).toEqual({
      node: 'n1',
      user: undefined,
      isBringer: false,
    });
    expect(authorOf(stampOf('n1', '\ud83d'))).toEqual({ node: 'n1', user: undefined, isBringer: false });
    expect(authorOf({ ms: 1, counter: 0, node: 'n1/%' })).toEqual({
      node: 'n1',
      user: '%',
      isBringer: false,
    });
  });
});
