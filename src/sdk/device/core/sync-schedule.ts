/**
 * The state machine that decides when the browser's offline replica pulls, pushes and backs off. sync/sync-loop.ts
 * drives it. One direction runs at a time, and they alternate, so an edit does not wait for the end of a first sync.
 *
 * Invariants:
 * 1. `isDue` is cleared when the work begins, so work that becomes due meanwhile runs again.
 * 2. Work that fails is due again. It rests until `wake`.
 */

import { assert } from '../../../core/errors/errors.ts';

export type SyncDirection = 'pull' | 'push';

export interface SyncFailure {
  /** `syncing`: a node has answered, but could not serve the request, its answer broke off, or it lags behind the device. */
  readonly state: 'offline' | 'signed-out' | 'denied' | 'outdated' | 'full' | 'syncing';
  readonly reason: string;
  /** Of a node's refusal. */
  readonly status?: number;
  readonly error?: string;
}

interface Lane {
  readonly isDue: boolean;
  readonly isResting?: boolean;
  readonly failure?: SyncFailure | undefined;
}

export interface SyncSchedule extends Readonly<Record<SyncDirection, Lane>> {
  readonly running?: SyncDirection | undefined;
  readonly last?: SyncDirection;
  readonly failures: number;
}

export type SyncScheduleEvent =
  | { readonly kind: 'due'; readonly work: SyncDirection }
  | {
      readonly kind: 'ended';
      readonly failure?: SyncFailure | undefined;
      readonly hasProgressed?: boolean;
      /** Whether `signed-out` may pass by itself. */
      readonly retriesLogin?: boolean;
    }
  /** The pause is over, the network is back, or the person has signed in. */
  | { readonly kind: 'wake' };

export interface SyncScheduleStep {
  readonly schedule: SyncSchedule;
  readonly start?: SyncDirection | undefined;
  readonly wakeAfterMs?: number | undefined;
}

export const initialSyncSchedule: SyncSchedule = { pull: { isDue: true }, push: { isDue: true }, failures: 0 };

const pauseMsMin = 25;
const pauseMsMax = 5_000;
/** A tab of a retired version may stay open for weeks. */
export const outdatedExtraPauseMsMax = 55_000;

/** @param extraMsMax lets the pause grow further */
export function syncBackOffMs(failures: number, extraMsMax = 0): number {
  return Math.min(pauseMsMax + extraMsMax, pauseMsMin * 2 ** failures);
}

export function stepSyncSchedule(before: SyncSchedule, event: SyncScheduleEvent): SyncScheduleStep {
  const schedule = applyEvent(before, event);
  const isRetryable =
    event.kind === 'ended' && event.failure && (event.retriesLogin || event.failure.state !== 'signed-out');
  const extraMsMax = syncFailureOf(schedule)?.state === 'outdated' ? outdatedExtraPauseMsMax : 0;
  const wakeAfterMs = isRetryable ? syncBackOffMs(schedule.failures - 1, extraMsMax) : undefined;
  const start = nextWork(schedule);
  if (start === undefined) return { schedule, wakeAfterMs };
  return {
    schedule: { ...schedule, running: start, [start]: { ...schedule[start], isDue: false } },
    start,
    wakeAfterMs,
  };
}

function applyEvent(schedule: SyncSchedule, event: SyncScheduleEvent): SyncSchedule {
  switch (event.kind) {
    case 'due':
      return { ...schedule, [event.work]: { ...schedule[event.work], isDue: true } };
    case 'wake':
      return {
        ...schedule,
        pull: { ...schedule.pull, isDue: true, isResting: false },
        push: { ...schedule.push, isResting: false },
      };
    case 'ended': {
      const { failure } = event;
      const last = schedule.running;
      assert(last, 'only work that runs can end');
      const lane = failure ? { isDue: true, isResting: true, failure } : { isDue: schedule[last].isDue };
      const next = { ...schedule, running: undefined, last, [last]: lane };
      const earlier = event.hasProgressed || !syncFailureOf(next) ? 0 : schedule.failures;
      return { ...next, failures: failure ? earlier + 1 : earlier };
    }
  }
}

function nextWork({ last, pull, push, running }: SyncSchedule): SyncDirection | undefined {
  if (running) return undefined;
  const mayPull = pull.isDue && !pull.isResting;
  // An offer freezes the saves of drafts, so none is made while no node answers.
  const mayPush = push.isDue && !push.isResting && /full|syncing/.test(pull.failure?.state ?? 'full');
  if (mayPush && (last === 'pull' || !mayPull)) return 'push';
  return mayPull ? 'pull' : undefined;
}

export function syncFailureOf({ pull, push }: SyncSchedule): SyncFailure | undefined {
  return pull.failure ?? push.failure;
}
