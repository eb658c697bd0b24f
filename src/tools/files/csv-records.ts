/**
 * Cuts the text of a CSV file into records with their line numbers, for an import (csv-file.ts). A quotation mark that
 * is never closed spoils only its own line: the parser gets a few lines at a time, and begins again behind the line at
 * which it failed.
 */

import { CsvError, parse } from 'csv-parse/browser/esm/sync';
import { countLineFeeds, withLineFeeds } from './byte-streams.ts';
import { ImportExportError, type ImportRowDiagnostic, rejectedImportRow } from './rows.ts';

export interface CsvRecord {
  readonly kind: 'record';
  readonly line: number;
  readonly cells: readonly string[];
}

export interface CsvDialect {
  readonly delimiter: string;
  /** Spaces follow each delimiter, and belong to no cell. */
  readonly isSpaced: boolean;
}

const encoder = new TextEncoder();
const windowLength = 16_384;
/** A longer record is no document that a node takes by default. */
const recordLengthMax = 8_000_000;

/** Records without content are left out. A line end inside of a cell stays as it is. @throws ImportExportError */
export async function* parseCsvRecords(
  source: AsyncIterable<string> | Iterable<string>,
  dialect: CsvDialect,
): AsyncGenerator<CsvRecord | ImportRowDiagnostic> {
  /** The parser sees line feeds only. `lineEnds` has what the file has in their places, from the line `lineEndsFrom` on. */
  let text = '';
  let line = 1;
  const lineEnds: string[] = [];
  let lineEndsFrom = 1;
  /** The least length that the parser gets. It is small after a failure, so that many bad lines cost little. */
  let wanted = windowLength;

  function* take(isLast: boolean): Generator<CsvRecord | ImportRowDiagnostic> {
    while (text !== '') {
      const end = text.indexOf('\n', Math.min(wanted, recordLengthMax)) + 1 || (isLast ? text.length : 0);
      if (end === 0) return;
      const isAll = (isLast && end === text.length) || end > recordLengthMax;
      const { failure, records } = parseUntilFailure(text.slice(0, end), dialect, false);
      const isOpen = failure === 'CSV_QUOTE_NOT_CLOSED' && (!isAll || records.length > 0);
      for (const cells of records) yield* pass(cells);
      if (failure === undefined || isOpen) {
        wanted = isOpen && records.length === 0 ? 2 * end : Math.min(2 * wanted + 1, windowLength);
        continue;
      }
      wanted = 0;
      // People write a quotation mark inside of a cell without doubling it: 5" disk.
      // In files that were joined, a byte-order mark may stand before the first quotation mark of a line.
      const [cells] = parseUntilFailure(text.split('\n', 1)[0]!.replace(/^\ufeff/, ''), dialect, true).records;
      if (cells === undefined) yield rejectedImportRow(line, 'A cell begins with a quotation mark that is not closed.');
      yield* pass(cells ?? []);
    }
  }

  function* pass(cells: readonly string[]): Generator<CsvRecord> {
    let at = line - lineEndsFrom;
    const asInFile = (cell: string) =>
      cell.includes('\n') ? cell.replaceAll('\n', () => lineEnds[at++] ?? '\n') : cell;
    if (cells.some((cell) => cell.trim() !== '')) yield { kind: 'record', line, cells: cells.map(asInFile) };
    for (let lines = csvRecordLineCount(cells); lines > 0; lines -= 1) {
      text = text.slice(text.indexOf('\n') + 1);
      line += 1;
    }
  }

  try {
    for await (const part of source) {
      lineEnds.splice(0, line - lineEndsFrom);
      lineEndsFrom = line;
      for (const end of part.match(/\r\n?|\n/g) ?? []) lineEnds.push(end);
      text += withLineFeeds(part);
      yield* take(false);
      if (text.length > 2 * recordLengthMax)
        throw new ImportExportError(`A row has more than ${recordLengthMax / 1e6} million characters.`);
    }
  } catch (error) {
    // The whole lines before a fault still count.
    text = text.slice(0, text.lastIndexOf('\n') + 1);
    yield* take(true);
    throw error;
  }
  // The parser gives no record for a last line of spaces that has no end.
  text += '\n';
  yield* take(true);
}

/** @param cells with line feeds as their line ends */
export function csvRecordLineCount(cells: readonly string[]): number {
  return cells.reduce((sum, cell) => sum + countLineFeeds(cell), 1);
}

/** The records before the first failure, and the code of that failure. */
function parseUntilFailure(text: string, { delimiter, isSpaced }: CsvDialect, relaxed: boolean) {
  const records: string[][] = [];
  try {
    // The parser's own way from text to bytes is slow.
    parse(encoder.encode(text), {
      delimiter,
      record_delimiter: '\n',
      ltrim: isSpaced,
      relax_column_count: true,
      relax_quotes: relaxed,
      on_record: (cells: string[]) => void records.push(cells),
    });
    return { records, failure: undefined };
  } catch (error) {
    if (!(error instanceof CsvError)) throw error;
    return { records, failure: error.code };
  }
}
