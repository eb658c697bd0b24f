/** Planted bugs of nodes that are being filled, and of drops; see ../canaries.ts. Most of them wrap a production core. */

import { initialReadinessStage, nextReadinessStage, notReadyReasonOf } from '../../src/core/replication/readiness.ts';
import { DropGuardWriteTracker } from '../../src/core/replication/unconfirmed-writes.ts';
import { decideRegionFormation } from '../../src/replication/multi-leader/core/region-formation.ts';

export const productionDecisions = {
  decideRegionFormation,
  initialReadinessStage,
  notReadyReasonOf,
  nextReadinessStage,
  UnconfirmedWriteTracker: DropGuardWriteTracker,
  /** Whether a fetched state keeps replicas as a drop does. */
  keepsAtState: true,
  /** Whether a replica that is kept gets the writes that are in the region's log only. */
  appliesRest: true,
};

export type BootstrapDecisions = Readonly<typeof productionDecisions>;

interface PlantedBootstrapBug {
  readonly explanation: string;
  readonly canary: Partial<BootstrapDecisions>;
  /** The checker that must find it. */
  readonly checker: string;
  /** The first seed to try, so that tests do not have to search for a rare moment. Default 1. */
  readonly seedFirst?: number;
}

export const bootstrapBugs: Readonly<Record<string, PlantedBootstrapBug>> = {
  'answers-in-replay': {
    explanation: "a node answers from the databases of long ago while it replays the cluster's log",
    canary: {
      notReadyReasonOf: (facts, use) => (facts.stage === 'replaying' ? undefined : notReadyReasonOf(facts, use)),
    },
    checker: 'wholeness',
  },
  'stage-forgotten': {
    explanation: 'a node that restarts while it is being filled takes its disk for a whole one',
    canary: { initialReadinessStage: (facts) => initialReadinessStage({ ...facts, stored: undefined }) },
    checker: 'wholeness',
    seedFirst: 28,
  },
  'whole-without-copy': {
    explanation: "a node is whole at the end of the cluster's log, with empty multi-leader databases",
    canary: {
      nextReadinessStage: (stage, facts) => nextReadinessStage(stage, { ...facts, hasPulledDatabases: false }),
    },
    checker: 'wholeness',
    seedFirst: 5,
  },
  'silent-region-ignored': {
    explanation: 'an emptied node that does not reach its region copies from another one, and goes on alone',
    canary: {
      nextReadinessStage: (stage, facts) =>
        nextReadinessStage(stage, {
          ...facts,
          sources: facts.sources?.filter(({ progress }) => progress !== 'silent'),
        }),
    },
    checker: 'majority',
    seedFirst: 27,
  },
  'writes-while-entering': {
    explanation: "a node takes writes with its one disk while it fetches its region's state",
    canary: { notReadyReasonOf: (facts, use) => notReadyReasonOf({ ...facts, place: 'alone' }, use) },
    checker: 'majority',
    seedFirst: 3,
  },
  'emptied-twice': {
    explanation: 'an emptied node of a region takes writes at once, and loses them with its next disk',
    canary: { notReadyReasonOf: (facts, use) => (use === 'write' ? undefined : notReadyReasonOf(facts, use)) },
    checker: 'durability',
    seedFirst: 6,
  },
  'waits-inside-region': {
    explanation: 'the state of its region does not make a node whole',
    canary: { nextReadinessStage: (stage, facts) => nextReadinessStage(stage, { ...facts, isRegionCurrent: false }) },
    checker: 'liveness',
    seedFirst: 3,
  },
  'answers-while-moving': {
    explanation: 'a node answers from the replica of its region before its own documents are in it',
    canary: { notReadyReasonOf: (facts, use) => notReadyReasonOf({ ...facts, isMovingIn: false }, use) },
    checker: 'wholeness',
    seedFirst: 4,
  },
  'empty-founder': {
    explanation: 'a node founds the group of its region before it is filled',
    canary: { decideRegionFormation: (facts) => decideRegionFormation({ ...facts, isBootstrapping: false }) },
    seedFirst: 952,
    checker: 'wholeness',
  },
  'waits-for-leader': {
    explanation: 'a whole node that starts while it is cut off waits for a leader without end',
    canary: {
      nextReadinessStage: (stage, facts) => nextReadinessStage(stage, { ...facts, sinceStartMs: 0, sinceAppliedMs: 0 }),
    },
    checker: 'availability',
    seedFirst: 148,
  },
  'drop-deletes-all': {
    explanation: 'a drop deletes a replica with writes that were acknowledged after it',
    canary: {
      UnconfirmedWriteTracker: class extends DropGuardWriteTracker {
        override drop() {
          return 'delete' as const;
        }
      },
    },
    checker: 'drops',
  },
  'notes-in-memory': {
    explanation: 'a restart forgets which databases have unconfirmed writes',
    canary: {
      UnconfirmedWriteTracker: class extends DropGuardWriteTracker {
        constructor() {
          super([]);
        }
      },
    },
    checker: 'drops',
    seedFirst: 36,
  },
  'confirms-too-much': {
    explanation: 'a read barrier also confirms writes that came after it began',
    canary: {
      UnconfirmedWriteTracker: class extends DropGuardWriteTracker {
        override confirm() {
          return super.confirm(this.beginRound());
        }
      },
    },
    checker: 'drops',
    seedFirst: 5,
  },
  'state-deletes-all': {
    explanation: 'a fetched state deletes the databases that it lacks, whatever they have',
    canary: { keepsAtState: false },
    checker: 'drops',
  },
  'region-log-skipped': {
    explanation: "acknowledged writes in the region's log are skipped because the drop was applied first",
    canary: { appliesRest: false },
    checker: 'drops',
  },
};
