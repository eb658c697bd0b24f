/**
 * The record that says where the content of an attachment is, for blobs.ts and for snapshots. The first chunks may be in the
 * cluster's bucket, and the others are on the disk under their indexes:
 *
 *   a small content, or no bucket         disk    0 1 2 3 4 5 6 7 8 9
 *   a large content                       bucket  0 1 2 3 4 5 6 7 8 9
 *   the bucket failed in a long upload    bucket  0 1 2 3      disk  4 5 6 7 8 9
 *
 * A replica sends another one the chunks on its disk, and the record.
 */

import { type BucketContent, bucketChunkBytes } from '../../objects/content-objects.ts';
import type { ObjectByteRange } from '../../objects/object-store.ts';
import { BucketUnavailableError, type ContentBucket } from './content-bucket.ts';

export interface BlobRecord {
  readonly digest: string;
  readonly length: number;
  /** No other upload has this name, also when no chunk is on the disk. */
  readonly chunkSet: string;
  readonly bucket?: BucketContent | undefined;
}

/** A chunk or a record, as a replica installs it. */
export type BlobPart =
  | { readonly kind: 'chunk'; readonly chunkSet: string; readonly index: number; readonly bytes: Uint8Array }
  | (BlobRecord & { readonly kind: 'blob'; readonly blob: string });

/** The chunks on the disk have the indexes from `first` up to but not including `count`. */
export function diskChunksOf({ bucket, length }: Pick<BlobRecord, 'bucket' | 'length'>): {
  readonly first: number;
  readonly count: number;
} {
  return { first: Math.ceil((bucket?.length ?? 0) / bucketChunkBytes), count: Math.ceil(length / bucketChunkBytes) };
}

export function isWhollyInBucket({ bucket, length }: Pick<BlobRecord, 'bucket' | 'length'>): boolean {
  return bucket?.length === length;
}

/**
 * Whether a replica keeps its intact record when the same content arrives again.
 *
 * A new upload always replaces a record in the bucket, because people repair a lost object by uploading the file again. Another
 * replica's record may be the one that was repaired, so the later one wins: names begin with the time of their upload.
 */
export function keepsBlobRecord(present: BlobRecord, arrived: BlobRecord, { isCopy }: { readonly isCopy: boolean }) {
  if (present.bucket === undefined) return isCopy || !isWhollyInBucket(arrived);
  return isCopy && arrived.bucket !== undefined && arrived.bucket.name <= present.bucket.name;
}

/** @throws BucketUnavailableError, TercetError `damaged_data` */
export function readBucketPart(
  bucket: ContentBucket | undefined,
  content: BucketContent,
  range?: ObjectByteRange,
): AsyncIterable<Uint8Array> {
  if (bucket === undefined) throw new BucketUnavailableError('It has no bucket.');
  return bucket.read(content, range);
}
