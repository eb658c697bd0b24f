/** Tells the operator what a restore did: a line for each database, or one sum when there are many. */

import type { Restored } from '../../backup/restore/database.ts';
import type { Fate, Fates } from '../../backup/restore/documents.ts';
import type { RestoreListener } from '../../backup/restore/restore-backup.ts';
import { formatCount } from '../../reporting/counts.ts';
import type { Progress } from '../../reporting/progress.ts';

/** About one screen. */
const databasesShownMax = 20;

const words: Readonly<Record<Fate, string>> = {
  restored: 'restored',
  revived: 'brought back after they had been deleted',
  overwritten: 'set back to the content of the backup',
  unchanged: 'there already',
  newer: 'newer there, and left so',
  deleted: 'deleted since, and left so (--revive brings them back)',
  conflict: 'written anew since: both versions are kept, as conflicts',
  refused: 'refused',
};

export class RestoreReport implements RestoreListener {
  readonly #progress: Progress;
  readonly #fates: Fates = new Map();
  /** For each note that was not printed, the databases that have it. */
  readonly #notes = new Map<string, number>();
  #databases = 0;
  #done = 0;

  constructor(progress: Progress) {
    this.#progress = progress;
  }

  begin(databases: number): void {
    this.#databases = databases;
  }

  has(fate: Fate): boolean {
    return this.#fates.has(fate);
  }

  /** A database with refused documents is always named, because the operator has to look at it. */
  add({ fates, name, notes }: Restored): void {
    this.#done += 1;
    for (const [fate, count] of fates) this.#fates.set(fate, (this.#fates.get(fate) ?? 0) + count);
    if (this.#databases <= databasesShownMax || fates.has('refused')) {
      this.#progress.print([`${name}: ${shown(fates)}`, ...notes].join('\n  '));
      return;
    }
    for (const note of notes) this.#notes.set(note, (this.#notes.get(note) ?? 0) + 1);
    this.#progress.show(`${formatCount(this.#done)} of ${formatCount(this.#databases)} databases`);
  }

  end(): void {
    if (this.#databases <= databasesShownMax) return;
    this.#progress.print(`${formatCount(this.#databases)} databases: ${shown(this.#fates)}`);
    for (const [note, count] of this.#notes) this.#progress.print(`  ${formatCount(count)} of them: ${note}`);
  }
}

function shown(fates: Fates): string {
  const counts = Object.entries(words).flatMap(([fate, word]) => {
    const count = fates.get(fate as Fate);
    return count === undefined ? [] : [`${formatCount(count)} ${word}`];
  });
  return counts.length === 0 ? 'no documents' : counts.join('; ');
}
