/**
 * The dependencies and callbacks of one open database: store, key layout, clock, validation, quota, write routing.
 * databases.ts fills them in when it opens a database, and `Database` hands them to its parts.
 */

import type { DigestFunction } from '../../core/document/graph/revision.ts';
import type { LeaderlessSettings } from '../../core/leaderless/leaderless-settings.ts';
import type { Clock, RandomSource } from '../../core/runtime/ports.ts';
import type { DatabaseKeyBuilder } from '../store/keys.ts';
import type { KeyValueStore, StoreKeyRange } from '../store/store.ts';
import type { WriteRefusalLog } from './admission/refusal-log.ts';
import type { StorageQuotaRules } from './admission/storage-quota.ts';
import type { DatabaseTemplateValidationFunction, ValidationFunctionRunner } from './admission/write-validator.ts';
import type { Database } from './database.ts';
import type { WriteUserContext } from './model.ts';
import type { CompactionHolds } from './storage/compaction-holds.ts';
import type { ContentBucket } from './storage/content-bucket.ts';
import type { RangeReclaimer } from './storage/range-reclaimer.ts';
import type { PeerLeavesFetcher } from './storage/stemmed-sweep.ts';
import type { UnnamedContents } from './storage/unnamed-contents.ts';
import type { DatabaseWritePath } from './writing/write-path.ts';

export type DatabaseStoreAndKeyBuilder = Pick<ServerDatabaseContext, 'keys' | 'store'>;

/** Finds the account of a user or a server admin. */
export type UserFinder = (name: string) => WriteUserContext | undefined;

export interface ServerDatabaseContext {
  readonly name: string;
  readonly incarnation: string;
  readonly keys: DatabaseKeyBuilder;
  readonly range: StoreKeyRange;
  readonly store: KeyValueStore;
  readonly holds: CompactionHolds;
  readonly unnamed: UnnamedContents;
  readonly reclaimer: RangeReclaimer;
  readonly fetchPeerLeaves: PeerLeavesFetcher;
  /** Absent: all contents of attachments are on the disk. */
  readonly bucket?: ContentBucket | undefined;
  readonly digest: DigestFunction;
  readonly clock: Clock;
  readonly random: RandomSource;
  /** The name of this node, for the stamps that it makes: at most 255 ASCII characters. */
  readonly node: string;
  readonly leaderless?: { readonly resolver: () => LeaderlessSettings['resolver'] } | undefined;
  /** Returns the write path when the database does not write directly into its store. */
  readonly routeWrites?: ((database: Database, local: DatabaseWritePath) => DatabaseWritePath) | undefined;
  /** Asks functions that decide on writes. When it is absent, writes that need a decision fail with `not_implemented`. */
  readonly runValidation?: ValidationFunctionRunner | undefined;
  /** The function of the database's template. Must return the same object until the template changes. */
  readonly inherited?: ((database: string) => DatabaseTemplateValidationFunction) | undefined;
  /** For the validation of merges. Gives nothing while the node starts. */
  readonly userFinder?: (() => UserFinder | undefined) | undefined;
  /** Whether the replica is getting the documents of the others, so that it may lack a design document that they all have. */
  readonly isBootstrapping?: (database: string) => boolean;
  /** Whether another node is known to run a release before 0.6.0. */
  readonly hasOlderPeer?: () => boolean;
  /** Absent: the database may have any size. */
  readonly sizes?: StorageQuotaRules | undefined;
  /** Absent: no client writes to the database. */
  readonly refusals?: WriteRefusalLog;
  /** Whether writes come from a replicated log. Its entries may name contents that no revision here names yet. */
  readonly isLogged?: boolean;
  /** Whether the log is that of a region: other regions write, too, so revisions have stamps and conflicts are resolved. */
  readonly isOfRegion?: boolean;
  /** The records are a copy that another part writes, so no work in the background may change them. */
  readonly isCopy?: boolean;
  /** Called after every commit, with whether it added to the changes feed, and the ids that changed without a row there. */
  readonly onCommit: (hasChanges: boolean, unlistedIds?: ReadonlySet<string>) => void;
  readonly onBackgroundFailure: (work: string, cause: unknown) => void;
}
