/** `tercet export DB FILE`: writes a database, or the documents that a selector finds, as JSON or CSV. */

import type { Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { postTo } from '../admin/database-calls.ts';
import { OptionsError } from '../config/config.ts';
import { JsonFault } from '../document/json/json-reader.ts';
import { readJsonText } from '../document/json/json-text.ts';
import { isJsonObject, type JsonObject } from '../document/json/json-values.ts';
import { type ExportFormat, type ExportOptions, exportDocuments } from '../files/export-documents.ts';
import { counted } from '../reporting/counts.ts';
import { codeOf } from '../store/data-directory.ts';
import { choice, failureText, namesIn } from './input/file-flags.ts';
import { type FlagTable, helpText, type Values } from './input/flags.ts';
import { nodeFlags, pathOfDatabase } from './input/node-flags.ts';
import { toWholeFile } from './output/whole-file.ts';
import { type CommandCall, runCommand } from './run-command.ts';

const exportFlags = {
  format: { value: 'FORMAT', help: 'jsonl, json (an array) or csv. Default: as FILE ends, or else jsonl.' },
  selector: { value: 'JSON', help: 'Only the documents that this selector finds.' },
  fields: { value: 'A,B', help: 'Only these fields, such as _id,address.city.' },
  'no-attachments': { help: 'Leave attachments out.' },
  plain: { help: 'CSV for programs: without the marks that keep text as text in a spreadsheet.' },
  ...nodeFlags,
} as const satisfies FlagTable;

const story = `Writes the present documents of a database into a file, which is packed if its name ends with .gz. FILE appears when it is
complete; "-" is standard output. "tercet backup" also keeps histories, conflicts and settings.`;

const closing = `  tercet export orders orders.jsonl.gz
  tercet export orders open.csv --selector '{"state": "open"}' --fields _id,customer.name,total

docs/operating/import-export.md says more.`;

const formats: Readonly<Record<string, ExportFormat>> = { jsonl: 'json-lines', json: 'json', csv: 'csv' };

/** @returns the exit code @throws OptionsError */
export function exportFile(argv: readonly string[]): Promise<number> {
  const help = helpText('tercet export DB FILE [flags]', story, exportFlags, closing);
  return runCommand(argv, { flags: exportFlags, operands: ['DB', 'FILE'], help }, writeFile);
}

async function writeFile({ node, operands, progress, values }: CommandCall): Promise<number> {
  const [name = '', path = ''] = operands;
  const options = exportOptions(values, path);
  const post = postTo(node, pathOfDatabase(name));
  let documents = 0;
  async function* text(): AsyncGenerator<string> {
    for await (const part of exportDocuments(post, options)) {
      yield part.text;
      documents = part.documents;
      // On a terminal the line would stand between the documents.
      if (path !== '-' || !process.stdout.isTTY) progress.show(counted(documents, 'document'));
    }
  }
  const write = (target: Writable) =>
    /\.gz$/i.test(path) ? pipeline(text, createGzip(), target) : pipeline(text, target);
  try {
    if (path === '-') await pipeline(text, process.stdout, { end: false });
    else await toWholeFile(path, write, (cause) => new OptionsError(`Cannot write ${path}: ${cause.message}.`));
    progress.print(`Exported ${counted(documents, 'document')} of ${name}.`);
    return 0;
  } catch (error) {
    // main.ts reports a failure of standard output, unless its reader has merely left.
    if (path === '-' && codeOf(error) !== undefined) return codeOf(error) === 'EPIPE' ? 0 : 1;
    progress.print(failureText(error));
    return 1;
  }
}

function exportOptions(values: Values, path: string): ExportOptions {
  const ending = /\.(json|csv)(?:\.gz)?$/i.exec(path)?.[1]?.toLowerCase() ?? 'jsonl';
  const selector = values.get('selector')?.[0];
  return {
    format: choice(values, 'format', formats) ?? formats[ending]!,
    selector: selector === undefined ? undefined : selectorOf(selector),
    fields: namesIn(values, 'fields'),
    withoutAttachments: values.has('no-attachments'),
    plain: values.has('plain'),
  };
}

function selectorOf(text: string): JsonObject {
  try {
    const selector = readJsonText(Buffer.from(text));
    if (isJsonObject(selector)) return selector;
  } catch (error) {
    throw error instanceof JsonFault ? new OptionsError(`--selector is not JSON: ${error.message}.`) : error;
  }
  throw new OptionsError(`--selector needs an object, such as '{"state": "open"}'.`);
}
