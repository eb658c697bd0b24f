/** Formats bytes as MB (rounded up) or GB, for the refusals and the CLI output of a switch of replication strategy. */

export function formatDiskSize(bytes: number): string {
  return bytes < 1e9 ? `${Math.ceil(bytes / 1e6)} MB` : `${Number((bytes / 1e9).toFixed(1))} GB`;
}
