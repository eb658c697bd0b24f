/** Watches the streams of a run from outside, and collects the promises that they break. */

import type {
  MultiLeaderStreamCheckpoint,
  SourceFeedCursor,
} from '../../src/replication/multi-leader/core/stream-model.ts';
import type { Violation } from '../history.ts';
import type { SimulatedWorld } from '../world.ts';
import type { StreamReplica, StreamRevisions } from './replica.ts';

interface Holder {
  readonly name: string;
  readonly replicas: ReadonlyMap<string, StreamReplica>;
}

export class StreamChecker {
  readonly violations: Violation[] = [];
  /** The work of all readers. */
  readonly effects = { ask: 0, wake: 0, read: 0, write: 0, save: 0, recheck: 0, reached: 0 };
  compared = 0;
  readonly #world: SimulatedWorld;
  /** The revisions that a source had within each reach that it gave. */
  readonly #within = new Map<SourceFeedCursor, StreamRevisions>();
  /** The same for a sequence. Documents move on in a feed, so only the revisions count that it always stood for. */
  readonly #upTo = new Map<string, StreamRevisions>();

  constructor(world: SimulatedWorld) {
    this.#world = world;
  }

  report(checker: string, message: string): void {
    this.violations.push({ checker, message, at: this.#world.now() });
  }

  offered(replica: StreamReplica, reach: SourceFeedCursor): void {
    const revisions = replica.revisions(reach.place);
    const present = new Set(revisions);
    this.#within.set(reach, revisions);
    this.#upTo.set(reach.sequence, this.#upTo.get(reach.sequence)?.filter((each) => present.has(each)) ?? revisions);
  }

  /** No revision enters another database than the one to which it was written. */
  committed(region: string, replica: StreamReplica, revisions: StreamRevisions): void {
    const foreign = revisions.find(({ identity }) => identity !== replica.identity);
    if (foreign === undefined) return;
    this.report('identity', `${replica.identity} in ${region} got ${foreign.id} of ${foreign.identity}`);
  }

  /** A checkpoint is true of its replica, or says that documents are missing. */
  saved(region: string, replica: StreamReplica, { passedOver, reach }: MultiLeaderStreamCheckpoint): void {
    if (reach !== undefined && passedOver === 0) this.#mustHave('claims', region, replica, this.#within.get(reach)!);
  }

  /** Roaming clients and the removal of a node rely on this sequence. */
  reached(region: string, replica: StreamReplica, sequence: string): void {
    this.#mustHave('claims', region, replica, this.#upTo.get(sequence)!);
  }

  /** Each region has all revisions of these databases that any region has. */
  mustBeEqual(checker: string, regions: readonly Holder[], databases: Iterable<string>): void {
    for (const database of databases) {
      const all = regions.flatMap(({ replicas }) => replicas.get(database)!.revisions());
      for (const { name, replicas } of regions) this.#mustHave(checker, name, replicas.get(database)!, all);
    }
  }

  #mustHave(checker: string, region: string, replica: StreamReplica, revisions: StreamRevisions): void {
    const lacking = revisions.find((revision) => !replica.has(revision));
    if (lacking === undefined) return;
    this.report(checker, `${replica.identity} in ${region} lacks a revision of ${lacking.id}`);
  }
}
