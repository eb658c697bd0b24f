/** Chooses the format of `tercet export` by the name of its file, so that no file has another format than its name says. */

import { extname } from 'node:path';
import { OptionsError } from '../../../core/config/config.ts';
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
/** The formats that an export cannot write. Any other ending, such as `.prod` or `.tmp`, promises nothing. */
const foreignEndings = new Set(
  [
    'xls xlsx xlsm xlsb xlt xltx ods fods numbers psv dbf',
    'doc docx odt rtf pages pdf ppt pptx md htm html xhtml',
    'xml yml yaml toml plist geojson kml gpx ics vcf ldif rdf',
    'parquet orc avro arrow feather bson cbor msgpack pickle pkl h5 hdf5 dta rds',
    'sql sqlite sqlite3 duckdb mdb accdb rdb realm',
    'zip tar tgz 7z rar gzip zst zstd bz2 xz lzma br lz4 gpg',
  ].flatMap((endings) => endings.split(' ')),
);

/** @param named by `--format` @throws OptionsError */
export function exportFormatForFile(path: string, named: FileFormat | undefined): FileFormat {
  const given = extname(path.replace(/\.gz$/i, ''));
  const ending = given.slice(1).toLowerCase();
  if (foreignEndings.has(ending))
    throw new OptionsError(
      `Documents cannot be written as ${given}: name a .csv file, which spreadsheets open, or a .jsonl file. Add .gz to pack it.`,
    );
  const allowed = formatsByEnding.get(ending);
  if (named !== undefined && allowed?.includes(named) === false)
    throw new OptionsError(`--format contradicts the ending ${given}: leave it out, or give the file another name.`);
  return named ?? allowed?.[0] ?? jsonl;
}
