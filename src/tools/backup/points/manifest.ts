/** The manifest of a point, and the encoding that it shares with summaries and notes of damage (docs/reference/formats.md). */

import { gunzipSync, gzipSync } from 'node:zlib';
import { OptionsError } from '../../../core/config/config.ts';
import { sha256Digest128 } from '../../../core/runtime/digest.ts';
import type { BucketContent } from '../../../storage/objects/content-objects.ts';
import {
  ArchivedObjectError,
  type ObjectRequestOptions,
  type ObjectStore,
  ObjectStoreError,
} from '../../../storage/objects/object-store.ts';
import type { PieceExtent } from '../capture/pieces.ts';
import type { BackupMissingData } from '../format/lines.ts';

const pointsFormat = 1;
const checksumLength = 32;
export const pointsPerSummary = 100;

/** A range of the point's data, which is the concatenation of its objects. */
export type PointDataRange = readonly [offset: number, bytes: number, checksum: string];

/** A small table lies in the manifest, and a large one in the data. */
export type PointTable<Row> =
  { readonly rows: readonly Row[] } | { readonly count: number; readonly blocks: readonly PointDataRange[] };

export type PointIndexRow =
  | readonly [database: string, extent: PieceExtent, position: string, range: PointDataRange]
  | readonly [database: string, extent: 'deleted'];

export type LocatedBucketContent = BucketContent & { readonly location: string };
export type PointContentRow = readonly [database: string, attachment: string, content: LocatedBucketContent];

/** An empty table is left out. */
export interface PointManifest {
  readonly number: number;
  /** The number of the chain's full point. */
  readonly chain: number;
  /** Random, and a part of the names of the data objects. Each attempt to write a point has its own. */
  readonly id: string;
  /** The id of the point that this one continues. A full point has none. */
  readonly previous: string | undefined;
  /** Milliseconds since 1970. The times of a chain ascend. */
  readonly at: number;
  readonly every_ms: number | undefined;
  readonly node: string;
  readonly cluster: string;
  /** Tells the cluster from one that was founded anew with the same uuid. Undefined until a node has named it. */
  readonly founding?: string | undefined;
  readonly version: string;
  /** All but the last one have the same size. */
  readonly objects: readonly (readonly [bytes: number, checksum: string])[];
  readonly index: PointTable<PointIndexRow> | undefined;
  /** The attachments in a bucket that the pieces of this point refer to. */
  readonly contents: PointTable<PointContentRow> | undefined;
  readonly lacks: PointTable<BackupMissingData> | undefined;
  readonly behind: PointTable<string> | undefined;
}

export interface ChainDamageNote {
  /** The first point that cannot be restored in full. Undefined: the damaged object has a copy. */
  readonly from: number | undefined;
  readonly reason: string;
}

export class DamagedPointError extends ObjectStoreError {
  /** The point that the damaged object belongs to. */
  readonly number: number;

  constructor(number: number, message: string) {
    super('damaged', message);
    this.number = number;
  }

  static ofObject(number: number, name: string, state: 'missing' | 'changed'): DamagedPointError {
    return new DamagedPointError(number, `${name} ${state === 'missing' ? 'is missing' : 'has changed'}.`);
  }
}

/** Readers get past an archived object as they get past a damaged one. But nobody notes it as damage, because it may come back. */
export class ArchivedPointError extends DamagedPointError {}

/** Resolves with the damage in place of a result. Other failures stay failures. */
export function resultOrPointDamage<Result>(work: Promise<Result>): Promise<Result | DamagedPointError> {
  return work.catch((error: unknown) => {
    if (error instanceof DamagedPointError) return error;
    throw error;
  });
}

export function isCompletePoint({ behind, lacks }: PointManifest): boolean {
  return behind === undefined && lacks === undefined;
}

export function formatPointTime(atMs: number): string {
  return new Date(atMs).toISOString();
}

export function encodePointRecord(number: number, value: object): Buffer {
  const packed = gzipSync(JSON.stringify({ tercet_points: pointsFormat, number, value }));
  return Buffer.concat([packed, Buffer.from(sha256Digest128(packed))]);
}

/** @throws DamagedPointError for a missing object, and for one that the store itself calls damaged or archived */
export async function getPointObject(
  store: ObjectStore,
  { name, number }: { readonly name: string; readonly number: number },
  options: Parameters<ObjectStore['get']>[1],
): Promise<Uint8Array> {
  const bytes = await store.get(name, options).catch((error: unknown) => {
    if (error instanceof ArchivedObjectError) throw new ArchivedPointError(number, error.message);
    const isDamage = error instanceof ObjectStoreError && error.kind === 'damaged';
    throw isDamage ? new DamagedPointError(number, error.message) : error;
  });
  if (bytes === undefined) throw DamagedPointError.ofObject(number, name, 'missing');
  return bytes;
}

/** @throws DamagedPointError, and OptionsError for a later format */
export async function readPointRecord<Value>(
  store: ObjectStore,
  { name, number }: { readonly name: string; readonly number: number },
  options: ObjectRequestOptions,
): Promise<Value> {
  const bytes = await getPointObject(store, { name, number }, options);
  const packed = bytes.subarray(0, -checksumLength);
  if (packed.length === 0 || sha256Digest128(packed) !== Buffer.from(bytes.subarray(packed.length)).toString())
    throw DamagedPointError.ofObject(number, name, 'changed');
  const record = JSON.parse(gunzipSync(packed).toString()) as { tercet_points: number; number: number; value: Value };
  if (record.tercet_points > pointsFormat)
    throw new OptionsError(
      `A newer version of Tercet wrote the points in ${store.location} (format ${record.tercet_points}): use that one.`,
    );
  if (record.number !== number) throw DamagedPointError.ofObject(number, name, 'changed');
  return record.value;
}
