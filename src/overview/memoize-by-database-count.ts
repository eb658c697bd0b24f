import type { Clock } from '../runtime/ports.ts';

const databasesMin = 1_000;
const cacheMsPerDatabase = 0.5;

/**
 * Keeps a figure that takes time for each database, and keeps it longer the more databases there are. So open consoles take a small
 * share of the node's time, however many there are. A node with few databases computes the figure each time.
 */
export function memoizeByDatabaseCount<Value>(
  { clock, databases }: { readonly clock: Clock; readonly databases: { names(): readonly string[] } },
  compute: () => Value,
): () => Value {
  let cached: { readonly value: Value; readonly until: number } | undefined;
  return () => {
    if (cached !== undefined && clock.monotonic() < cached.until) return cached.value;
    const [value, { length }] = [compute(), databases.names()];
    cached = length < databasesMin ? undefined : { value, until: clock.monotonic() + length * cacheMsPerDatabase };
    return value;
  };
}
