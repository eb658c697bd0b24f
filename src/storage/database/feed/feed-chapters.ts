/**
 * Stores the chapters of one replica's changes feed (replication/feed-chapters.ts). A chapter is a randomly named range
 * of sequences, by which replica-feed.ts notices a token from before the disk was put back to an older copy. Each run
 * of the node begins a new one, in the batch with its first change.
 *
 * The tokens of a database that is written by a log name other chapters (log-chapters.ts), because its replicas count alike and begin
 * their runs at different places. The visits of devices name none there. But each chapter also has the time at which its run began.
 * So any replica can tell that it gave a place only after a device had been there.
 */

import { appendFeedChapter, type FeedChapter, feedChapterAt } from '../../../core/replication/feed-chapters.ts';
import type { DeviceReplicaVisit } from '../../../core/sync/device-visits.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import { databaseKeyKinds } from '../../store/keys.ts';
import type { StoreOperation } from '../../store/store.ts';
import type { ServerDatabaseContext } from '../context.ts';
import { decodeJsonRecord, putJsonRecordOperation } from '../storage/records.ts';

/** A chapter that begins once its operation is durable. */
interface NextChapter {
  readonly operation: StoreOperation;
  readonly begin: () => void;
}

/** Chapters of earlier builds have no time. */
type DatedChapter = FeedChapter & { readonly ms?: number };

const none: readonly FeedChapter[] = [];

export class ReplicaFeedChapters {
  readonly #context: ServerDatabaseContext;
  readonly #openedMs: number;
  #all: readonly DatedChapter[];
  /** With the next chapter, whose first changes can be read a moment before it begins. */
  #coming: readonly DatedChapter[] | undefined;
  #isBegun = false;

  constructor(context: ServerDatabaseContext) {
    this.#context = context;
    this.#openedMs = context.clock.now();
    this.#all = this.#read();
  }

  /** The chapters that tokens name. */
  get all(): readonly FeedChapter[] {
    return this.#context.isLogged === true ? none : this.#all;
  }

  /**
   * A visit now. It is not earlier than any chapter, also when the clock was set back. Only the replicas of a log compare it with the runs
   * of other nodes. Elsewhere the beginning of this run says as much, and keeps the deltas of positions short.
   */
  visit(feed: string, place: number): DeviceReplicaVisit {
    const { clock, isLogged = false } = this.#context;
    return {
      feed,
      place,
      chapter: isLogged ? undefined : feedChapterAt(this.#coming ?? this.#all, place),
      ms: this.#all.reduce((latest, { ms = 0 }) => Math.max(latest, ms), isLogged ? clock.now() : this.#openedMs),
    };
  }

  /** Whether a run that began after the visit has given one of the visited places. */
  hasRewritten(visit: DeviceReplicaVisit): boolean {
    return this.#all.some(({ after, ms = 0 }) => ms > visit.ms && after < visit.place);
  }

  /** The next chapter, for a batch whose changes come after this place. Undefined when the present chapter continues. */
  next(after: number): NextChapter | undefined {
    const { keys, random } = this.#context;
    if (this.#isBegun) return undefined;
    const begun: DatedChapter = { name: random.hex(4), after, ms: this.#openedMs };
    const all = appendFeedChapter(this.#all, begun);
    this.#coming = all;
    const begin = () => {
      this.#all = all;
      this.#isBegun = true;
    };
    return { operation: putJsonRecordOperation(keys.single(databaseKeyKinds.chapters), all), begin };
  }

  #read(): readonly DatedChapter[] {
    const { keys, random, store } = this.#context;
    const all = readUnlessDamaged((): readonly FeedChapter[] => {
      const record = store.get(keys.single(databaseKeyKinds.chapters));
      return record === undefined ? [] : decodeJsonRecord(record);
    });
    // Without the names of chapters, a reader's place may be one that the disk has lost. So all readers start from the
    // beginning.
    return all ?? [{ name: random.hex(4), after: 0 }];
  }
}
