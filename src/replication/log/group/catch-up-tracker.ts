/**
 * Tells whether a Raft follower is too far behind to serve clients. RaftInstance feeds it, and `/readyz` reports it.
 *
 * A follower is catching up from its start, and from the moment when it needs a snapshot, until it has applied nearly everything
 * that its leader has committed. It is looked at again after each change of leader, because it may have been cut off. Lag alone
 * does not count, or a burst of writes would take all followers from a load balancer at once.
 *
 * Only appends and snapshot offers carry the leader's commit index. A follower that starts asks for one of them at each
 * heartbeat until it comes, so it gets one also in an idle group.
 */

import type { RaftNotice } from './raft/events.ts';
import { currentMembershipOf, isFencedByForcedMembership } from './raft/log-changes.ts';
import type { RaftMessage } from './raft/messages.ts';
import type { RaftStateAndAppliedIndex } from './status.ts';

/** A follower applies so many entries in a fraction of a second. */
const lagEntriesMax = 1_000;

export class RaftCatchUpTracker {
  /** The index that has to be applied. */
  #target = Number.POSITIVE_INFINITY;
  #snapshotIndex = 0;
  #hasHeardThisLeader = false;

  recordNotice(notice: RaftNotice): void {
    if (notice.kind === 'state_needed') {
      this.#snapshotIndex = notice.atLeast;
      this.#target = notice.atLeast;
    } else if (notice.kind === 'role') {
      this.#hasHeardThisLeader = false;
      this.#snapshotIndex = 0;
      if (notice.role === 'leader') this.#target = 0;
    }
  }

  /** To be called after the core has seen the message. */
  recordMessage({ appliedIndex, raft }: RaftStateAndAppliedIndex, message: RaftMessage): void {
    if ((message.kind !== 'append_request' && message.kind !== 'state_offer') || message.term !== raft.term) return;
    if (this.#hasHeardThisLeader && appliedIndex >= this.#target) return;
    const commit = message.kind === 'append_request' ? message.commit : message.point.index;
    this.#hasHeardThisLeader = true;
    this.#target = Math.max(commit - lagEntriesMax, this.#snapshotIndex);
  }

  /** False without a leader, because nothing is known then. A witness has no data to serve. */
  isCatchingUp({ appliedIndex, raft }: RaftStateAndAppliedIndex): boolean {
    if (raft.role.kind !== 'follower' || raft.role.leader === undefined) return false;
    if (appliedIndex >= this.#target && !isFencedByForcedMembership(raft)) return false;
    return !currentMembershipOf(raft)?.members.some(({ id, kind }) => id === raft.self && kind === 'witness');
  }
}
