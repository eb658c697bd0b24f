/** Reads a file of any known format as documents. It holds little more than one row in memory. */

import { digest128 } from '../client/sha256.ts';
import type { Digest } from '../document/graph/revision.ts';
import { type Bytes, peek, reaching } from './chunks.ts';
import { type CsvLayout, readCsv } from './csv-file.ts';
import { type Decoders, textOf } from './file-text.ts';
import { type JsonFormat, looksLikeJson, readJson } from './json-file.ts';
import { documentRows } from './row-documents.ts';
import { FileFault, type ReadOptions, type Row } from './rows.ts';

export interface ReadFile {
  readonly format: JsonFormat | 'csv';
  readonly layout?: CsvLayout;
  /** In the order of the file. @throws FileFault where the rest cannot be read */
  readonly rows: AsyncGenerator<Row>;
}

/** What Node brings along. Browsers need none of it. */
export interface Platform {
  /** For encodings other than Unicode. */
  readonly decoders?: Decoders;
  /** A faster one with the same results. */
  readonly digest?: Digest;
}

const headLength = 65_536;

/** @throws FileFault */
export async function readFile(
  bytes: Bytes,
  options: ReadOptions = {},
  { decoders, digest = digest128 }: Platform = {},
): Promise<ReadFile> {
  const { all, first } = await peek(textOf(bytes, options.encoding, decoders), reaching(headLength));
  const head = first.join('').slice(0, headLength);
  try {
    refuseOthers(head, options);
    // The export of an empty database is empty.
    const isEmpty = head.length < headLength && head.trim() === '';
    if (isEmpty || options.format === 'json' || (options.format === undefined && looksLikeJson(head))) {
      const { format, values } = readJson(head, all, options.list);
      return { format, rows: documentRows(values, options, digest) };
    }
    const { layout, values } = await readCsv(head, all, options);
    return { format: 'csv', layout, rows: documentRows(values, options, digest) };
  } catch (error) {
    // A short head may have ended at a fault of the encoding, which is then the cause.
    if (head.length < headLength) for await (const _ of all);
    throw error;
  }
}

function refuseOthers(head: string, { format }: ReadOptions): void {
  if (head.startsWith('{"tercet_backup":'))
    throw new FileFault('The file is a backup of Tercet, which "tercet restore" reads.');
  if (format !== undefined) return;
  if (head.includes('\0')) throw new FileFault('The file has zero bytes, so it is neither JSON nor CSV.', 'encoding');
  if (/^\s*<[?!a-z]/i.test(head))
    throw new FileFault('The file looks like XML or HTML, not like JSON or CSV.', 'format');
}
