/**
 * Gives the entries of a Raft log a maximum age, so that erased data leaves the log of an idle group too. RaftInstanceSupervisor
 * reports what is applied, and the group's maintenance task truncates what has expired. Each member does this by its own clock, and
 * needs no leader and no message for it.
 *
 * The entries that a member applies within an hour form a period, and expire together:
 *
 *     periods     after 0, since 08:10     after 900, since 09:30     the last one reaches to the applied index
 *     19:10       entries 1 to 900 have expired
 *
 * The periods are stored whenever one begins. If a crash loses that write, its entries count to the period before, and expire
 * earlier. A member that lacks expired entries fetches a snapshot.
 */

import type { Clock } from '../../../core/runtime/ports.ts';
import { readUnlessDamaged } from '../../../storage/store/damaged-values.ts';
import { raftLogPeriodsKey } from '../../../storage/store/keys.ts';
import type { RaftGroupKeyspace } from './founding.ts';

/** A running member has dropped an entry from memory and store at most this long after it applied the entry. */
export const logEntryAgeMsMax = 12 * 3_600_000;

const periodMs = 3_600_000;
/** Leaves time for the truncation itself. */
const expiresAfterMs = logEntryAgeMsMax - periodMs;

interface Period {
  /** The index before its first entry. */
  readonly after: number;
  /** By the wall clock, which goes on across restarts. */
  readonly sinceMs: number;
}

interface RaftLogEntryExpiryOptions extends RaftGroupKeyspace {
  readonly clock: Clock;
  readonly onFailure: (cause: unknown) => void;
}

export class RaftLogEntryExpiry {
  readonly #options: RaftLogEntryExpiryOptions;
  #periods: readonly Period[];
  #applied: number;

  /** The entries of a log without periods, such as that of an earlier release, count as applied now. */
  constructor(options: RaftLogEntryExpiryOptions, appliedIndex: number) {
    const { clock, group, store } = options;
    const stored = readUnlessDamaged(() => store.get(raftLogPeriodsKey(group)));
    this.#options = options;
    this.#applied = appliedIndex;
    this.#periods = stored === undefined ? [] : (JSON.parse(Buffer.from(stored).toString()) as Period[]);
    if (stored === undefined && appliedIndex > 0) this.#store([{ after: 0, sinceMs: clock.now() }]);
  }

  recordApplied(index: number): void {
    // The snapshot of a forced membership may end before the entries that it replaces.
    const after = Math.min(this.#applied, index);
    const now = this.#options.clock.now();
    const last = this.#periods.at(-1);
    this.#applied = index;
    if (last !== undefined && last.after <= after && now < last.sinceMs + periodMs) return;
    const earlier = this.#periods.filter((period) => period.after < after);
    // One expired period stands for all before it.
    const first = earlier.findLastIndex(({ sinceMs }) => now >= sinceMs + expiresAfterMs);
    this.#store([...earlier.slice(Math.max(first, 0)), { after, sinceMs: now }]);
  }

  /** The index through which entries have expired; 0: none has. */
  expiredThrough(): number {
    const now = this.#options.clock.now();
    // A clock that was set back must not keep entries for as long as it had been ahead.
    if (this.#periods.some(({ sinceMs }) => sinceMs > now + periodMs / 2))
      this.#store(this.#periods.map(({ after, sinceMs }) => ({ after, sinceMs: Math.min(sinceMs, now) })));
    const last = this.#periods.findLastIndex(({ sinceMs }) => now >= sinceMs + expiresAfterMs);
    return last < 0 ? 0 : Math.min(this.#periods[last + 1]?.after ?? this.#applied, this.#applied);
  }

  #store(periods: readonly Period[]): void {
    const { group, onFailure, store } = this.#options;
    this.#periods = periods;
    const value = Buffer.from(JSON.stringify(periods));
    store.commit([{ kind: 'put', key: raftLogPeriodsKey(group), value }]).catch(onFailure);
  }
}
