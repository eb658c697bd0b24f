/** The CLI command `tercet import`, run by main.ts: loads the rows of a JSON or CSV file into a database. */

import { createDatabaseIfMissing, jsonPosterForDatabase } from '../admin/database-requests.ts';
import { NodeAdminRequestError } from '../admin/running-node-client.ts';
import { OptionsError } from '../config/config.ts';
import { stringifyLosslessJson } from '../document/json/lossless-json.ts';
import { describeFieldChange } from '../files/field-edits.ts';
import { type OpenedImportFile, openImportFile } from '../files/import-file.ts';
import type { ImportWriteOptions, PlannedWrite } from '../files/import-plans.ts';
import { type ImportCounts, type ImportLosses, type ImportProgress, importRows } from '../files/import-rows.ts';
import {
  type ImportDocumentOrDiagnostic,
  type ImportFileOptions,
  type ImportRowDiagnostic,
  quoteForImportMessage,
} from '../files/rows.ts';
import type { PostJsonToDatabase } from '../files/stored-documents.ts';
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
  'dry-run': { help: 'Write nothing: show the first documents, the bad rows, and each field that would change.' },
  id: { value: 'FIELD', help: 'The field or column whose value becomes the id (default _id).' },
  update: { help: 'Change only the edited fields. A row whose _rev is outdated is reported and not written.' },
  'remove-missing': { help: 'JSON, with --update: remove the fields that a row lacks.' },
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

const previewDocumentsMax = 5;
const shownCreationsMax = 20;
const dryRunProbeTimeoutMs = 2_000;
const formatNames: Readonly<Record<OpenedImportFile['format'], string>> = {
  json: 'JSON',
  'json-lines': 'JSON lines',
  'all-docs': 'a list of rows',
  couchbackup: 'a file of couchbackup',
  'pouchdb-dump': 'a dump of PouchDB, and counting each revision as a document',
  dexie: 'an export of Dexie',
  csv: 'CSV',
};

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
    progress.print(formatFileLayout(file));
    if (values.has('dry-run')) {
      const post = await posterIfComparable(command, database);
      return await dryRun(file.rows, { source, progress, post, writing });
    }
    if (await createDatabaseIfMissing(node, database)) progress.print(`Made the database ${name}.`);
    for await (last of importRows(watched(file.rows), jsonPosterForDatabase(node, database), writing)) {
      for (const remark of last.remarks) progress.print(formatRemark(remark));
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

/** A dry run also checks a file where no node runs, so it asks once and does not wait long. */
async function posterIfComparable(
  { node, operands, progress }: CliCommandContext,
  database: string,
): Promise<PostJsonToDatabase | undefined> {
  try {
    await node.json('GET', database, { timeoutMs: dryRunProbeTimeoutMs });
    return jsonPosterForDatabase(node, database);
  } catch (error) {
    if (!(error instanceof NodeAdminRequestError)) throw error;
    progress.print(
      error.isFromNodeWith(404)
        ? `The database ${operands[0]} does not exist, and would be made.`
        : `The rows are not compared with the database. ${error.message}`,
    );
    return undefined;
  }
}

interface DryRunContext {
  readonly source: ImportInputFile;
  readonly progress: CliProgressReporter;
  /** Undefined: there is no database to compare with. */
  readonly post: PostJsonToDatabase | undefined;
  readonly writing: ImportWriteOptions;
}

async function dryRun(
  rows: AsyncIterable<ImportDocumentOrDiagnostic>,
  { post, progress, source, writing }: DryRunContext,
): Promise<number> {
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
    for await (const row of counted()) if (row.kind !== 'document') progress.print(formatRemark(row));
  } else {
    for await (last of importRows(counted(), post, { ...writing, dryRun: true })) {
      const shown = last.writes.filter(
        ({ kind, undoes }) => kind !== 'created' || undoes || ++created <= shownCreationsMax,
      );
      const lines = [
        ...last.remarks.map((remark) => [remark.line, formatRemark(remark)] as const),
        ...shown.map((write) => [write.row.line, formatPlannedWrite(write)] as const),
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

function formatPlannedWrite({ fields, kind, row, undoes }: PlannedWrite): string {
  const although = { change: ', although it has changed since the export', deletion: ', although it was deleted' };
  const changes = fields.map((change) => {
    const { after, before, field } = describeFieldChange(change);
    return `\n  ${field}: ${before ?? '(missing)'} → ${after ?? '(removed)'}`;
  });
  return `Line ${row.line}: ${quoteForImportMessage(row.id)} would be ${kind}${undoes ? although[undoes] : ''}.${changes.join('')}`;
}

/** Whole lines, or nothing. */
function formatImportLosses({ change, deletion, fields }: ImportLosses, tense: 'did' | 'would' = 'did'): string {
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

function formatFileLayout({ format, layout }: OpenedImportFile): string {
  const columns = layout?.columns.map(({ name, type }) => `${name} (${type})`).join(', ');
  return `Reading ${formatNames[format]}${columns === undefined ? '' : ` with the columns ${columns}`}.`;
}

function formatRemark({ kind, line, option, text }: ImportRowDiagnostic): string {
  return `${kind === 'note' ? 'Note on line' : 'Line'} ${line}: ${appendCliFlagHintToError(text, option)}`;
}

function formatImportCounts({ bad, created, replaced, unchanged, updated }: ImportCounts): string {
  const others = Object.entries({ updated, replaced, 'there already': unchanged, 'left out': bad })
    .filter(([, count]) => count > 0)
    .map(([what, count]) => `, ${formatCount(count)} ${what}`);
  return `${formatCountWithNoun(created, 'document')} created${others.join('')}`;
}
