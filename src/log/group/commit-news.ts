/**
 * Spares members the news of a commit while writes come in a row. The next append tells the commit, too.
 *
 *     a lone write      append 7 ─► commit 7
 *     writes in a row   append 7 ─► (commit 7 is held, and dropped) ─► append 8 with commit 7 ─► … 3 ms ─► commit 8
 *
 * News is held only if an append overtook the last news to that member. So a client that reads after each write does not wait.
 * The core allows any message to be late or lost, and the next heartbeat tells the commit again.
 */

import type { NodeId } from '../../replication/strategy.ts';
import type { Clock } from '../../runtime/ports.ts';
import type { RaftMessage } from './raft/messages.ts';

const heldMsMax = 3;

type Send = (to: NodeId, message: RaftMessage) => void;

interface Line {
  /** When the core gave the last news, if it has sent the member nothing since. */
  newsAtMs: number | undefined;
  isInRow: boolean;
  held: { readonly news: RaftMessage; readonly cancel: () => void } | undefined;
}

export class CommitNews {
  readonly #clock: Clock;
  readonly #send: Send;
  readonly #lines = new Map<NodeId, Line>();

  constructor(clock: Clock, send: Send) {
    this.#clock = clock;
    this.#send = send;
  }

  /** Takes every message of the core. Messages to one member keep their order. */
  send(to: NodeId, message: RaftMessage): void {
    const line = this.#lineTo(to);
    const nowMs = this.#clock.monotonic();
    const isAppend = message.kind === 'append_request';
    const isNews = message.kind === 'heartbeat_request' && message.round === 0;
    if (line.newsAtMs !== undefined) line.isInRow = isAppend && nowMs - line.newsAtMs < heldMsMax;
    line.newsAtMs = isNews ? nowMs : undefined;
    if (isAppend) drop(line);
    else this.#release(to, line);
    // A follower that was given an index to read at waits for the commit of that index.
    if (message.kind === 'read_index_response') line.isInRow = false;
    if (isNews && line.isInRow)
      line.held = { news: message, cancel: this.#clock.after(heldMsMax, () => this.#release(to, line)) };
    else this.#send(to, message);
  }

  stop(): void {
    for (const line of this.#lines.values()) drop(line);
  }

  #lineTo(to: NodeId): Line {
    const line = this.#lines.get(to) ?? { newsAtMs: undefined, isInRow: false, held: undefined };
    this.#lines.set(to, line);
    return line;
  }

  #release(to: NodeId, line: Line): void {
    if (line.held !== undefined) this.#send(to, line.held.news);
    drop(line);
  }
}

function drop(line: Line): void {
  line.held?.cancel();
  line.held = undefined;
}
