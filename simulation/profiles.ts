/**
 * The faults that a run may meet. A run under `all` leaves out a random part of them, because some bugs need one kind of fault
 * often, and not every kind now and then.
 */

import type { SeededRandom } from './random.ts';

export const faultKinds = [
  'crash',
  'crash_all',
  'pause',
  'cut_link',
  'partition',
  'isolate_leader',
  /** The nemesis does not choose the time: leaders fail right after their election. */
  'new_leader',
  /** A staged sequence, see figure-eight.ts. */
  'figure_8',
  'bad_links',
  'slow_disk',
  'full_disk',
  /** The disk neither writes nor fails, like a network disk whose server is gone. */
  'silent_disk',
  'clock_jump',
  'transfer',
  /** The node that is outside becomes a learner, then a voter. When all nodes are members, one is removed. */
  'membership',
  /** A disk is replaced by an empty one, which makes the node another member. */
  'wipe',
  /** Once in a run a minority is cut off and forced to continue alone. The others are fenced when they come back. */
  'force',
  /** One founder is a witness, which keeps only positions. */
  'witness',
  /** No node stands for election by itself: an operator appoints the leader, and sometimes another one. */
  'appointed',
  /** A copy of an old disk starts beside the original, or in its place. */
  'copy',
  /** A node comes back at another address, often while others are down. */
  'move',
  /** A node that is being taken in loses its disk, right after any of the steps. */
  'wipe_again',
  /** A voter gives up its vote for a learner that is to replace it. */
  'demotion',
  /** A second voter does not wait for a third one. */
  'hasty_vote',
  /** A node stops for good as it gets its vote, or the leader crashes and is cut off as it gives the vote. */
  'at_vote',
  /** Some nodes hear that a leader is gone although it lives, as when its pulse is late. */
  'false_alarm',
  /** For the whole run, groups rest and hold the news of commits, and clients may think for long. */
  'pacing',
] as const;

/** Faults with profiles of their own, which `all` leaves out. */
const ownStories: readonly FaultKind[] = [
  'figure_8',
  'copy',
  'move',
  'wipe_again',
  'demotion',
  'hasty_vote',
  'at_vote',
  'false_alarm',
  'pacing',
];

export type FaultKind = (typeof faultKinds)[number];

export interface FaultProfile {
  readonly faults: readonly FaultKind[];
  /** Milliseconds between one fault and the next. */
  readonly gapMsMin: number;
  readonly gapMsMax: number;
  /** Whether each run leaves out another random part of the faults. */
  readonly isSwarm: boolean;
  /** How much faster or slower a node's clock may run, in millionths. */
  readonly driftMillionthsMax: number;
  /** The number of further clients, which send transactions. Default 0. */
  readonly transactionClients?: number;
}

const usual = { gapMsMin: 30, gapMsMax: 1_200, isSwarm: false, driftMillionthsMax: 200 };

const profiles: Readonly<Record<string, FaultProfile>> = {
  all: {
    ...usual,
    faults: faultKinds.filter((kind) => !ownStories.includes(kind)),
    isSwarm: true,
  },
  transactions: {
    ...usual,
    faults: faultKinds.filter((kind) => !ownStories.includes(kind)),
    isSwarm: true,
    transactionClients: 4,
  },
  calm: { ...usual, faults: [], driftMillionthsMax: 0 },
  network: { ...usual, faults: ['cut_link', 'partition', 'isolate_leader', 'bad_links'] },
  crash: { ...usual, faults: ['crash', 'crash_all', 'pause'] },
  disk: { ...usual, faults: ['crash', 'crash_all', 'slow_disk', 'full_disk'] },
  'silent-disk': { ...usual, faults: ['silent_disk', 'crash', 'isolate_leader'] },
  clock: { ...usual, faults: ['clock_jump', 'pause', 'isolate_leader'], driftMillionthsMax: 2_000 },
  /** Leaders change as fast as they can be elected, and restarts fall into elections. */
  elections: {
    ...usual,
    faults: [
      'crash',
      'crash_all',
      'isolate_leader',
      'new_leader',
      /** A staged sequence, see figure-eight.ts. */
      'figure_8',
      'partition',
      'cut_link',
      'bad_links',
      'transfer',
    ],
    gapMsMin: 10,
    gapMsMax: 250,
  },
  pacing: {
    ...usual,
    faults: ['pacing', 'false_alarm', 'crash', 'pause', 'partition', 'bad_links', 'transfer'],
  },
  'figure-8': { ...usual, faults: ['figure_8'] },
  wipe: { ...usual, faults: ['wipe', 'crash', 'partition', 'membership', 'transfer'] },
  refill: { ...usual, faults: ['wipe', 'wipe_again', 'crash', 'partition', 'transfer'] },
  /** Disks are lost while the group of a forced leader grows again. */
  regrow: { ...usual, faults: ['force', 'wipe_again', 'hasty_vote'] },
  /** Nodes fail while the group of a forced leader grows from one voter to three. */
  grow: { ...usual, faults: ['force', 'at_vote'] },
  replace: { ...usual, faults: ['membership', 'demotion', 'crash', 'partition', 'transfer'] },
  force: { ...usual, faults: ['force', 'crash', 'partition', 'isolate_leader', 'bad_links'] },
  /** The state that replaces a given-up one takes long to reach the disk. */
  'slow-force': { ...usual, faults: ['force', 'slow_disk', 'isolate_leader'] },
  witness: { ...usual, faults: ['witness', 'crash', 'partition', 'isolate_leader', 'slow_disk', 'transfer'] },
  appointed: { ...usual, faults: ['appointed', 'crash', 'pause', 'partition', 'isolate_leader'] },
  membership: { ...usual, faults: ['membership', 'transfer', 'crash', 'partition'] },
  copies: { ...usual, faults: ['copy', 'crash', 'partition', 'isolate_leader', 'transfer'] },
  moves: { ...usual, faults: ['move', 'crash', 'crash_all', 'partition', 'isolate_leader'] },
};

/** Some faults change a whole run. They get fewer runs, so that most runs resemble most clusters. */
const swarmChance: Readonly<Partial<Record<FaultKind, number>>> = {
  witness: 0.15,
  appointed: 0.15,
  force: 0.25,
};

/** The faults that one run meets. */
export function drawFaults({ faults, isSwarm }: FaultProfile, random: SeededRandom): readonly FaultKind[] {
  const drawn = isSwarm ? faults.filter((kind) => random.chance(swarmChance[kind] ?? 0.6)) : faults;
  // With a witness, a majority may be one disk with documents and one without. Losing the first would lose acknowledged writes.
  return drawn.includes('witness') ? drawn.filter((kind) => kind !== 'wipe') : drawn;
}

export const profileNames: readonly string[] = Object.keys(profiles);

export function profileNamed(name: string): FaultProfile | undefined {
  return Object.hasOwn(profiles, name) ? profiles[name] : undefined;
}
