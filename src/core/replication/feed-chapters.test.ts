import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  appendFeedChapter,
  type FeedChapter,
  feedChapterAt,
  feedChaptersMax,
  isPositionInFeedChapters,
} from './feed-chapters.ts';

interface Disk {
  readonly feed: readonly number[];
  readonly chapters: readonly FeedChapter[];
}

/** A place that a reader was given, and the changes that the reader had seen by then. */
interface Reader {
  readonly chapter: string | undefined;
  readonly place: number;
  readonly seen: readonly number[];
}

/** Runs of a node: how much of the earlier writes the disk still has at the start, and how many writes follow. */
const runs = fc.array(fc.record({ kept: fc.double({ min: 0, max: 1, noNaN: true }), writes: fc.nat(6) }), {
  maxLength: 12,
});

test('whatever a disk forgets, a sequence counts only for those who have seen the first changes of the feed', async () => {
  await fc.assert(
    fc.property(runs, (story) => {
      let change = 0;
      const readers: Reader[] = [];
      /** The disk after each write, as a power cut may leave it. */
      let states: readonly Disk[] = [{ feed: [], chapters: [] }];
      for (const [run, { kept, writes }] of story.entries()) {
        states = states.slice(0, 1 + Math.floor(kept * (states.length - 1)));
        for (let at = 0; at < writes; at += 1) {
          const { chapters, feed } = states.at(-1)!;
          const begun = at === 0 ? appendFeedChapter(chapters, { name: `c${run}`, after: feed.length }) : chapters;
          change += 1;
          states = [...states, { feed: [...feed, change], chapters: begun }];
        }
        const { chapters, feed } = states.at(-1)!;
        for (let place = 0; place <= feed.length; place += 1)
          readers.push({ place, chapter: feedChapterAt(chapters, place), seen: feed.slice(0, place) });
        for (const reader of readers) {
          const hasSeenTheFirst = reader.seen.every((seen, at) => seen === feed[at]);
          if (isPositionInFeedChapters(chapters, reader, feed.length)) expect(hasSeenTheFirst).toBe(true);
          else expect(hasSeenTheFirst).toBe(false);
        }
      }
    }),
  );
});

test('after very many runs the oldest sequences count no more, and later ones still do', () => {
  let chapters: readonly FeedChapter[] = [];
  const runsOfNode = feedChaptersMax + 10;
  for (let run = 0; run < runsOfNode; run += 1)
    chapters = appendFeedChapter(chapters, { name: `c${run}`, after: 5 + run });
  const end = 5 + runsOfNode;
  expect(chapters).toHaveLength(feedChaptersMax);
  expect(isPositionInFeedChapters(chapters, { chapter: undefined, place: 5 }, end)).toBe(false);
  expect(isPositionInFeedChapters(chapters, { chapter: 'c3', place: 9 }, end)).toBe(false);
  expect(isPositionInFeedChapters(chapters, { chapter: 'c10', place: 16 }, end)).toBe(true);
  expect(isPositionInFeedChapters(chapters, { chapter: feedChapterAt(chapters, 5), place: 5 }, end)).toBe(true);
});
