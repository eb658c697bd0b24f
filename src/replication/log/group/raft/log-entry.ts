/** The basic types of a Raft log, used by the core and its callers: terms, indexes, entries, members, snapshot metadata. */

import type { NodeId } from '../../../../core/replication/replication-core.ts';

declare const termBrand: unique symbol;
declare const logIndexBrand: unique symbol;

/** Raft's election number; 0 before the first election. */
export type RaftTerm = number & { readonly [termBrand]: true };

/** The first entry has index 1; 0 is the position before it. */
export type LogIndex = number & { readonly [logIndexBrand]: true };

export function asRaftTerm(value: number): RaftTerm {
  return value as RaftTerm;
}

export function asLogIndex(value: number): LogIndex {
  return value as LogIndex;
}

/** The index `count` entries further on, or back. */
export function offsetLogIndex(index: LogIndex, count: number): LogIndex {
  return (index + count) as LogIndex;
}

export function minLogIndex(left: LogIndex, right: LogIndex): LogIndex {
  return left < right ? left : right;
}

export function maxLogIndex(left: LogIndex, right: LogIndex): LogIndex {
  return left > right ? left : right;
}

/** An index together with the term of the entry there: equal positions mean equal logs up to there (§5.3). */
export interface LogPosition {
  readonly index: LogIndex;
  readonly term: RaftTerm;
}

/**
 * - `voter` has documents, votes and may lead.
 * - `witness` votes and keeps the positions of entries, but no documents; it never leads.
 * - `learner` has documents and neither votes nor counts.
 */
export type RaftMemberKind = 'voter' | 'witness' | 'learner';

export interface RaftMember {
  readonly id: NodeId;
  readonly kind: RaftMemberKind;
  /** The address at which others reach the member. The core does not use it; the node around it does. */
  readonly url?: string;
}

export interface RaftMembership {
  readonly members: readonly RaftMember[];
  /**
   * The term in which this membership was forced on the rest of a group; 0 if it never was. Members with a lower lineage have no
   * say towards those with a higher one, whatever their terms.
   */
  readonly lineage: RaftTerm;
  /**
   * Members that a forced membership left behind, or whose disks are lost, until their nodes are taken in again or removed. They
   * do not count, but the leader still speaks to them, because no other node would tell them. Never empty; absent if there are
   * none.
   */
  readonly leftBehind?: readonly RaftMember[];
}

/** A leadership record: who led in a term, and from which entry on. */
export interface LeaderEpoch {
  readonly term: RaftTerm;
  readonly leader: NodeId;
  readonly firstIndex: LogIndex;
}

export type RaftEntryBody =
  /** Opaque to the core. */
  | { readonly kind: 'data'; readonly data: Uint8Array }
  /** Begins an epoch: the entry without data that a new leader starts its term with (§8). */
  | { readonly kind: 'epoch'; readonly leader: NodeId }
  | { readonly kind: 'membership'; readonly membership: RaftMembership }
  /** Stands for data in a witness's log. */
  | { readonly kind: 'withheld' };

export interface RaftLogEntry extends LogPosition {
  readonly body: RaftEntryBody;
}

/** The facts that go with a snapshot of all entries through `index`, because these entries are gone. */
export interface RaftSnapshotMetadata extends LogPosition {
  /** Undefined: this replica does not belong to a group yet and waits to be taken in. */
  readonly membership: RaftMembership | undefined;
  /** Oldest first. */
  readonly epochs: readonly LeaderEpoch[];
}
