/** Planted bugs of regions; see ../canaries.ts. Each is a choice of the simulated nodes around the cores. */

import { type Canary, plantedBugs } from '../canaries.ts';

export interface RegionsCanary {
  /** A bug in the group of each region. */
  readonly inGroups?: Canary;
  /** Conflicts are settled by the order in which the sides arrived at this region. */
  readonly resolvesByArrival?: boolean;
  /** Checkpoints name changes that the target may not have. */
  readonly promisesAhead?: boolean;
  /** Replications leave deletions out. */
  readonly dropsDeletions?: boolean;
  /** The group of a region takes in a node of another region as a voter. */
  readonly countsForeignVoter?: boolean;
}

export interface PlantedRegionsBug {
  readonly explanation: string;
  readonly canary: RegionsCanary;
  /** The profile of the runs in which a checker must find it, */
  readonly profile: string;
  /** the number of seeds within which it must be found, */
  readonly seedsMax: number;
  /** and the first of them, so that tests do not have to search for a rare moment. Default 1. */
  readonly seedFirst?: number;
}

export const regionsBugs: Readonly<Record<string, PlantedRegionsBug>> = {
  'settled-by-arrival': {
    explanation: 'a conflict is settled by the order in which its sides arrived at the region',
    canary: { resolvesByArrival: true },
    profile: 'regions-settled',
    seedsMax: 3,
    seedFirst: 7,
  },
  'checkpoint-ahead': {
    explanation: 'a checkpoint names changes that were read and not written yet',
    canary: { promisesAhead: true },
    profile: 'regions',
    seedsMax: 1,
  },
  'deletion-lost': {
    explanation: 'replications between regions leave deletions out',
    canary: { dropsDeletions: true },
    profile: 'regions-calm',
    seedsMax: 1,
    seedFirst: 6,
  },
  'acknowledged-alone': {
    explanation: 'the leader of a region acknowledges a write when its own disk has it',
    canary: { inGroups: plantedBugs['acknowledged-early']!.canary },
    profile: 'regions-calm',
    seedsMax: 1,
    seedFirst: 8,
  },
  'foreign-voter': {
    explanation: "a region's group counts the vote of a node in another region",
    canary: { countsForeignVoter: true },
    profile: 'regions',
    seedsMax: 1,
    seedFirst: 4,
  },
};

export const noRegionsCanary: RegionsCanary = {};
