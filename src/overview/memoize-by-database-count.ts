/** Caches monitoring statistics that scan all databases, for a node's health report and its replication metrics. */

import type { Clock } from '../runtime/ports.ts';

const databasesMin = 1_000;
const cacheMsPerDatabase = 0.5;

/**
 * The more databases there are, the longer a value is kept, so open consoles take a small share of the node's time. A
 * node with few databases computes the value each time.
 */
export function memoizeWithTtlByDatabaseCount<Value>(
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
