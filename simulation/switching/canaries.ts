/** Planted bugs of switching; see ../canaries.ts. Each is a choice of the simulated nodes around the production core. */

interface PlantedSwitchingBug {
  readonly explanation: string;
  /** The checker that must find it. */
  readonly checker: string;
  /** Only nodes and phones that were away show it. */
  readonly needsAbsence?: true;
}

export const switchingBugs = {
  'place-before-gates': {
    explanation: 'a node tells its last place while writes that passed other gates may still reach it',
    checker: 'durability',
  },
  'gate-at-first-step': {
    explanation: 'a write passes the gate before it waits for its lock, and nobody waits for it',
    checker: 'durability',
  },
  'gate-in-memory': {
    explanation: 'a node that restarts has an open gate',
    checker: 'durability',
  },
  'reopens-by-clock': {
    explanation: 'a node that hears no outcome opens its gate after a second',
    checker: 'durability',
  },
  'node-unheard': {
    explanation: 'the leader takes the earlier answer of a node that has fallen silent',
    checker: 'durability',
  },
  'end-taken-for-end': {
    explanation: 'a reader at the end of another feed goes on from the end of the base',
    checker: 'feeds',
  },
  'read-without-barrier': {
    explanation: 'a closed node answers reads from its old replica',
    checker: 'linearizability',
  },
  'waits-for-silent': {
    explanation: 'the leader waits for a silent node longer than the pause allows',
    checker: 'pause',
  },
  'successor-idle': {
    explanation: 'a new leader does not take up a database that it finds closed',
    checker: 'liveness',
  },
  'old-identity-counts': {
    explanation: 'a node stores revisions that were sent to the old database',
    checker: 'equality',
    needsAbsence: true,
  },
  'late-write-wins': {
    explanation: 'a write of a node that was away displaces one that the leader acknowledged',
    checker: 'linearizability',
    needsAbsence: true,
  },
  'late-replica-deleted': {
    explanation: 'a node that was away deletes its old replica',
    checker: 'durability',
    needsAbsence: true,
  },
  'graves-not-copied': {
    explanation: 'a copy of the base has its documents, and not its graves',
    checker: 'graves',
    needsAbsence: true,
  },
  'graves-end-with-leaderless': {
    explanation: 'graves judge arrivals in leaderless databases only',
    checker: 'graves',
    needsAbsence: true,
  },
  'checkpoint-never-expires': {
    explanation: 'a phone goes on from an old checkpoint, although a later deletion was forgotten',
    checker: 'graves',
    needsAbsence: true,
  },
  'place-kept-as-number': {
    explanation: 'a phone goes on from the same number in a feed that has another order',
    checker: 'phones',
    needsAbsence: true,
  },
  'old-edits-dropped': {
    explanation: 'a single leader acknowledges the edits of a phone, and drops those that do not continue a leaf',
    checker: 'durability',
    needsAbsence: true,
  },
} as const satisfies Record<string, PlantedSwitchingBug>;

export type SwitchingBug = keyof typeof switchingBugs;

export function switchingBugNamed(name: string): SwitchingBug | undefined {
  return Object.hasOwn(switchingBugs, name) ? (name as SwitchingBug) : undefined;
}
