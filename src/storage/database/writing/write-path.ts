/**
 * The interface through which `Database` hands a write to its replication strategy, with the options of a request. The
 * write goes directly into the local store (local-store-write-path.ts), through a replicated log, or to a quorum of
 * replicas. The database and all code above it work the same with each.
 */

import type { RevisionId } from '../../../core/document/graph/revision.ts';
import type { QuorumOverrides } from '../../../core/leaderless/presets.ts';
import type { QuorumWriteAcks } from '../../../core/leaderless/write-coordinator.ts';
import type { AuditTrail } from '../../../core/runtime/audit-trail.ts';
import type { StorageQuotaReservation } from '../admission/storage-quota.ts';
import type {
  AckSettings,
  BlobReference,
  DocumentEdit,
  EditOutcome,
  PurgeOutcome,
  ReplicatedPurge,
  ReplicatedRevision,
  WriteUserContext,
} from '../model.ts';
import type { DatabaseSettings } from '../settings.ts';
import type { BlobPart } from '../storage/blob-record.ts';
import type { BlobContent } from '../storage/blobs.ts';
import type { RevisionWriteSettings } from './apply-writes.ts';
import type { MultiDocumentTransaction, TransactionOutcome } from './transaction.ts';
import type { WriteBatch } from './write-batch.ts';

/** The options and callbacks of one write. Most apply only to replicated logs or leaderless databases. */
export interface DatabaseWriteOptions {
  readonly ack?: RequestedAckSettings | undefined;
  /** Names the writer in the audit log, where the database has audited writes. Default: the node itself. */
  readonly audit?: AuditTrail | undefined;
  /** The author of a local document, whom the size of the database may limit. Edits name their own. */
  readonly author?: WriteUserContext | undefined;
  /** Whether that author may write nothing but local documents. */
  readonly isOfReader?: boolean | undefined;
  /** The reservation in which the contents of the request count. Undefined: they may have any size. */
  readonly quota?: StorageQuotaReservation | undefined;
  /**
   * The user who writes, in the form that nodes send to each other. Only edits with it may be forwarded to the leader.
   */
  readonly onBehalfOf?: string | undefined;
  /**
   * The write must not wait before it is logged or refused, because others wait for it. If it would have to, it is not
   * begun, and rejects with DocumentBusy.
   */
  readonly mayNotWait?: true | undefined;
  /** Called before the write resolves, if there is a receipt. */
  readonly onReceipt?: ((receipt: SingleLeaderAckReceipt) => void) | undefined;
  /**
   * Flags the inserted revisions as late (late-revision.ts). Called before the write resolves, for each revision that
   * was overtaken, with the tombstone that keeps its content.
   */
  readonly onOvertaken?: (overtaken: OvertakenDeposedLeaderRevision) => void;
  /** The revisions or purges are copies from another node of the cluster, so no client is told that this node has them. */
  readonly isCopy?: boolean | undefined;
  /** The revisions come from a replica that was replaced, or from a deposed leader. No client writes them now. */
  readonly isMoved?: true | undefined;
  /** For a purge without a request: the purges of another replica. */
  readonly purges?: readonly ReplicatedPurge[];
  /** The base of a switch has gathered the write from another replica, so it passes a gate that is shut. */
  readonly isGathered?: true | undefined;
  /** The client sends a leaderless write to the other replicas itself, so this node stores it only here. */
  readonly coordinator?: 'client';
  /** The numbers of replicas for a leaderless write. Default: those of the database. */
  readonly quorum?: RequestedQuorum;
  /** Called with the receipt of a leaderless write; for a long write, once for each part. */
  readonly onQuorum?: (receipt: QuorumWriteReceipt) => void;
}

/** The settings by which a write path joins the revisions of an insert. */
export function settingsForInsert(
  settings: RevisionWriteSettings,
  { isCopy, isMoved }: DatabaseWriteOptions,
): RevisionWriteSettings {
  return isCopy === true || isMoved === true ? settings : { ...settings, isOfClient: true };
}

export interface OvertakenDeposedLeaderRevision {
  readonly id: string;
  readonly revision: RevisionId;
  readonly keptBy: RevisionId;
}

/** The numbers of replicas in total: see LeaderlessSettings. */
export type RequestedQuorum = QuorumOverrides;

/** The replicas that had a leaderless write on disk when the receipt was made. */
export interface QuorumWriteReceipt extends QuorumWriteAcks {
  /** False when the write is stored on fewer replicas than requested. */
  readonly met: boolean;
  readonly n: number;
  readonly w: number;
}

export type RequestedAckSettings = { readonly [name in keyof AckSettings]: AckSettings[name] | undefined };

export interface SingleLeaderAckReceipt {
  /** False when the write is stored, but the policy was not met in time. */
  readonly met: boolean;
  readonly policy: string;
  readonly term: number;
  readonly index: number;
  /** The nodes that had the write on disk when the receipt was made. */
  readonly durableOn: readonly string[];
  readonly elapsedMs: number;
}

export interface LocalDocumentUpdate {
  readonly id: string;
  readonly base: string | undefined;
  /** By default the write replaces only `base`. With `older` it replaces each version that is older than its own, and with `anything` all. */
  readonly replaces?: 'anything' | 'older';
  /** Undefined for a deletion. */
  readonly body: Uint8Array | undefined;
}

export interface DatabaseWritePath {
  /** Resolves once the edits are durable, with outcomes in their order. */
  edit(edits: readonly DocumentEdit[], options: DatabaseWriteOptions): Promise<EditOutcome[]>;
  /** Resolves once the revisions are durable, with outcomes in their order. */
  insert(revisions: readonly ReplicatedRevision[], options: DatabaseWriteOptions): Promise<EditOutcome[]>;
  /** Makes all edits or none. Absent where no single node decides on all writes. */
  transact?(transaction: MultiDocumentTransaction, options: DatabaseWriteOptions): Promise<TransactionOutcome>;
  purge(request: ReadonlyMap<string, readonly string[]>, options: DatabaseWriteOptions): Promise<PurgeOutcome>;
  /** Returns the new revision. */
  writeLocal(write: LocalDocumentUpdate, options: DatabaseWriteOptions): Promise<string>;
  changeSettings(change: Partial<DatabaseSettings>): Promise<void>;
  /** @throws TercetError, but never `write_outcome_unknown`, because no document names the content yet */
  storeBlob(content: BlobContent, bytesMax: number, options: DatabaseWriteOptions): Promise<BlobReference>;
  /** Resolves once the parts are committed, and installed here. Absent or undefined where no log carries contents. */
  logBlobParts?(parts: readonly BlobPart[]): Promise<void> | undefined;
  /**
   * Resolves once the last acknowledged write to the document can be read here. Absent or undefined when it can be read
   * already.
   * @throws TercetError `not_leader`, `service_unavailable` when this node cannot find out
   */
  readable?(id: string): Promise<void> | undefined;
  /**
   * Runs work that adds revisions to a document by itself, as resolving a conflict does. Absent or undefined when a
   * batch can do that directly.
   */
  rework?(id: string, work: (batch: WriteBatch) => void): Promise<void> | undefined;
  /** False when another node decides on edits, and this node forwards them. */
  decidesHere?(): boolean;
  /**
   * Resolves once acknowledged writes of these documents, and of all design documents, are committed here. Absent or
   * undefined when they are committed already.
   */
  whenCommitted?(ids: readonly string[]): Promise<void> | undefined;
  /** Resolves when all writes that were accepted before are durable. */
  flush(): Promise<void>;
}
