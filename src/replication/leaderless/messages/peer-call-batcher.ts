/**
 * Batches concurrent calls to one peer into one frame. Leaderless writes, reads and comparisons of Merkle roots use it:
 * a frame with a hundred documents costs as much as a frame with one, and so does waiting for its answer.
 *
 *   PUT a ─┐
 *   PUT b ─┼─► [a b c] ─► n2 ─► [kept, kept, lacks_path] ─► each is told its part
 *   PUT c ─┘
 *
 * Small calls are batched further: while `framesMax` frames are on their way to a peer, new calls wait for the next
 * answer and leave together. A single call leaves at once.
 *
 * Calls have callbacks, not promises of their own: each caller gets the answers to its own items, in order.
 */

import { runAtEndOfTick } from '../../../core/runtime/tick-end.ts';
import { MalformedMessageError } from '../../peers/peer-frames.ts';
import { PeerRequestError } from '../../peers/peer-link.ts';

/** A call without an answer. `not_delivered`: the peer certainly did not begin it. */
export interface PeerCallFailure {
  readonly delivery: 'not_delivered' | 'unknown';
  readonly reason: string;
}

export type BatchedPeerReply<Answer> =
  | { readonly kind: 'answered'; readonly answers: readonly Answer[]; readonly elapsedMs: number }
  | ({ readonly kind: 'unanswered' } & PeerCallFailure);

export interface PeerCallBatcherOptions<Item, Answer> {
  /** Resolves with as many answers as there are items. Rejects with PeerRequestError. */
  readonly send: (peer: string, items: readonly Item[]) => Promise<readonly Answer[]>;
  readonly bytesOf: (item: Item) => number;
  /** When a frame is closed: after the callback that calls, or after the tick, in which other connections may call too. */
  readonly flushAfter: 'callback' | 'tick';
  /** Most frames on their way to one peer at a time, for peers that answer one after the other anyway. Default: no limit. */
  readonly framesMax?: number;
  readonly now: () => number;
  readonly onAnswered?: (peer: string, elapsedMs: number) => void;
  readonly onDefect: (error: unknown) => void;
}

interface PendingCall<Item, Answer> {
  readonly items: readonly Item[];
  readonly done: (reply: BatchedPeerReply<Answer>) => void;
}

const frameBytes = 1_000_000;
const frameItemsMax = 1_024;

export class PeerCallBatcher<Item, Answer> {
  readonly #options: PeerCallBatcherOptions<Item, Answer>;
  readonly #waiting = new Map<string, PendingCall<Item, Answer>[]>();
  /** Frames without an answer so far, by peer. */
  readonly #framesInFlight = new Map<string, number>();
  #isFlushDue = false;

  constructor(options: PeerCallBatcherOptions<Item, Answer>) {
    this.#options = options;
  }

  /** Calls `done` once, never before this method returns. */
  call(peer: string, items: readonly Item[], done: (reply: BatchedPeerReply<Answer>) => void): void {
    if (!this.#isFlushDue) {
      this.#isFlushDue = true;
      const flush = () => this.#flush();
      if (this.#options.flushAfter === 'callback') queueMicrotask(flush);
      else runAtEndOfTick(flush);
    }
    const queue = this.#waiting.get(peer);
    if (queue === undefined) this.#waiting.set(peer, [{ items, done }]);
    else queue.push({ items, done });
  }

  #flush(): void {
    this.#isFlushDue = false;
    for (const peer of [...this.#waiting.keys()]) this.#sendWaiting(peer);
  }

  /** Sends the waiting calls to a peer, unless enough frames are on their way there. */
  #sendWaiting(peer: string): void {
    const { framesMax = Number.POSITIVE_INFINITY } = this.#options;
    const queue = this.#waiting.get(peer);
    if (queue === undefined || (this.#framesInFlight.get(peer) ?? 0) >= framesMax) return;
    this.#waiting.delete(peer);
    for (const frame of this.#splitIntoFrames(queue)) void this.#send(peer, frame);
  }

  /** The items of one call stay together. */
  #splitIntoFrames(queue: readonly PendingCall<Item, Answer>[]): PendingCall<Item, Answer>[][] {
    const frames: PendingCall<Item, Answer>[][] = [];
    let bytes = 0;
    let count = 0;
    for (const waiting of queue) {
      const current = frames.at(-1);
      if (current === undefined || bytes >= frameBytes || count >= frameItemsMax) {
        frames.push([waiting]);
        bytes = 0;
        count = 0;
      } else current.push(waiting);
      count += waiting.items.length;
      for (const item of waiting.items) bytes += this.#options.bytesOf(item);
    }
    return frames;
  }

  async #send(peer: string, frame: readonly PendingCall<Item, Answer>[]): Promise<void> {
    const items: Item[] = [];
    for (const { items: own } of frame) for (const item of own) items.push(item);
    this.#framesInFlight.set(peer, (this.#framesInFlight.get(peer) ?? 0) + 1);
    const reply = await this.#request(peer, items);
    this.#framesInFlight.set(peer, this.#framesInFlight.get(peer)! - 1);
    this.#sendWaiting(peer);
    let at = 0;
    for (const { done, items: own } of frame) {
      if (reply.kind === 'unanswered') done(reply);
      else {
        const answers = reply.answers.slice(at, at + own.length);
        done({ kind: 'answered', answers, elapsedMs: reply.elapsedMs });
      }
      at += own.length;
    }
  }

  async #request(peer: string, items: readonly Item[]): Promise<BatchedPeerReply<Answer>> {
    const { now, onAnswered, onDefect, send } = this.#options;
    const beganMs = now();
    try {
      const answers = await send(peer, items);
      const elapsedMs = now() - beganMs;
      if (answers.length !== items.length) throw new MalformedMessageError('an answer to other questions');
      onAnswered?.(peer, elapsedMs);
      return { kind: 'answered', answers, elapsedMs };
    } catch (error) {
      if (!(error instanceof PeerRequestError)) onDefect(error);
      const delivery = error instanceof PeerRequestError ? error.delivery : 'unknown';
      return { kind: 'unanswered', delivery, reason: String(error) };
    }
  }
}
