/**
 * One replica of the simulated database, or a copy of one. Its state follows from the rows of its feed alone.
 *
 *     1 a    2 a, deleted    3 a is forgotten    4 a    5 a, deleted
 *
 * From row 3 on, the document is a grave: readers are not shown rows 1 to 3, and the replica still knows the revisions. An old
 * revision then arrives, and brings the whole document back into the feed as rows 4 and 5.
 */

import { type FeedPosition, feedResumeSequenceOf } from '../../src/core/replication/feed-position.ts';
import {
  addPreSwitchSequenceMapping,
  downsamplePreSwitchSequenceMappings,
  type PreSwitchFeed,
  type PreSwitchSequenceMapping,
  translatePreSwitchFeedPosition,
} from '../../src/core/replication/pre-switch-feeds.ts';
import type { ReplicaPositionAndCounts } from '../../src/replication/cluster/switching/core/switch-status.ts';

/** A client's write. No two have the same id. */
export interface SwitchingEdit {
  readonly id: number;
  readonly document: string;
  readonly value: string;
  readonly isDeletion?: boolean;
}

export interface SwitchingRevision extends SwitchingEdit {
  readonly parent: number | undefined;
  readonly generation: number;
  /** It came late to a single-leader database, where it is kept and never wins. */
  readonly isBranch?: true;
}

export interface SwitchingFeedRow extends SwitchingRevision {
  /** The row repeats a tombstone, and makes a grave of its document. */
  readonly isGrave?: true;
}

interface Document {
  /** By id, each with its last place in the feed. */
  readonly revisions: Map<number, { readonly revision: SwitchingRevision; readonly place: number }>;
  readonly parents: Set<number | undefined>;
  /** The winner first. */
  leaves: readonly SwitchingRevision[];
  /** The place of its last row. */
  place: number;
}

export class SwitchingReplica {
  readonly incarnation: string;
  /** The feeds of earlier databases, whose readers go on in this one. */
  readonly former: readonly PreSwitchFeed[];
  readonly feed: SwitchingFeedRow[] = [];
  /** The highest place of a forgotten deletion. */
  forgottenPlace = 0;
  readonly #ids = new Set<number>();
  readonly #documents = new Map<string, Document>();
  /** By document, the place of the last row that made it a grave. */
  readonly #buriedAt = new Map<string, number>();

  constructor(incarnation: string, former: readonly PreSwitchFeed[] = []) {
    this.incarnation = incarnation;
    this.former = former;
  }

  get held(): ReplicaPositionAndCounts {
    const { feed, incarnation } = this;
    return { incarnation, place: feed.length, counters: String(feed.at(-1)?.id) };
  }

  has(id: number): boolean {
    return this.#ids.has(id);
  }

  /**
   * Joins revisions. An operator accepts each one that a leaderless replica would put into quarantine.
   * @param isLeaderless a revision that a grave knows then leaves it closed
   */
  add(revisions: readonly SwitchingRevision[], isLeaderless = false): void {
    for (const revision of revisions) {
      const isNews = !this.has(revision.id);
      if (this.#isGrave(revision.document) && (isNews || !isLeaderless)) this.copy(this.revisionsOf(revision.document));
      if (isNews) this.#append(revision);
    }
  }

  /** Takes the next rows of another replica as they are. */
  copy(rows: readonly SwitchingFeedRow[]): void {
    for (const row of rows) this.#append(row);
  }

  /** Forgets the documents that have only tombstones as leaves, and no row after this place. Returns their names. */
  forgetThrough(horizon: number): readonly string[] {
    const dead = [...this.#documents].filter(
      ([name, { leaves, place }]) => place <= horizon && leaves[0]?.isDeletion === true && !this.#isGrave(name),
    );
    for (const [, { leaves }] of dead) this.#append({ ...leaves[0]!, isGrave: true });
    return dead.map(([name]) => name);
  }

  /** For planted bugs. */
  loseGraves(): void {
    for (const name of [...this.#documents.keys()].filter((each) => this.#isGrave(each))) {
      for (const { id } of this.revisionsOf(name)) this.#ids.delete(id);
      this.#documents.delete(name);
    }
  }

  /** The revisions that a reader is shown between two places. */
  changes(since = 0, through = this.feed.length): readonly SwitchingRevision[] {
    return this.feed.slice(since, through).filter((row, at) => this.#isShown(row, since + at + 1));
  }

  revisionsOf(document: string): readonly SwitchingRevision[] {
    return [...(this.#documents.get(document)?.revisions.values() ?? [])].map(({ revision }) => revision);
  }

  /** The winner first. */
  leaves(document: string): readonly SwitchingRevision[] {
    return this.#documents.get(document)?.leaves ?? [];
  }

  /** The revision that continues the winner. */
  revisionOf(draft: SwitchingEdit): SwitchingRevision {
    const [winner] = this.leaves(draft.document);
    return { ...draft, parent: winner?.id, generation: (winner?.generation ?? 0) + 1 };
  }

  /** The same rows under a new name. @param ended the feeds of the database that ends */
  continuedAs(incarnation: string, ended: readonly PreSwitchFeed[]): SwitchingReplica {
    const next = new SwitchingReplica(incarnation, [...ended, ...this.former]);
    next.copy(this.feed);
    return next;
  }

  /** The landmarks of this feed in that of the base, as src/replication/cluster/switching/sequence-mapper.ts sets them. */
  landmarksIn(base: SwitchingReplica): readonly PreSwitchSequenceMapping[] {
    const landmarks: PreSwitchSequenceMapping[] = [];
    for (const [at, row] of base.feed.entries()) {
      if (!base.#isShown(row, at + 1)) continue;
      const here = this.#documents.get(row.document)?.revisions.get(row.id)?.place;
      if (here === undefined) break;
      addPreSwitchSequenceMapping(landmarks, [this.#isGrave(row.document) ? 0 : here, at + 1]);
    }
    return downsamplePreSwitchSequenceMappings(landmarks);
  }

  /** The place from which a reader with this token goes on. */
  resume(token: FeedPosition): number {
    return translatePreSwitchFeedPosition(this.former, token) ?? feedResumeSequenceOf([token], this.held);
  }

  #isShown({ document }: SwitchingFeedRow, place: number): boolean {
    return place > (this.#buriedAt.get(document) ?? 0);
  }

  #isGrave(name: string): boolean {
    return this.#buriedAt.has(name) && this.#buriedAt.get(name) === this.#documents.get(name)?.place;
  }

  #append(row: SwitchingFeedRow): void {
    const place = this.feed.push(row);
    const known = this.#documents.get(row.document);
    const document: Document = known ?? { revisions: new Map(), parents: new Set(), leaves: [], place };
    this.#documents.set(row.document, document);
    if (row.isGrave) {
      this.forgottenPlace = Math.max(this.forgottenPlace, document.place);
      this.#buriedAt.set(row.document, place);
    } else document.revisions.set(row.id, { revision: row, place });
    document.place = place;
    if (this.has(row.id)) return;
    this.#ids.add(row.id);
    if (row.isBranch) return;
    document.parents.add(row.parent);
    document.leaves = [...document.leaves, row].filter(({ id }) => !document.parents.has(id)).sort(winnerFirst);
  }
}

function winnerFirst(a: SwitchingRevision, b: SwitchingRevision): number {
  return Number(a.isDeletion ?? 0) - Number(b.isDeletion ?? 0) || b.generation - a.generation || b.id - a.id;
}
