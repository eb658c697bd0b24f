/** Prints the results of the CLI command `tercet restore`: counts of documents per database, or one sum for many. */

import type { DocumentRestoreOutcome, RestoreOutcomeCounts } from '../../backup/restore/documents.ts';
import type { DatabaseRestoreResult } from '../../backup/restore/outcome-tally.ts';
import type { RestoreListener } from '../../backup/restore/restore-backup.ts';
import { formatCount, formatNameList } from '../../reporting/counts.ts';
import type { CliProgressReporter } from '../../reporting/progress.ts';

/** About one screen. */
const listedDatabasesMax = 20;
const listedChangedDatabasesMax = 100;

const outcomeTexts: Readonly<Record<DocumentRestoreOutcome, string>> = {
  restored: 'restored',
  revived: 'brought back after they had been deleted',
  overwritten: 'set back to the content of the backup',
  removed: 'deleted, because the backup does not have them',
  unchanged: 'there already',
  newer: 'newer there, and left so',
  deleted: 'deleted since, and left so (--revive brings them back)',
  purged: 'purged since, and left so (--revive brings them back)',
  unpurged: 'restored although they were purged since: purge them again if they must stay erased',
  conflict: 'written anew since, or more often than _revs_limit: both versions are kept, as conflicts',
  kept: 'perhaps written anew since, and left so (--fast-forward applies the later changes of the backup)',
  refused: 'refused',
};

/** The outcomes whose documents an operator wants to see before, or after, an overwrite. */
const exampleTitles: Readonly<Partial<Record<DocumentRestoreOutcome, string>>> = {
  restored: 'Restored',
  revived: 'Brought back',
  overwritten: 'Set back',
  removed: 'Deleted',
  purged: 'Purged',
  unpurged: 'Back after a purge',
  conflict: 'In conflict',
  kept: 'Perhaps written anew',
};

export class RestoreResultPrinter implements RestoreListener {
  readonly #progress: CliProgressReporter;
  readonly #outcomeCounts: RestoreOutcomeCounts = new Map();
  /** For each remark that was not printed, the number of databases that have it. */
  readonly #notes = new Map<string, number>();
  #databases = 0;
  #done = 0;
  #hiddenLeaves = 0;
  readonly #namesChanges: boolean;
  #changed = 0;

  /** @param options.namesChanges whether changed databases are named also among many, each with some ids */
  constructor(progress: CliProgressReporter, { namesChanges }: { readonly namesChanges: boolean }) {
    this.#namesChanges = namesChanges;
    this.#progress = progress;
  }

  begin(databases: number): void {
    this.#databases = databases;
  }

  has(outcome: DocumentRestoreOutcome): boolean {
    return this.#outcomeCounts.has(outcome);
  }

  /** A database with refused documents is always named, because the operator has to look at it. */
  add({ examples, hiddenLeaves, outcomeCounts, name, notes }: DatabaseRestoreResult): void {
    this.#hiddenLeaves += hiddenLeaves;
    this.#done += 1;
    for (const [outcome, count] of outcomeCounts)
      this.#outcomeCounts.set(outcome, (this.#outcomeCounts.get(outcome) ?? 0) + count);
    // Only the operator can decide about a document that was purged or may have been written anew, so each run names it.
    const changes = formatExamples(
      new Map([...examples].filter(([outcome]) => this.#namesChanges || outcome === 'kept' || outcome === 'unpurged')),
    );
    if (changes.length > 0) this.#changed += 1;
    const isListed = changes.length > 0 && this.#changed <= listedChangedDatabasesMax;
    if (this.#databases <= listedDatabasesMax || outcomeCounts.has('refused') || isListed) {
      this.#progress.print(
        [`${name}: ${formatOutcomeCounts(outcomeCounts, hiddenLeaves)}`, ...changes, ...notes].join('\n  '),
      );
      return;
    }
    for (const note of notes) this.#notes.set(note, (this.#notes.get(note) ?? 0) + 1);
    this.#progress.show(`${formatCount(this.#done)} of ${formatCount(this.#databases)} databases`);
  }

  end(): void {
    if (this.#databases <= listedDatabasesMax) return;
    const unlisted = this.#changed - listedChangedDatabasesMax;
    if (unlisted > 0) this.#progress.print(`and ${formatCount(unlisted)} more databases with changes`);
    this.#progress.print(
      `${formatCount(this.#databases)} databases: ${formatOutcomeCounts(this.#outcomeCounts, this.#hiddenLeaves)}`,
    );
    const notes = [...this.#notes].slice(0, this.#namesChanges ? listedDatabasesMax : undefined);
    for (const [note, count] of notes) this.#progress.print(`  ${formatCount(count)} of them: ${note}`);
    if (this.#notes.size > notes.length)
      this.#progress.print(`  and ${formatCount(this.#notes.size - notes.length)} more remarks`);
  }
}

function formatExamples(examples: DatabaseRestoreResult['examples']): string[] {
  return (Object.entries(exampleTitles) as [DocumentRestoreOutcome, string][]).flatMap(([outcome, title]) => {
    const { ids = [], more = 0 } = examples.get(outcome) ?? {};
    const quoted = [...ids].map((id) => JSON.stringify(id));
    return quoted.length === 0 ? [] : `${title}: ${formatNameList(quoted, quoted.length + more)}`;
  });
}

function formatOutcomeCounts(outcomeCounts: RestoreOutcomeCounts, hiddenLeaves: number): string {
  const counts = Object.entries(outcomeTexts).flatMap(([outcome, text]) => {
    const count = outcomeCounts.get(outcome as DocumentRestoreOutcome);
    return count === undefined ? [] : [`${formatCount(count)} ${text}`];
  });
  const hidden =
    hiddenLeaves > 0 ? ` (deletions and losing sides of conflicts count too: ${formatCount(hiddenLeaves)})` : '';
  return counts.length === 0 ? 'no documents' : counts.join('; ') + hidden;
}
