/** Keeps one replica in sync, in the tab that has the turn. core/pace.ts decides what happens next. */

import { hasStatus, RequestError } from '../../client/client-errors.ts';
import { onAbort } from '../../client/waiting.ts';
import { isUnsent } from '../core/entry.ts';
import { firstPace, type PaceEvent, stepPace, type Trouble, troubleOf, type Work } from '../core/pace.ts';
import { Receipts } from '../core/receipts.ts';
import { onPage } from '../ports/browser.ts';
import type { SyncState } from '../ports/shapes.ts';
import { StorageFullError } from '../ports/storage.ts';
import { contentFetcher } from './contents.ts';
import type { Link } from './link.ts';
import { pull } from './pulling.ts';
import { push } from './pushing.ts';

export interface Standing {
  readonly state: SyncState;
  readonly reason?: string | undefined;
  readonly node?: string | undefined;
}

/** Runs until the link's signal aborts. */
export function keepInSync(link: Link, show: (standing: Standing) => void): void {
  const { nodes, replica, signal } = link;
  const { database, onFault } = replica.options;
  const receipts = new Receipts();
  const fetchContents = contentFetcher(link);
  let fetching = Promise.resolve();
  let pace = firstPace;
  let isBehind = true;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let listening: { readonly url: string | undefined; stop(): void } | undefined;
  const wake = () => step({ kind: 'wake' });
  const wishPull = () => step({ kind: 'wish', work: 'pull' });
  const wishPush = () =>
    (replica.open().some(isUnsent) || receipts.doubted(nodes.url)) && step({ kind: 'wish', work: 'push' });

  function step(event: PaceEvent): void {
    if (signal.aborted) return;
    const next = stepPace(pace, event);
    pace = next.pace;
    if (next.wakeAfterMs !== undefined) {
      clearTimeout(timer);
      timer = setTimeout(wake, next.wakeAfterMs * (0.5 + Math.random()));
    }
    if (next.start) run(next.start).then(() => step({ kind: 'ended' }), fail);
    if (event.kind !== 'ended') return;
    // The news must come from the node that the device pulls from.
    if (pace.pull.trouble || listening?.url !== nodes.url) {
      listening?.stop();
      listening = pace.pull.trouble
        ? undefined
        : { url: nodes.url, stop: nodes.news.listen(database, signal, wishPull) };
    }
    show({ state: isBehind ? 'syncing' : 'synced', node: nodes.url, ...troubleOf(pace) });
  }

  async function run(work: Work): Promise<void> {
    if (work === 'push') {
      await push(link, receipts);
      if (replica.open().some(({ isStale }) => isStale)) wishPull();
      return;
    }
    isBehind = await pull(link);
    if (isBehind) wishPull();
    else if (link.attachments) fetching = fetching.then(fetchContents).catch(onFault);
  }

  function fail(error: unknown): void {
    if (!signal.aborted) onFault(error);
    const trouble = troubleFrom(error);
    if (trouble.state === 'offline') receipts.doubt();
    step({ kind: 'ended', trouble });
  }

  const stop = replica.subscribe(() => {
    wishPush();
    // The browser has deleted the storage.
    if (!isBehind && !replica.pages.facts.isFilled) wishPull();
  });
  onPage(['online', 'offline', 'visibilitychange'], signal, wake);
  onAbort(signal, () => {
    stop();
    clearTimeout(timer);
  });
  wake();
}

function troubleFrom(error: unknown): Trouble {
  const reason = error instanceof RequestError ? error.reason : String((error as Error)?.message ?? error);
  if (error instanceof StorageFullError) return { state: 'full', reason };
  if (hasStatus(error, 401)) return { state: 'signed-out', reason };
  return { state: [400, 403, 404].some((status) => hasStatus(error, status)) ? 'denied' : 'offline', reason };
}
