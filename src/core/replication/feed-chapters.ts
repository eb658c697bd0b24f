/**
 * Divides a database's changes feed into chapters, one for each run of the node, so that readers skip no change after a
 * disk has lost some. The feed and the checkpoints of replication check a reader's position with it.
 *
 * A disk may come back without writes that it had synced, or a data directory may be put back from a copy. Then the feed gives
 * the same sequences again, to other changes:
 *
 *     before     1 … 100 │ 101 … 120              chapter a1 began after 80
 *     then       1 … 100 │ 101 … 130              chapter b7 begins after 100
 *
 * A reader at 120 of the first run would miss the new changes at 101 to 120. So each run of a node begins a chapter. It has a
 * random name and the first sequence that it gives, and each sequence is named with its chapter: `120-5f1c…_a1`. Here a1 ended at 100,
 * so sequence 120 of a1 is nowhere in this feed, and its reader begins again. A reader at 100 of a1 goes on.
 *
 * 1. Two changes never have the same sequence, chapter and incarnation.
 * 2. A sequence counts only if all changes up to it, as its reader saw them, are the first changes of this feed.
 */

import type { FeedPosition } from './feed-position.ts';

export interface FeedChapter {
  readonly name: string;
  /** The number of sequences that were given before this chapter. */
  readonly after: number;
}

/** A reader that comes back after so many runs of the node begins again. */
export const feedChaptersMax = 256;

/** @param chapters oldest first, as everywhere here */
export function appendFeedChapter(chapters: readonly FeedChapter[], begun: FeedChapter): readonly FeedChapter[] {
  const [oldest, ...others] = [...chapters, begun].slice(-feedChaptersMax);
  // The oldest chapter that is still known takes over the sequences before it, so that sequences in forgotten chapters do not count any
  // more.
  const isFirst = chapters.length < feedChaptersMax;
  return [isFirst ? oldest! : { ...oldest!, after: 0 }, ...others];
}

/** The chapter in which a sequence was given; undefined: the feed had no chapters yet. */
export function feedChapterAt(chapters: readonly FeedChapter[], sequence: number): string | undefined {
  return chapters.findLast(({ after }) => after < sequence)?.name;
}

/** Whether the feed, which ends at `end`, begins with all changes up to that sequence of that chapter. */
export function isPositionInFeedChapters(
  chapters: readonly FeedChapter[],
  { chapter, place }: Pick<FeedPosition, 'chapter' | 'place'>,
  end: number,
): boolean {
  // The chapter of a log's leader comes again when a database switches its strategy and back within one term.
  const at = chapter === undefined ? -1 : chapters.findLastIndex(({ name }) => name === chapter);
  if (at === -1 && chapter !== undefined) return false;
  return place <= (chapters[at + 1]?.after ?? end);
}
