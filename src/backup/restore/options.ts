/** The options of one run of `tercet restore`, which its precondition check and each database's restorer read. */

import type { CliProgressReporter } from '../../reporting/progress.ts';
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
  /** Whether the backup's content is written over newer revisions. */
  readonly overwrites: boolean;
  /** Whether the database is deleted first. It keeps its rights. */
  readonly replaces: boolean;
  readonly withReplications: boolean;
  /** The restore adds to it as it goes, so that the caller has the rights of an interrupted one too. */
  readonly rightsReport: RestoreRightsReport;
  readonly progress: CliProgressReporter;
}
