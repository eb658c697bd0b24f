/** Detects the format of a JSON or CSV file and streams it as documents, for `tercet import` and the admin console. */

import type { DigestFunction } from '../../core/document/graph/revision.ts';
import { portableDigest128 } from '../../sdk/client/ids/sha256.ts';
import { type ByteStream, createEnoughBytesPredicate, peekAsyncIterator, withLineFeeds } from './byte-streams.ts';
import { type CsvLayout, readCsvFile } from './csv-file.ts';
import { decodeFileText, type TextDecoderFactory } from './file-text.ts';
import { type JsonImportFormat, looksLikeJson, readJsonImportFile } from './json-file.ts';
import { toImportDocuments } from './row-documents.ts';
import { type ImportDocumentOrDiagnostic, ImportExportError, type ImportFileOptions } from './rows.ts';

export interface OpenedImportFile {
  readonly format: JsonImportFormat | 'csv';
  readonly layout?: CsvLayout;
  /** In the order of the file. @throws ImportExportError where the rest cannot be read */
  readonly rows: AsyncGenerator<ImportDocumentOrDiagnostic>;
}

/** Implementations that a program in Node supplies. Browsers need none of them. */
export interface ImportPlatformSupport {
  /** For encodings other than Unicode. */
  readonly decoders?: TextDecoderFactory;
  /** A faster one with the same results. */
  readonly digest?: DigestFunction;
}

const headLength = 65_536;

/** @throws ImportExportError */
export async function openImportFile(
  bytes: ByteStream,
  options: ImportFileOptions = {},
  { decoders, digest = portableDigest128 }: ImportPlatformSupport = {},
): Promise<OpenedImportFile> {
  const { all, first } = await peekAsyncIterator(
    decodeFileText(bytes, options.encoding, decoders),
    createEnoughBytesPredicate(headLength),
  );
  const head = withLineFeeds(first.join('').slice(0, headLength));
  const isWhole = first.reduce((sum, { length }) => sum + length, 0) < headLength;
  try {
    rejectOtherFormats(head, options);
    // The export of an empty database is empty.
    const isEmpty = isWhole && head.trim() === '';
    if (isEmpty || options.format === 'json' || (options.format === undefined && looksLikeJson(head))) {
      const { format, values } = await readJsonImportFile(head, all, options);
      return { format, rows: toImportDocuments(values, options, digest) };
    }
    const { layout, values } = await readCsvFile(head, all, options);
    return { format: 'csv', layout, rows: toImportDocuments(values, options, digest) };
  } catch (error) {
    // A short head may have ended at a fault of the encoding, which is then the cause.
    if (isWhole) for await (const _ of all);
    throw error;
  }
}

function rejectOtherFormats(head: string, { format }: ImportFileOptions): void {
  if (head.startsWith('{"tercet_backup":'))
    throw new ImportExportError('The file is a backup of Tercet, which "tercet restore" reads.');
  if (format !== undefined) return;
  if (head.includes('\0'))
    throw new ImportExportError('The file has zero bytes, so it is neither JSON nor CSV.', 'encoding');
  if (
    /^\s*(?:--.*\n+)*(?:PRAGMA \w+=|BEGIN TRANSACTION;|CREATE TABLE |INSERT INTO )|^(?:--\n)?-- \w+ (?:\w+ )?dump/.test(
      head,
    )
  )
    throw new ImportExportError('The file looks like SQL. Export a table as JSON or CSV.', 'format');
  if (/^\s*<[?!a-z]/i.test(head))
    throw new ImportExportError('The file looks like XML or HTML, not like JSON or CSV.', 'format');
}
