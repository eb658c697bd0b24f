/** The CLI command `tercet import`, run by main.ts: loads the rows of a JSON or CSV file into a database. */

import { createDatabaseIfMissing, jsonPosterForDatabase } from '../admin/database-requests.ts';
import { OptionsError } from '../config/config.ts';
import { stringifyLosslessJson } from '../document/json/lossless-json.ts';
import { type OpenedImportFile, openImportFile } from '../files/import-file.ts';
import { type ImportCounts, importRows } from '../files/import-rows.ts';
import type { ImportDocumentOrDiagnostic, ImportFileOptions, ImportRowDiagnostic } from '../files/rows.ts';
import { formatCount, formatCountWithNoun } from '../reporting/counts.ts';
import type { CliProgressReporter } from '../reporting/progress.ts';
import { databaseUrlPathFromCliArg, nodeConnectionFlags } from './input/connection-flags.ts';
import {
  appendCliFlagHintToError,
  formatImportExportError,
  parseCommaListFlag,
  parseEnumFlag,
} from './input/file-flags.ts';
import { type CliFlagTable, type CliFlagValues, formatCommandHelp } from './input/flags.ts';
import { type ImportInputFile, openImportInputFile } from './input/import-input-file.ts';
import { nodeJsImportDecodersAndDigest } from './input/import-platform.ts';
import { type CliCommandContext, runCliCommandAgainstNode } from './run-command.ts';

const importFlags = {
  'dry-run': { help: 'Show the first documents and the bad rows. It asks no node, which may refuse more.' },
  id: { value: 'FIELD', help: 'The field or column whose value becomes the id (default _id).' },
  overwrite: { help: 'Replace documents that have the id of a row and another content.' },
  'no-attachments': { help: 'Leave attachments out.' },
  format: { value: 'FORMAT', help: 'json or csv, where the content misleads.' },
  encoding: { value: 'NAME', help: 'For example windows-1252. UTF-8, UTF-16 and CP949 need no name.' },
  list: { value: 'NAME', help: 'JSON: the file is one object, and this member lists the documents.' },
  delimiter: { value: 'CHARACTER', help: 'CSV: the character between the cells, or "tab".' },
  decimal: { value: 'MARK', help: 'CSV: point or comma.' },
  header: { value: 'LINE', help: 'CSV: the line that names the columns.' },
  columns: { value: 'A,B', help: 'CSV: the names of the columns. Without --header, the file has none.' },
  text: { value: 'A,B', repeatable: true, help: 'CSV: columns that stay text, although they look like numbers.' },
  'short-rows': { help: 'CSV: a row may end before the last column.' },
  ...nodeConnectionFlags,
} as const satisfies CliFlagTable;

const description = `Puts the rows of a file into a database, which is made if it is missing. It reads a JSON array, JSON lines, CSV, and the files of
mongoexport, _all_docs?include_docs=true and couchbackup, also gzipped. "-" is standard input. Importing a file twice doubles
nothing. The exit status is 1 when a row was left out.`;

const epilog = `  tercet import customers customers.csv --dry-run
  tercet import customers customers.csv --id email
  mongoexport --db shop --collection orders | tercet import orders -

docs/operating/import-export.md says more.`;

const previewDocumentsMax = 5;
const formatNames: Readonly<Record<OpenedImportFile['format'], string>> = {
  json: 'JSON',
  'json-lines': 'JSON lines',
  'all-docs': 'a list of rows',
  couchbackup: 'a file of couchbackup',
  csv: 'CSV',
};

/** @returns the exit code @throws OptionsError */
export function runImportCommand(argv: readonly string[]): Promise<number> {
  const help = formatCommandHelp('tercet import DB FILE [flags]', description, importFlags, epilog);
  return runCliCommandAgainstNode(argv, { flags: importFlags, operands: ['DB', 'FILE'], help }, loadFile);
}

async function loadFile({ node, operands, progress, values }: CliCommandContext): Promise<number> {
  const [name = '', path = ''] = operands;
  const database = databaseUrlPathFromCliArg(name);
  const options = readOptions(values);
  const source = await openImportInputFile(path);
  let counts: ImportCounts | undefined;
  let isFileAtFault = false;
  // The rows before a fault are still written, so the fault itself arrives one step later.
  async function* watched(rows: AsyncIterable<ImportDocumentOrDiagnostic>): AsyncGenerator<ImportDocumentOrDiagnostic> {
    try {
      yield* rows;
    } catch (error) {
      isFileAtFault = true;
      throw error;
    }
  }
  try {
    const file = await openImportFile(source.bytes, options, nodeJsImportDecodersAndDigest);
    progress.print(formatFileLayout(file));
    if (values.has('dry-run')) return await dryRun(file.rows, source, progress);
    if (await createDatabaseIfMissing(node, database)) progress.print(`Made the database ${name}.`);
    for await (const step of importRows(watched(file.rows), jsonPosterForDatabase(node, database), {
      overwrite: values.has('overwrite'),
    })) {
      for (const remark of step.remarks) progress.print(formatRemark(remark));
      counts = step.counts;
      if (!isFileAtFault) progress.show(`${source.progressText()}: ${formatImportCounts(counts)}`);
    }
    progress.print(`${name}: ${formatImportCounts(counts!)}`);
    return counts!.bad > 0 ? 1 : 0;
  } catch (error) {
    progress.print(formatImportExportError(error));
    const next = isFileAtFault
      ? 'The rest of the file is left out. Mend the cause first: the same import would stop here again.'
      : 'Import the file again to go on: no row is doubled.';
    if (counts !== undefined) progress.print(`${name} so far: ${formatImportCounts(counts)}\n${next}`);
    return 1;
  } finally {
    source.close();
  }
}

function readOptions(values: CliFlagValues): ImportFileOptions {
  const one = (flag: keyof typeof importFlags) => values.get(flag)?.[0];
  const [header, delimiter] = [one('header'), one('delimiter')?.replace(/^(?:tab|\\t)$/, '\t')];
  if (header !== undefined && !/^[1-9]\d*$/.test(header))
    throw new OptionsError('--header needs the number of a line, counted from 1.');
  if (delimiter !== undefined && !/^[^"\r\n]$/.test(delimiter))
    throw new OptionsError('--delimiter needs one character other than a quotation mark, or "tab".');
  return {
    format: parseEnumFlag(values, 'format', { json: 'json', csv: 'csv' } as const),
    encoding: one('encoding'),
    id: one('id'),
    list: one('list'),
    withoutAttachments: values.has('no-attachments'),
    delimiter,
    decimal: parseEnumFlag(values, 'decimal', { point: '.', comma: ',' } as const),
    header: header === undefined ? undefined : Number(header),
    columns: parseCommaListFlag(values, 'columns'),
    text: parseCommaListFlag(values, 'text'),
    shortRows: values.has('short-rows'),
  };
}

async function dryRun(
  rows: AsyncIterable<ImportDocumentOrDiagnostic>,
  source: ImportInputFile,
  progress: CliProgressReporter,
): Promise<number> {
  let documents = 0;
  let bad = 0;
  for await (const row of rows) {
    if (row.kind === 'bad') bad += 1;
    if (row.kind !== 'document') progress.print(formatRemark(row));
    else if (++documents <= previewDocumentsMax) process.stdout.write(`${stringifyLosslessJson(row.document)}\n`);
    else if (documents % 10_000 === 0)
      progress.show(`${source.progressText()}: ${formatCountWithNoun(documents, 'document')}`);
  }
  progress.print(
    `The file has ${formatCountWithNoun(documents, 'document')} and ${formatCountWithNoun(bad, 'bad row')}. Nothing was written.`,
  );
  return bad > 0 ? 1 : 0;
}

function formatFileLayout({ format, layout }: OpenedImportFile): string {
  const columns = layout?.columns.map(({ name, type }) => `${name} (${type})`).join(', ');
  return `Reading ${formatNames[format]}${columns === undefined ? '' : ` with the columns ${columns}`}.`;
}

function formatRemark({ kind, line, option, text }: ImportRowDiagnostic): string {
  return `${kind === 'note' ? 'Note on line' : 'Line'} ${line}: ${appendCliFlagHintToError(text, option)}`;
}

function formatImportCounts({ bad, created, replaced, unchanged }: ImportCounts): string {
  const others = Object.entries({ replaced, 'there already': unchanged, 'left out': bad })
    .filter(([, count]) => count > 0)
    .map(([what, count]) => `, ${formatCount(count)} ${what}`);
  return `${formatCountWithNoun(created, 'document')} created${others.join('')}`;
}
