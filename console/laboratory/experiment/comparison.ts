/** The way of a round of anti-entropy down the hash tree, read from its questions. Each question names the parts that differ. */

import { digest128 } from '../../../simulation/digest.ts';
import type { LabRun } from '../../../simulation/laboratory/run.ts';
import type { MerkleTreeRequest } from '../../../src/core/leaderless/anti-entropy.ts';
import { hashDocumentId, merkleBucketOf, merkleTreeFanOut } from '../../../src/core/leaderless/merkle-buckets.ts';

export const levels = 4;
const stalled = 500_000;

export interface Comparison {
  readonly from: string;
  readonly to: string;
  /** The time at which the asking replica learned that the roots differ. */
  readonly at: number;
  /** From the top, the children of the first node that differs in the row above. */
  readonly rows: readonly (readonly ('differs' | 'equal' | 'empty')[])[];
  /** The documents in the buckets of the last row that differ. */
  readonly documents: readonly string[];
}

/** The latest comparison that has found a difference until this time. */
export function comparisonAt(run: LabRun, time: number): Comparison | undefined {
  const requests = run.events.flatMap((event) => {
    if (event.kind !== 'sent' || event.message.kind !== 'narrow' || event.at > time) return [];
    const { question: request } = event.message.detail as { question: Exclude<MerkleTreeRequest, { kind: 'root' }> };
    return [
      {
        ...event,
        ...(request.kind === 'buckets' ? { level: levels, indexes: request.buckets } : request),
      },
    ];
  });
  let steps: typeof requests = [];
  for (const request of requests) {
    const last = steps.at(-1);
    const isSameRound = request.from === last?.from && request.to === last.to;
    // Several replicas compare at once. A new round replaces the shown one only if that is complete or has stalled.
    const isFree = last === undefined || last.level === levels || request.at > last.at + stalled;
    if (request.level === 1 && (isFree || isSameRound)) steps = [request];
    else if (isSameRound && request.level === last.level + 1) steps.push(request);
  }
  if (steps.length === 0) return undefined;
  const { at, from, to } = steps[0]!;
  const { nodes } = run.state(at);
  const ids = [...new Set([from, to].flatMap((name) => nodes[name]!.documents.map(({ id }) => id)))];
  const indexOf = (id: string, level: number) =>
    Math.floor(merkleBucketOf(hashDocumentId(id, digest128)) / merkleTreeFanOut ** (levels - level));
  const rows = steps.map(({ indexes, level }) => {
    const first = indexes[0]! - (indexes[0]! % merkleTreeFanOut);
    return Array.from({ length: merkleTreeFanOut }, (_, child) => {
      if (indexes.includes(first + child)) return 'differs';
      return ids.some((id) => indexOf(id, level) === first + child) ? 'equal' : 'empty';
    });
  });
  const buckets = steps[levels - 1]?.indexes ?? [];
  return { from, to, at, rows, documents: ids.filter((id) => buckets.includes(indexOf(id, levels))) };
}
