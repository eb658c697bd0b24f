/** The interfaces by which HTTP and src/replication/cluster/switching move a live database to another replication strategy. */

import type { FeedPosition } from '../../core/replication/feed-position.ts';
import type { ActiveStrategySwitch } from '../../storage/database/model.ts';

export interface StrategySwitchServices {
  /** The names of the databases that are being switched. */
  underWay(): readonly string[];
  /**
   * Asks all nodes for their progress.
   * @param target default: the switch that is under way
   * @throws TercetError `bad_request`, `not_found`
   */
  survey(database: string, target?: ActiveStrategySwitch['to']): Promise<StrategySwitchProgressSurvey>;
  /**
   * On the leader: resolves with the id of the switch once it has begun.
   * @throws TercetError `bad_request`, `conflict`, `precondition_failed`, `insufficient_storage`, `not_leader`
   */
  begin(database: string, request: StrategySwitchRequest): Promise<string>;
  /** On the leader. @throws TercetError `not_found` without a switch, `conflict` when it has succeeded first, `not_leader` */
  cancel(database: string): Promise<void>;
}

export type StrategySwitchRequest = Pick<ActiveStrategySwitch, 'fields' | 'resolver' | 'to'>;

export interface StrategySwitchProgressSurvey {
  /** With the owners of a leaderless database. */
  readonly to: ActiveStrategySwitch['to'];
  /** The incarnation of the base. Undefined: no node that could be the base answers. */
  readonly base: string | undefined;
  /** Writes wait no longer than this, while the cluster's leader lives. */
  readonly pauseMsMax: number;
  readonly blockers: readonly { readonly kind: string; readonly node: string | null; readonly reason: string }[];
  readonly nodes: readonly {
    readonly node: string;
    readonly role: 'base' | 'keeps' | 'copies' | 'drops' | 'silent';
    /** Whether the node has a replica now, and none afterwards. */
    readonly isDropped: boolean;
    readonly isCopyComplete: boolean;
    readonly changesToGo: number | undefined;
    readonly documents?: number;
    readonly bytes?: number;
    readonly bytesCopied?: number | undefined;
    readonly freeBytes?: number | undefined;
  }[];
}

/** A feed, and a node that has it. */
export interface ChangesFeedSource {
  readonly node: string;
  readonly incarnation: string;
}

/** Copies the revisions of the other feeds of a database into the base of its switch. */
export interface StrategySwitchRevisionGatherer {
  /** Gathers these feeds, besides those that were named before. A feed is read from the node that was named last. */
  follow(sources: readonly ChangesFeedSource[]): void;
  /** How far the base is behind the feeds that were named last, and why it does not get on. */
  progress(): { changesToGather: number; hindrance: string | undefined; isStuck: boolean };
  /** Gathers up to these ends, and no other feed any more. False: a node has failed, or its feed does not have that end. */
  through(ends: readonly (ChangesFeedSource & FeedPosition)[]): Promise<boolean>;
  /** Work that has begun ends at its next step. */
  stop(): void;
}
