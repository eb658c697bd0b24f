/** Chooses the format of `tercet export` by the name of its file, so that no file has another format than its name says. */

import { basename } from 'node:path';
import { OptionsError } from '../../config/config.ts';
import type { ExportOptions } from '../../files/export-documents.ts';

type FileFormat = Pick<ExportOptions, 'format' | 'delimiter'>;

/** By the values of `--format`. */
export const exportFileFormats = {
  jsonl: { format: 'json-lines' },
  json: { format: 'json' },
  csv: { format: 'csv' },
  tsv: { format: 'csv', delimiter: '\t' },
} as const satisfies Readonly<Record<string, FileFormat>>;
const { csv, json, jsonl, tsv } = exportFileFormats;

/** The formats that an ending allows. The first one is the default. MongoDB's tools call JSON lines `.json`. */
const formatsByEnding = new Map<string, readonly FileFormat[]>([
  ['jsonl', [jsonl]],
  ['ndjson', [jsonl]],
  ['json', [json, jsonl]],
  ['csv', [csv]],
  ['tsv', [tsv]],
]);
/** These promise no format: a few words, dates and numbers, and all that is too long or too odd for the type of a file. */
const neutralEnding =
  /^(?:txt|text|out|dat|data|dump|export|backup|bak|old|new|tmp|temp|part|log|latest|v?\d+)$|^(?![a-z\d]{1,8}$)|^\d\d/;
/** `--format` overrules other unknown endings, but not these. */
const foreignEnding =
  /^(?:xls[xmb]?|ods|numbers|xml|html?|ya?ml|pdf|parquet|avro|arrow|bson|sql|sqlite3?|zip|tar|tgz|7z|rar|zst|bz2|xz|br|lz4)$/;

/** @param named by `--format` @throws OptionsError */
export function exportFormatForFile(path: string, named: FileFormat | undefined): FileFormat {
  const endings = basename(path)
    .replace(/^\.+|\.gz$/gi, '')
    .split('.')
    .slice(1);
  const given = endings.findLast((one) => !neutralEnding.test(one.toLowerCase())) ?? '';
  const ending = given.toLowerCase();
  const isLast = given === endings.at(-1);
  const allowed = formatsByEnding.get(ending);
  if (allowed !== undefined) {
    // Scripts read `shop.json.tmp` as lines, like every name with a neutral ending that allows them.
    const format = named ?? (!isLast && allowed.includes(jsonl) ? jsonl : allowed[0]!);
    if (allowed.includes(format)) return format;
    throw new OptionsError(`--format contradicts the ending .${given}: leave it out, or give the file another name.`);
  }
  if (isLast && foreignEnding.test(ending))
    throw new OptionsError(
      `Documents cannot be written as .${given}: name a .csv file, which spreadsheets open, or a .jsonl file. Add .gz to pack it.`,
    );
  if (isLast && named === undefined)
    throw new OptionsError(
      `The ending .${given} tells no format: name a .jsonl, .json, .csv or .tsv file, or give --format.`,
    );
  return named ?? jsonl;
}
