/**
 * Elects the browser tab that syncs an offline replica (the holder), for `OpenedDeviceDatabase`, and passes writes,
 * sign-ins and the sync status between the tabs. The election only saves work and connections: two tabs that sync at
 * once are as safe.
 *
 * The holder has a lock, which a visible tab takes from it when it does not answer. Pages without TLS have no locks. There a tab
 * claims the role when it opens, and when the holder leaves or does not answer. Of two claims, the older one stays.
 *
 * A tab also takes the role from an earlier version of the app, which nodes may have retired. The holder's status tells the tabs of
 * earlier versions whether they are outdated.
 *
 * A worker counts as a tab, but a page takes the role from it. A worker does not see the person return, nor the journal of a closed tab,
 * and the browser ends a service worker in the middle of its sync.
 */

import { retiredVersionReason } from '../../../core/sync/app-versions.ts';
import { onAbort } from '../../client/requests/waiting.ts';
import type { AppVersion } from '../../client/types/client-types.ts';
import { browserGlobals, onWindowEvents } from '../ports/browser.ts';
import { SimpleEventEmitter } from '../ports/change-emitter.ts';
import type { LoginToken } from '../storage/stored-login.ts';
import type { DeviceLoginState, LoginStatus } from './login-state.ts';
import type { SyncLoopStatus } from './sync-loop.ts';

/** Tabs of other releases read these keys. `question` asks the holder for its status, and `standing` answers. */
type Message =
  | {
      readonly kind: 'session';
      readonly user: string | undefined;
      readonly token?: LoginToken | undefined;
      readonly space?: undefined;
    }
  | { readonly kind: 'written' | 'farewell'; readonly space: string }
  | { readonly kind: 'question'; readonly space: string; readonly selectors?: SingleTabTask['selectors'] }
  | {
      readonly kind: 'standing';
      readonly space: string;
      readonly standing: SyncLoopStatus;
      readonly sinceMs: number;
      readonly appVersion?: number | undefined;
      readonly login?: LoginStatus | undefined;
      readonly isWorker?: boolean;
    };

interface SingleTabTask {
  readonly space: string;
  readonly signal: AbortSignal;
  /** The holder must sync the documents of these too. */
  readonly selectors?: readonly string[];
  readonly onStatus: (loopStatus: SyncLoopStatus) => void;
  /** A tab that has lost its storage falls silent, so that another one becomes the holder. */
  readonly isAble: () => boolean;
  /** Syncs until its signal aborts. */
  readonly work: (signal: AbortSignal, show: SingleTabTask['onStatus']) => void;
}

/** A claim waits so long for an older one, before it asks a node. */
const claimMs = 50;
const answerMs = 1_000;
const probeIntervalMs = 3_000;

export class BrowserTabCoordinator extends SimpleEventEmitter<Message> {
  readonly #name: string | undefined;
  readonly #app: AppVersion | undefined;
  readonly #login: DeviceLoginState | undefined;
  #channel: InstanceType<typeof BroadcastChannel> | undefined;

  /** @param name undefined for a storage that no other tab uses */
  constructor(name: string | undefined, app?: AppVersion, login?: DeviceLoginState) {
    super();
    this.#login = login;
    this.#name = name;
    this.#app = app;
    if (name === undefined) return;
    this.#channel = new BroadcastChannel(name);
    this.#channel.onmessage = (event) => this.notify((event as { data: Message }).data);
  }

  post(message: Message): void {
    this.#channel?.postMessage(message);
  }

  close(): void {
    this.#channel?.close();
    this.#channel = undefined;
  }

  async runInOneTab(task: SingleTabTask): Promise<void> {
    if (!this.#channel) return task.work(task.signal, task.onStatus);
    const locks = browserGlobals.navigator?.locks;
    let away: Promise<void> | undefined;
    for (let steals = !locks; !task.signal.aborted; await away) {
      const [waiting, held] = [new AbortController(), new AbortController()];
      const end = () => {
        waiting.abort();
        held.abort();
      };
      const leave = () => {
        if (!locks && waiting.signal.aborted) this.post({ kind: 'farewell', space: task.space });
        end();
      };
      const ended = new Promise((resolve) => onAbort(held.signal, () => resolve(undefined)));
      const hold = () => {
        waiting.abort();
        if (!held.signal.aborted) this.#hold({ ...task, signal: held.signal }, locks ? undefined : end);
        return ended;
      };
      const release = onAbort(task.signal, leave);
      // The browser may freeze the page for its Back button.
      onWindowEvents(['pagehide'], held.signal, () => {
        away = new Promise((resolve) => onWindowEvents(['pageshow'], task.signal, resolve));
        steals = !locks;
        leave();
      });
      const steal = steals;
      steals = false;
      this.#watchHolder({ ...task, signal: waiting.signal }, !locks, () => {
        // The former holder may answer once more before it loses its lock.
        if (steal) return;
        steals = true;
        end();
      });
      try {
        const options = steal ? { steal } : { signal: waiting.signal };
        const holding = locks?.request(`${this.#name} ${task.space}`, options, hold) ?? (steal ? hold() : ended);
        // Chromium may overlook an abort that follows the request at once.
        await Promise.race([holding, ended]);
      } catch (error) {
        if ((error as Error).name !== 'AbortError') throw error;
      } finally {
        end();
        release();
      }
    }
  }

  /** @param giveWay for a holder that has only a claim, and no lock */
  #hold({ isAble, onStatus, signal, space, work }: SingleTabTask, giveWay?: () => void): void {
    const sinceMs = Date.now() + Math.random();
    let loopStatus: SyncLoopStatus = { state: 'connecting' };
    const appVersion = this.#app?.version;
    const holder = { kind: 'standing', space, sinceMs, appVersion, isWorker: !browserGlobals.document } as const;
    const answer = () => isAble() && this.post({ ...holder, standing: loopStatus, login: this.#login?.status });
    const stop = this.subscribe((message) => {
      if (message.space !== space) return;
      if (message.kind === 'question') answer();
      else if (message.kind === 'standing' && (this.#precedenceOver(message) || message.sinceMs - sinceMs) < 0)
        giveWay?.();
    });
    const begin = () =>
      work(signal, (next) => {
        loopStatus = next;
        onStatus(next);
        answer();
      });
    const timer = giveWay ? setTimeout(begin, claimMs) : void begin();
    onAbort(signal, () => {
      stop();
      clearTimeout(timer);
    });
  }

  /** A lock passes to a hidden tab by itself, so that tab need not keep asking. */
  #watchHolder(
    { isAble, onStatus, selectors, signal, space }: SingleTabTask,
    probesWhenHidden: boolean,
    takeOver: () => void,
  ): void {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const next = (step: () => void, ms: number) => {
      clearTimeout(timer);
      if (probesWhenHidden || !browserGlobals.document?.hidden) timer = setTimeout(step, ms);
    };
    const probe = () => {
      this.post({ kind: 'question', space, selectors });
      next(takeOver, answerMs);
    };
    const stop = this.subscribe((message) => {
      if (message.space !== space) return;
      if (message.kind === 'farewell') takeOver();
      if (message.kind !== 'standing') return;
      if (this.#precedenceOver(message) > 0 && isAble()) return takeOver();
      const { standing } = message;
      const reason = retiredVersionReason(this.#app, standing.appVersionMin);
      onStatus(reason ? { ...standing, state: 'outdated', reason, status: 410, error: 'app_outdated' } : standing);
      // The tab that asks first spares the others their probes.
      next(probe, probeIntervalMs * (0.5 + Math.random() / 2));
    });
    onWindowEvents(['visibilitychange'], signal, probe);
    onAbort(signal, () => {
      stop();
      clearTimeout(timer);
    });
    probe();
  }

  /** Positive if this tab should be the holder in place of that one. Versions count only if both tabs name an app. */
  #precedenceOver({ appVersion, isWorker = false }: Extract<Message, { kind: 'standing' }>): number {
    const versionsAhead = this.#app && appVersion ? this.#app.version - appVersion : 0;
    return versionsAhead || Number(isWorker) - Number(!browserGlobals.document);
  }
}
