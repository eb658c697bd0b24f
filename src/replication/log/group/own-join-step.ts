/**
 * Decides whether this node asks to be taken into its Raft group. maintenance.ts acts on it, and joining.ts is the leader's side.
 * The first row that fits counts:
 *
 *     a forced membership left this witness behind                 needs_new_disk
 *     a forced membership left this node behind                    ask, as its former kind of member
 *     the node is a learner, in a group where all are to vote      ask
 *     the node is not joining: it is a member, or was removed      none
 *     the node has no vote, or the group still knows its old disk  ask
 *     the membership is not committed                              none
 *     otherwise                                                    finish
 */

import type { RaftGroupFoundingRecord } from './founding.ts';
import type { RaftMemberKind } from './raft/log-entry.ts';

interface OwnMembership {
  /** Undefined: the membership lacks this disk of the node. */
  readonly kind: RaftMemberKind | undefined;
  readonly fencedOut: boolean;
  readonly hasOldDisk: boolean;
  readonly isCommitted: boolean;
  readonly promotesAll: boolean;
}

export interface AskToJoinStep {
  readonly kind: 'ask';
  readonly was: RaftMemberKind | undefined;
  /** The node is a learner, and must not stay one. */
  readonly lacksVote: boolean;
}

export function decideOwnRaftJoinStep(
  { isJoining, was }: RaftGroupFoundingRecord,
  { fencedOut, hasOldDisk, isCommitted, kind, promotesAll }: OwnMembership,
): AskToJoinStep | { readonly kind: 'needs_new_disk' | 'none' | 'finish' } {
  // The log of this witness is that of the side that was given up. As a member it would count, but could confirm nothing.
  if (fencedOut && kind === 'witness') return { kind: 'needs_new_disk' };
  const lacksVote = promotesAll && kind === 'learner';
  if (fencedOut) return { kind: 'ask', was: kind, lacksVote };
  if (lacksVote) return { kind: 'ask', was, lacksVote };
  if (!isJoining) return { kind: 'none' };
  if (kind === undefined || kind === 'learner' || hasOldDisk) return { kind: 'ask', was, lacksVote };
  // The next leader may take back a step that is not committed, and this node has to ask for it again then.
  return { kind: isCommitted ? 'finish' : 'none' };
}
