/** Halves a bulk write that a node or proxy refuses for its size or for one row. Imports and restores use it. */

export interface BatchBisectionOptions<Row, Result> {
  readonly send: (rows: readonly Row[]) => Promise<readonly Result[]>;
  /** Whether other rows, or fewer, might pass. Any other error ends the work. */
  readonly isCausedByRows: (error: unknown) => boolean | Promise<boolean>;
  readonly onRowRefused: (row: Row, error: Error) => readonly Result[] | Promise<readonly Result[]>;
}

/** Halves a refused request until its parts pass. The results are in the order of the rows. */
export async function sendBisectingOnRefusal<Row, Result>(
  rows: readonly Row[],
  options: BatchBisectionOptions<Row, Result>,
): Promise<readonly Result[]> {
  if (rows.length === 0) return [];
  try {
    return await options.send(rows);
  } catch (error) {
    if (!(await options.isCausedByRows(error))) throw error;
    if (rows.length === 1) return options.onRowRefused(rows[0]!, error as Error);
    const half = rows.length >> 1;
    const first = await sendBisectingOnRefusal(rows.slice(0, half), options);
    return [...first, ...(await sendBisectingOnRefusal(rows.slice(half), options))];
  }
}
