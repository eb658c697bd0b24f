/** Planted bugs of the stream between leaders; see ../canaries.ts. Each is a choice of the simulated regions around the cores. */

interface PlantedStreamBug {
  readonly explanation: string;
  /** The checker that must find it. */
  readonly checker: string;
  /** The first seed to try, so that tests do not have to search for a rare moment. Default 1. */
  readonly seedFirst?: number;
}

export const streamBugs = {
  'copied-by-name': {
    explanation: 'the stream names databases by their names, which a later database may have too',
    checker: 'identity',
  },
  'position-trusted': {
    explanation: 'a new leader takes a position of the former one for its own',
    checker: 'equality',
  },
  'replica-unannounced': {
    explanation: 'the reader is not told that a replica was created or replaced',
    checker: 'equality',
    seedFirst: 4,
  },
  'checkpoint-outlives-replica': {
    explanation: 'an emptied replica keeps its checkpoints',
    checker: 'claims',
  },
  'failed-write-counted': {
    explanation: 'a batch that a full disk refused counts as written',
    checker: 'claims',
  },
  'forgetting-unnoticed': {
    explanation: 'the source goes on from a place that its disk has forgotten and given again',
    checker: 'claims',
    seedFirst: 5,
  },
  'missing-uncounted': {
    explanation: 'a new leader does not read how many documents the checkpoint has passed',
    checker: 'claims',
    seedFirst: 12,
  },
  'recheck-trusted': {
    explanation: 'a recheck that could not copy a document reports it as present',
    checker: 'claims',
    seedFirst: 2,
  },
  'one-write-at-a-time': {
    explanation: 'a batch waits for the batches of other databases',
    checker: 'fairness',
  },
  'checkpoint-unread': {
    explanation: 'a new leader compares all revisions again',
    checker: 'cost',
  },
} as const satisfies Record<string, PlantedStreamBug>;

export type StreamBug = keyof typeof streamBugs;

export function streamBugNamed(name: string): StreamBug | undefined {
  return Object.hasOwn(streamBugs, name) ? (name as StreamBug) : undefined;
}
