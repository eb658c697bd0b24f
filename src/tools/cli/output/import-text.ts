/** The lines that `tercet import` prints, in a real run (import.ts) and in a dry one (import-dry-run.ts). */

import { quoteShellArgument } from '../../dev/guide.ts';
import { describeFieldChange } from '../../files/field-edits.ts';
import type { OpenedImportFile } from '../../files/import-file.ts';
import type { PlannedWrite } from '../../files/import-plans.ts';
import type { ImportCounts, ImportLosses } from '../../files/import-rows.ts';
import { ImportExportError, type ImportRowDiagnostic, quoteForImportMessage } from '../../files/rows.ts';
import { formatCount, formatCountWithNoun } from '../../reporting/counts.ts';
import { appendCliFlagHintToError } from '../input/file-flags.ts';

const formatNames: Readonly<Record<OpenedImportFile['format'], string>> = {
  json: 'JSON',
  'json-lines': 'JSON lines',
  'all-docs': 'a list of rows',
  couchbackup: 'a file of couchbackup',
  'pouchdb-dump': 'a dump of PouchDB, and counting each revision as a document',
  dexie: 'an export of Dexie',
  csv: 'CSV',
};

export function formatPlannedImportWrite({ fields, kind, row, undoes }: PlannedWrite): string {
  const although = { change: ', although it has changed since the export', deletion: ', although it was deleted' };
  const changes = fields.map((change) => {
    const { after, before, field } = describeFieldChange(change);
    return `\n  ${field}: ${before ?? '(missing)'} → ${after ?? '(removed)'}`;
  });
  return `Line ${row.line}: ${quoteForImportMessage(row.id)} would be ${kind}${undoes ? although[undoes] : ''}.${changes.join('')}`;
}

/** Whole lines, or nothing. */
export function formatImportLosses({ change, deletion, fields }: ImportLosses, tense: 'did' | 'would' = 'did'): string {
  const [lost, came] = tense === 'did' ? ['lost', 'came'] : ['would lose', 'would come'];
  const lines = [
    [fields, `${lost} fields. --update keeps the fields that the file does not have.`],
    [change, `${lost} changes that were made after the export. --update reports such rows.`],
    [deletion, `${came} back after a deletion. --update reports such rows.`],
  ] as const;
  return lines
    .map(([count, text]) => (count > 0 ? `${formatCountWithNoun(count, 'document')} ${text}\n` : ''))
    .join('');
}

export function missingDatabaseError(name: string): ImportExportError {
  return new ImportExportError(`The database ${name} does not exist. Only an import without --update makes it.`);
}

export function formatImportFileLayout({ format, layout }: OpenedImportFile): string {
  const columns = layout?.columns
    .map(({ isList, name, type }) => `${name} (${isList ? 'list of ' : ''}${type})`)
    .join(', ');
  return `Reading ${formatNames[format]}${columns === undefined ? '' : ` with the columns ${columns}`}.`;
}

export function formatImportRemark({ kind, line, option, suggested, text }: ImportRowDiagnostic): string {
  const advised =
    suggested === undefined
      ? appendCliFlagHintToError(text, option)
      : `${text} Give --${option} ${quoteShellArgument(suggested)} to change that.`;
  return `${kind === 'note' ? 'Note on line' : 'Line'} ${line}: ${advised}`;
}

export function formatImportCounts({ bad, created, replaced, unchanged, updated }: ImportCounts): string {
  const others = Object.entries({ updated, replaced, 'there already': unchanged, 'left out': bad })
    .filter(([, count]) => count > 0)
    .map(([what, count]) => `, ${formatCount(count)} ${what}`);
  return `${formatCountWithNoun(created, 'document')} created${others.join('')}`;
}
