/**
 * Decides what a damaged line of a backup means for one run of `tercet restore`.
 *
 * Only the writers know whether they need a line: that depends on the options, and on the revisions that the database has. So they
 * tell the guard when they do, and write nothing of that line. restore-backup.ts first lets them run dry on the damaged databases,
 * with a guard that ends the command.
 */

import { OptionsError } from '../../../core/config/config.ts';
import { type BackupDamage, describeDamageInFile } from '../format/damage-finder.ts';
import type { BackupLine } from '../format/lines.ts';

/** Which needed lines end the command. A line without a document cannot be skipped, because an overwrite would delete that document. */
type FatalDamage = 'all' | 'without_document' | 'none';

export class RestoreDamageGuard {
  readonly #byLine: ReadonlyMap<number, BackupDamage>;
  readonly #fatal: FatalDamage;

  constructor(damage: readonly BackupDamage[], fatal: FatalDamage) {
    this.#byLine = new Map(damage.toReversed().map((each) => [each.line, each]));
    this.#fatal = fatal;
  }

  damageOf({ number }: BackupLine): BackupDamage | undefined {
    return this.#byLine.get(number);
  }

  /** Gives the reason for the report. @throws OptionsError */
  refuseDocument(damage: BackupDamage): string {
    if (this.#fatal === 'all') throw refusal(damage, '--skip-damaged restores the other documents');
    return `${damage.description}.`;
  }

  /** For an unreadable line that names no document. @throws OptionsError */
  refuseLine(line: BackupLine): void {
    if (this.#fatal !== 'none') throw refusal(this.damageOf(line)!, '--database restores the other databases');
  }
}

function refusal(damage: BackupDamage, advice: string): OptionsError {
  return new OptionsError(
    `The backup is damaged, and nothing is restored. ${describeDamageInFile(damage)} ${advice}, and an earlier or later backup may have this one whole.`,
  );
}
