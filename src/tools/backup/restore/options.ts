/** The options of one run of `tercet restore`, which its precondition check and each database's restorer read. */

import type { CliProgressReporter } from '../../reporting/progress.ts';
import type { PointRestoreRun } from './journal.ts';
import type { RestoreRightsReport } from './rights-report.ts';

export interface RestoreOptions {
  /** Undefined: all databases. */
  readonly database: string | undefined;
  /** The name that this one database gets. */
  readonly as: string | undefined;
  /** Undefined: all documents, and the local ones. */
  readonly ids: ReadonlySet<string> | undefined;
  /** Whether documents come back that were deleted after the backup. */
  readonly revives: boolean;
  /** Whether the backup's content is written over newer revisions. Without `ids`, documents that were made since are deleted. */
  readonly overwrites: boolean;
  /** Whether the database is deleted first. It keeps its rights. */
  readonly replaces: boolean;
  /** Whether every ancestor of a backup's revision counts as an older state; see older-states.ts. */
  readonly fastForwards: boolean;
  readonly withReplications: boolean;
  /** Whether an overwrite may use the backup of another cluster. */
  readonly acceptsOtherCluster: boolean;
  /** Whether people who have signed up under the names of the backup's accounts may get their data. */
  readonly joinsAccounts: boolean;
  /** Whether a database that has documents is an error, because the operator has asked for its state at a time. */
  readonly refusesMerge: boolean;
  /** Whether the restore goes on without the documents that are damaged in the backup. */
  readonly skipsDamaged: boolean;
  readonly isDryRun: boolean;
  /** Undefined: the backup is a file. */
  readonly run: PointRestoreRun | undefined;
  /** Says how to undo an overwrite. It is printed before the first write. */
  readonly undoAdvice: string;
  /** The restore adds to it as it goes, so that the caller has the rights of an interrupted one too. */
  readonly rightsReport: RestoreRightsReport;
  /** Runs when the backup has passed all checks, before the first write. */
  readonly beforeWriting?: () => Promise<void>;
  /** Hears of each database that keeps other replication settings than the backup has, or whose settings the cluster refuses. */
  readonly onOtherSettings?: (database: string, difference: string) => void;
  readonly progress: CliProgressReporter;
}
