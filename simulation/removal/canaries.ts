/** Planted bugs of the removal of nodes; see ../canaries.ts. Each is a choice of the simulated nodes around the production core. */

interface PlantedRemovalBug {
  readonly explanation: string;
  /** The checker that must find it. */
  readonly checker: string;
}

export const removalBugs = {
  'gate-ignored': {
    explanation: 'a node goes on taking writes after it has said what it has',
    checker: 'last-copy',
  },
  'writes-under-way': {
    explanation: 'a node says what it has while earlier writes are on their way to its disk',
    checker: 'last-copy',
  },
  'closing-not-stored': {
    explanation: 'a node that has said what it has takes writes again after a restart',
    checker: 'last-copy',
  },
  'opened-by-any': {
    explanation: 'an attempt that fails opens the node, although another attempt is about to remove it',
    checker: 'last-copy',
  },
  'unknown-as-refused': {
    explanation: 'a node is opened again although the change of members may still be committed',
    checker: 'last-copy',
  },
  'silence-as-copy': {
    explanation: 'a member that does not answer counts as one that has everything',
    checker: 'last-copy',
  },
  'passed-over-forgotten': {
    explanation: 'a copy that has passed over a document counts as complete',
    checker: 'last-copy',
  },
  'no-second-look': {
    explanation: 'a document that was passed over is never fetched again',
    checker: 'liveness',
  },
  'closed-for-ever': {
    explanation: 'a node stays closed when the leader that closed it is gone',
    checker: 'availability',
  },
} as const satisfies Record<string, PlantedRemovalBug>;

export type RemovalBug = keyof typeof removalBugs;

export function removalBugNamed(name: string): RemovalBug | undefined {
  return Object.hasOwn(removalBugs, name) ? (name as RemovalBug) : undefined;
}
