/** Detects that a Raft membership has an outdated URL for this node, so that the group's maintenance can tell the leader. */

import type { NodeId } from '../../../core/replication/replication-core.ts';
import type { RaftMembership } from './raft/log-entry.ts';
import { findRaftMember, type MembershipChange } from './raft/membership.ts';

/** Undefined: the group knows the address, or there is no other member to tell. */
export function ownUrlChangeToAnnounce(
  membership: RaftMembership | undefined,
  { id, url }: { readonly id: NodeId; readonly url: string | undefined },
): Extract<MembershipChange, { kind: 'move' }> | undefined {
  if (url === undefined || membership === undefined || membership.members.length < 2) return undefined;
  const known = findRaftMember(membership, id);
  return known === undefined || known.url === url ? undefined : { kind: 'move', node: id, url };
}
