/** The CLI command `tercet export`, run by main.ts: writes the documents of a database into a JSON or CSV file. */

import type { Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { OptionsError } from '../../core/config/config.ts';
import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import { parseLosslessJson } from '../../core/document/json/lossless-json.ts';
import { JsonParseError } from '../../core/document/json/lossless-json-parser.ts';
import { systemErrorCodeOf } from '../../storage/store/data-directory.ts';
import { jsonPosterForDatabase } from '../admin/database-requests.ts';
import { type ExportOptions, exportDocuments } from '../files/export-documents.ts';
import { formatCountWithNoun } from '../reporting/counts.ts';
import { databaseUrlPathFromCliArg, nodeConnectionFlags } from './input/connection-flags.ts';
import { exportFileFormats, exportFormatForFile } from './input/export-file-name.ts';
import { formatImportExportError, parseCommaListFlag, parseEnumFlag } from './input/file-flags.ts';
import { type CliFlagTable, type CliFlagValues, formatCommandHelp } from './input/flags.ts';
import { writeFileAtomically } from './output/atomic-file.ts';
import { type CliCommandContext, runCliCommandAgainstNode } from './run-command.ts';

const exportFlags = {
  format: { value: 'FORMAT', help: 'jsonl, json (an array), csv or tsv. Default: as FILE ends, or else jsonl.' },
  selector: { value: 'JSON', help: 'Only the documents that this selector finds.' },
  fields: { value: 'A,B', help: 'Only these fields, such as _id,address.city.' },
  'no-attachments': { help: 'Leave attachments out.' },
  plain: { help: 'CSV for programs: without the marks that keep text as text in a spreadsheet.' },
  ...nodeConnectionFlags,
} as const satisfies CliFlagTable;

const description = `Writes the present documents of a database into a file, which is packed if its name ends with .gz. FILE appears when it is
complete; "-" is standard output. "tercet backup" also keeps histories, conflicts and settings.`;

const epilog = `  tercet export orders orders.jsonl.gz
  tercet export orders open.csv --selector '{"state": "open"}' --fields _id,_rev,customer.name,total

docs/operating/import-export.md says more.`;

/** @returns the exit code @throws OptionsError */
export function runExportCommand(argv: readonly string[]): Promise<number> {
  const help = formatCommandHelp('tercet export DB FILE [flags]', description, exportFlags, epilog);
  return runCliCommandAgainstNode(argv, { flags: exportFlags, operands: ['DB', 'FILE'], help }, writeFile);
}

async function writeFile({ node, operands, progress, values }: CliCommandContext): Promise<number> {
  const [name = '', path = ''] = operands;
  const options = exportOptions(values, path);
  const post = jsonPosterForDatabase(node, databaseUrlPathFromCliArg(name));
  let documents = 0;
  async function* text(): AsyncGenerator<string> {
    for await (const part of exportDocuments(post, options)) {
      yield part.text;
      documents = part.documents;
      // On a terminal the line would stand between the documents.
      if (path !== '-' || !process.stdout.isTTY) progress.show(formatCountWithNoun(documents, 'document'));
    }
  }
  const write = (target: Writable) =>
    /\.gz$/i.test(path) ? pipeline(text, createGzip(), target) : pipeline(text, target);
  try {
    if (path === '-') await pipeline(text, process.stdout, { end: false });
    else await writeFileAtomically(path, write, (cause) => new OptionsError(`Cannot write ${path}: ${cause.message}.`));
    progress.print(`Exported ${formatCountWithNoun(documents, 'document')} of ${name} as ${formatNameOf(options)}.`);
    if (options.fields?.includes('_id') && !options.fields.includes('_rev'))
      progress.print('To edit this file, add _rev to --fields: "tercet import --update" then keeps newer changes.');
    return 0;
  } catch (error) {
    // main.ts reports a failure of standard output, unless its reader has merely left.
    if (path === '-' && systemErrorCodeOf(error) !== undefined) return systemErrorCodeOf(error) === 'EPIPE' ? 0 : 1;
    progress.print(formatImportExportError(error));
    return 1;
  }
}

function exportOptions(values: CliFlagValues, path: string): ExportOptions {
  const selector = values.get('selector')?.[0];
  return {
    ...exportFormatForFile(path, parseEnumFlag(values, 'format', exportFileFormats)),
    selector: selector === undefined ? undefined : selectorOf(selector),
    fields: parseCommaListFlag(values, 'fields'),
    withoutAttachments: values.has('no-attachments'),
    plain: values.has('plain'),
  };
}

function formatNameOf({ delimiter, format }: ExportOptions): string {
  return { 'json-lines': 'JSON lines', json: 'JSON', csv: delimiter === '\t' ? 'TSV' : 'CSV' }[format];
}

function selectorOf(text: string): JsonObject {
  try {
    const selector = parseLosslessJson(Buffer.from(text));
    if (isJsonObject(selector)) return selector;
  } catch (error) {
    throw error instanceof JsonParseError ? new OptionsError(`--selector is not JSON: ${error.message}.`) : error;
  }
  throw new OptionsError(`--selector needs an object, such as '{"state": "open"}'.`);
}
