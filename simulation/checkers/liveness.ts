/**
 * Checks that a cluster works again once a majority of its nodes can.
 *
 * The nemesis mends a majority, leaves the others broken, and reports the time. From then on a client's write must be
 * acknowledged within a fixed time. Once everything is mended, all nodes must catch up. A run that fails only here has lost
 * nothing and given no wrong answer: it is stuck.
 *
 * A leader with a silent disk may still acknowledge writes, because its followers' disks are enough, but it applies none of
 * them. In the real database later updates of the same document would wait for ever, so another node has to lead by then.
 */

import type { ClientRecord, Violation } from '../history.ts';

export interface LivenessInput {
  readonly records: readonly ClientRecord[];
  /** When the majority was healed, in microseconds. */
  readonly healedAt: number;
  /** The time by which it must have acknowledged enough writes. */
  readonly dueAt: number;
  /** Number of acknowledged writes that are enough. */
  readonly writesMin: number;
}

/** The leader at the end of the time in which a majority must have resumed work. */
export interface LeaderAtEnd {
  readonly id: string;
  /** How long its disk has been silent. */
  readonly silentMs: number;
}

const silentMsMax = 2_500;

export function checkLeaderDisk(leader: LeaderAtEnd | undefined): Violation[] {
  if (leader === undefined || leader.silentMs <= silentMsMax) return [];
  const time = `${(leader.silentMs / 1_000).toFixed(1)} s`;
  return [{ checker: 'liveness', message: `${leader.id} leads, though its disk has not answered for ${time}` }];
}

export function checkLiveness({ records, healedAt, dueAt, writesMin }: LivenessInput): Violation[] {
  const acknowledged = records.filter(
    ({ result }) => result.kind === 'acknowledged' && result.at >= healedAt && result.at <= dueAt,
  ).length;
  if (acknowledged >= writesMin) return [];
  const time = `${((dueAt - healedAt) / 1_000_000).toFixed(1)} s`;
  return [
    {
      checker: 'liveness',
      message: `${time} after a majority was healed ${acknowledged} writes were acknowledged, not ${writesMin}`,
    },
  ];
}
