/** Keeps the address book and the peer connections in step with the Raft group's members, for open-cluster-log.ts. */

import type { RaftGroup, RaftNodeStatus } from '../log/group/raft-group.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import type { NodeAddressBook } from './address-book.ts';

export interface PeerLinkSyncContext {
  readonly addresses: NodeAddressBook;
  readonly transport: Pick<PeerTransport, 'addPeer' | 'removePeer'>;
}

/**
 * Nodes that the group expects back get links too. The returned function stops the updates. A
 * group whose disk has failed names no members: the links then stay as they are.
 */
export function syncPeerLinksWithMembers(
  group: Pick<RaftGroup, 'status' | 'onChange'>,
  { addresses, transport }: PeerLinkSyncContext,
): () => void {
  const stop = addresses.onChange(({ added, removed }) => {
    for (const peer of added) transport.addPeer(peer);
    for (const { name } of removed) void transport.removePeer(name);
  });
  const learn = ({ leader, leftBehind, members, stopped }: RaftNodeStatus): void => {
    if (stopped) return;
    addresses.setMembers(members, leftBehind);
    // A leader that the own log names brings all other members.
    if (members.some(({ name }) => name === leader)) addresses.expectMembers([]);
  };
  learn(group.status());
  group.onChange(learn);
  return stop;
}
