/** Runs `tercet backup TARGET`: one point, or a point at each interval until the signal aborts. Expiry runs beside the points. */

import { sleepUnlessAborted } from '../../../core/runtime/sleep.ts';
import { explainKeptVersions, ObjectStoreError } from '../../../storage/objects/object-store.ts';
import { NodeAdminRequestError } from '../../admin/running-node-client.ts';
import { formatByteSize, formatCountWithNoun } from '../../reporting/counts.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import type { PointCapturer } from '../capture/point-capturer.ts';
import { formatBackupGapWarnings } from '../format/gap-tracker.ts';
import { expirePoints } from './expiry.ts';
import { formatPointTime, isCompletePoint } from './manifest.ts';
import { PointWriter, type PointWriterOptions, type WrittenPoint } from './point-writer.ts';

/** A failed point is tried again sooner than a long interval says. */
const retryMsMax = 60_000;
const expiryRetryMs = 3_600_000;

export interface ContinuousBackupOptions extends Omit<PointWriterOptions, 'mayDelete' | 'onNewChain'> {
  readonly capturer: PointCapturer;
  /** Undefined: nothing is deleted. */
  readonly keepMs: number | undefined;
  readonly progress: CliProgressReporter;
}

/**
 * An expiry lists the whole store, so it runs only when it may find something. A new chain or a failed point makes it `due` from any
 * state. An `idle` expiry waits for nothing else, and a `scheduled` one also runs once the cutoff has reached `cutoffMs`.
 */
type ExpiryState =
  { readonly kind: 'due' | 'running' | 'idle' } | { readonly kind: 'scheduled'; readonly cutoffMs: number };

export class ContinuousBackup {
  readonly #options: ContinuousBackupOptions;
  readonly #writer: PointWriter;
  #lastWarnings = '';
  #lastChain: number | undefined;
  #expiryState: ExpiryState = { kind: 'due' };

  private constructor(options: ContinuousBackupOptions, writer: PointWriter) {
    this.#options = options;
    this.#writer = writer;
  }

  /** @throws ObjectStoreError, OptionsError */
  static async open(options: ContinuousBackupOptions): Promise<ContinuousBackup> {
    const { keepMs, progress } = options;
    const onNewChain = (reason: string) => progress.print(`${reason} A full point begins a new chain.`);
    const writer = await PointWriter.open({ ...options, mayDelete: keepMs !== undefined, onNewChain });
    return new ContinuousBackup(options, writer);
  }

  get newestAtMs(): number {
    return this.#writer.newestAtMs;
  }

  /** @returns whether the point is complete, and no sweep can take its attachments @throws the errors of {@link PointWriter.write} */
  async runOnce(): Promise<boolean> {
    const { isReported, manifest } = await this.#addPoint();
    await this.#expireIfDue(manifest.at);
    return isCompletePoint(manifest) && (isReported || manifest.contents === undefined);
  }

  /**
   * Resolves when the signal has aborted. Failures of the store and of nodes are printed and outlasted, but for a refusal of the
   * first point. @throws the errors of {@link PointWriter.write}
   */
  async runUntilAborted(everyMs: number, signal: AbortSignal): Promise<void> {
    const { clock, progress } = this.#options;
    let hasPoint = false;
    let expiry: Promise<void> | undefined;
    const defects: unknown[] = [];
    const expire = (newestAtMs: number) =>
      this.#expireIfDue(newestAtMs).catch((error: unknown) => {
        if (signal.aborted) return;
        if (!(error instanceof ObjectStoreError)) return void defects.push(error);
        progress.print(`Old points have not expired, and the command tries again in an hour. ${error.message}`);
        this.#expiryState = { kind: 'scheduled', cutoffMs: this.#cutoffAt(newestAtMs)! + expiryRetryMs };
      });
    while (!signal.aborted) {
      if (defects.length > 0) throw defects[0];
      const beganAtMs = clock.monotonic();
      let waitMs = everyMs;
      try {
        const { manifest } = await this.#addPoint();
        hasPoint = true;
        expiry ??= expire(manifest.at).then(() => {
          expiry = undefined;
        });
      } catch (error) {
        if (signal.aborted) break;
        const isOperating = error instanceof ObjectStoreError || error instanceof NodeAdminRequestError;
        if (!isOperating || (!hasPoint && isRefusal(error))) throw error;
        progress.print(`No point at ${formatPointTime(clock.now())}, and the command goes on. ${error.message}`);
        // The failed attempt may have left objects.
        this.#expiryState = { kind: 'due' };
        waitMs = Math.min(everyMs, retryMsMax);
      }
      await sleepUnlessAborted(clock, Math.max(0, beganAtMs + waitMs - clock.monotonic()), signal);
    }
    await expiry;
  }

  async #addPoint(): Promise<WrittenPoint & { readonly isReported: boolean }> {
    const { capturer, everyMs, progress, store } = this.#options;
    const written = await this.#writer.write();
    const { captured, manifest } = written;
    // Another command may have begun the chain.
    if (manifest.chain !== this.#lastChain) this.#expiryState = { kind: 'due' };
    this.#lastChain = manifest.chain;
    progress.print(describePoint(written));
    const warnings = formatBackupGapWarnings(
      captured.lacks.map(({ lacks }) => lacks),
      captured.behind,
    ).join('\n');
    if (warnings !== '' && warnings !== this.#lastWarnings) progress.print(warnings);
    this.#lastWarnings = warnings;
    const isComplete = isCompletePoint(manifest);
    const report = { target: store.location, madeAt: formatPointTime(manifest.at), intervalMs: everyMs, isComplete };
    const failure = await capturer.report(report);
    if (failure !== undefined)
      progress.print(`The point is stored, but status and sweeps do not know of it. ${failure}`);
    return { ...written, isReported: failure === undefined };
  }

  /** The earlier of two clocks counts, so that one wrong clock deletes nothing. */
  #cutoffAt(newestAtMs: number): number | undefined {
    const { clock, keepMs } = this.#options;
    return keepMs === undefined ? undefined : Math.min(clock.now(), newestAtMs) - keepMs;
  }

  async #expireIfDue(newestAtMs: number): Promise<void> {
    const { progress, signal, store } = this.#options;
    const cutoffMs = this.#cutoffAt(newestAtMs);
    if (cutoffMs === undefined || !isExpiryDue(this.#expiryState, cutoffMs)) return;
    this.#expiryState = { kind: 'running' };
    const { expired, nextCutoffMs } = await expirePoints(store, { cutoffMs, progress, signal });
    // A point may have made another expiry due while this one ran.
    if (this.#expiryState.kind === 'running')
      this.#expiryState = nextCutoffMs === undefined ? { kind: 'idle' } : { kind: 'scheduled', cutoffMs: nextCutoffMs };
    for (const { first, isArchived, last, lastAtMs } of expired) {
      const when = isArchived ? 'in an archive' : `up to ${formatPointTime(lastAtMs)}`;
      progress.print(`Expired: ${formatCountWithNoun(last - first + 1, 'point')} ${when}.`);
    }
    if (expired.length > 0 && store.hasKeptDeletedObjects?.()) progress.print(explainKeptVersions(store.location));
  }
}

function isExpiryDue(state: ExpiryState, cutoffMs: number): boolean {
  return state.kind === 'due' || (state.kind === 'scheduled' && cutoffMs >= state.cutoffMs);
}

function isRefusal(error: ObjectStoreError | NodeAdminRequestError): boolean {
  return error instanceof ObjectStoreError ? error.kind === 'refused' : (error.status ?? 500) < 500;
}

function describePoint({ bytes, captured: { deleted, pieces }, manifest }: WrittenPoint): string {
  const isFull = manifest.chain === manifest.number;
  const databases = formatCountWithNoun(pieces.length + (isFull ? 0 : deleted.length), 'database');
  const kind = isFull ? 'full point' : 'point';
  const what = isFull ? databases : `changes of ${databases}`;
  const gaps = isCompletePoint(manifest) ? '' : ', incomplete';
  return `${formatPointTime(manifest.at)}: ${kind} with ${what}, ${formatByteSize(bytes)}${gaps}`;
}
