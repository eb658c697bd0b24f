/** Estimates `sizes.file` and `sizes.active` for `Database.info`, from the store's figure and the database's counters. */

/** LevelDB's figure leaves out its memtable, which holds about so many bytes of the latest writes, uncompressed. */
const memtableBytes = 16_777_216;

/** Assumes that all bytes compress equally well. Only `storedBytes` is counted after compression. */
export function estimateSizes(storedBytes: number, liveBytes: number, reclaimableBytes: number) {
  const storedReclaimable = Math.round((storedBytes * reclaimableBytes) / Math.max(1, liveBytes + reclaimableBytes));
  const activeBytes = storedBytes === 0 ? liveBytes : storedBytes - storedReclaimable;
  return {
    activeBytes,
    fileBytes: activeBytes + Math.max(storedReclaimable, Math.min(reclaimableBytes, memtableBytes)),
  };
}
