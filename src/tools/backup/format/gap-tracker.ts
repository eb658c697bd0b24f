/** Works out from a backup's lines which data it lacks, so that `tercet backup` and `tercet restore` warn alike. */

import { formatCount } from '../../reporting/counts.ts';
import { type BackupHeader, type BackupLine, type BackupMissingData, parseBackupLine } from './lines.ts';

const listedGapsMax = 20;

export class BackupMissingDataTracker {
  readonly #possiblyMissing = new Set<string>();
  readonly #missing: BackupMissingData[] = [];
  readonly #awaited = new Map<string, readonly string[]>();

  addLine(line: BackupLine): void {
    if (line.kind === 'header') {
      const { behind = [], databases, deleted = [], elsewhere, node } = parseBackupLine<BackupHeader>(line);
      for (const what of behind) this.#possiblyMissing.add(what);
      for (const name of databases) this.#awaited.set(name, [node]);
      for (const [name, holders] of Object.entries(elsewhere)) this.#awaited.set(name, holders);
      for (const name of deleted) this.#awaited.delete(name);
    } else if (line.kind === 'database' || line.kind === 'lacks') {
      const about = parseBackupLine<BackupMissingData>(line);
      this.#awaited.delete(about.database);
      if (line.kind === 'lacks') this.#missing.push(about);
    }
  }

  /**
   * The databases that a header has named and that have not come, with the nodes that hold them. A node of 0.4.0 names a database and
   * then leaves it out, when it is deleted or switched before the node gets to it.
   */
  get awaited(): ReadonlyMap<string, readonly string[]> {
    return this.#awaited;
  }

  /** Whether nodes did not answer, which may have had further writes. */
  get mayLackWrites(): boolean {
    return this.#possiblyMissing.size > 0;
  }

  /** The data that is certainly missing. @param only the one database of interest */
  lacks(only?: string): readonly string[] {
    const leftOut = [...this.#awaited.keys()].map((database) => ({
      database,
      lacks: `the database ${database}, which was deleted or switched while the backup was written`,
    }));
    return [...this.#missing, ...leftOut]
      .filter(({ database }) => only === undefined || database === only)
      .map(({ lacks }) => lacks);
  }

  /** One line for each gap; none for a complete backup. */
  formatWarnings(only?: string): readonly string[] {
    return formatBackupGapWarnings(this.lacks(only), [...this.#possiblyMissing]);
  }
}

export function formatBackupGapWarnings(lacks: readonly string[], behind: readonly string[]): readonly string[] {
  return [
    ...truncateList(lacks.map((what) => `The backup lacks ${what}`)),
    ...truncateList(behind.map((what) => `The backup may lack ${what}`)),
  ];
}

function truncateList(sentences: readonly string[]): readonly string[] {
  const more = sentences.length - listedGapsMax;
  if (more <= 0) return sentences;
  return [...sentences.slice(0, listedGapsMax), `and ${formatCount(more)} more of this kind`];
}
