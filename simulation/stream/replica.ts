/** A replica as the stream sees it: a feed of documents, each a set of revisions, and checkpoints. */

import { appendFeedChapter, type FeedChapter, feedChapterAt } from '../../src/core/replication/feed-chapters.ts';
import {
  type FeedPosition,
  feedResumeSequenceOf,
  formatFeedPosition,
} from '../../src/core/replication/feed-position.ts';
import type {
  ChangeFeedBatch,
  MultiLeaderStreamCheckpoint,
  SourceFeedCursor,
} from '../../src/replication/multi-leader/core/stream-model.ts';

export interface StreamRevision {
  /** The identity of the database to which a client wrote the revision. */
  readonly identity: string;
  readonly id: string;
  /** The time that its attachment needs to reach another region. */
  readonly transferMs: number;
}

export type StreamRevisions = readonly StreamRevision[];

export class StreamReplica {
  readonly name: string;
  readonly identity: string;
  readonly incarnation: string;
  /** By the name of the source. */
  checkpoints = new Map<string, MultiLeaderStreamCheckpoint>();
  /** In the order of the feed. */
  #documents = new Map<string, { readonly place: number; readonly revisions: StreamRevisions }>();
  #chapters: readonly FeedChapter[] = [];
  #place = 0;

  constructor({ identity, incarnation, name }: Pick<StreamReplica, 'identity' | 'incarnation' | 'name'>) {
    this.name = name;
    this.identity = identity;
    this.incarnation = incarnation;
  }

  get end(): FeedPosition {
    return this.#positionAt(this.#place);
  }

  has(revision: StreamRevision): boolean {
    return this.#documents.get(revision.id)?.revisions.includes(revision) === true;
  }

  /** @param chapter the run of the node; undefined in a region with a log */
  add(revision: StreamRevision, chapter: string | undefined): void {
    if (chapter !== undefined && this.#chapters.at(-1)?.name !== chapter)
      this.#chapters = appendFeedChapter(this.#chapters, { name: chapter, after: this.#place });
    const before = this.#documents.get(revision.id)?.revisions ?? [];
    this.#place += 1;
    this.#documents.delete(revision.id);
    this.#documents.set(revision.id, { place: this.#place, revisions: [...before, revision] });
  }

  /** The revisions of the documents up to this place of the feed. */
  revisions(through = this.#place): StreamRevisions {
    return [...this.#documents.values()].flatMap(({ place, revisions }) => (place <= through ? revisions : []));
  }

  /** Whether the feed still has everything that it had when a reader came so far. */
  confirms({ end }: SourceFeedCursor): boolean {
    return feedResumeSequenceOf([end], this.end, this.#chapters) === end.place;
  }

  batch(after: number, rowsMax: number): ChangeFeedBatch<StreamRevisions> {
    const later = [...this.#documents.values()].filter(({ place }) => place > after);
    const taken = later.slice(0, rowsMax);
    const place = taken.at(-1)?.place ?? this.#place;
    return {
      after,
      reach: { place, sequence: formatFeedPosition(this.#positionAt(place)), end: this.end },
      rows: taken.flatMap(({ revisions }) => revisions),
      rowCount: taken.length,
      pending: later.length - taken.length,
    };
  }

  copy(): StreamReplica {
    const copy = new StreamReplica(this);
    copy.checkpoints = new Map(this.checkpoints);
    copy.#documents = new Map(this.#documents);
    copy.#chapters = this.#chapters;
    copy.#place = this.#place;
    return copy;
  }

  #positionAt(place: number): FeedPosition {
    return { incarnation: this.incarnation, place, chapter: feedChapterAt(this.#chapters, place) };
  }
}
