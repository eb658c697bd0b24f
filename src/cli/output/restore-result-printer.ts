/** Prints the results of the CLI command `tercet restore`: counts of documents per database, or one sum for many. */

import type { DatabaseRestoreResult } from '../../backup/restore/database-restorer.ts';
import type { DocumentRestoreOutcome, RestoreOutcomeCounts } from '../../backup/restore/documents.ts';
import type { RestoreListener } from '../../backup/restore/restore-backup.ts';
import { formatCount } from '../../reporting/counts.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';

/** About one screen. */
const listedDatabasesMax = 20;

const outcomeTexts: Readonly<Record<DocumentRestoreOutcome, string>> = {
  restored: 'restored',
  revived: 'brought back after they had been deleted',
  overwritten: 'set back to the content of the backup',
  unchanged: 'there already',
  newer: 'newer there, and left so',
  deleted: 'deleted since, and left so (--revive brings them back)',
  conflict: 'written anew since: both versions are kept, as conflicts',
  refused: 'refused',
};

export class RestoreResultPrinter implements RestoreListener {
  readonly #progress: CliProgressReporter;
  readonly #outcomeCounts: RestoreOutcomeCounts = new Map();
  /** For each remark that was not printed, the number of databases that have it. */
  readonly #notes = new Map<string, number>();
  #databases = 0;
  #done = 0;

  constructor(progress: CliProgressReporter) {
    this.#progress = progress;
  }

  begin(databases: number): void {
    this.#databases = databases;
  }

  has(outcome: DocumentRestoreOutcome): boolean {
    return this.#outcomeCounts.has(outcome);
  }

  /** A database with refused documents is always named, because the operator has to look at it. */
  add({ outcomeCounts, name, notes }: DatabaseRestoreResult): void {
    this.#done += 1;
    for (const [outcome, count] of outcomeCounts)
      this.#outcomeCounts.set(outcome, (this.#outcomeCounts.get(outcome) ?? 0) + count);
    if (this.#databases <= listedDatabasesMax || outcomeCounts.has('refused')) {
      this.#progress.print([`${name}: ${formatOutcomeCounts(outcomeCounts)}`, ...notes].join('\n  '));
      return;
    }
    for (const note of notes) this.#notes.set(note, (this.#notes.get(note) ?? 0) + 1);
    this.#progress.show(`${formatCount(this.#done)} of ${formatCount(this.#databases)} databases`);
  }

  end(): void {
    if (this.#databases <= listedDatabasesMax) return;
    this.#progress.print(`${formatCount(this.#databases)} databases: ${formatOutcomeCounts(this.#outcomeCounts)}`);
    for (const [note, count] of this.#notes) this.#progress.print(`  ${formatCount(count)} of them: ${note}`);
  }
}

function formatOutcomeCounts(outcomeCounts: RestoreOutcomeCounts): string {
  const counts = Object.entries(outcomeTexts).flatMap(([outcome, text]) => {
    const count = outcomeCounts.get(outcome as DocumentRestoreOutcome);
    return count === undefined ? [] : [`${formatCount(count)} ${text}`];
  });
  return counts.length === 0 ? 'no documents' : counts.join('; ');
}
