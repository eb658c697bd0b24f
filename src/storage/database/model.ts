/**
 * The types of the storage layer's interface: revisions, edits, queries, rows of the changes feed, replication settings
 * and rights. HTTP, the replicator and the replication strategies use them to call `Database`.
 */

import type { ReplicationStrategyName } from '../../core/config/strategies.ts';
import type { AttachmentStub, RenderableDocument, RevisionPath } from '../../core/document/document.ts';
import type { RevisionId } from '../../core/document/graph/revision.ts';
import type { HlcStamp } from '../../core/document/hlc-stamp.ts';
import type { ClaimedUpgrade } from '../../core/document/merge/claimed-upgrade.ts';
import type { FieldRules } from '../../core/document/merge/field-rules.ts';
import type { TercetError } from '../../core/errors/errors.ts';
import type { LeaderlessSettings } from '../../core/leaderless/leaderless-settings.ts';
import type { StrategySwitchState, SwitchCutoverCommand } from '../../core/replication/switch-state.ts';
import type { Tenant } from '../../core/runtime/time-slices.ts';
import type { ConflictResolverSetting } from './settings.ts';
import type { CrdtStatePreparer } from './text/crdt-state-preparer.ts';

export interface DocumentRevision {
  readonly id: string;
  readonly revision: RevisionId;
  readonly deleted: boolean;
  /** A canonical JSON object without underscore fields, in UTF-8. It must not be modified. */
  readonly body: Uint8Array;
  readonly attachments: readonly AttachmentStub[];
  /** Present when `path` was requested (`revs`). */
  readonly path?: RevisionPath | undefined;
  /** Present when it was requested (`revs_info`). */
  readonly revisionsInfo?: readonly RevisionInfo[] | undefined;
  /** Live leaves other than the winner. Present when they were requested and there are any. */
  readonly conflicts?: readonly RevisionId[] | undefined;
  /** Deleted leaves other than the winner. Present when they were requested and there are any. */
  readonly deletedConflicts?: readonly RevisionId[] | undefined;
  /** Present when it was requested (`local_seq`). */
  readonly localSequence?: number | undefined;
  /** All parents of a merge, the tree parent first; present with `path`. */
  readonly parents?: readonly RevisionId[] | undefined;
  /** The time and the author of the revision, if known. In single-leader databases without a rule only those of devices have a stamp. */
  readonly stamp?: HlcStamp | undefined;
}

export interface RevisionInfo {
  readonly revision: RevisionId;
  readonly status: 'available' | 'missing' | 'deleted';
}

export interface DocumentReadOptions {
  /** A revision to read instead of the winner. It is found even when it is deleted. */
  readonly revision?: RevisionId;
  /** With `revision`: read the leaf that came from it, if there is one. */
  readonly latest?: boolean;
  readonly path?: boolean;
  readonly revisionsInfo?: boolean;
  readonly conflicts?: boolean;
  readonly deletedConflicts?: boolean;
  readonly localSequence?: boolean;
}

export type DocumentReadOutcome =
  | { readonly kind: 'found'; readonly document: DocumentRevision }
  | { readonly kind: 'missing' }
  /** The winner is a tombstone. */
  | { readonly kind: 'deleted' };

export type OpenRevsReadOutcome =
  | { readonly kind: 'found'; readonly document: DocumentRevision }
  | { readonly kind: 'missing'; readonly revision: string };

export interface RevsDiffResult {
  readonly missing: readonly string[];
  readonly possibleAncestors: readonly string[];
}

/** An attachment of an edit: a content that is stored already, or a reference to an attachment of the base revision. */
export type AttachmentEdit =
  | KeepAttachmentEdit
  | {
      readonly kind: 'stored';
      readonly name: string;
      readonly contentType: string;
      readonly blob: BlobReference;
      readonly revpos?: number;
    };

export interface KeepAttachmentEdit {
  readonly kind: 'keep';
  readonly name: string;
  readonly digest?: string;
  readonly revpos?: number;
  /** The stub's `content_type`. A replicated revision gets this type. An edit only chooses by it among the sides that it resolves. */
  readonly statedType?: string;
}

/** A content that is durable in the database; see Database.storeBlob. */
export interface BlobReference {
  /** The content's SHA-256 in lowercase hex. */
  readonly blob: string;
  /** The content's digest as `md5-<base64>`. */
  readonly digest: string;
  readonly length: number;
}

/** The author of a write, as functions of design documents see it. */
export interface WriteUserContext {
  /** Undefined for an anonymous author. */
  readonly name: string | undefined;
  readonly roles: readonly string[];
  readonly isAdmin: boolean;
}

/** A write that functions of design documents may refuse; see write-validator.ts. */
export interface ValidatableWrite {
  /** Undefined when the node itself brings the write: it was validated where it was first written. */
  readonly author?: WriteUserContext | undefined;
  /** The functions that passed the write. Undefined when no function had to. */
  readonly passed?: ValidationFunctions | undefined;
}

/** The functions that are in force at one moment. Every change makes a new array, so two are compared by identity. */
export type ValidationFunctions = readonly DesignDocumentText[];

export interface DesignDocumentText {
  readonly id: string;
  /** Identifies the text. */
  readonly digest: string;
  /** The document as clients read it. Undefined when the disk lost it. */
  readonly text: string | undefined;
}

/** An ordinary write. It must name the leaf that it replaces; otherwise it is a conflict. */
export interface DocumentEdit extends ValidatableWrite {
  readonly id: string;
  /** The leaf that this edit replaces. Undefined for a new document, or one whose winner is deleted. */
  readonly base: RevisionId | undefined;
  readonly deleted: boolean;
  readonly body: Uint8Array;
  readonly attachments: readonly AttachmentEdit[];
  /** The name of the user who writes. */
  readonly user?: string | undefined;
  /**
   * Resolves a conflict: all live leaves that the writer has seen, of which `base` is the best. The edit replaces them
   * all. It is refused as a conflict when there is another live leaf.
   */
  readonly sides?: readonly RevisionId[] | undefined;
  /**
   * A key from a client that may send the edit again. Equal edits with one key are done once; see edited-revision.ts.
   */
  readonly idempotencyKey?: string | undefined;
  /** The key that the edits of a bulk request have in common; see retry-fence.ts. */
  readonly requestKey?: string | undefined;
  /** The last edit of this document by the same client, if the key names one; see client/documents/previous-writes.ts. */
  readonly follows?: RevisionId | undefined;
  /** The time of the first attempt of a retried edit, by this node's clock, if the client tells it; see edit-stamps.ts. */
  readonly firstAttemptMs?: number | undefined;
  /** What the `upgrade` of the writer's app does to the document, if the writer tells that. */
  readonly upgrade?: ClaimedUpgrade | undefined;
  /** The writer names neither an app nor its `upgrade`, as a script does; see hidden-edits.ts. */
  readonly isOutsideApp?: boolean | undefined;
  /** The edit stands for a patch (patch-queue.ts). With `repeated`, `base` is the revision that an earlier attempt has made. */
  readonly patch?: 'new' | 'repeated' | undefined;
  /** Set by the database, which writes the edit again when its batch has left the state of its text to a thread. */
  readonly states?: CrdtStatePreparer | undefined;
}

export type EditOutcome =
  | { readonly kind: 'written'; readonly id: string; readonly revision: RevisionId }
  | { readonly kind: 'failed'; readonly id: string; readonly error: TercetError; readonly revision?: RevisionId };

/** A revision that was made elsewhere (`new_edits: false`). It joins the graph unchanged, and is never a conflict. */
export interface ReplicatedRevision extends ValidatableWrite {
  readonly id: string;
  readonly revision: RevisionId;
  /** The path from the revision back to its oldest known ancestor. */
  readonly path: RevisionPath;
  readonly deleted: boolean;
  readonly body: Uint8Array;
  readonly attachments: readonly AttachmentEdit[];
  /** All parents of a merge, the tree parent first; `path` names only that one. */
  readonly parents?: readonly RevisionId[] | undefined;
  /** The time and the author of the revision, if known. When two stamps of one revision meet, the lower one is kept. */
  readonly stamp?: HlcStamp | undefined;
  /** The field versions (storage/stored-field-versions.ts). The key is part of stored and sent formats. */
  readonly marks?: string | undefined;
  /**
   * Present when a client brings the revision, because its clock may be wrong. Without a stamp, the revision then counts
   * as made at its arrival. `madeMs` is the time at which it was made, by a node's clock, if the client can tell.
   */
  readonly from?: { readonly user: string | undefined; readonly madeMs?: number | undefined } | undefined;
  /** How long before its arrival a device has made the revision. `stamp` then has the time of the arrival. */
  readonly ageMs?: number | undefined;
  /** Whether another database with `fields` has recorded its field versions. Both must start from the same ones, so none completes them. */
  readonly isRecorded?: true | undefined;
  /** Only of a client's tombstone: the revisions that the database must have to take it; see admission/ends-of-sides.ts. */
  readonly reliesOn?: readonly RevisionId[] | undefined;
  /** The document with which validation functions compare it; see admission/replicated-write-reviewer.ts. */
  readonly former?: RenderableDocument | undefined;
}

export interface DatabaseInfo {
  readonly name: string;
  readonly documentCount: number;
  readonly deletedDocumentCount: number;
  /** The number of documents in conflict; see {@link Database.openConflicts}. */
  readonly openConflicts: number | undefined;
  readonly updateSequence: string;
  readonly purgeSequence: string;
  readonly incarnation: string;
  readonly compactRunning: boolean;
  /** The approximate bytes on disk of all data of the database. */
  readonly fileBytes: number;
  /** The part of `fileBytes` that a compaction would keep. */
  readonly activeBytes: number;
  /** The bytes of bodies and attachments in the form for clients. */
  readonly externalBytes: number;
}

export interface AllDocumentsQuery {
  readonly startKey?: string;
  readonly endKey?: string;
  readonly inclusiveEnd?: boolean;
  readonly descending?: boolean;
  readonly skip?: number;
  readonly limit?: number;
  readonly includeDocuments?: boolean;
  readonly conflicts?: boolean;
  /** Whether a document that the disk lost gets a row with its error, instead of failing the whole list. */
  readonly showsLost?: boolean;
}

export interface AllDocumentsRow {
  readonly id: string;
  readonly revision: RevisionId;
  /** True only in answers for explicit keys. */
  readonly deleted: boolean;
  /** Present with `includeDocuments`, unless deleted. */
  readonly document?: DocumentRevision;
  /** Present with `showsLost` when the disk lost the document. Only its id is known then. */
  readonly error?: TercetError;
}

export interface ChangeRow {
  /** An opaque token for the position after this row. */
  readonly sequence: string;
  readonly id: string;
  readonly deleted: boolean;
  /** The winner first; with `style: 'all_docs'` every leaf. */
  readonly revisions: readonly RevisionId[];
  /** Present with `includeDocuments`, also for tombstones. */
  readonly document?: DocumentRevision;
}

export interface ChangesQuery {
  /** A sequence token, `0` or `now`. */
  readonly since: string;
  /** With `all_docs` a row names all leaves, and otherwise only the winner. */
  readonly style?: 'main_only' | 'all_docs';
  readonly descending?: boolean;
  /** The number of rows after filtering. */
  readonly limit?: number;
  readonly includeDocuments?: boolean;
  readonly conflicts?: boolean;
  /** Leaves out the deleted documents up to this place, for a reader that never had them. Not with `descending`. */
  readonly omitsDeletionsThrough?: number;
  /** Selects rows. */
  readonly filter?: ChangesFilter;
  /** Whether to wait for more rows after the last one, until `signal` or `patience` aborts. */
  readonly live?: boolean;
  /** Aborts when the reader wants no more rows. */
  readonly signal?: AbortSignal;
  /**
   * Aborts when the waiting time is over, at the latest together with `signal`. Rows that exist at that moment are still
   * given.
   */
  readonly patience?: AbortSignal;
  /** Whose time slices the reading takes, where many may read at once. */
  readonly tenant?: Tenant;
}

export type ChangesFilter =
  | { readonly kind: 'ids'; readonly ids: ReadonlySet<string> }
  | { readonly kind: 'design' }
  | {
      readonly kind: 'matcher';
      /** Gets the winning revision of a changed document. The feed leaves the change out when the answer is false. */
      readonly matches: (document: DocumentRevision) => boolean | Promise<boolean>;
    }
  /** Decides on several documents at once, asynchronously. With `style: 'all_docs'` it decides on each leaf separately. */
  | {
      readonly kind: 'function';
      /** Gives one answer for each revision, in the same order. True keeps the revision in the feed. */
      readonly passes: (documents: readonly DocumentRevision[]) => Promise<readonly boolean[]>;
    };

export interface ChangesBatch {
  /** Rows in order. Empty when a part of the feed was filtered out, and at the end of the present changes. */
  readonly rows: readonly ChangeRow[];
  /** The token of the last sequence that was read, whether or not its row matched. */
  readonly lastSequence: string;
  /** The number of changes after `lastSequence`, before filtering. Undefined when the next batch follows at once. */
  readonly pending: number | undefined;
}

/** The way in which a single-leader database acknowledges writes, unless a request asks for another. */
export interface AckSettings {
  readonly policy: 'async' | 'semi-sync' | 'sync';
  /** For semi-sync: the number of followers that must have a write on disk, not counting the leader. */
  readonly followers: number | 'majority';
  /**
   * The reaction when the policy is not met in time: continue to wait, acknowledge with a warning (202), or return an
   * error with an unknown outcome.
   */
  readonly onTimeout: 'block' | 'degrade' | 'fail';
  readonly timeoutMs: number;
}

/** The replication that a client requests for a database, and that a log carries. */
export type ReplicationStrategyChoice = StrategySwitchHistory & StrategyChoice;

type StrategyChoice =
  | {
      readonly strategy: 'multi-leader';
      readonly ack?: undefined;
      readonly settings?: undefined;
      readonly owners?: undefined;
    }
  | {
      readonly strategy: 'single-leader';
      readonly ack: AckSettings;
      readonly settings?: undefined;
      readonly owners?: undefined;
    }
  | {
      readonly strategy: 'leaderless';
      readonly ack?: undefined;
      readonly settings: LeaderlessSettings;
      /**
       * The nodes that hold the replicas. The leader chooses them at creation, and they stay the same when other nodes
       * come or go. Absent before they are chosen, and in databases of earlier builds, whose replicas follow the list of
       * nodes.
       */
      readonly owners?: readonly LeaderlessOwnerNode[];
    };

/** The fields that the commands of a switch add to a replication. No client requests them. */
export interface StrategySwitchHistory {
  readonly switching?: ActiveStrategySwitch | undefined;
  readonly lastSwitch?: EndedStrategySwitch | undefined;
  /** The databases that this one has succeeded, oldest first. */
  readonly past?: readonly PreSwitchDatabase[] | undefined;
}

/** A switch to another strategy that is under way. */
export interface ActiveStrategySwitch extends StrategySwitchState<StrategyChoice> {
  /** The identity that the successor will have. Clients know the switch by it. */
  readonly identity: string;
  /** The successor's rule for conflicts, unless it is leaderless. */
  readonly resolver: ConflictResolverSetting;
  /** The successor's rules for fields. Null removes them. Absent: the database has none, and gets none. */
  readonly fields?: FieldRules | null | undefined;
  readonly startedAtMs: number;
}

export interface EndedStrategySwitch extends Pick<ActiveStrategySwitch, 'identity' | 'startedAtMs' | 'tries'> {
  readonly from: ReplicationStrategyName;
  readonly to: ReplicationStrategyName;
  readonly endedAtMs: number;
  /** Why the switch was taken back. Absent: it succeeded. */
  readonly takenBack?: string;
}

export interface PreSwitchDatabase
  extends DatabaseCreatedAtLogIndex,
    ClusterDatabaseIdentity,
    Pick<SwitchCutoverCommand, 'at' | 'gathered'> {
  /** See instance-start-time.ts. */
  readonly instance: string;
}

export interface LeaderlessOwnerNode {
  readonly node: string;
  /** The disk id with which the node became an owner. With another disk, the node started without the database. */
  readonly disk: string;
  /** Identifies when the node replaced another owner. It lacks documents until it has bootstrapped after that. */
  readonly joined?: string;
  /** The owners whose place it took, the first one first. */
  readonly replaced?: readonly string[];
}

export interface DatabaseCreatedAtLogIndex {
  /** The index of the log entry that created the database. It identifies the database in the group's log. */
  readonly reference: number;
}

/** The identity of a database whose replicas count changes by themselves, and so have different incarnations. */
export interface ClusterDatabaseIdentity {
  /** The same on all nodes, and unique even when a forced membership used a `reference` twice. */
  readonly identity: string;
}

export interface RegionRaftGroupRef {
  /** Identifies the region's group, whose log carries the content here. Absent: this node writes by itself. */
  readonly region?: string;
}

export type DatabaseReplicationConfig =
  /** Only this node knows the database. A database with the same name on another node becomes a replica of it. */
  | (Extract<ReplicationStrategyChoice, { strategy: 'multi-leader' }> & {
      readonly reference?: undefined;
      readonly region?: undefined;
      /** The database to which this one still has to bring its documents, after which it is deleted. */
      readonly movesInto?: string;
      /** The identity of that database. Another one may have its name later, and gets nothing. */
      readonly movesIntoIdentity?: string;
      /** The place up to which this one has only what an earlier switch had gathered. Absent: no switch has set it aside. */
      readonly movesAfter?: number;
    })
  | (Extract<ReplicationStrategyChoice, { strategy: 'multi-leader' }> &
      DatabaseCreatedAtLogIndex &
      ClusterDatabaseIdentity &
      RegionRaftGroupRef)
  | (Extract<ReplicationStrategyChoice, { strategy: 'single-leader' }> &
      DatabaseCreatedAtLogIndex & { readonly region?: undefined })
  | (Extract<ReplicationStrategyChoice, { strategy: 'leaderless' }> &
      DatabaseCreatedAtLogIndex &
      ClusterDatabaseIdentity & { readonly region?: undefined });

export type PurgeOutcome = ReadonlyMap<string, readonly RevisionId[]>;

/** The purge of one document, as replicas pass it on; see writing/purge.ts. */
export interface ReplicatedPurge {
  readonly id: string;
  /** The leaves that were purged. */
  readonly revisions: readonly RevisionId[];
  /** The revisions that only these leaves kept. */
  readonly ancestors: readonly RevisionId[];
  /** A revision with a later stamp was written again, and stays. */
  readonly timeMs: number;
}

export interface SecurityGroup {
  readonly names: readonly string[];
  readonly roles: readonly string[];
}

/** Other fields have no meaning for a node, but are stored. */
export interface SecurityObject {
  readonly admins: SecurityGroup;
  readonly members: SecurityGroup;
  /** Set by `tercet restore` while the database has only a part of its documents. Only server admins may use it then. */
  readonly tercet_restoring?: boolean;
  /** See access/database-security.ts, sharing/rights.ts and sharing/titles.ts. Earlier releases stored any JSON under these names. */
  readonly tercet_readers?: unknown;
  readonly tercet_managers?: unknown;
  readonly tercet_invitations?: unknown;
  readonly tercet_title?: unknown;
}
