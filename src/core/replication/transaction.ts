/**
 * Decides whether an optimistic transaction on a single-leader database commits: its writes of several documents count
 * only if the documents that the client has read are unchanged.
 *
 *     reads   lamp 4-a, order-7 absent        the leader has lamp 4-a, no order-7     commit
 *     writes  lamp 5-b, order-7 1-c           the leader has lamp 5-x, no order-7     conflict
 *                                             the leader has lamp 9-y, order-7 1-c    repeated
 *
 * The leader (log/writes/raft-log-write-path.ts) and the simulator keep the rules on which the decision rests:
 *
 * 1. All ids of a transaction are locked from the decision until its entry is applied.
 * 2. All writes are one entry, so one write that was made proves that all were made.
 * 3. The client hears of a commit only once the entry is committed, so no failover has to bring the entry back.
 * 4. A refusal, and a check of reads alone, count only after a read barrier, because a deposed leader has old data.
 */

/** Whether an earlier attempt has made a write, as far as the document's history tells. */
export type RetriedWriteStatus = 'made' | 'not_made' | 'forgotten';

export interface TransactionDecisionInput<Version> {
  /** Undefined stands for a document that is absent or deleted, here and in `current`. */
  readonly reads: ReadonlyMap<string, Version | undefined>;
  readonly current: (id: string) => Version | undefined;
  readonly traces: readonly RetriedWriteStatus[];
}

export type TransactionDecision =
  { readonly kind: 'commit' | 'repeated' | 'unknown' } | { readonly kind: 'conflict'; readonly id: string };

export function decideTransaction<Version>({
  current,
  reads,
  traces,
}: TransactionDecisionInput<Version>): TransactionDecision {
  // A transaction has outdated its own reads, so its repetition has to be recognised first.
  if (traces.includes('made')) return { kind: 'repeated' };
  if (traces.length > 0 && !traces.includes('not_made')) return { kind: 'unknown' };
  for (const [id, seen] of reads) if (current(id) !== seen) return { kind: 'conflict', id };
  return { kind: 'commit' };
}

/** The ids of invariant 1, each once. */
export function idsLockedByTransaction(
  reads: ReadonlyMap<string, unknown>,
  written: readonly string[],
): readonly string[] {
  return [...new Set([...reads.keys(), ...written])];
}
