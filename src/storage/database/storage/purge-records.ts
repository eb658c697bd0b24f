/**
 * Stores the purges of a replica. database/writing/purge.ts adds them. `_purged_infos` and devices that sync read the latest
 * ones, other replicas copy them in order, and each write looks up those of its document.
 *
 *   record   by purge sequence   the document and its purged leaves
 *   fence    by document         for each of its purges: all revisions that went, and the time
 *
 * A purge stays while it is among the last `_purged_infos_limit`, and for at least 90 days. Later purges delete it after that.
 * A record of an earlier release has no fence, and is not copied.
 */

import type { DigestFunction, RevisionId } from '../../../core/document/graph/revision.ts';
import { readUnlessDamaged } from '../../store/damaged-values.ts';
import { databaseKeyKinds } from '../../store/keys.ts';
import type { DatabaseStoreAndKeyBuilder } from '../context.ts';
import type { ReplicatedPurge } from '../model.ts';
import type { DatabaseScanContext } from '../reading/reads.ts';
import type { WriteBatch } from '../writing/write-batch.ts';
import { decodeJsonRecord, putJsonRecordOperation } from './records.ts';

export const purgeRetentionMs = 90 * 86_400_000;
/** A purge deletes at most so many old records, so that its batch stays short. */
const trimmedPerPurgeMax = 8;
/** A page ends after so many records and revisions together. */
const pageItemsMax = 2_000;
/** For each purge of a page, both ends read all fences of its document. So many of them count as one item. */
const fencesPerItem = 16;

export interface PurgeRecord {
  readonly id: string;
  readonly revisions: readonly RevisionId[];
}

interface StoredPurgeRecord extends PurgeRecord {
  /** The digest of this purge and of the cursor before it. */
  readonly chain?: string;
  readonly recordedMs?: number;
  /** No record before this sequence is left. */
  readonly oldest?: number;
}

export interface PurgeFence extends Omit<ReplicatedPurge, 'id'> {
  readonly sequence: number;
}

export interface ReplicatedPurgePage {
  readonly purges: readonly ReplicatedPurge[];
  /** The cursor after which the next page begins. */
  readonly through: string;
  readonly hasMore: boolean;
  /** Records after the reader's cursor have expired. */
  readonly hasGap?: boolean | undefined;
}

/** The records of a replica, as committed or as a batch has changed them. */
export interface PurgeRecordSource extends Pick<DatabaseStoreAndKeyBuilder, 'keys'> {
  readonly purgeSequence: number;
  readonly get: (key: Uint8Array) => Uint8Array | undefined;
}

/** A record that the disk has damaged counts as absent, because it must not stop writes. */
function read<Decoded>({ get }: PurgeRecordSource, key: Uint8Array): Decoded | undefined {
  const record = readUnlessDamaged(() => get(key));
  return record && decodeJsonRecord<Decoded>(record);
}

function recordAt(source: PurgeRecordSource, sequence: number): StoredPurgeRecord | undefined {
  return read(source, source.keys.ofNumber(databaseKeyKinds.purge, sequence));
}

export function readPurgeFences(source: PurgeRecordSource, id: string): readonly PurgeFence[] {
  return read<PurgeFence[]>(source, source.keys.ofText(databaseKeyKinds.purgeFence, id)) ?? [];
}

/** Records expire in their order. */
export function hasForgottenPurges(source: PurgeRecordSource): boolean {
  return source.purgeSequence > 0 && recordAt(source, 1) === undefined;
}

function writeFences(batch: WriteBatch, id: string, fences: readonly PurgeFence[]): void {
  const key = batch.purgeRecords.keys.ofText(databaseKeyKinds.purgeFence, id);
  batch.add(fences.length === 0 ? { kind: 'delete', key } : putJsonRecordOperation(key, fences));
}

/**
 * Names the purges through a sequence. A cursor means nothing to a replica that has other purges there, such as another node or one
 * whose directory was put back.
 */
export function purgeCursorOf(source: PurgeRecordSource, sequence = source.purgeSequence): string {
  return `${sequence}-${recordAt(source, sequence)?.chain ?? ''}`;
}

function oldestSequenceOf(source: PurgeRecordSource, limit: number): number {
  return recordAt(source, source.purgeSequence)?.oldest ?? Math.max(1, source.purgeSequence - limit + 1);
}

/** @param purge without a time, it stays on this replica */
export function recordPurge(
  batch: WriteBatch,
  purge: PurgeRecord | ReplicatedPurge,
  { digest, purgedInfosLimit }: { readonly digest: DigestFunction; readonly purgedInfosLimit: number },
): void {
  const before = batch.purgeRecords;
  const { id, revisions } = purge;
  const sequence = batch.nextPurgeSequence();
  const from = oldestSequenceOf(before, purgedInfosLimit);
  const oldest = deleteExpired(batch, from, Math.min(sequence - purgedInfosLimit, from + trimmedPerPurgeMax - 1));
  let record: StoredPurgeRecord = { id, revisions, oldest };
  if ('timeMs' in purge) {
    const { ancestors, timeMs } = purge;
    const chain = digest(Buffer.from(JSON.stringify([purgeCursorOf(before), id, revisions, timeMs])));
    record = { ...record, chain, recordedMs: batch.latestTimeMs };
    writeFences(batch, id, [...readPurgeFences(before, id), { sequence, revisions, ancestors, timeMs }]);
  }
  batch.add(putJsonRecordOperation(before.keys.ofNumber(databaseKeyKinds.purge, sequence), record));
}

/** Deletes records when the limit has become lower. */
export function trimPurgeRecords(
  batch: WriteBatch,
  { before, now }: { readonly before: number; readonly now: number },
) {
  const source = batch.purgeRecords;
  if (now < before) deleteExpired(batch, oldestSequenceOf(source, before), source.purgeSequence - now);
}

/** Returns the sequence of the first record that stays. */
function deleteExpired(batch: WriteBatch, from: number, through: number): number {
  const source = batch.purgeRecords;
  let sequence = from;
  for (; sequence <= through; sequence += 1) {
    const record = recordAt(source, sequence);
    if (record?.recordedMs !== undefined) {
      if (batch.latestTimeMs - record.recordedMs < purgeRetentionMs) break;
      const others = readPurgeFences(source, record.id).filter((fence) => fence.sequence !== sequence);
      writeFences(batch, record.id, others);
    }
    batch.add({ kind: 'delete', key: source.keys.ofNumber(databaseKeyKinds.purge, sequence) });
  }
  return sequence;
}

/** The purges after a cursor. They begin with the oldest one if the cursor is not of these records. */
export function readReplicatedPurges(
  source: PurgeRecordSource,
  after: string | undefined,
  limit: number,
): ReplicatedPurgePage {
  const known = Number.parseInt(after ?? '', 10);
  const isOurs = known >= 0 && known <= source.purgeSequence && purgeCursorOf(source, known) === after;
  const lastExpired = oldestSequenceOf(source, limit) - 1;
  const gap = lastExpired > (known || 0) && { hasGap: true };
  let through = Math.max(isOurs ? known : 0, lastExpired);
  const purges: ReplicatedPurge[] = [];
  for (let items = 0; through < source.purgeSequence && items < pageItemsMax; items += 1) {
    through += 1;
    const id = recordAt(source, through)?.id;
    const fences = id === undefined ? [] : readPurgeFences(source, id);
    const fence = fences.find(({ sequence }) => sequence === through);
    if (id === undefined || fence === undefined) continue;
    const { ancestors, revisions, timeMs } = fence;
    purges.push({ id, revisions, ancestors, timeMs });
    items += revisions.length + ancestors.length + Math.floor(fences.length / fencesPerItem);
  }
  return { purges, through: purgeCursorOf(source, through), hasMore: through < source.purgeSequence, ...gap };
}

/** All purges that the replica remembers, in pages. */
export function* readAllPurges(source: PurgeRecordSource, limit: number): Generator<readonly ReplicatedPurge[]> {
  for (let after: string | undefined, hasMore = source.purgeSequence > 0; hasMore;) {
    const page = readReplicatedPurges(source, after, limit);
    if (page.purges.length > 0) yield page.purges;
    [after, hasMore] = [page.through, page.hasMore];
  }
}

/** The records from a sequence on, oldest first. */
export async function* readPurgeRecords(
  { keys, store }: DatabaseScanContext,
  from: number,
): AsyncIterable<readonly PurgeRecord[]> {
  const first = keys.ofNumber(databaseKeyKinds.purge, Math.max(0, from));
  for await (const entries of store.scan(keys.range(databaseKeyKinds.purge, first))) {
    yield entries
      .map(({ value }) => decodeJsonRecord<PurgeRecord>(value))
      .map(({ id, revisions }) => ({ id, revisions }));
  }
}
