/** Runs the pulls, pushes and retries that keep a browser replica in sync, for `OpenedDeviceDatabase` in one tab. */

import { hasHttpStatus, NoAnswerError, RequestError } from '../../client/client-errors.ts';
import type { ChangeListener } from '../../client/live/change-notification-stream.ts';
import { onAbort } from '../../client/requests/waiting.ts';
import { awaitsAnswerById, hasUnsentRevisions } from '../core/document-entry.ts';
import {
  initialSyncSchedule,
  type SyncDirection,
  type SyncFailure,
  type SyncScheduleEvent,
  stepSyncSchedule,
  syncFailureOf,
} from '../core/sync-schedule.ts';
import { onWindowEvents } from '../ports/browser.ts';
import type { Delayed, SyncState } from '../ports/device-types.ts';
import { StorageFullError } from '../ports/storage.ts';
import { createAttachmentPrefetcher } from './attachment-contents.ts';
import { createBatchReceiver } from './batch-receiver.ts';
import { type PullProgress, pullDocumentsIntoDevice } from './pulling.ts';
import { UnsentEditPusher } from './pushing.ts';
import type { DeviceSyncContext } from './sync-link.ts';

export interface SyncLoopStatus extends Pick<SyncFailure, 'error' | 'status'> {
  readonly state: SyncState;
  readonly reason?: string | undefined;
  readonly node?: string | undefined;
  readonly delayed?: readonly Delayed[];
  /** The keys of edits that a node has answered, although the replica has no space to record that. */
  readonly answered?: readonly string[];
  /** For the tabs that run an earlier version of the app. */
  readonly appVersionMin?: number;
}

export const notSignedInFailure: SyncFailure = {
  state: 'signed-out',
  status: 401,
  error: 'unauthorized',
  reason: 'Nobody is signed in. Call signIn().',
};

const retryMsMin = 250;

/** Runs until the link's signal aborts. */
export function startSyncLoop(link: DeviceSyncContext, onStatus: (loopStatus: SyncLoopStatus) => void): void {
  const { nodes, replica, selector, signal } = link;
  const { database, onFault } = replica.options;
  const pusher = new UnsentEditPusher(link, afterRequest);
  const { outbox, receipts } = pusher;
  let fetching = Promise.resolve();
  let schedule = initialSyncSchedule;
  let isBehind = true;
  /** The loop has just begun, or the person has come back to the tab. */
  let isAsked = true;
  let node: string | undefined;
  let progress: PullProgress = { isResumed: true };
  let timer: ReturnType<typeof setTimeout> | undefined;
  let retrying: typeof timer;
  let listening: { readonly url: string | undefined; stop(): void } | undefined;
  const wake = () => step({ kind: 'wake' });
  const requestPull = () => step({ kind: 'due', work: 'pull' });
  const batches = createBatchReceiver(link, requestPull, requestPrefetch);
  // While the sync fails, a download might send a refused password. The next good pull goes on with it.
  const prefetch =
    link.attachments && createAttachmentPrefetcher(link, () => syncFailureOf(schedule) || requestPrefetch());
  const onChange: ChangeListener = (news) => (news ? batches.take(news) : requestPull());
  const requestPush = () =>
    (replica.pending().some(hasUnsentRevisions) || receipts.resend(pusher.receiver)) &&
    step({ kind: 'due', work: 'push' });

  function step(event: SyncScheduleEvent): void {
    if (signal.aborted) return;
    if (event.kind === 'ended' && detectNodeChange()) requestPull();
    const next = stepSyncSchedule(schedule, event);
    schedule = next.schedule;
    if (next.wakeAfterMs !== undefined) {
      clearTimeout(timer);
      timer = setTimeout(wake, next.wakeAfterMs * (0.5 + Math.random()));
    }
    const work = next.start;
    if (work)
      run(work).then(
        (failure) => step({ kind: 'ended', failure }),
        (error) => fail(work, error),
      );
    if (event.kind !== 'ended') return;
    // Notifications must come from the node that the device pulls from.
    if (schedule.pull.failure || listening?.url !== nodes.url) {
      listening?.stop();
      listening = schedule.pull.failure
        ? undefined
        : {
            url: nodes.url,
            stop: nodes.listen(
              { database, format: 'sync', selector },
              signal,
              onChange,
              () => replica.pages.facts.position,
            ),
          };
    }
    reportStatus();
  }

  function reportStatus(): void {
    const delayed = [...outbox.delays.values()].map(({ error, id, reason }) => ({ id, error, reason }));
    const answered = [...pusher.unstored.values()].flat();
    const { appVersionMin } = nodes;
    onStatus({
      state: isBehind ? 'syncing' : 'synced',
      node,
      delayed,
      answered,
      appVersionMin,
      ...syncFailureOf(schedule),
    });
  }

  /** Any request may move the device to another node. Only a complete pull there tells that the two show the same. */
  function detectNodeChange(): boolean {
    if (node === nodes.url) return false;
    node = nodes.url;
    isBehind = progress.isResumed = true;
    return true;
  }

  async function run(work: SyncDirection): Promise<SyncFailure | undefined> {
    if (work === 'push') {
      await pusher.push(progress.isResumed || node !== nodes.url);
      clearTimeout(retrying);
      const restMs = outbox.restEndMs - Date.now();
      if (outbox.delays.size > 0) retrying = setTimeout(requestPush, Math.max(restMs, retryMsMin));
      return undefined;
    }
    await batches.pause();
    progress = { isResumed: progress.isResumed, batches };
    const onAnswer = () => detectNodeChange() && reportStatus();
    const pull = () => {
      const pulling = nodes.runSyncRound(() => pullDocumentsIntoDevice(link, progress, onAnswer), isAsked);
      isAsked = false;
      return pulling;
    };
    isBehind = await nodes.pulls.run(pull, replica.pending().some(hasUnsentRevisions));
    requestPush();
    if (isBehind) return void requestPull();
    const { lag, last } = progress;
    progress = { isResumed: false };
    requestPrefetch();
    if (last) batches.resume(last);
    return lag ? { state: 'syncing', reason: lag, status: 503, error: 'service_unavailable' } : undefined;
  }

  function requestPrefetch(): void {
    if (prefetch) fetching = fetching.then(prefetch).catch(onFault);
  }

  /** Only a pull tells whether a request has failed because no node answers. */
  function afterRequest(error: unknown): void {
    if (signal.aborted) return;
    if (error) onFault(error);
    if (error || replica.pending().some(({ isStale }) => isStale)) requestPull();
    step({ kind: 'due', work: 'push' });
  }

  function fail(work: SyncDirection, error: unknown): void {
    if (!signal.aborted) onFault(error);
    const reached = work === 'pull' ? progress.reached : undefined;
    // The device sends no token before `signIn`, so the node's reason would mislead. A first sign-in may create the database.
    const awaitsSignIn = nodes.hasToken && nodes.user === undefined && hasHttpStatus(error, 401, 404);
    const failure = awaitsSignIn ? notSignedInFailure : failureFrom(error, reached !== undefined);
    if (/offline|outdated/.test(failure.state)) outbox.delays.clear();
    // Another node may have to begin again.
    if (reached === 'progress') nodes.stayAt();
    else if (/offline|syncing/.test(failure.state)) receipts.forgetNode();
    progress = { isResumed: true };
    if (work === 'pull') requestPush();
    step({
      kind: 'ended',
      failure,
      hasProgressed: reached === 'progress',
      retriesLogin: nodes.retriesLogin,
    });
  }

  const stop = replica.subscribe(() => {
    requestPush();
    // The browser has deleted the storage, or the app has discarded an edit or written to a partial entry.
    if (!isBehind && (!replica.pages.facts.isFilled || replica.pending().some(awaitsAnswerById))) requestPull();
  });
  onWindowEvents(['online', 'offline', 'visibilitychange'], signal, () => {
    isAsked = true;
    wake();
  });
  onAbort(signal, () => {
    stop();
    clearTimeout(timer);
    clearTimeout(retrying);
  });
  wake();
}

function failureFrom(cause: unknown, hasAnswered: boolean): SyncFailure {
  if (cause instanceof RequestError) {
    const { error, reason, status, subcode } = cause;
    if ((subcode === 'proxy' && status > 403) || error === 'no_token') return { state: 'offline', reason };
    if (error === 'app_outdated') return { state: 'outdated', reason, status, error };
    const state = status === 401 ? 'signed-out' : [400, 403, 404].includes(status) ? 'denied' : 'syncing';
    return { state, reason, status, error };
  }
  const reason = String((cause as Error)?.message ?? cause);
  if (cause instanceof StorageFullError) return { state: 'full', reason };
  if (!(cause instanceof NoAnswerError)) return { state: 'syncing', reason };
  return hasAnswered ? { state: 'syncing', reason: "The node's answer broke off." } : { state: 'offline', reason };
}
