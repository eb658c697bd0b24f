/**
 * Maps the sequences of this replica's changes feed to those of the other replicas. replica-feed.ts puts them into its
 * tokens, so that a reader can continue on another node without starting again.
 *
 * When everything up to a place of another replica's feed is durable here, that place is recorded beside the place that
 * the own feed has at this moment:
 *
 *     here    5     9          14         20
 *     n2      3     8          11                    a reader at 12 here has seen the first 8 changes of n2
 *     n3                2             6              … and the first 2 of n3
 *
 * A change that arrives here later has a later place in the other feed too, or arrives there even later. So a reader
 * that continues in the other feed from the recorded place may see a change again, but skips none.
 *
 * The mappings are in memory only. Without one, a reader begins another replica's feed at the beginning. When it
 * returns to a feed, it continues from its earlier place, because tokens keep the places that they once named.
 */

import type { FeedPosition } from '../../../core/replication/feed-position.ts';

/** For one replica. Beyond this, only every second mapping is kept, so a reader far behind repeats a little more. */
const mappingsMax = 400;
/** A short feed has fewer mappings, because a node may have very many small databases. */
const mappingsMin = 8;
const changesPerMapping = 16;
/** A few runs of each replica. */
const chaptersMax = 32;

interface Mapping {
  readonly here: number;
  readonly there: FeedPosition;
  /** The number of this mapping among all mappings of the replica. */
  readonly number: number;
}

interface Mappings {
  /** The mappings whose number is a multiple of `distance`, and the newest one. */
  readonly kept: readonly Mapping[];
  readonly distance: number;
}

export class PeerFeedSequenceMapper {
  /** By incarnation. Both places grow from one mapping to the next. */
  readonly #mappings = new Map<string, Mappings>();
  /** The furthest place of each chapter, the latest first. A feed that was put back gives lower places, which make no mapping. */
  #furthest: readonly FeedPosition[] = [];
  /** Counts the changes, so that readers know when to look again. */
  version = 0;

  /** Records that everything up to `there` is durable here, while the own feed is at `here`. */
  record(here: number, there: FeedPosition): void {
    const { incarnation } = there;
    if (!this.includes(there))
      this.#furthest = [there, ...this.#furthest.filter((each) => !isOfChapter(each, there))].slice(0, chaptersMax);
    const { distance, kept } = this.#mappings.get(incarnation) ?? { distance: 1, kept: [] };
    const last = kept.at(-1);
    if (last !== undefined && last.there.place >= there.place) return;
    const isReplaced = last !== undefined && (last.here === here || last.number % distance !== 0);
    const earlier = isReplaced ? kept.slice(0, -1) : kept;
    const mappings = [...earlier, { here, there, number: (last?.number ?? -1) + 1 }];
    const isFull = mappings.length > Math.min(mappingsMax, mappingsMin + here / changesPerMapping);
    const wider = isFull ? distance * 2 : distance;
    this.#mappings.set(incarnation, {
      distance: wider,
      kept: isFull ? mappings.filter(({ number }, at) => number % wider === 0 || at === mappings.length - 1) : mappings,
    });
    this.version += 1;
  }

  /** The places in other feeds up to which a reader has seen everything, when it has read up to `place` here. */
  seenAt(place: number): FeedPosition[] {
    return [...this.#mappings.values()].flatMap(({ kept }) => kept.findLast(({ here }) => here <= place)?.there ?? []);
  }

  /** The place up to which everything of another feed is here. */
  reachedIn(incarnation: string): number | undefined {
    return this.#mappings.get(incarnation)?.kept.at(-1)?.there.place;
  }

  /** Whether everything up to this place of this chapter is known to be here. */
  includes(position: FeedPosition): boolean {
    return this.#furthest.some((each) => isOfChapter(each, position) && each.place >= position.place);
  }

  /** The first place after this one at which {@link seenAt} gives another result. */
  nextAfter(place: number): number {
    const next = [...this.#mappings.values()].map(({ kept }) => kept.find(({ here }) => here > place)?.here);
    return Math.min(...next.map((here) => here ?? Number.POSITIVE_INFINITY));
  }
}

function isOfChapter(one: FeedPosition, other: FeedPosition): boolean {
  return one.incarnation === other.incarnation && one.chapter === other.chapter;
}
