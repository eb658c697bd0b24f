/**
 * The tabs of one device. The holder of a lock syncs a replica and tells the others how it stands. A visible tab takes the lock from a
 * holder that does not answer. The lock only saves work: without locks every tab syncs, which is as safe.
 */

import { onAbort } from '../../client/waiting.ts';
import { browser, onPage } from '../ports/browser.ts';
import { Listeners } from '../ports/listeners.ts';
import type { Standing } from './syncing.ts';

type Message =
  | { readonly kind: 'session'; readonly user: string | undefined; readonly space?: undefined }
  | { readonly kind: 'written' | 'question'; readonly space: string }
  | { readonly kind: 'standing'; readonly space: string; readonly standing: Standing };

interface Turn {
  readonly space: string;
  readonly signal: AbortSignal;
  readonly show: (standing: Standing) => void;
  /** Syncs until its signal aborts. */
  readonly work: (signal: AbortSignal, show: Turn['show']) => void;
}

const answerMs = 1_000;
const questionMs = 3_000;

export class Tabs extends Listeners<Message> {
  readonly #name: string | undefined;
  #channel: InstanceType<typeof BroadcastChannel> | undefined;

  /** @param name undefined for a storage that no other tab uses */
  constructor(name: string | undefined) {
    super();
    this.#name = name;
    if (name === undefined) return;
    this.#channel = new BroadcastChannel(name);
    this.#channel.onmessage = (event) => this.tell((event as { data: Message }).data);
  }

  post(message: Message): void {
    this.#channel?.postMessage(message);
  }

  close(): void {
    this.#channel?.close();
    this.#channel = undefined;
  }

  async takeTurns(turn: Turn): Promise<void> {
    const locks = this.#channel && browser.navigator?.locks;
    if (!locks) return turn.work(turn.signal, turn.show);
    for (let steals = false; !turn.signal.aborted; ) {
      const [waiting, holding] = [new AbortController(), new AbortController()];
      const end = () => {
        waiting.abort();
        holding.abort();
      };
      const release = onAbort(turn.signal, end);
      const options = steals ? ({ steal: true } as const) : { signal: waiting.signal };
      steals = false;
      this.#watchHolder({ ...turn, signal: waiting.signal }, () => {
        steals = true;
        end();
      });
      try {
        await locks.request(`${this.#name} ${turn.space}`, options, async () => {
          waiting.abort();
          if (!holding.signal.aborted) await this.#hold({ ...turn, signal: holding.signal });
        });
      } catch (error) {
        if ((error as Error).name !== 'AbortError') throw error;
      } finally {
        end();
        release();
      }
    }
  }

  #hold({ show, signal, space, work }: Turn): Promise<void> {
    let standing: Standing = { state: 'connecting' };
    const answer = () => this.post({ kind: 'standing', space, standing });
    onAbort(
      signal,
      this.subscribe((message) => message.kind === 'question' && message.space === space && answer()),
    );
    work(signal, (next) => {
      standing = next;
      show(next);
      answer();
    });
    return new Promise((resolve) => onAbort(signal, resolve));
  }

  #watchHolder({ show, signal, space }: Turn, onSilence: () => void): void {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const ask = () => {
      clearTimeout(timer);
      this.post({ kind: 'question', space });
      if (!browser.document?.hidden) timer = setTimeout(onSilence, answerMs);
    };
    const stop = this.subscribe((message) => {
      if (message.kind !== 'standing' || message.space !== space) return;
      show(message.standing);
      clearTimeout(timer);
      if (!browser.document?.hidden) timer = setTimeout(ask, questionMs);
    });
    onPage(['visibilitychange'], signal, ask);
    onAbort(signal, () => {
      stop();
      clearTimeout(timer);
    });
    ask();
  }
}
