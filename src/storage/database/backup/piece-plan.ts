/**
 * Compares a replica with the position that a continuous backup has of it, and decides what `POST /_backup/changes` sends.
 *
 * 1. Changes are sent only if this replica's feed begins with all changes up to the position. Otherwise the database goes whole.
 * 2. A replica that is known to be older than the position sends nothing, unless its leader has confirmed that it lacks nothing.
 */

import { createHash } from 'node:crypto';
import { type FeedPosition, feedPositionsInToken, parseSinceToken } from '../../../core/replication/feed-position.ts';
import { isDamagedDataError, readUnlessDamaged } from '../../store/damaged-values.ts';
import { blobDigestOfKey, databaseKeyKinds, databaseNumberOfKey, storeKeyToString } from '../../store/keys.ts';
import type { KeyValueStore } from '../../store/store.ts';
import type { Database } from '../database.ts';
import { readPurgedDocumentsRecord } from '../feed/removed-documents.ts';
import type { SnapshotReadContext } from '../reading/snapshot.ts';
import type { BlobRecord } from '../storage/blob-record.ts';
import { decodeJsonRecord } from '../storage/records.ts';
import type { DatabaseCounters } from '../writing/write-batch.ts';
import { digestLocalDocuments } from './changed-documents.ts';
import type { PiecePosition } from './piece-position.ts';

/** A replica as it was in the tick of the snapshot. */
export interface CapturedReplica {
  readonly database: Database;
  readonly records: SnapshotReadContext;
  /** Whether the log of a region writes the documents. */
  readonly isOfRegion: boolean;
  readonly counters: DatabaseCounters;
  /** See {@link pieceEpochOf}. */
  readonly epoch: readonly unknown[];
  /** The line with the settings, and the gaps that are known before anything is read. */
  readonly settings: unknown;
  /** See DueDatabase. */
  readonly unlistedIds: ReadonlySet<string> | undefined;
  /** See {@link digestDamagedKeys}. */
  readonly damage: string;
}

type ComparedState = Omit<PiecePosition, 'applied' | 'node'>;

export type PiecePlan =
  | { readonly kind: 'unchanged'; readonly state: ComparedState }
  | { readonly kind: 'whole'; readonly state: ComparedState }
  | {
      readonly kind: 'changes';
      readonly state: ComparedState;
      /** The place in the changes feed after which documents are sent. */
      readonly after: number;
      readonly unlistedDocumentIds: readonly string[];
      readonly localIds: readonly string[] | 'all';
    };

/** A purge removes leaves without a trace in the feed, and a rule that merges adds field versions to the lines of all leaves. */
export function pieceEpochOf(database: Database): readonly unknown[] {
  return [database.incarnation, database.purgeCursor(), database.purgedInfosLimit(), database.keepsFieldVersions];
}

/** Empty for a database without known damage. */
export function digestDamagedKeys(store: Pick<KeyValueStore, 'damage'>, { keys }: SnapshotReadContext): string {
  const damaged = store.damage().keys.filter((key) => databaseNumberOfKey(key) === keys.number);
  return damaged.length === 0 ? '' : digestOf(damaged.map(storeKeyToString).sort());
}

/** Whether the replica has the same feed as the position, and has not come as far. */
export function isReplicaBeforePosition({ counters, database }: CapturedReplica, position: PiecePosition): boolean {
  const fed = feedPositionOf(position);
  return database.isLogged && fed?.incarnation === database.incarnation && counters.lastSequence < fed.place;
}

/** @param position undefined asks for a whole piece */
export async function planPiece(replica: CapturedReplica, position: PiecePosition | undefined): Promise<PiecePlan> {
  const { counters, database, records, unlistedIds } = replica;
  const { forgottenPlace, purged } = readPurgedDocumentsRecord(records);
  const own = {
    sequence: database.feed.sequenceAt(counters.lastSequence),
    epoch: digestOf(replica.epoch),
    unlisted: digestOf([forgottenPlace, purged, counters.leaderless?.graves ?? 0, counters.amendments ?? 0]),
    settings: digestOf(replica.settings),
  };
  const after = position && continuedPlaceOf(replica, position, own);
  const bucketBlob = after === undefined ? undefined : await remainingBucketBlobOf(records, position!.bucketBlob);
  if (position === undefined || after === undefined || bucketBlob === undefined)
    return { kind: 'whole', state: { ...own, locals: await localsDigestOf(replica), damage: '', bucketBlob: '' } };

  const { localIds, locals } = await changedLocalsOf(replica, position);
  const unlistedDocumentIds = [...(unlistedIds ?? [])].filter((id) => !isLocalId(id));
  const state = { ...own, locals, damage: position.damage, bucketBlob };
  const hasLines =
    after < counters.lastSequence || unlistedDocumentIds.length > 0 || localIds === 'all' || localIds.length > 0;
  if (!hasLines && own.settings === position.settings) return { kind: 'unchanged', state };
  return { kind: 'changes', state, after, unlistedDocumentIds, localIds };
}

/** Undefined: the position does not count any more (invariant 1). */
function continuedPlaceOf(
  { counters, damage, database, unlistedIds }: CapturedReplica,
  position: PiecePosition,
  own: Pick<PiecePosition, 'epoch' | 'unlisted'>,
): number | undefined {
  const place = feedPositionOf(position)?.place;
  const isRepaired = position.damage !== '' && position.damage !== damage;
  const hasUnknownChanges = unlistedIds === undefined && position.unlisted !== own.unlisted;
  if (place === undefined || position.epoch !== own.epoch || isRepaired || hasUnknownChanges) return undefined;
  return place <= counters.lastSequence && database.feed.readThrough(position.sequence) === place ? place : undefined;
}

/**
 * Undefined: the pieces refer to the bucket, and the database has nothing there any more. It then goes whole once, at the end
 * of a move back, so that later points do not need the bucket.
 */
async function remainingBucketBlobOf({ keys, store }: SnapshotReadContext, known: string): Promise<string | undefined> {
  const isInBucket = (record: Uint8Array | undefined) =>
    record !== undefined && decodeJsonRecord<BlobRecord>(record).bucket !== undefined;
  if (known === '' || isInBucket(readUnlessDamaged(() => store.get(keys.blob(known))))) return known;
  // A damaged record is named by the piece that needs it.
  for await (const entries of store.scan(keys.range(databaseKeyKinds.blob), { onLost: () => undefined })) {
    const found = entries.find(({ value }) => isInBucket(value));
    if (found !== undefined) return blobDigestOfKey(found.key);
  }
  return undefined;
}

async function changedLocalsOf(
  replica: CapturedReplica,
  position: PiecePosition,
): Promise<{ readonly localIds: readonly string[] | 'all'; readonly locals: string }> {
  const { unlistedIds } = replica;
  if (unlistedIds === undefined) {
    const locals = await localsDigestOf(replica);
    return { localIds: locals !== '' && locals === position.locals ? [] : 'all', locals };
  }
  const localIds = [...unlistedIds].filter(isLocalId);
  // The position has to change with each piece, because only by it a session learns that the piece was not stored.
  return { localIds, locals: localIds.length === 0 ? position.locals : digestOf(position.locals) };
}

/** The piece itself names the damage, when it reads the same documents. */
function localsDigestOf({ database, records }: CapturedReplica): Promise<string> {
  return digestLocalDocuments(records, database.name).catch((error: unknown) =>
    isDamagedDataError(error) ? '' : Promise.reject(error),
  );
}

function feedPositionOf({ sequence }: PiecePosition): FeedPosition | undefined {
  return feedPositionsInToken(parseSinceToken(sequence))[0];
}

function isLocalId(id: string): boolean {
  return id.startsWith('_local/');
}

function digestOf(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('base64url').slice(0, 16);
}
