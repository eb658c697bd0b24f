/** A size on disk for people, rounded up to whole megabytes. */

export function formatDiskSize(bytes: number): string {
  return bytes < 1e9 ? `${Math.ceil(bytes / 1e6)} MB` : `${Number((bytes / 1e9).toFixed(1))} GB`;
}
