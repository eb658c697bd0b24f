/**
 * One stream of events for all tabs, because a browser opens only six connections to a host. The tabs agree over a channel:
 * locks exist only on HTTPS and localhost.
 */

import { askedNode, servingNode } from '../api/nodes.ts';

/** The stream's end is news too, because its node may have died. */
const kinds = ['role', 'member', 'link', 'disk', 'replication', 'conflict', 'error'];
const claimMs = 3_000;

export class SharedStream {
  readonly #channel = new BroadcastChannel(`events of ${servingNode}`);
  /** Of two tabs that hold a stream, the one with the higher rank keeps it. */
  readonly #rank = Math.random();
  readonly #onNews: () => void;
  #source: EventSource | undefined;
  /** A new tab first listens for a claim. */
  #takenUntil = performance.now() + claimMs / 2;

  constructor(onNews: () => void) {
    this.#onNews = onNews;
    this.#channel.onmessage = ({ data }: MessageEvent<number | 'news'>) => {
      if (data === 'news') return onNews();
      this.#takenUntil = performance.now() + claimMs;
      if (data > this.#rank) this.release();
    };
  }

  /** Opens the stream unless another tab holds it. A tab that stops calling loses its claim. */
  keep(): void {
    const url = `${askedNode.peek()}_cluster/events?since=now`;
    if (this.#source?.url !== url) this.release();
    if (this.#source === undefined && performance.now() >= this.#takenUntil) {
      this.#source = new EventSource(url, { withCredentials: true });
      for (const kind of kinds) this.#source.addEventListener(kind, this.#tell);
    }
    if (this.#source !== undefined) this.#channel.postMessage(this.#rank);
  }

  release(): void {
    this.#source?.close();
    this.#source = undefined;
  }

  close(): void {
    this.release();
    this.#channel.close();
  }

  readonly #tell = ({ type }: Event): void => {
    if (type === 'error') {
      this.release();
      this.#takenUntil = performance.now() + claimMs;
    }
    this.#channel.postMessage('news');
    this.#onNews();
  };
}
