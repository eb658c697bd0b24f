/**
 * Several groups on one node. Each has a number, which is the same on all its members, and members of its own.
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

import type { Inbox } from '../../peers/inbox.ts';
import { ByteReader, ByteWriter } from '../../peers/message-bytes.ts';
import { messages } from '../../peers/messages.ts';
import { type MessageBytes, piecesOf } from '../../peers/peer-frames.ts';
import type { Group, GroupOptions } from './group.ts';
import { clusterGroup } from './kinds.ts';

const headBytes = 5;

export class NodeGroups {
  readonly #transport: GroupOptions['transport'];
  readonly #groups = new Map<number, Pick<Group, 'receive' | 'serve'>>();

  constructor(transport: GroupOptions['transport'], inbox: Inbox) {
    this.#transport = transport;
    // Frames of a group that this node has no part in are dropped, or refused.
    for (const notice of [messages.groupLetter, messages.groupTruncate, messages.numberedNotice]) {
      inbox.hear(notice, (from, bytes) => {
        const { group, kind, said } = addressed(notice.kind, bytes);
        this.#groups.get(group)?.receive(from, kind, said);
      });
    }
    for (const request of [messages.groupCall, messages.numberedCall]) {
      inbox.answer(request, (from, bytes) => {
        const { group, kind, said } = addressed(request.kind, bytes);
        return this.#groups.get(group)?.serve(from, kind, said);
      });
    }
  }

  /** The transport from a group's member here to its members on other nodes: for {@link GroupOptions.transport}. */
  transportOf(group: number): GroupOptions['transport'] {
    if (group === clusterGroup) return this.#transport;
    return {
      send: (peer, kind, bytes, order) =>
        this.#transport.send(peer, messages.numberedNotice.kind, wrapped(group, kind, bytes), order),
      request: (peer, kind, bytes, options) =>
        this.#transport.request(peer, messages.numberedCall.kind, wrapped(group, kind, bytes), options),
      reportMalformed: (error) => this.#transport.reportMalformed(error),
    };
  }

  /** Delivers frames to the group, until the returned function is called. */
  add(number: number, group: Pick<Group, 'receive' | 'serve'>): () => void {
    this.#groups.set(number, group);
    return () => this.#groups.delete(number);
  }
}

function wrapped(group: number, kind: number, said: MessageBytes): MessageBytes {
  return [new ByteWriter(headBytes).u32(group).u8(kind).written(), ...piecesOf(said)];
}

interface Addressed {
  readonly group: number;
  readonly kind: number;
  readonly said: Uint8Array;
}

export function addressed(kind: number, bytes: Uint8Array): Addressed {
  if (kind !== messages.numberedNotice.kind) return { group: clusterGroup, kind, said: bytes };
  const reader = new ByteReader(bytes);
  return { group: reader.u32(), kind: reader.u8(), said: reader.rest() };
}
