/** The faults that a run with several regions may meet, inside of regions and between them. */

import type { ReplicationTopology } from '../../src/core/config/config.ts';
import type { FaultProfile } from '../profiles.ts';
import type { ResolverSetting } from './conflict-resolution.ts';

export interface RegionsProfile {
  /** The faults inside each region. */
  readonly inside: FaultProfile;
  /** Milliseconds between two faults of the lines between regions. Undefined: these have none. */
  readonly cutGapMsMax: number | undefined;
  /** The longest cut. */
  readonly cutMsMax: number;
  readonly phonesMax: number;
  /** Each run has one of these rules for conflicts. */
  readonly rules: readonly ResolverSetting[];
  /** The part of edits that delete. */
  readonly deletions: number;
  /** Each run has one of these. Default: each region copies from all. */
  readonly topologies?: readonly ReplicationTopology[];
}

const inside: FaultProfile = {
  faults: [
    'crash',
    'crash_all',
    'pause',
    'partition',
    'isolate_leader',
    'new_leader',
    'bad_links',
    'slow_disk',
    'full_disk',
    'clock_jump',
    'transfer',
    'wipe',
  ],
  gapMsMin: 100,
  gapMsMax: 1_500,
  isSwarm: true,
  driftMillionthsMax: 200,
};
const usual: RegionsProfile = {
  inside,
  cutGapMsMax: 1_200,
  cutMsMax: 3_000,
  phonesMax: 2,
  rules: ['keep', 'last-write-wins', 'merge', 'merge'],
  deletions: 0.12,
};

const profiles: Readonly<Record<string, RegionsProfile>> = {
  regions: usual,
  'regions-calm': { ...usual, inside: { ...inside, faults: [] }, cutGapMsMax: undefined },
  /** Regions are apart most of the time, and conflicts settle themselves. */
  'regions-settled': {
    ...usual,
    inside: { ...inside, faults: ['isolate_leader', 'transfer'] },
    cutGapMsMax: 300,
    rules: ['last-write-wins', 'merge'],
  },
  /** The leaders that pull fail again and again. */
  'regions-leaders': {
    ...usual,
    inside: {
      ...inside,
      faults: ['crash', 'isolate_leader', 'new_leader', 'transfer', 'wipe'],
      gapMsMax: 400,
    },
  },
  /** A change passes through other regions on its way, unless one of them is cut off for long. */
  'regions-in-line': { ...usual, cutGapMsMax: 3_000, topologies: ['ring', 'star:a', 'star:b'] },
  'regions-phones': { ...usual, phonesMax: 4, deletions: 0.25 },
};

export const regionsProfileNames: readonly string[] = Object.keys(profiles);

export function regionsProfileNamed(name: string): RegionsProfile | undefined {
  return Object.hasOwn(profiles, name) ? profiles[name] : undefined;
}
