/**
 * A phone with a replica of its own. It is offline for longer than tombstones are kept, edits meanwhile, and then syncs with any node.
 *
 * It goes on from its checkpoint, unless the node may have forgotten a deletion that it has not seen. It then gets all documents again,
 * and drops the others. src/server/sync/sync-position.ts has these rules.
 */

import type { FeedPosition } from '../../src/core/replication/feed-position.ts';
import { translatePreSwitchFeedPosition } from '../../src/core/replication/pre-switch-feeds.ts';
import type { SwitchingProcess } from './node.ts';
import { type SwitchingEdit, SwitchingReplica, type SwitchingRevision } from './replica.ts';

export class SwitchingPhone {
  own = new SwitchingReplica('phone');
  /** Its edits that no node has acknowledged. */
  unsent: readonly SwitchingRevision[] = [];
  #checkpoint: FeedPosition = { incarnation: '', place: 0 };
  /** A position that a leaderless database gave expires before the phone is back. */
  #hasExpired = false;

  edit(draft: SwitchingEdit): void {
    const revision = this.own.revisionOf(draft);
    this.own.add([revision]);
    this.unsent = [...this.unsent, revision];
  }

  /**
   * The revisions that it sends: its edits, each with the history of its document.
   * @param isAll it sends everything that it has, as PouchDB does at a node that lacks its checkpoint
   */
  offer(isAll: boolean): readonly SwitchingRevision[] {
    const edited = new Set(this.unsent.map(({ document }) => document));
    return this.own.feed.filter(({ document }) => isAll || edited.has(document));
  }

  taken(edits: readonly SwitchingRevision[]): void {
    this.unsent = this.unsent.filter((edit) => !edits.includes(edit));
  }

  pull(life: SwitchingProcess): void {
    const { around, catalog, own } = life.node;
    const formerPlace = translatePreSwitchFeedPosition(own.former, this.#checkpoint);
    const hasMissed = formerPlace !== undefined && formerPlace < own.forgottenPlace;
    const keepsNumber = formerPlace !== undefined && around.bug === 'place-kept-as-number';
    const since = keepsNumber ? this.#checkpoint.place : life.resume(this.#checkpoint);
    if (since === 0 || this.#hasExpired || (hasMissed && around.bug !== 'checkpoint-never-expires')) {
      const kept = this.offer(false);
      this.own = new SwitchingReplica('phone');
      this.own.add([...own.changes(), ...kept]);
    } else this.own.add(own.changes(since));
    this.#checkpoint = own.held;
    this.#hasExpired = catalog.placement.owners !== undefined;
  }
}
