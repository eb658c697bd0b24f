/** Keeps one replica in sync, in the tab that has the turn. core/pace.ts decides what happens next. */

import { hasStatus, NoAnswerError, RequestError } from '../../client/client-errors.ts';
import { onAbort } from '../../client/waiting.ts';
import { isUnsent } from '../core/entry.ts';
import { firstPace, type PaceEvent, stepPace, type Trouble, troubleOf, type Work } from '../core/pace.ts';
import { onPage } from '../ports/browser.ts';
import type { Delayed, SyncState } from '../ports/shapes.ts';
import { StorageFullError } from '../ports/storage.ts';
import { contentFetcher } from './contents.ts';
import type { Link } from './link.ts';
import { type Pulling, pull } from './pulling.ts';
import { Pusher } from './pushing.ts';

export interface Standing extends Pick<Trouble, 'error' | 'status'> {
  readonly state: SyncState;
  readonly reason?: string | undefined;
  readonly node?: string | undefined;
  readonly delayed?: readonly Delayed[];
  /** The keys of edits that a node has answered, although the replica has no room to say so. */
  readonly answered?: readonly string[];
}

export const nobodySignedIn: Trouble = {
  state: 'signed-out',
  status: 401,
  error: 'unauthorized',
  reason: 'Nobody is signed in. Call signIn().',
};

const retryMsMin = 250;

/** Runs until the link's signal aborts. */
export function keepInSync(link: Link, show: (standing: Standing) => void): void {
  const { nodes, replica, signal } = link;
  const { database, onFault } = replica.options;
  const pusher = new Pusher(link, afterRequest);
  const { outbox, receipts } = pusher;
  const fetchContents = contentFetcher(link);
  let fetching = Promise.resolve();
  let pace = firstPace;
  let isBehind = true;
  let node: string | undefined;
  let pulling: Pulling = { isResumed: true };
  let timer: ReturnType<typeof setTimeout> | undefined;
  let retrying: typeof timer;
  let listening: { readonly url: string | undefined; stop(): void } | undefined;
  const wake = () => step({ kind: 'wake' });
  const wishPull = () => step({ kind: 'wish', work: 'pull' });
  const wishPush = () =>
    (replica.open().some(isUnsent) || receipts.doubted(pusher.taker)) && step({ kind: 'wish', work: 'push' });

  function step(event: PaceEvent): void {
    if (signal.aborted) return;
    if (event.kind === 'ended' && noteMove()) wishPull();
    const next = stepPace(pace, event);
    pace = next.pace;
    if (next.wakeAfterMs !== undefined) {
      clearTimeout(timer);
      timer = setTimeout(wake, next.wakeAfterMs * (0.5 + Math.random()));
    }
    const work = next.start;
    if (work)
      run(work).then(
        (trouble) => step({ kind: 'ended', trouble }),
        (error) => fail(work, error),
      );
    if (event.kind !== 'ended') return;
    // The news must come from the node that the device pulls from.
    if (pace.pull.trouble || listening?.url !== nodes.url) {
      listening?.stop();
      listening = pace.pull.trouble
        ? undefined
        : {
            url: nodes.url,
            stop: nodes.listen(database, signal, wishPull, () => replica.pages.facts.position),
          };
    }
    tell();
  }

  function tell(): void {
    const delayed = [...outbox.delays.values()].map(({ error, id, reason }) => ({ id, error, reason }));
    const answered = [...pusher.unstored.values()].flat();
    show({ state: isBehind ? 'syncing' : 'synced', node, delayed, answered, ...troubleOf(pace) });
  }

  /** Any request may move the device to another node. Only a whole pull there tells that the two show the same. */
  function noteMove(): boolean {
    if (node === nodes.url) return false;
    node = nodes.url;
    isBehind = pulling.isResumed = true;
    return true;
  }

  async function run(work: Work): Promise<Trouble | undefined> {
    if (work === 'push') {
      await pusher.push(pulling.isResumed || node !== nodes.url);
      clearTimeout(retrying);
      const restMs = outbox.restsUntilMs - Date.now();
      if (outbox.delays.size > 0) retrying = setTimeout(wishPush, Math.max(restMs, retryMsMin));
      return undefined;
    }
    pulling = { isResumed: pulling.isResumed };
    const onAnswer = () => noteMove() && tell();
    isBehind = await nodes.pulls.take(() => pull(link, pulling, onAnswer), replica.open().some(isUnsent));
    wishPush();
    if (isBehind) return void wishPull();
    const { lag } = pulling;
    pulling = { isResumed: false };
    if (link.attachments) fetching = fetching.then(fetchContents).catch(onFault);
    return lag ? { state: 'syncing', reason: lag, status: 503, error: 'service_unavailable' } : undefined;
  }

  /** Only a pull tells whether a request has failed because no node answers. */
  function afterRequest(error: unknown): void {
    if (signal.aborted) return;
    if (error) onFault(error);
    if (error || replica.open().some(({ isStale }) => isStale)) wishPull();
    step({ kind: 'wish', work: 'push' });
  }

  function fail(work: Work, error: unknown): void {
    if (!signal.aborted) onFault(error);
    const reached = work === 'pull' ? pulling.reached : undefined;
    // The device sends no token before `signIn`, so the node's reason would mislead. A first sign-in may create the database.
    const awaitsSignIn = nodes.hasToken && nodes.user === undefined && (hasStatus(error, 401) || hasStatus(error, 404));
    const trouble = awaitsSignIn ? nobodySignedIn : troubleFrom(error, reached !== undefined);
    if (trouble.state === 'offline') outbox.delays.clear();
    // Another node may have to begin again.
    if (reached === 'progress') nodes.stayAt();
    else if (/offline|syncing/.test(trouble.state)) receipts.doubt();
    pulling = { isResumed: true };
    if (work === 'pull') wishPush();
    step({
      kind: 'ended',
      trouble,
      hasProgressed: reached === 'progress',
      hasToken: nodes.hasToken && nodes.user !== undefined,
    });
  }

  const stop = replica.subscribe(() => {
    wishPush();
    // The browser has deleted the storage, or the app has discarded an edit.
    if (
      !isBehind &&
      (!replica.pages.facts.isFilled || replica.open().some((entry) => entry.isStale && !isUnsent(entry)))
    )
      wishPull();
  });
  onPage(['online', 'offline', 'visibilitychange'], signal, wake);
  onAbort(signal, () => {
    stop();
    clearTimeout(timer);
    clearTimeout(retrying);
  });
  wake();
}

function troubleFrom(cause: unknown, hasAnswered: boolean): Trouble {
  if (cause instanceof RequestError) {
    const { error, reason, status } = cause;
    // A node names its error. A proxy that finds no node does not.
    if ((error === 'unknown' && status > 403) || error === 'no_token') return { state: 'offline', reason };
    const state = status === 401 ? 'signed-out' : [400, 403, 404].includes(status) ? 'denied' : 'syncing';
    return { state, reason, status, error };
  }
  const reason = String((cause as Error)?.message ?? cause);
  if (cause instanceof StorageFullError) return { state: 'full', reason };
  if (!(cause instanceof NoAnswerError)) return { state: 'syncing', reason };
  return hasAnswered ? { state: 'syncing', reason: "The node's answer broke off." } : { state: 'offline', reason };
}
