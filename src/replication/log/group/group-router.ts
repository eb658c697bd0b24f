/**
 * Routes peer messages to the Raft groups of a node, which share one transport. A node has one router, and each RaftLogSubsystem
 * registers its group there. A group has the same number on all its members.
 *
 *     group 1, the cluster's      n1  n2  n3  n4
 *     group 2                     n1  n2
 *     group 3                             n3  n4
 *
 * Every group keeps its log and its record in a part of the store that its number names. Frames of the cluster's group travel as
 * they are; those of another group travel in a frame that names the group.
 *
 *     u32 group │ u8 kind │ the frame's own content
 */

import type { PeerInbox } from '../../peers/inbox.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { peerMessageRegistry } from '../../peers/messages.ts';
import { messageBuffersOf, type PeerMessageBytes } from '../../peers/peer-frames.ts';
import { clusterRaftGroupNumber } from './group-numbers.ts';
import type { RaftGroup, RaftGroupOptions } from './raft-group.ts';

const headBytes = 5;

export class RaftGroupRouter {
  readonly #transport: RaftGroupOptions['transport'];
  readonly #groups = new Map<number, Pick<RaftGroup, 'receive' | 'serve'>>();

  constructor(transport: RaftGroupOptions['transport'], inbox: PeerInbox) {
    this.#transport = transport;
    // Frames of a group that this node has no part in are dropped, or refused.
    for (const notice of [
      peerMessageRegistry.raftMessage,
      peerMessageRegistry.groupTruncate,
      peerMessageRegistry.numberedGroupNotice,
    ]) {
      inbox.handleNotice(notice, (from, bytes) => {
        const { group, kind, body } = unwrapRaftGroupFrame(notice.kind, bytes);
        this.#groups.get(group)?.receive(from, kind, body);
      });
    }
    for (const request of [peerMessageRegistry.raftGroupRpc, peerMessageRegistry.numberedGroupCall]) {
      inbox.handleRequest(request, (from, bytes) => {
        const { group, kind, body } = unwrapRaftGroupFrame(request.kind, bytes);
        return this.#groups.get(group)?.serve(from, kind, body);
      });
    }
  }

  /** The transport from a group's member here to its members on other nodes: for {@link RaftGroupOptions.transport}. */
  transportOf(group: number): RaftGroupOptions['transport'] {
    if (group === clusterRaftGroupNumber) return this.#transport;
    return {
      send: (peer, kind, bytes, order) =>
        this.#transport.send(peer, peerMessageRegistry.numberedGroupNotice.kind, wrapFrame(group, kind, bytes), order),
      request: (peer, kind, bytes, options) =>
        this.#transport.request(
          peer,
          peerMessageRegistry.numberedGroupCall.kind,
          wrapFrame(group, kind, bytes),
          options,
        ),
      reportMalformed: (error) => this.#transport.reportMalformed(error),
    };
  }

  /** Delivers frames to the group, until the returned function is called. */
  add(number: number, group: Pick<RaftGroup, 'receive' | 'serve'>): () => void {
    this.#groups.set(number, group);
    return () => this.#groups.delete(number);
  }
}

function wrapFrame(group: number, kind: number, body: PeerMessageBytes): PeerMessageBytes {
  return [new ByteWriter(headBytes).u32(group).u8(kind).written(), ...messageBuffersOf(body)];
}

interface GroupFrame {
  readonly group: number;
  readonly kind: number;
  readonly body: Uint8Array;
}

export function unwrapRaftGroupFrame(kind: number, bytes: Uint8Array): GroupFrame {
  if (kind !== peerMessageRegistry.numberedGroupNotice.kind)
    return { group: clusterRaftGroupNumber, kind, body: bytes };
  const reader = new ByteReader(bytes);
  return { group: reader.u32(), kind: reader.u8(), body: reader.rest() };
}
