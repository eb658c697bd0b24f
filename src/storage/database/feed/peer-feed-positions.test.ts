import { expect, test } from 'vitest';
import { mergeFeedPositions } from '../../../core/replication/feed-position.ts';
import { PeerFeedSequenceMapper } from './peer-feed-positions.ts';

const [n2, n3] = ['88aa'.repeat(4), 'c3d0'.repeat(4)] as const;

test('a reader has seen of another feed what was here when it was at its place', () => {
  const feeds = new PeerFeedSequenceMapper();
  feeds.record(5, { incarnation: n2, place: 3 });
  feeds.record(9, { incarnation: n2, place: 8 });
  feeds.record(9, { incarnation: n3, place: 2 });
  expect(feeds.seenAt(4)).toEqual([]);
  expect(feeds.seenAt(8)).toEqual([{ incarnation: n2, place: 3 }]);
  expect(feeds.seenAt(12)).toEqual([
    { incarnation: n2, place: 8 },
    { incarnation: n3, place: 2 },
  ]);
  expect([feeds.nextAfter(0), feeds.nextAfter(5), feeds.nextAfter(9)]).toEqual([5, 9, Number.POSITIVE_INFINITY]);
});

test('a place of a feed that was put back is not the same place of its earlier run', () => {
  const feeds = new PeerFeedSequenceMapper();
  const at = (place: number, chapter: string) => ({ incarnation: n2, place, chapter });
  feeds.record(5, at(8, 'a1'));
  feeds.record(6, at(7, 'b7'));
  feeds.record(9, at(12, 'b7'));
  const asked = [at(8, 'a1'), at(10, 'a1'), at(12, 'b7'), at(13, 'b7')];
  expect(asked.map((position) => feeds.includes(position))).toEqual([true, false, true, false]);
});

test('mappings of one place and mappings that say less than earlier ones are not kept', () => {
  const feeds = new PeerFeedSequenceMapper();
  feeds.record(5, { incarnation: n2, place: 3 });
  feeds.record(5, { incarnation: n2, place: 6 });
  feeds.record(7, { incarnation: n2, place: 4 });
  expect(feeds.seenAt(7)).toEqual([{ incarnation: n2, place: 6 }]);
});

test('ten thousand mappings take little memory, and claim no more than was recorded', () => {
  const feeds = new PeerFeedSequenceMapper();
  for (let place = 1; place <= 10_000; place += 1) feeds.record(place * 2, { incarnation: n2, place });
  for (let here = 1_000; here <= 20_000; here += 999) {
    const [seen] = feeds.seenAt(here);
    expect(seen!.place).toBeLessThanOrEqual(here / 2);
    expect(seen!.place).toBeGreaterThan(here / 2 - 200);
  }
});

test('of two places of one reader the further one counts, and a token names a bounded number of feeds', () => {
  const known = [{ incarnation: n2, place: 8 }];
  expect(mergeFeedPositions(known, [{ incarnation: n2, place: 11 }])).toEqual([{ incarnation: n2, place: 11 }]);
  const many = Array.from({ length: 20 }, (_, at) => ({ incarnation: at.toString(16).padStart(16, '0'), place: 1 }));
  expect(mergeFeedPositions(known, many)).toHaveLength(8);
  expect(mergeFeedPositions(known, many)).toContainEqual(known[0]);
});
