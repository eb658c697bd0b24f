/** `tercet import --dry-run`, for import.ts: shows the first documents of a file, its bad rows, and what an import would change. */

import { stringifyLosslessJson } from '../../core/document/json/lossless-json.ts';
import { jsonPosterForDatabase } from '../admin/database-requests.ts';
import { NodeAdminRequestError } from '../admin/running-node-client.ts';
import type { ImportWriteOptions } from '../files/import-plans.ts';
import { type ImportProgress, importRows } from '../files/import-rows.ts';
import type { ImportDocumentOrDiagnostic } from '../files/rows.ts';
import type { PostJsonToDatabase } from '../files/stored-documents.ts';
import { formatCountWithNoun } from '../reporting/counts.ts';
import type { ImportInputFile } from './input/import-input-file.ts';
import {
  formatImportCounts,
  formatImportLosses,
  formatImportRemark,
  formatPlannedImportWrite,
  missingDatabaseError,
} from './output/import-text.ts';
import type { CliCommandContext } from './run-command.ts';

const previewDocumentsMax = 5;
const shownCreationsMax = 20;
const dryRunProbeTimeoutMs = 2_000;

interface ImportDryRun {
  /** Its path in URLs. */
  readonly database: string;
  readonly source: ImportInputFile;
  readonly rows: AsyncIterable<ImportDocumentOrDiagnostic>;
  readonly writing: ImportWriteOptions;
}

/** @returns the exit code */
export async function dryRunImport(
  command: CliCommandContext,
  { database, rows, source, writing }: ImportDryRun,
): Promise<number> {
  const { progress } = command;
  const post = await posterIfComparable(command, database, writing);
  let documents = 0;
  let bad = 0;
  async function* counted(): AsyncGenerator<ImportDocumentOrDiagnostic> {
    for await (const row of rows) {
      if (row.kind === 'bad') bad += 1;
      if (row.kind === 'document' && ++documents <= previewDocumentsMax)
        process.stdout.write(`${stringifyLosslessJson(row.document)}\n`);
      else if (row.kind === 'document' && documents % 10_000 === 0)
        progress.show(`${source.progressText()}: ${formatCountWithNoun(documents, 'document')}`);
      yield row;
    }
  }
  let last: ImportProgress | undefined;
  let created = 0;
  if (post === undefined) {
    for await (const row of counted()) if (row.kind !== 'document') progress.print(formatImportRemark(row));
  } else {
    for await (last of importRows(counted(), post, { ...writing, dryRun: true })) {
      const shown = last.writes.filter(
        ({ kind, undoes }) => kind !== 'created' || undoes || ++created <= shownCreationsMax,
      );
      const lines = [
        ...[...last.keptCells, ...last.remarks].map((remark) => [remark.line, formatImportRemark(remark)] as const),
        ...shown.map((write) => [write.row.line, formatPlannedImportWrite(write)] as const),
      ];
      for (const [, text] of lines.sort(([one], [other]) => one - other)) progress.print(text);
    }
    progress.print(
      `${formatImportLosses(last!.losses, 'would')}An import would end with ${formatImportCounts(last!.counts)}.`,
    );
  }
  progress.print(
    `The file has ${formatCountWithNoun(documents, 'document')} and ${formatCountWithNoun(bad, 'bad row')}. Nothing was written.`,
  );
  // Scripts check a file by this status before they import it with --overwrite, so only an update adds the database's refusals.
  return bad > 0 || (writing.update && last !== undefined && last.counts.bad > 0) ? 1 : 0;
}

/** A dry run also checks a file where no node runs, so it asks once and does not wait long. */
async function posterIfComparable(
  { node, operands, progress }: CliCommandContext,
  database: string,
  { update }: ImportWriteOptions,
): Promise<PostJsonToDatabase | undefined> {
  try {
    await node.json('GET', database, { timeoutMs: dryRunProbeTimeoutMs });
    return jsonPosterForDatabase(node, database);
  } catch (error) {
    if (!(error instanceof NodeAdminRequestError)) throw error;
    if (update && error.isFromNodeWith(404)) throw missingDatabaseError(operands[0]!);
    progress.print(
      error.isFromNodeWith(404)
        ? `The database ${operands[0]} does not exist, and would be made.`
        : `The rows are not compared with the database. ${error.message}`,
    );
    return undefined;
  }
}
