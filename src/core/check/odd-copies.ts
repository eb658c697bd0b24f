/**
 * Decides whether the copies of a document differ or only lag, and which of them are odd. `tercet check` reads each replica three times.
 * Between the readings, each replica catches up with all others:
 *
 *     read │ catch up │ read │ catch up │ read
 *
 * 1. A leaf that one replica has in all three readings is a leaf of every healthy replica in the second one. The first catch-up
 *    has brought it there. If something had ended it there, the second catch-up would have brought that back. So lag is never
 *    a difference, and a document that people write all the time is judged too.
 * 2. Proof comes before votes: a history that has ended the leaf, or bytes from which the revision's id follows.
 * 3. The replicas of one log have one vote together, because they have copied each other's mistakes.
 * 4. A replica that is younger than the others has copied one of them, perhaps the odd one. It has no vote until it was found equal.
 * 5. A leaf that nobody has ended may be the only copy of a write. Only the majority of its own log can say that it is wrong.
 * 6. A repair keeps the body of an odd leaf, but not its attachments. So no verdict removes an attachment that can be read.
 */

import type { HlcStamp } from '../document/hlc-stamp.ts';
import type { LeafDigest } from './replica-digests.ts';

export interface InspectedLeaf extends LeafDigest {
  /** The revision's id follows from these bytes. Many ids also cover a key that is not stored, so false proves nothing. */
  readonly isProven: boolean;
  /** One digest for the contents of all attachments. Absent: the leaf has none. */
  readonly contents?: string | undefined;
  /** Tells a purged revision from one with the same id that was written again. */
  readonly stamp?: HlcStamp | undefined;
}

/** Stands for the leaves of a copy whose record cannot be read. */
export const unknownRevision = 'unknown';

/** One replica's copy of a document, at one moment. */
export interface InspectedCopy {
  readonly leaves: readonly InspectedLeaf[];
  /** Those leaves of other replicas that this one knows as replaced, deleted or purged. */
  readonly ended: readonly string[];
  /** Those that it has as deletions, under the same id. */
  readonly tombstones: readonly string[];
  /** False only if the replica has never had the document. */
  readonly mayHaveForgotten: boolean;
}

export interface ReplicaReadings {
  readonly node: string;
  /** The same for the replicas of one log. */
  readonly group: string;
  /** When the replica was made. Absent if a check has found the replicas equal since then. */
  readonly madeAtMs?: number | undefined;
  readonly readings: readonly [InspectedCopy, InspectedCopy, InspectedCopy];
}

/**
 * `outdated`: another replica has replaced the leaf. `returned`: it has deleted or purged the document. `changed`: the leaf has other bytes.
 * `lacking`: the replica lacks the leaf. `extra`: others know nothing of the leaf.
 */
export type CopyFault = 'unreadable' | 'outdated' | 'returned' | 'changed' | 'lacking' | 'extra';

export interface OddLeaf {
  readonly node: string;
  readonly revision: string;
  readonly fault: CopyFault;
}

export interface OddCopies {
  readonly odd: readonly OddLeaf[];
  /** The nodes whose copy is right. Empty when the evidence does not tell. */
  readonly right: readonly string[];
  /** If the evidence does not tell: the nodes that have no vote, because they have copied another replica. */
  readonly abstaining?: readonly string[] | undefined;
}

/** A replica that has gained or lost the leaf between two readings is in neither list. */
interface LeafDispute {
  readonly revision: string;
  readonly replicas: readonly ReplicaReadings[];
  readonly holders: ReadonlyMap<ReplicaReadings, InspectedLeaf>;
  readonly lacking: readonly ReplicaReadings[];
}

interface Finding {
  readonly odd: readonly OddLeaf[];
  readonly isCertain: boolean;
}

/** The nodes create their replicas of a new database one after the other, and their clocks differ. */
const creationSpreadMsMax = 10_000;

/**
 * Undefined: the copies are equal, or only lag.
 * @param hasCaughtUp false if the replicas did not catch up between the readings. Only the bytes of their leaves are judged then.
 */
export function judgeDocumentCopies(
  replicas: readonly ReplicaReadings[],
  { hasCaughtUp }: { readonly hasCaughtUp: boolean },
): OddCopies | undefined {
  const revisions = new Set(replicas.flatMap(({ readings }) => readings[0].leaves.map(({ revision }) => revision)));
  const all = [...revisions].map((revision) => disputeOf(revision, replicas));
  const disputed = all.filter(({ holders, lacking }) => hasCaughtUp && holders.size > 0 && lacking.length > 0);
  const proven = [...all.flatMap(judgeBytes), ...disputed.flatMap(judgeEnded)];
  const behind = new Set(
    proven.flatMap(({ odd }) => odd.flatMap(({ fault, node }) => (fault === 'changed' ? [] : node))),
  );
  const unended = disputed.filter((each) => each.revision !== unknownRevision && enderOf(each) === undefined);
  const findings = [
    ...proven,
    ...unended.filter(({ lacking }) => lacking.some(({ node }) => !behind.has(node))).flatMap(judgeUnended),
  ];
  const odd = findings.flatMap((finding) => finding.odd);
  if (odd.length === 0) return undefined;
  const others = replicas.map(({ node }) => node).filter((node) => odd.every((leaf) => leaf.node !== node));
  if (findings.every(({ isCertain }) => isCertain)) return { odd, right: others };
  return { odd, right: [], abstaining: copiesAmong(replicas).map(({ node }) => node) };
}

function copiesAmong(replicas: readonly ReplicaReadings[]): readonly ReplicaReadings[] {
  const oldestMs = Math.min(...replicas.map(({ madeAtMs = 0 }) => madeAtMs));
  return replicas.filter(({ madeAtMs = 0 }) => madeAtMs > oldestMs + creationSpreadMsMax);
}

function disputeOf(revision: string, replicas: readonly ReplicaReadings[]): LeafDispute {
  const holders = new Map<ReplicaReadings, InspectedLeaf>();
  const lacking: ReplicaReadings[] = [];
  for (const replica of replicas) {
    const seen = replica.readings.map(({ leaves }) => leaves.find((leaf) => leaf.revision === revision));
    if (seen.every((leaf) => leaf === undefined)) lacking.push(replica);
    else if (seen.every((leaf) => isSameLeaf(leaf, seen[0]))) holders.set(replica, seen[0]!);
  }
  return { revision, replicas, holders, lacking };
}

function isSameLeaf(one: InspectedLeaf | undefined, other: InspectedLeaf | undefined): boolean {
  return one?.digest === other?.digest && one?.stamp?.ms === other?.stamp?.ms;
}

function judgeBytes(dispute: LeafDispute): readonly Finding[] {
  const { holders } = dispute;
  const holding = (test: (digest: string | null) => boolean) =>
    [...holders].flatMap(([replica, { digest }]) => (test(digest) ? replica : []));
  const unreadable = finding(
    dispute,
    'unreadable',
    holding((digest) => digest === null),
  );
  const readable = [...holders.values()].filter(({ digest }) => digest !== null);
  if (readable.every(({ digest }) => digest === readable[0]!.digest)) return [unreadable];
  // Copies that differ only in the type of an attachment are all proven.
  const proven = new Set(readable.flatMap(({ digest, isProven }) => (isProven ? digest : [])));
  const digestOfRight =
    proven.size === 1
      ? [...proven][0]
      : majorityOf(votesOfGroups(dispute, (replica) => holders.get(replica)?.digest ?? undefined));
  const right = readable.find(({ digest, isProven }) => digest === digestOfRight && isProven === proven.size > 0);
  const isCertain =
    right !== undefined && readable.every(({ contents = right.contents }) => contents === right.contents);
  const changed = holding((digest) => digest !== null && digest !== right?.digest);
  return [unreadable, finding(dispute, 'changed', changed, isCertain)];
}

function enderOf({ lacking, revision }: LeafDispute): InspectedCopy | undefined {
  return lacking.map(({ readings }) => readings[1]).find(({ ended }) => ended.includes(revision));
}

function judgeEnded(dispute: LeafDispute): readonly Finding[] {
  const ender = enderOf(dispute);
  if (ender === undefined) return [];
  const holders = [...dispute.holders.keys()];
  if (!ender.tombstones.includes(dispute.revision))
    return [finding(dispute, ender.leaves.length > 0 ? 'outdated' : 'returned', holders)];
  return [finding(dispute, 'changed', [...holders, ...dispute.lacking], false)];
}

function judgeUnended(dispute: LeafDispute): readonly Finding[] {
  const { holders, lacking, revision } = dispute;
  const votes = votesOfGroups(dispute, (replica) => {
    if (lacking.includes(replica)) return false;
    return replica.readings[1].leaves.some((leaf) => leaf.revision === revision) || undefined;
  });
  const cannotHaveEnded = lacking.every(({ readings }) => !readings[1].mayHaveForgotten);
  const isOutvoted = votes.every((vote) => vote === false);
  if (majorityOf(votes) === true || (!isOutvoted && cannotHaveEnded)) return [finding(dispute, 'lacking', lacking)];
  if (isOutvoted && [...holders.values()].every((leaf) => leaf.contents === undefined))
    return [finding(dispute, 'extra', holders.keys())];
  return [finding(dispute, 'extra', holders.keys(), false), finding(dispute, 'lacking', lacking, false)];
}

function finding(
  { revision }: LeafDispute,
  fault: CopyFault,
  odd: Iterable<ReplicaReadings>,
  isCertain = true,
): Finding {
  return { odd: Array.from(odd, ({ node }) => ({ node, revision, fault })), isCertain };
}

function votesOfGroups<Vote>({ replicas }: LeafDispute, voteOf: (replica: ReplicaReadings) => Vote | undefined) {
  const copies = copiesAmong(replicas);
  const ownVoteOf = (replica: ReplicaReadings) => (copies.includes(replica) ? undefined : voteOf(replica));
  const groups = new Set(replicas.map(({ group }) => group));
  return Array.from(groups, (group) => majorityOf(replicas.filter((each) => each.group === group).map(ownVoteOf)));
}

function majorityOf<Vote>(votes: readonly (Vote | undefined)[]): Vote | undefined {
  return votes.find((vote) => 2 * votes.filter((other) => other === vote).length > votes.length);
}
