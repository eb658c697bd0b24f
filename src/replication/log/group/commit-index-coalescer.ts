/**
 * Holds back a Raft leader's commit index updates while writes come in a row, because the next append carries the index too.
 * RaftInstance sends every message of its core through it.
 *
 *     a lone write      append 7 ─► commit 7
 *     writes in a row   append 7 ─► (commit 7 is held, and dropped) ─► append 8 with commit 7 ─► … 3 ms ─► commit 8
 *
 * An update is held only if an append overtook the last update to that member. So a client that reads after each write does not
 * wait. The core allows any message to be late or lost, and the next heartbeat tells the commit again.
 */

import type { NodeId } from '../../../core/replication/replication-core.ts';
import type { Clock } from '../../../core/runtime/ports.ts';
import type { RaftMessage } from './raft/messages.ts';

const heldMsMax = 3;

type Send = (to: NodeId, message: RaftMessage) => void;

interface MemberChannel {
  /** When the core gave the last update, if it has sent the member nothing since. */
  commitUpdateAtMs: number | undefined;
  isInBurst: boolean;
  held: { readonly message: RaftMessage; readonly cancel: () => void } | undefined;
}

export class CommitIndexSendDelayer {
  readonly #clock: Clock;
  readonly #send: Send;
  readonly #channels = new Map<NodeId, MemberChannel>();

  constructor(clock: Clock, send: Send) {
    this.#clock = clock;
    this.#send = send;
  }

  /** Takes every message of the core. Messages to one member keep their order. */
  send(to: NodeId, message: RaftMessage): void {
    const channel = this.#channelTo(to);
    const nowMs = this.#clock.monotonic();
    const isAppend = message.kind === 'append_request';
    const isCommitUpdate = message.kind === 'heartbeat_request' && message.round === 0;
    if (channel.commitUpdateAtMs !== undefined)
      channel.isInBurst = isAppend && nowMs - channel.commitUpdateAtMs < heldMsMax;
    channel.commitUpdateAtMs = isCommitUpdate ? nowMs : undefined;
    if (isAppend) drop(channel);
    else this.#release(to, channel);
    // A follower that was given an index to read at waits for the commit of that index.
    if (message.kind === 'read_index_response') channel.isInBurst = false;
    if (isCommitUpdate && channel.isInBurst)
      channel.held = { message, cancel: this.#clock.after(heldMsMax, () => this.#release(to, channel)) };
    else this.#send(to, message);
  }

  stop(): void {
    for (const channel of this.#channels.values()) drop(channel);
  }

  #channelTo(to: NodeId): MemberChannel {
    const channel = this.#channels.get(to) ?? { commitUpdateAtMs: undefined, isInBurst: false, held: undefined };
    this.#channels.set(to, channel);
    return channel;
  }

  #release(to: NodeId, channel: MemberChannel): void {
    if (channel.held !== undefined) this.#send(to, channel.held.message);
    drop(channel);
  }
}

function drop(channel: MemberChannel): void {
  channel.held?.cancel();
  channel.held = undefined;
}
