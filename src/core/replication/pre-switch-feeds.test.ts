import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  downsamplePreSwitchSequenceMappings,
  type PreSwitchFeed,
  type PreSwitchSequenceMapping,
  translatePreSwitchFeedPosition,
} from './pre-switch-feeds.ts';

const chapters = [
  { name: 'a1', after: 0 },
  { name: 'b7', after: 5 },
];
const base: PreSwitchFeed = { incarnation: 'base', chapters, end: 9 };
const other: PreSwitchFeed = {
  incarnation: 'other',
  chapters,
  landmarks: [
    [2, 1],
    [3, 3],
  ],
};

test.each([
  ['base', 7, 'b7', 7],
  ['base', 10, 'b7', undefined],
  ['base', 7, 'a1', undefined],
  ['other', 1, 'a1', 0],
  ['other', 2, 'a1', 1],
  ['other', 40, 'b7', 3],
  ['other', 3, 'ff', undefined],
  ['foreign', 3, 'a1', undefined],
])('a reader of %s at %d in the chapter %s goes on after %s', (incarnation, place, chapter, expected) => {
  expect(translatePreSwitchFeedPosition([base, other], { incarnation, place, chapter })).toBe(expected);
});

test('few landmarks stay, and no reader repeats more than half of what lies ahead of it', async () => {
  const pages = fc.array(fc.integer({ min: 1, max: 300 }), { minLength: 1, maxLength: 20 });
  await fc.assert(
    fc.property(pages, (lengths) => {
      let landmarks: readonly PreSwitchSequenceMapping[] = [];
      let end = 0;
      for (const length of lengths) {
        const page = Array.from({ length }, (_, at): PreSwitchSequenceMapping => [end + at + 1, end + at + 1]);
        landmarks = downsamplePreSwitchSequenceMappings([...landmarks, ...page]);
        end += length;
      }
      expect(landmarks.length).toBeLessThan(50);
      const feeds = [{ incarnation: 'other', chapters: [], landmarks }];
      const places = Array.from({ length: end }, (_, at) => at + 1);
      const repeated = (place: number) =>
        place - translatePreSwitchFeedPosition(feeds, { incarnation: 'other', place })!;
      expect(places.filter((place) => repeated(place) < 0 || repeated(place) > (end - place) / 2)).toEqual([]);
    }),
    { numRuns: 30 },
  );
});
