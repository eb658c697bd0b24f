/** `tercet import DB FILE`: puts the rows of a JSON or CSV file into a database. */

import { makeIfMissing, postTo } from '../admin/database-calls.ts';
import { OptionsError } from '../config/config.ts';
import { writeJsonText } from '../document/json/json-text.ts';
import { type ImportCounts, importRows } from '../files/import-rows.ts';
import { type ReadFile, readFile } from '../files/read-file.ts';
import type { ReadOptions, Remark, Row } from '../files/rows.ts';
import { counted, formatCount } from '../reporting/counts.ts';
import type { Progress } from '../reporting/progress.ts';
import { choice, failureText, namesIn, withAdvice } from './input/file-flags.ts';
import { type FlagTable, helpText, type Values } from './input/flags.ts';
import { type ImportSource, openImportSource } from './input/import-source.ts';
import { nodeFlags, pathOfDatabase } from './input/node-flags.ts';
import { nodePlatform } from './input/node-platform.ts';
import { type CommandCall, runCommand } from './run-command.ts';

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
  text: {
    value: 'A,B',
    repeatable: true,
    help: 'CSV: columns that stay text, although they look like numbers.',
  },
  'short-rows': { help: 'CSV: a row may end before the last column.' },
  ...nodeFlags,
} as const satisfies FlagTable;

const story = `Puts the rows of a file into a database, which is made if it is missing. It reads a JSON array, JSON lines, CSV, and the files of
mongoexport, _all_docs?include_docs=true and couchbackup, also gzipped. "-" is standard input. Importing a file twice doubles
nothing. The exit status is 1 when a row was left out.`;

const closing = `  tercet import customers customers.csv --dry-run
  tercet import customers customers.csv --id email
  mongoexport --db shop --collection orders | tercet import orders -

docs/operating/import-export.md says more.`;

const documentsShown = 5;
const formatNames: Readonly<Record<ReadFile['format'], string>> = {
  json: 'JSON',
  'json-lines': 'JSON lines',
  'all-docs': 'a list of rows',
  couchbackup: 'a file of couchbackup',
  csv: 'CSV',
};

/** @returns the exit code @throws OptionsError */
export function importFile(argv: readonly string[]): Promise<number> {
  const help = helpText('tercet import DB FILE [flags]', story, importFlags, closing);
  return runCommand(argv, { flags: importFlags, operands: ['DB', 'FILE'], help }, loadFile);
}

async function loadFile({ node, operands, progress, values }: CommandCall): Promise<number> {
  const [name = '', path = ''] = operands;
  const database = pathOfDatabase(name);
  const options = readOptions(values);
  const source = await openImportSource(path);
  let counts: ImportCounts | undefined;
  let isFileAtFault = false;
  // The rows before a fault are still written, so the fault itself arrives one step later.
  async function* watched(rows: AsyncIterable<Row>): AsyncGenerator<Row> {
    try {
      yield* rows;
    } catch (error) {
      isFileAtFault = true;
      throw error;
    }
  }
  try {
    const file = await readFile(source.bytes, options, nodePlatform);
    progress.print(formText(file));
    if (values.has('dry-run')) return await check(file.rows, source, progress);
    if (await makeIfMissing(node, database)) progress.print(`Made the database ${name}.`);
    for await (const step of importRows(watched(file.rows), postTo(node, database), {
      overwrite: values.has('overwrite'),
    })) {
      for (const remark of step.remarks) progress.print(remarkText(remark));
      counts = step.counts;
      if (!isFileAtFault) progress.show(`${source.done()}: ${countsText(counts)}`);
    }
    progress.print(`${name}: ${countsText(counts!)}`);
    return counts!.bad > 0 ? 1 : 0;
  } catch (error) {
    progress.print(failureText(error));
    const next = isFileAtFault
      ? 'The rest of the file is left out. Mend the cause first: the same import would stop here again.'
      : 'Import the file again to go on: no row is doubled.';
    if (counts !== undefined) progress.print(`${name} so far: ${countsText(counts)}\n${next}`);
    return 1;
  } finally {
    source.close();
  }
}

function readOptions(values: Values): ReadOptions {
  const one = (flag: keyof typeof importFlags) => values.get(flag)?.[0];
  const [header, delimiter] = [one('header'), one('delimiter')?.replace(/^(?:tab|\\t)$/, '\t')];
  if (header !== undefined && !/^[1-9]\d*$/.test(header))
    throw new OptionsError('--header needs the number of a line, counted from 1.');
  if (delimiter !== undefined && !/^[^"\r\n]$/.test(delimiter))
    throw new OptionsError('--delimiter needs one character other than a quotation mark, or "tab".');
  return {
    format: choice(values, 'format', { json: 'json', csv: 'csv' } as const),
    encoding: one('encoding'),
    id: one('id'),
    list: one('list'),
    withoutAttachments: values.has('no-attachments'),
    delimiter,
    decimal: choice(values, 'decimal', { point: '.', comma: ',' } as const),
    header: header === undefined ? undefined : Number(header),
    columns: namesIn(values, 'columns'),
    text: namesIn(values, 'text'),
    shortRows: values.has('short-rows'),
  };
}

async function check(rows: AsyncIterable<Row>, source: ImportSource, progress: Progress): Promise<number> {
  let documents = 0;
  let bad = 0;
  for await (const row of rows) {
    if (row.kind === 'bad') bad += 1;
    if (row.kind !== 'document') progress.print(remarkText(row));
    else if (++documents <= documentsShown) process.stdout.write(`${writeJsonText(row.document)}\n`);
    else if (documents % 10_000 === 0) progress.show(`${source.done()}: ${counted(documents, 'document')}`);
  }
  progress.print(`The file has ${counted(documents, 'document')} and ${counted(bad, 'bad row')}. Nothing was written.`);
  return bad > 0 ? 1 : 0;
}

function formText({ format, layout }: ReadFile): string {
  const columns = layout?.columns.map(({ name, type }) => `${name} (${type})`).join(', ');
  return `Reading ${formatNames[format]}${columns === undefined ? '' : ` with the columns ${columns}`}.`;
}

function remarkText({ kind, line, option, text }: Remark): string {
  return `${kind === 'note' ? 'Note on line' : 'Line'} ${line}: ${withAdvice(text, option)}`;
}

function countsText({ bad, created, replaced, unchanged }: ImportCounts): string {
  const others = Object.entries({ replaced, 'there already': unchanged, 'left out': bad })
    .filter(([, count]) => count > 0)
    .map(([what, count]) => `, ${formatCount(count)} ${what}`);
  return `${counted(created, 'document')} created${others.join('')}`;
}
