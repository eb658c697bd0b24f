/** The CLI command `tercet import`, run by main.ts: loads the rows of a JSON or CSV file into a database. */

import { OptionsError } from '../../core/config/config.ts';
import {
  createDatabaseIfMissing,
  ignoreNotFound,
  jsonPosterForDatabase,
  requestJsonWithRetry,
} from '../admin/database-requests.ts';
import { openImportFile } from '../files/import-file.ts';
import type { ImportWriteOptions } from '../files/import-plans.ts';
import { type ImportProgress, importRows } from '../files/import-rows.ts';
import type { ImportDocumentOrDiagnostic, ImportFileOptions } from '../files/rows.ts';
import { dryRunImport } from './import-dry-run.ts';
import { databaseUrlPathFromCliArg, nodeConnectionFlags } from './input/connection-flags.ts';
import { formatImportExportError, parseCommaListFlag, parseEnumFlag } from './input/file-flags.ts';
import { type CliFlagTable, type CliFlagValues, formatCommandHelp } from './input/flags.ts';
import { openImportInputFile } from './input/import-input-file.ts';
import { nodeJsImportDecodersAndDigest } from './input/import-platform.ts';
import {
  formatImportCounts,
  formatImportFileLayout,
  formatImportLosses,
  formatImportRemark,
  missingDatabaseError,
} from './output/import-text.ts';
import { type CliCommandContext, runCliCommandAgainstNode } from './run-command.ts';

const importFlags = {
  'dry-run': { help: 'Write nothing: show the first documents, the bad rows, and each field that would change.' },
  id: { value: 'FIELD', help: 'The field or column whose value becomes the id (default _id).' },
  update: {
    help: 'Change only the edited fields, in an existing database. A row whose _rev is outdated is reported and not written.',
  },
  'remove-missing': { help: 'With --update: remove the fields that a JSON row lacks, or whose CSV cell is empty.' },
  overwrite: { help: 'Replace whole documents, with their other fields and newer changes.' },
  'no-attachments': { help: 'Leave attachments out.' },
  format: { value: 'FORMAT', help: 'json or csv, where the content misleads.' },
  encoding: { value: 'NAME', help: 'For example windows-1252. UTF-8, UTF-16 and CP949 need no name.' },
  list: {
    value: 'PATH',
    help: 'JSON: the array or object with the documents, such as shop.users, or a table of Dexie.',
  },
  delimiter: { value: 'CHARACTER', help: 'CSV: the character between the cells, or "tab".' },
  decimal: { value: 'MARK', help: 'CSV: point or comma.' },
  header: { value: 'LINE', help: 'CSV: the line that names the columns.' },
  columns: { value: 'A,B', help: 'CSV: the names of the columns. Without --header, the file has none.' },
  text: { value: 'A,B', repeatable: true, help: 'CSV: columns that stay text, although they look like numbers.' },
  'short-rows': { help: 'CSV: a row may end before the last column.' },
  ...nodeConnectionFlags,
} as const satisfies CliFlagTable;

const description = `Puts the rows of a file into a database, which is made if it is missing. It reads a JSON array, JSON lines, CSV, and the files of
MongoDB, CouchDB, PouchDB, Dexie and Firebase, also gzipped. "-" is standard input. Importing a file twice doubles
nothing. The exit status is 1 when a row was left out.`;

const epilog = `  tercet import customers customers.csv --dry-run
  tercet import customers customers.csv --id email
  tercet import customers edited-export.csv --update
  mongoexport --db shop --collection orders | tercet import orders -

docs/operating/import-export.md says more.`;

/** @returns the exit code @throws OptionsError */
export function runImportCommand(argv: readonly string[]): Promise<number> {
  const help = formatCommandHelp('tercet import DB FILE [flags]', description, importFlags, epilog);
  return runCliCommandAgainstNode(argv, { flags: importFlags, operands: ['DB', 'FILE'], help }, loadFile);
}

async function loadFile(command: CliCommandContext): Promise<number> {
  const { node, operands, progress, values } = command;
  const [name = '', path = ''] = operands;
  const database = databaseUrlPathFromCliArg(name);
  const options = readOptions(values);
  const writing = writeOptions(values);
  const source = await openImportInputFile(path);
  let last: ImportProgress | undefined;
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
    progress.print(formatImportFileLayout(file));
    if (values.has('dry-run')) return await dryRunImport(command, { database, source, rows: file.rows, writing });
    if (writing.update) {
      if (!(await ignoreNotFound(requestJsonWithRetry(node, 'GET', database)))) throw missingDatabaseError(name);
    } else if (await createDatabaseIfMissing(node, database)) progress.print(`Made the database ${name}.`);
    for await (last of importRows(watched(file.rows), jsonPosterForDatabase(node, database), writing)) {
      for (const remark of last.remarks) progress.print(formatImportRemark(remark));
      if (!isFileAtFault) progress.show(`${source.progressText()}: ${formatImportCounts(last.counts)}`);
    }
    progress.print(`${formatImportLosses(last!.losses)}${name}: ${formatImportCounts(last!.counts)}`);
    return last!.counts.bad > 0 ? 1 : 0;
  } catch (error) {
    progress.print(formatImportExportError(error));
    const next = isFileAtFault
      ? 'The rest of the file is left out. Mend the cause first: the same import would stop here again.'
      : 'Import the file again to go on: no row is doubled.';
    if (last !== undefined)
      progress.print(`${formatImportLosses(last.losses)}${name} so far: ${formatImportCounts(last.counts)}\n${next}`);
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

function writeOptions(values: CliFlagValues): ImportWriteOptions {
  const [update, overwrite, removeMissing] = ['update', 'overwrite', 'remove-missing'].map((flag) => values.has(flag));
  if (update && overwrite)
    throw new OptionsError('--update changes fields, and --overwrite replaces whole documents: give one of them.');
  if (removeMissing && !update) throw new OptionsError('--remove-missing needs --update.');
  return { update, overwrite, removeMissing };
}
