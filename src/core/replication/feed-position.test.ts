import { expect, test } from 'vitest';
import {
  feedPositionsInToken,
  feedResumeSequenceOf,
  formatFeedPosition,
  laterLogPosition,
  parseSinceToken,
} from './feed-position.ts';

test.each([
  [
    { term: 3, index: 45 },
    { term: 3, index: 46 },
  ],
  [
    { term: 3, index: 45 },
    { term: 1_766_000_000_000, index: 40 },
  ],
])('of %j and %j the second is later, also where a forced membership went on from before the first', (one, other) => {
  expect(laterLogPosition(one, other)).toBe(other);
  expect(laterLogPosition(other, one)).toBe(other);
});

const [here, there] = ['5f1c'.repeat(4), '88aa'.repeat(4)] as const;

test('a token says where its reader is in the feeds of several replicas, and each goes on from its own sequence', () => {
  const token = formatFeedPosition({ incarnation: here, place: 42 }, [{ incarnation: there, place: 40 }]);
  expect(token).toBe(`42-${here}~40-${there}`);
  const named = feedPositionsInToken(parseSinceToken(token));
  expect(feedResumeSequenceOf(named, { incarnation: here, place: 50 })).toBe(42);
  expect(feedResumeSequenceOf(named, { incarnation: there, place: 50 })).toBe(40);
});

test('the chapter of a log belongs to the sequence before it, and stands where earlier releases pass over it', () => {
  const named = [
    { incarnation: here, place: 42, logChapter: 'a1' },
    { incarnation: there, place: 40, logChapter: 'c2' },
  ];
  const token = formatFeedPosition(named[0]!, named.slice(1));
  expect(token).toBe(`42-${here}~ca1~40-${there}~cc2`);
  expect(feedPositionsInToken(parseSinceToken(token))).toEqual(named);
});

test.each([
  ['of a replica that is not named', { incarnation: 'c3d0'.repeat(4), place: 50 }],
  ['past the end of the feed, as after a restored backup', { incarnation: here, place: 41 }],
])('a position %s is the beginning', (_name, now) => {
  expect(feedResumeSequenceOf(feedPositionsInToken(parseSinceToken(`42-${here}`)), now)).toBe(0);
});

test.each(['23-g1AAAACReJzLYWBgYMpg', '23-g1AAAAC~7-x', '17'])('%s of another product names no position', (token) => {
  expect(parseSinceToken(token).kind).toBe('position');
  expect(feedPositionsInToken(parseSinceToken(token))).toEqual([]);
});
