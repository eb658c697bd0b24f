/** Places revisions in lanes, so that no line runs through a revision that it does not belong to. */

interface Linked {
  readonly rev: string;
  readonly parents: readonly string[];
}

export interface Line {
  /** Rows. `to` is behind the last row for a parent that is not listed. */
  readonly from: number;
  readonly to: number;
  /** The lane in which the line runs between them. */
  readonly lane: number;
}

/** @param revisions each before its parents. @returns the lane of each, and the lines to the parents */
export function layOut(revisions: readonly Linked[]): { lanes: number[]; lines: Line[] } {
  const rows = new Map(revisions.map(({ rev }, row) => [rev, row]));
  /** For each lane, the row at which its line ends. */
  const ends: number[] = [];
  const freeLane = (row: number) => [...ends, row].findIndex((end) => end <= row);
  const lines: Line[] = [];
  const lanes = revisions.map(({ parents }, row) => {
    const own = ends.includes(row) ? ends.indexOf(row) : freeLane(row);
    ends[own] = row;
    for (const [at, parent] of parents.entries()) {
      const to = rows.get(parent) ?? revisions.length;
      // Many sides of one parent share a lane.
      const shared = rows.has(parent) && own > 1 ? ends.indexOf(to) : -1;
      const lane = shared >= 0 ? shared : at === 0 ? own : freeLane(row);
      ends[lane] = to;
      lines.push({ from: row, to, lane });
    }
    return own;
  });
  return { lanes, lines };
}
