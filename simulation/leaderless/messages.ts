/** The messages between simulated replicas of a leaderless database, and the requests of clients. */

import type { RevisionId } from '../../src/core/document/graph/revision.ts';
import type { HlcStamp } from '../../src/core/document/hlc-stamp.ts';
import type { MerkleTreeRequest, MerkleTreeResponse } from '../../src/core/leaderless/anti-entropy.ts';
import type { DocumentRevisionIds } from '../../src/core/leaderless/bucket-entries.ts';
import type { DeletedDocumentGrave } from '../../src/core/leaderless/graves.ts';
import type { LeaderlessSettings } from '../../src/core/leaderless/leaderless-settings.ts';
import type { RevisionWithPath } from '../../src/core/leaderless/replica-leaves.ts';
import type { ReplicaDocumentLeaves } from '../../src/replication/leaderless/messages/revision-codec.ts';
import type { GroupEntry } from './group.ts';

/** A revision as replicas send it. Its body is a unique number, which identifies its write. */
export interface ToldRevision extends RevisionWithPath {
  readonly id: string;
  readonly value: number;
  readonly stamp: HlcStamp | undefined;
}

export type PeerRequest =
  /** `standsInFor`: the owner for which the receiver is to keep the write, unless it is that owner. */
  | { readonly kind: 'join'; readonly revisions: readonly ToldRevision[]; readonly standsInFor?: string }
  | { readonly kind: 'repair'; readonly revisions: readonly ToldRevision[] }
  /** Answered only by a replica that may count for a read. */
  | { readonly kind: 'digest' | 'read'; readonly id: string }
  /** Answered by any replica that has the documents. */
  | { readonly kind: 'documents'; readonly id: string }
  | { readonly kind: 'question'; readonly question: MerkleTreeRequest }
  | { readonly kind: 'fetch'; readonly wanted: readonly DocumentRevisionIds[] }
  | { readonly kind: 'bury'; readonly graves: readonly DeletedDocumentGrave[] }
  /** Asks a node whether it is an owner and has everything that it once acknowledged, and which owners and members it knows. */
  | { readonly kind: 'standing' };

export type PeerReply =
  | { readonly kind: 'durable' }
  | { readonly kind: 'refused' }
  /** The answer does not count, because one of the two nodes is no owner or no member. The write may have happened. */
  | { readonly kind: 'unconfirmed' }
  /** The replica will never join some of the revisions: they are in quarantine. */
  | { readonly kind: 'rejected' }
  | { readonly kind: 'digest'; readonly digest: string | undefined }
  | ({ readonly kind: 'document' } & ReplicaDocumentLeaves<ToldRevision>)
  | { readonly kind: 'answer'; readonly answer: MerkleTreeResponse }
  | { readonly kind: 'fetched'; readonly revisions: readonly ToldRevision[] }
  | {
      readonly kind: 'standing';
      readonly isOwner: boolean;
      readonly isWhole: boolean;
      readonly owners: readonly string[];
      readonly members: readonly string[];
    };

export type PeerMessage =
  | { readonly kind: 'heartbeat' }
  /** From the leader of the group: its log, and the number of committed entries. */
  | { readonly kind: 'group'; readonly entries: readonly GroupEntry[]; readonly committed: number }
  | { readonly kind: 'request'; readonly call: string; readonly request: PeerRequest }
  | { readonly kind: 'reply'; readonly call: string; readonly reply: PeerReply };

export interface WriteRequest {
  readonly id: string;
  /** The leaf to replace. Undefined: the write creates the document. */
  readonly base: RevisionId | undefined;
  /** Further leaves to replace, which resolves their conflict. None of them wins against `base`. */
  readonly siblings?: readonly RevisionId[];
  readonly deleted: boolean;
  readonly value: number;
  readonly settings: LeaderlessSettings;
}

export type WriteAnswer =
  | {
      readonly kind: 'met' | 'partial';
      readonly revision: RevisionId;
      readonly durableOn: readonly string[];
      /** Those nodes of the answer that are no owners, as far as the coordinator knows. */
      readonly standIns: readonly string[];
    }
  | { readonly kind: 'unknown' | 'failed'; readonly revision: RevisionId }
  | { readonly kind: 'conflict' };

export interface ReadRequest {
  readonly id: string;
  readonly settings: LeaderlessSettings;
}

export type ReadAnswer =
  | { readonly kind: 'answered'; readonly leaves: readonly ToldRevision[]; readonly from: readonly string[] }
  | { readonly kind: 'unreached' };
