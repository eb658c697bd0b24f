import type { RaftGroup, RaftNodeStatus } from '../log/group/raft-group.ts';
import type { PeerTransport } from '../peers/peer-transport.ts';
import type { NodeAddressBook } from './address-book.ts';

export interface PeerLinkSyncContext {
  readonly addresses: NodeAddressBook;
  readonly transport: Pick<PeerTransport, 'addPeer' | 'removePeer'>;
}

/**
 * Keeps links to the members of the group, and to nodes that the group expects back, until the returned function is called. A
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
