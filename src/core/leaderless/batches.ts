/** Cuts what leaderless replicas send each other (writes, hints, anti-entropy) into batches that fit a frame. */

export interface ReplicaMessageBatchLimits {
  readonly itemsMax: number;
  /** A larger item goes alone. */
  readonly bytesMax: number;
}

/** Far below the limit of a frame, so that clients' writes do not wait long behind a batch. */
export const replicaMessageBatchBytesMax = 4 * 1_048_576;

/** How many items form the next batch, by their sizes in bytes: at least one. Reads no more sizes than it needs. */
export function countItemsInNextBatch(
  sizes: Iterable<number>,
  { bytesMax, itemsMax }: ReplicaMessageBatchLimits,
): number {
  let length = 0;
  let bytes = 0;
  for (const size of sizes) {
    bytes += size;
    if (length > 0 && bytes > bytesMax) break;
    length += 1;
    if (length >= itemsMax) break;
  }
  return length;
}
