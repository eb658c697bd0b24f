/**
 * Decides when a device pulls and when it pushes. One of the two runs at a time, and they take turns, so an edit does not wait for
 * the end of a first sync.
 *
 * Invariants:
 * 1. A wish is cleared when its work begins, so a wish that arises during the work is kept.
 * 2. Work that fails is wished again. It rests until `wake`.
 */

export type Work = 'pull' | 'push';

export interface Trouble {
  /** `syncing`: a node has answered, but could not serve the request, its answer broke off, or it lags behind the device. */
  readonly state: 'offline' | 'signed-out' | 'denied' | 'full' | 'syncing';
  readonly reason: string;
  /** Of a node's refusal. */
  readonly status?: number;
  readonly error?: string;
}

interface Lane {
  readonly isWished: boolean;
  readonly isResting?: boolean;
  readonly trouble?: Trouble | undefined;
}

export interface Pace extends Readonly<Record<Work, Lane>> {
  readonly running?: Work | undefined;
  readonly last?: Work;
  readonly failures: number;
}

export type PaceEvent =
  | { readonly kind: 'wish'; readonly work: Work }
  | {
      readonly kind: 'ended';
      readonly trouble?: Trouble | undefined;
      readonly hasProgressed?: boolean;
      readonly hasToken?: boolean;
    }
  /** The pause is over, the network is back, or the person has signed in. */
  | { readonly kind: 'wake' };

export interface PaceStep {
  readonly pace: Pace;
  readonly start?: Work | undefined;
  readonly wakeAfterMs?: number | undefined;
}

export const firstPace: Pace = { pull: { isWished: true }, push: { isWished: true }, failures: 0 };

const pauseMsMin = 25;
const pauseMsMax = 5_000;

export function pauseMsAfter(failures: number): number {
  return Math.min(pauseMsMax, pauseMsMin * 2 ** failures);
}

export function stepPace(before: Pace, event: PaceEvent): PaceStep {
  const pace = recorded(before, event);
  // Wrong credentials are not tried again by themselves: the node would lock the person out. A provider may have a token again later.
  const mayPass = event.kind === 'ended' && event.trouble && (event.hasToken || event.trouble.state !== 'signed-out');
  const wakeAfterMs = mayPass ? pauseMsAfter(pace.failures - 1) : undefined;
  const start = nextWork(pace);
  if (start === undefined) return { pace, wakeAfterMs };
  return {
    pace: { ...pace, running: start, [start]: { ...pace[start], isWished: false } },
    start,
    wakeAfterMs,
  };
}

function recorded(pace: Pace, event: PaceEvent): Pace {
  switch (event.kind) {
    case 'wish':
      return { ...pace, [event.work]: { ...pace[event.work], isWished: true } };
    case 'wake':
      return {
        ...pace,
        pull: { ...pace.pull, isWished: true, isResting: false },
        push: { ...pace.push, isResting: false },
      };
    case 'ended': {
      const { trouble } = event;
      const last = pace.running!;
      const lane = trouble ? { isWished: true, isResting: true, trouble } : { isWished: pace[last].isWished };
      const next = { ...pace, running: undefined, last, [last]: lane };
      const earlier = event.hasProgressed || !troubleOf(next) ? 0 : pace.failures;
      return { ...next, failures: earlier + Number(Boolean(trouble)) };
    }
  }
}

function nextWork({ last, pull, push, running }: Pace): Work | undefined {
  if (running) return undefined;
  const mayPull = pull.isWished && !pull.isResting;
  // An offer seals the saves of drafts, so none is made while no node answers.
  const mayPush = push.isWished && !push.isResting && /full|syncing/.test(pull.trouble?.state ?? 'full');
  if (mayPush && (last === 'pull' || !mayPull)) return 'push';
  return mayPull ? 'pull' : undefined;
}

export function troubleOf({ pull, push }: Pace): Trouble | undefined {
  return pull.trouble ?? push.trouble;
}
