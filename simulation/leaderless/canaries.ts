/**
 * Planted bugs of leaderless databases; see ../canaries.ts. Production code does not know them: each is a choice of the
 * simulated replica around the cores.
 */

export interface LeaderlessCanary {
  /** A replica says that a write is durable before it is. */
  readonly acknowledgesEarly?: boolean;
  /** Stand-ins count although the database's quorum is strict. */
  readonly countsStandIns?: boolean;
  /** Different digests are treated as equal. */
  readonly ignoresDigests?: boolean;
  /** When time is up, a read answers with the replies that it has. */
  readonly answersWithFewer?: boolean;
  /** A repaired replica keeps only the revisions that it was sent. */
  readonly repairOverwrites?: boolean;
  /** Blocking read repair answers first and repairs afterwards. */
  readonly answersBeforeRepair?: boolean;
  /** Repairs are sent without the paths of their revisions. */
  readonly forgetsPaths?: boolean;
  /** A replica whose disk was replaced counts for reads at once. */
  readonly answersWhenEmpty?: boolean;
  /** A replica whose disk forgot writes continues as if it had them. */
  readonly trustsForgetfulDisks?: boolean;
  /** A replica that took another's place counts as filled from the start. */
  readonly answersWhileBootstrapping?: boolean;
  /** An owner is replaced before the others know that it was removed. */
  readonly replacesUnheard?: boolean;
  /** Tombstones are forgotten before other replicas and readers have them. */
  readonly forgetsEarly?: boolean;
  /** Tombstones are forgotten at any age. */
  readonly forgetsYoung?: boolean;
  /** Revisions of a buried document are applied without a check. */
  readonly believesTheDead?: boolean;
  /** Hints are sent to any node, and dropped when that node has them. */
  readonly handsToAnybody?: boolean;
  /** Graves keep only the tombstones, without their ancestors. */
  readonly gravesWithoutPaths?: boolean;
}

export interface PlantedLeaderlessBug {
  readonly explanation: string;
  readonly canary: LeaderlessCanary;
  /** The profile of the runs in which a checker must find it, */
  readonly profile: string;
  /** the number of seeds within which it must be found, */
  readonly seedsMax: number;
  /** and the first of them, so that tests do not have to search for a rare moment. Default 1. */
  readonly seedFirst?: number;
}

export const leaderlessBugs: Readonly<Record<string, PlantedLeaderlessBug>> = {
  'ack-before-durable': {
    explanation: 'a replica says that a write is durable before it is',
    canary: { acknowledgesEarly: true },
    profile: 'leaderless',
    seedsMax: 3,
  },
  'sloppy-as-strict': {
    explanation: 'stand-ins count for W although the quorum is strict',
    canary: { countsStandIns: true },
    profile: 'leaderless-cuts',
    seedsMax: 3,
    seedFirst: 33,
  },
  'digest-ignored': {
    explanation: 'digests that differ are taken for equal',
    canary: { ignoresDigests: true },
    profile: 'leaderless',
    seedsMax: 3,
    seedFirst: 2,
  },
  'fewer-than-r': {
    explanation: 'a read whose time is up answers with too few replies',
    canary: { answersWithFewer: true },
    profile: 'leaderless-cuts',
    seedsMax: 5,
    seedFirst: 4,
  },
  'repair-overwrites': {
    explanation: 'a repaired replica keeps only the revisions that it was sent',
    canary: { repairOverwrites: true },
    profile: 'leaderless-cuts',
    seedsMax: 10,
    seedFirst: 16,
  },
  'repair-not-awaited': {
    explanation: 'a read with blocking repair answers before R replicas have its answer',
    canary: { answersBeforeRepair: true },
    profile: 'leaderless-blocking',
    seedsMax: 5,
  },
  'path-forgotten': {
    explanation: 'repairs are sent without paths, so superseded revisions look like siblings',
    canary: { forgetsPaths: true },
    profile: 'leaderless-cuts',
    seedsMax: 5,
  },
  'empty-replica-asked': {
    explanation: 'a replica whose disk was replaced is asked for R like all others',
    canary: { answersWhenEmpty: true },
    profile: 'leaderless',
    seedsMax: 5,
    seedFirst: 23,
  },
  'forgetful-replica-asked': {
    explanation: 'a replica whose disk forgot writes is asked for R like all others',
    canary: { trustsForgetfulDisks: true },
    profile: 'leaderless-forgetful',
    seedsMax: 3,
    seedFirst: 128,
  },
  'tombstone-forgotten-early': {
    explanation: 'tombstones are forgotten before other replicas have them, and only this replica has a grave',
    canary: { forgetsEarly: true, believesTheDead: true },
    profile: 'leaderless-away',
    seedsMax: 8,
    seedFirst: 148,
  },
  'tombstone-forgotten-young': {
    explanation: 'tombstones are forgotten as soon as all replicas have them, even if other readers of the feed do not',
    canary: { forgetsYoung: true },
    profile: 'leaderless-entropy',
    seedsMax: 5,
    seedFirst: 18,
  },
  'way-back-forgotten': {
    explanation: 'a grave keeps the tombstone and not its way back, so a new life does not supersede the old one',
    canary: { gravesWithoutPaths: true },
    profile: 'leaderless-away',
    seedsMax: 5,
    seedFirst: 38,
  },
  'unfilled-owner-asked': {
    explanation: "a replica that took another's place counts for R before it is filled",
    canary: { answersWhileBootstrapping: true },
    profile: 'leaderless-replace',
    seedsMax: 5,
    seedFirst: 10,
  },
  'replaced-unheard': {
    explanation: 'an owner is replaced before the others know that it was removed',
    canary: { replacesUnheard: true },
    profile: 'leaderless-replace',
    seedsMax: 3,
    seedFirst: 259,
  },
  'hint-to-anybody': {
    explanation: 'a hint is dropped when a node that is not its owner has it',
    canary: { handsToAnybody: true },
    profile: 'leaderless-hints',
    seedsMax: 5,
  },
};

export const noLeaderlessCanary: LeaderlessCanary = {};
