/**
 * Translates positions in the changes feeds that a database had before it switched its replication strategy, so that
 * their readers go on in the present feed. The switch records the mappings, and the changes feed applies them.
 *
 * The present feed begins with the changes of the base (the replica that gathered all others), at the same sequences. The other
 * feeds had the changes in another order, so their nodes have set landmarks, which map one sequence to the other:
 *
 *     base   1 a   2 b   3 c   4 d           landmarks of n2:  2 → 1   3 → 3   4 → 4
 *     n2     1 c   2 a   3 b   4 d           a reader at 2 of n2 goes on after 1, and sees c again
 *
 * 1. A reader that has passed a landmark has seen every change of the base up to the landmark's sequence there.
 * 2. The end of another feed is not the end of the base's: its reader may lack changes that the base gathered last.
 */

import { type FeedChapter, isPositionInFeedChapters } from './feed-chapters.ts';
import type { FeedPosition } from './feed-position.ts';

export type PreSwitchSequenceMapping = readonly [own: number, inBase: number];

export interface PreSwitchFeed {
  readonly incarnation: string;
  readonly chapters: readonly FeedChapter[];
  /** The last sequence of the base. Absent for another feed, which copies may have lengthened after its last write. */
  readonly end?: number;
  /** Absent for the base. Both sequences grow from one to the next. */
  readonly landmarks?: readonly PreSwitchSequenceMapping[];
}

/** The former feed of this position, if the present feed has all changes that it had up to there. */
export function findPreSwitchFeed(feeds: readonly PreSwitchFeed[], position: FeedPosition): PreSwitchFeed | undefined {
  return feeds.find(
    ({ chapters, end = Number.POSITIVE_INFINITY, incarnation }) =>
      incarnation === position.incarnation && isPositionInFeedChapters(chapters, position, end),
  );
}

/** The sequence of the present feed after which the reader of a former one goes on. Undefined: the position is of no such feed. */
export function translatePreSwitchFeedPosition(
  feeds: readonly PreSwitchFeed[],
  position: FeedPosition,
): number | undefined {
  const feed = findPreSwitchFeed(feeds, position);
  if (feed?.landmarks === undefined) return feed && position.place;
  return feed.landmarks.findLast(([own]) => own <= position.place)?.[1] ?? 0;
}

/** Records the next change of the base, with its sequence in the own feed and in the base's. It keeps invariant 1. */
export function addPreSwitchSequenceMapping(
  landmarks: PreSwitchSequenceMapping[],
  [own, inBase]: PreSwitchSequenceMapping,
): void {
  const seen = landmarks.at(-1)?.[0] ?? 0;
  if (own <= seen) landmarks.pop();
  landmarks.push([Math.max(seen, own), inBase]);
}

/** Drops landmarks, the more the older they are: a reader repeats at most half as many changes as lie ahead of it anyway. */
export function downsamplePreSwitchSequenceMappings(
  landmarks: readonly PreSwitchSequenceMapping[],
): readonly PreSwitchSequenceMapping[] {
  const end = landmarks.at(-1)?.[1] ?? 0;
  const kept: PreSwitchSequenceMapping[] = [];
  for (const [at, landmark] of landmarks.entries()) {
    const [before, next] = [kept.at(-1)?.[1], landmarks[at + 1]?.[1]];
    if (before === undefined || next === undefined || next - before > (end - next) / 2) kept.push(landmark);
  }
  return kept;
}
