/**
 * Follows a stream until its reader has everything that the source had at one time, for a node that catches up after a start.
 *
 * The source names the end of its list of changed databases. Once the reader has been told that far, the databases that are behind are
 * the backlog. Each leaves it with a batch that reaches the end of its feed. A place alone is not enough, because a document that is
 * written again moves to the end.
 *
 * 1. The cost follows the databases that are behind, and not all of them.
 * 2. Changes after that time are no progress, so steady writes cannot prolong a wait.
 */

import type { DatabasePullState } from './database-copy-state.ts';
import type { ChangedDatabasesCursor, SourceFeedCursor } from './stream-model.ts';

interface FollowedReader {
  readonly position: ChangedDatabasesCursor | undefined;
  readonly incomplete: ReadonlySet<string>;
  copyOf(database: string): Pick<DatabasePullState<unknown>, 'committed' | 'endPlace' | 'isBehind'> | undefined;
}

interface Goal {
  /** The reader's cursor at the beginning. It does not count even at the end of the feed, because purges may follow. */
  readonly from: SourceFeedCursor | undefined;
  /** Undefined until the source names the end of the feed. */
  place: number | undefined;
  reached: number;
}

export interface StreamBacklogStatus {
  /** The first database that is behind; undefined while the source lists its databases. */
  readonly database: string | undefined;
  readonly databases: number;
  readonly progress: number;
}

export class StreamBacklog {
  readonly #reader: FollowedReader;
  readonly #listEnd: ChangedDatabasesCursor | undefined;
  #goals: Map<string, Goal> | undefined;
  #progress = 0;

  /** @param listEnd undefined: the source has named none, and the reader's first list counts */
  constructor(reader: FollowedReader, listEnd: ChangedDatabasesCursor | undefined) {
    this.#reader = reader;
    this.#listEnd = listEnd;
  }

  /** Undefined: everything is here. */
  poll(): StreamBacklogStatus | undefined {
    this.#goals ??= this.#goalsOnceListed();
    const goals = this.#goals;
    if (goals === undefined) return { database: undefined, databases: 0, progress: this.#progress };
    for (const [database, goal] of goals) {
      if (!this.#advance(database, goal)) continue;
      goals.delete(database);
      this.#progress += 1;
    }
    const [database] = goals.keys();
    return database === undefined ? undefined : { database, databases: goals.size, progress: this.#progress };
  }

  #goalsOnceListed(): Map<string, Goal> | undefined {
    const { incomplete, position } = this.#reader;
    const end = this.#listEnd ?? position;
    if (end === undefined || position?.run !== end.run) return undefined;
    this.#progress = position.through - position.after;
    if (position.after > 0 || position.through < end.through) return undefined;
    const goalOf = (database: string) => ({
      from: this.#reader.copyOf(database)?.committed,
      place: undefined,
      reached: 0,
    });
    return new Map(Array.from(incomplete, (database) => [database, goalOf(database)]));
  }

  /** Returns true when the database has reached its goal. */
  #advance(database: string, goal: Goal): boolean {
    const copy = this.#reader.copyOf(database);
    if (copy?.isBehind !== true) return true;
    const { committed, endPlace } = copy;
    goal.place ??= endPlace;
    if (goal.place === undefined || committed === undefined || committed === goal.from) return false;
    const reached = Math.min(committed.place, goal.place);
    if (reached > goal.reached) this.#progress += 1;
    goal.reached = reached;
    return committed.place >= Math.max(goal.place, committed.end.place);
  }
}
