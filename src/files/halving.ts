/** Gets rows past a node or a proxy that refuses a whole request, for its size or for the sake of one row. */

export interface Halving<Row, Result> {
  readonly send: (rows: readonly Row[]) => Promise<readonly Result[]>;
  /** Whether other rows, or fewer, might pass. Any other error ends the work. */
  readonly isOfRows: (error: unknown) => boolean | Promise<boolean>;
  /** The results for a row that is refused even alone. */
  readonly alone: (row: Row, error: Error) => readonly Result[] | Promise<readonly Result[]>;
}

/** Halves a refused request until its parts pass. The results are in the order of the rows. */
export async function sendInHalves<Row, Result>(
  rows: readonly Row[],
  halving: Halving<Row, Result>,
): Promise<readonly Result[]> {
  if (rows.length === 0) return [];
  try {
    return await halving.send(rows);
  } catch (error) {
    if (!(await halving.isOfRows(error))) throw error;
    if (rows.length === 1) return halving.alone(rows[0]!, error as Error);
    const half = rows.length >> 1;
    const first = await sendInHalves(rows.slice(0, half), halving);
    return [...first, ...(await sendInHalves(rows.slice(half), halving))];
  }
}
