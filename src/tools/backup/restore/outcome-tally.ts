/** Counts what a restore does to the documents of one database, shows its progress, and keeps some ids for the report. */

import { formatProgress } from '../../reporting/counts.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';
import type { DocumentRestoreOutcome, RestoreOutcomeCounts } from './documents.ts';
import type { RestoreRefusalReason } from './request-sender.ts';

const listedIdsMax = 5;
const documentsPerProgress = 1_000;

export interface DatabaseRestoreResult {
  readonly name: string;
  readonly outcomeCounts: RestoreOutcomeCounts;
  /** How many of the counted leaves are deletions or losing sides of conflicts. */
  readonly hiddenLeaves: number;
  /** The first ids of each outcome, and the number of further ones. */
  readonly examples: ReadonlyMap<DocumentRestoreOutcome, { readonly ids: ReadonlySet<string>; readonly more: number }>;
  readonly notes: readonly string[];
}

export class RestoreOutcomeTally implements DatabaseRestoreResult {
  readonly name: string;
  readonly outcomeCounts: RestoreOutcomeCounts = new Map();
  readonly examples = new Map<DocumentRestoreOutcome, { ids: Set<string>; more: number }>();
  readonly notes: string[] = [];
  hiddenLeaves = 0;
  readonly #progress: CliProgressReporter;
  readonly #expected: number;
  #counted = 0;
  #lastExampleId: string | undefined;

  /** @param expected the number of documents in the backup */
  constructor(name: string, progress: CliProgressReporter, expected = 0) {
    this.name = name;
    this.#progress = progress;
    this.#expected = expected;
  }

  /** @returns the outcome that was counted */
  count(id: string, predicted: DocumentRestoreOutcome, refusal?: RestoreRefusalReason): DocumentRestoreOutcome {
    const outcome = refusal !== undefined ? 'refused' : predicted;
    const count = (this.outcomeCounts.get(outcome) ?? 0) + 1;
    this.outcomeCounts.set(outcome, count);
    if (count <= listedIdsMax && refusal !== undefined) this.notes.push(`${id}: ${refusal}`);
    this.#counted += 1;
    if (this.#counted % documentsPerProgress === 0)
      this.#progress.show(`${this.name}: ${formatProgress(this.#counted, this.#expected)}`);
    return outcome;
  }

  /** The leaves of a document follow each other, and only the first one that changes something names it. */
  addExample(id: string, outcome: DocumentRestoreOutcome): void {
    if (outcome === 'unchanged' || outcome === 'newer' || id === this.#lastExampleId) return;
    this.#lastExampleId = id;
    const examples = this.examples.get(outcome) ?? { ids: new Set<string>(), more: 0 };
    this.examples.set(outcome, examples);
    if (examples.ids.size < listedIdsMax) examples.ids.add(id);
    else examples.more += 1;
  }
}
