import type { Clock } from '../runtime/ports.ts';

const databasesMin = 1_000;
const keptMsPerDatabase = 0.5;

/**
 * Keeps a figure that takes time for each database, and keeps it longer the more databases there are. So open consoles take a small
 * share of the node's time, however many there are. A node with few databases computes the figure each time.
 */
export function sparing<Figure>(
  { clock, databases }: { readonly clock: Clock; readonly databases: { names(): readonly string[] } },
  compute: () => Figure,
): () => Figure {
  let kept: { readonly figure: Figure; readonly until: number } | undefined;
  return () => {
    if (kept !== undefined && clock.monotonic() < kept.until) return kept.figure;
    const [figure, { length }] = [compute(), databases.names()];
    kept = length < databasesMin ? undefined : { figure, until: clock.monotonic() + length * keptMsPerDatabase };
    return figure;
  };
}
