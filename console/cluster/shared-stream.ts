/** The events of the asked node, on one connection for all tabs. */

import { CrossTabNotifier } from '../../src/sdk/client/live/cross-tab-connection.ts';
import { askedNode } from '../api/nodes.ts';

/** The stream's end is news too, because its node may have died. */
const kinds = ['role', 'member', 'link', 'disk', 'replication', 'conflict', 'error'];
const reopenMs = 3_000;

export class SharedStream {
  readonly #onNews: () => void;
  #kept: { readonly url: string; stop(): void } | undefined;

  constructor(onNews: () => void) {
    this.#onNews = onNews;
  }

  keep(): void {
    const url = `${askedNode.peek()}_cluster/events?since=now`;
    if (this.#kept?.url === url) return;
    this.release();
    this.#kept = { url, stop: new CrossTabNotifier(`events of ${url}`, { listen }).listen(url, this.#onNews) };
  }

  release(): void {
    this.#kept?.stop();
    this.#kept = undefined;
  }
}

/** The first pause lets an older claim arrive. A browser itself opens no stream again that a node has refused. */
function listen(url: string, tell: () => void): () => void {
  let source: EventSource | undefined;
  let timer = setTimeout(open, 50);
  function open(): void {
    source = new EventSource(url, { withCredentials: true });
    // An argument would be posted to the other tabs.
    for (const kind of kinds) source.addEventListener(kind, () => tell());
    source.onerror = () => {
      source?.close();
      timer = setTimeout(open, reopenMs);
    };
  }
  return () => {
    clearTimeout(timer);
    source?.close();
  };
}
