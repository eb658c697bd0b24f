/** The faults that a run of a leaderless database may meet, and the ways of repair that it has. */

import type { LeaderlessSettings } from '../../src/core/leaderless/leaderless-settings.ts';

const faultKinds = [
  'crash',
  'crash_all',
  'wipe',
  'pause',
  'cut_link',
  'partition',
  'bad_links',
  'slow_replica',
  'full_disk',
  'clock_jump',
] as const;

/**
 * `slow_link`: the messages from one node to another are so late that members change meanwhile. `forget`: a disk comes back
 * without its last durable writes, and its node is told so, as the group does it.
 */
export type LeaderlessFault = (typeof faultKinds)[number] | 'slow_link' | 'forget';

export interface LeaderlessProfile {
  readonly faults: readonly LeaderlessFault[];
  readonly gapMsMin: number;
  readonly gapMsMax: number;
  /** Leaves out a random part of the faults, another part in each run. */
  readonly isSwarm: boolean;
  /** Most documents that several clients share, and the part of writes that delete. */
  readonly documentsMax: number;
  readonly deletions: number;
  /** The part of writes that edit a copy from before a tombstone was forgotten. */
  readonly oldEdits: number;
  /** Additional nodes, which replace owners. 0: owners stay. */
  readonly spares: number;
  /** Each run adds one of these to its settings. */
  readonly variants: readonly Partial<LeaderlessSettings>[];
  /** Settings of every run. All others are random. */
  readonly settings: Partial<LeaderlessSettings>;
}

const usual = {
  gapMsMin: 30,
  gapMsMax: 700,
  isSwarm: false,
  documentsMax: 3,
  deletions: 0.12,
  oldEdits: 0,
  spares: 0,
  settings: {},
  variants: [{}],
};
const cuts: readonly LeaderlessFault[] = ['cut_link', 'partition', 'bad_links', 'slow_replica'];

const profiles: Readonly<Record<string, LeaderlessProfile>> = {
  leaderless: { ...usual, faults: faultKinds, isSwarm: true },
  'leaderless-calm': { ...usual, faults: [] },
  /** Overlapping quorums of owners, and a network that comes and goes. */
  'leaderless-cuts': {
    ...usual,
    faults: cuts,
    settings: { n: 3, r: 2, w: 2, quorum: 'strict', readRepair: 'async', resolver: 'siblings' },
  },
  /** Clients are away for longer than tombstones are kept, and bring edits of old copies. */
  'leaderless-away': {
    ...usual,
    oldEdits: 0.15,
    faults: ['partition', 'crash', 'pause', 'clock_jump'],
    documentsMax: 12,
    deletions: 0.4,
    settings: { antiEntropy: true, tombstoneHorizonMs: 400, resolver: 'siblings' },
  },
  /** Each way of repair has to make replicas equal by itself, where it promises that. */
  'leaderless-hints': {
    ...usual,
    faults: [...cuts, 'full_disk'],
    // Replicas derive merges by themselves, so no hints exist for them.
    settings: {
      hints: true,
      hintWindowMs: 600_000,
      readRepair: 'off',
      antiEntropy: false,
      resolver: 'siblings',
    },
  },
  /** No read may miss what an earlier read has shown, whatever happens to the write. */
  'leaderless-blocking': {
    ...usual,
    faults: [...cuts, 'crash', 'wipe', 'full_disk'],
    documentsMax: 1,
    settings: {
      n: 3,
      r: 2,
      w: 2,
      quorum: 'strict',
      resolver: 'siblings',
      hints: false,
      readRepair: 'blocking',
      antiEntropy: false,
    },
  },
  'leaderless-forgetful': {
    ...usual,
    faults: [...cuts, 'crash', 'forget'],
    // Without repair, a write on W replicas reaches the others only when they are filled.
    settings: {
      n: 3,
      r: 2,
      w: 2,
      quorum: 'strict',
      resolver: 'siblings',
      hints: false,
      readRepair: 'off',
      antiEntropy: false,
    },
  },
  'leaderless-repair': {
    ...usual,
    faults: [...cuts, 'crash', 'pause'],
    settings: { hints: false, readRepair: 'async', antiEntropy: false },
  },
  'leaderless-entropy': {
    ...usual,
    faults: faultKinds,
    settings: { hints: false, readRepair: 'off', antiEntropy: true },
  },
  /** Owners are destroyed, or seem dead, and other nodes take their places. */
  'leaderless-replace': {
    ...usual,
    faults: [...cuts, 'slow_link', 'crash', 'pause', 'wipe', 'full_disk'],
    isSwarm: true,
    spares: 3,
    // Without repair, a write on W replicas reaches the others only when they are filled.
    variants: [
      {},
      { quorum: 'strict', hints: false, readRepair: 'off', antiEntropy: false },
      { quorum: 'strict', hints: false, writeTimeoutMs: 1_400 },
    ],
  },
};

export const leaderlessProfileNames: readonly string[] = Object.keys(profiles);

/**
 * Whether hints alone make replicas equal, except where disks refused writes: no coordinator crashes and loses the hints that
 * it owed.
 */
export function hintsSuffice({ faults }: LeaderlessProfile): boolean {
  return faults.every((kind) => kind === 'full_disk' || cuts.includes(kind));
}

export function leaderlessProfileNamed(name: string): LeaderlessProfile | undefined {
  return Object.hasOwn(profiles, name) ? profiles[name] : undefined;
}
