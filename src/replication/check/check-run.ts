/** Walks through databases step by step, and sums up what differs. `tercet check` runs it over HTTP, and the daily check inside a node. */

import { forEachConcurrently } from '../../core/runtime/bounded-concurrency.ts';
import type { DifferingDatabase } from '../../storage/database/check-record.ts';
import type { CheckStep } from '../services/replica-check.ts';

export interface CheckRunOptions {
  readonly databasesAtOnce: number;
  /** Undefined: the database has been deleted. */
  readonly step: (database: string, after: string | undefined) => Promise<CheckStep | undefined>;
}

export interface CheckRunResult {
  readonly complete: boolean;
  readonly differing: readonly DifferingDatabase[];
}

export async function checkDatabases(
  databases: readonly string[],
  { databasesAtOnce, step }: CheckRunOptions,
): Promise<CheckRunResult> {
  const differing: DifferingDatabase[] = [];
  let complete = true;
  await forEachConcurrently(databases, databasesAtOnce, async (database) => {
    const nodes = new Set<string>();
    let documents = 0;
    let after: string | undefined;
    do {
      const result = await step(database, after);
      if (result === undefined) return;
      for (const { odd } of result.differences) for (const { node } of odd) nodes.add(node);
      documents += result.differences.length;
      complete &&= result.gaps.length === 0;
      after = result.next;
    } while (after !== undefined);
    if (documents > 0) differing.push({ database, documents, nodes: [...nodes].sort() });
  });
  return { complete, differing };
}
