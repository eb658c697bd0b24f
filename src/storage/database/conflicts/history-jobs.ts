/**
 * Runs a merge job (merge-jobs.ts) that reads the history of a document, for the background resolver, the review of pushed
 * revisions and a restore. Only the job finds out which ancestors it needs, so it is repeated until it has them all.
 */

import type { Database } from '../database.ts';
import type { DocumentHead } from '../storage/records.ts';
import { documentHistoryInWriteBatch } from './batch-field-versions.ts';
import type { MergeJobInput, MergeJobResult } from './merge-jobs.ts';
import { mergeBudgetError, scheduleMergeJob, textMergeWeightPerByte } from './merge-queue.ts';
import {
  buildConflictMergeInput,
  type ConflictMergeInput,
  type ConflictMergeRequest,
  type MergeNeedsAncestorsResult,
} from './merge-sides.ts';

type HistoryJobName = 'mergeConflictSides' | 'reviewPushedRevision' | 'areLeavesSuperseded' | 'forkIntoSides';

interface HistoryJobOptions {
  readonly signal?: AbortSignal;
  /** The weight of what the request has beside its leaves. */
  readonly extraWeight?: number;
  readonly onBegin?: () => void;
}

/** @throws TercetError for which `isMergeBudgetError` holds */
export async function scheduleHistoryJob<Name extends HistoryJobName>(
  database: Database,
  head: DocumentHead,
  name: Name,
  request: ConflictMergeRequest & Omit<MergeJobInput<Name>, keyof ConflictMergeInput>,
  { extraWeight = 0, onBegin, signal }: HistoryJobOptions = {},
): Promise<Exclude<MergeJobResult<Name>, MergeNeedsAncestorsResult>> {
  const { digest } = database.applySettings();
  for (let { needed } = request; ;) {
    const input = database.preview((batch) =>
      buildConflictMergeInput(documentHistoryInWriteBatch(batch, head, digest), { ...request, needed }),
    );
    if (input === undefined) throw mergeBudgetError('mergeHeapMegabytesMax');
    const read = () => {
      onBegin?.();
      return { input: input as MergeJobInput<Name>, weight: weightOfMergeInput(input) + extraWeight };
    };
    const result = await scheduleMergeJob({ tenant: `database:${database.name}`, name, signal, read });
    if (!needsAncestors(result)) return result as Exclude<MergeJobResult<Name>, MergeNeedsAncestorsResult>;
    needed = [...needed, ...result.revisions];
  }
}

function needsAncestors(result: unknown): result is MergeNeedsAncestorsResult {
  return (result as Partial<MergeNeedsAncestorsResult>).kind === 'needs';
}

export function weightOfMergeInput({ bytes, rule, steps }: ConflictMergeInput): number {
  return bytes * (rule === 'text' ? textMergeWeightPerByte : 1) + steps;
}
