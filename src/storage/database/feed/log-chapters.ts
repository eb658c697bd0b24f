/**
 * Stores the chapters (randomly named ranges of sequences; replication/feed-chapters.ts) of a changes feed that a Raft
 * log writes. Write batches begin them, and replica-feed.ts uses them to notice a token whose sequence was given again.
 * All replicas of such a feed give the same tokens, so each term of a leader has a random name, and a replica begins a
 * chapter at the first entry with a new name (log/writes/chapter-tagger.ts).
 *
 * Releases before 0.5.0 pass over these names, and give tokens without them. So a replica refuses a place only if it knows better:
 *
 * 1. A token without a chapter counts, and so does a place that this replica has from before its first chapter.
 * 2. The record of the chapters counts only while the counters name the present one. An earlier release drops that name with its
 *    first write, and so leaves no list that lacks the later chapters.
 */

import {
  appendFeedChapter,
  type FeedChapter,
  feedChapterAt,
  isPositionInFeedChapters,
} from '../../../core/replication/feed-chapters.ts';
import type { FeedPosition } from '../../../core/replication/feed-position.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import { databaseKeyKinds } from '../../store/keys.ts';
import type { StoreOperation } from '../../store/store.ts';
import type { DatabaseStoreAndKeyBuilder } from '../context.ts';
import { decodeJsonRecord, putJsonRecordOperation } from '../storage/records.ts';

export class LeaderTermFeedChapters {
  readonly #all: readonly FeedChapter[];

  private constructor(all: readonly FeedChapter[]) {
    this.#all = all;
  }

  /** @param present the chapter that the counters name */
  static read({ keys, store }: DatabaseStoreAndKeyBuilder, present: string | undefined): LeaderTermFeedChapters {
    if (present === undefined) return new LeaderTermFeedChapters([]);
    const record = readUnlessDamaged(() => store.get(keys.single(databaseKeyKinds.logChapters)));
    // If the disk has lost the record, the readers of earlier chapters begin again.
    return new LeaderTermFeedChapters(record ? decodeJsonRecord(record) : [{ name: present, after: 0 }]);
  }

  with(begun: FeedChapter): LeaderTermFeedChapters {
    return new LeaderTermFeedChapters(appendFeedChapter(this.#all, begun));
  }

  operation({ keys }: DatabaseStoreAndKeyBuilder): StoreOperation {
    return putJsonRecordOperation(keys.single(databaseKeyKinds.logChapters), this.#all);
  }

  at(place: number): string | undefined {
    return feedChapterAt(this.#all, place);
  }

  /** Whether the feed has given this place to another change than the one that its reader saw. */
  hasRewritten({ logChapter: chapter, place }: FeedPosition): boolean {
    if (chapter === undefined || this.at(place) === undefined) return false;
    return !isPositionInFeedChapters(this.#all, { chapter, place }, place);
  }
}
