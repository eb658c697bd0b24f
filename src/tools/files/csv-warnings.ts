/** Warns where an import may read a CSV file otherwise than its author meant, for csv-file.ts. No warning repeats in later rows. */

import {
  type CsvColumn,
  createCsvVersionNumberDetector,
  type DecimalSeparator,
  inferCsvColumnType,
  objectIdCell,
} from './csv-cells.ts';
import type { CsvRecord } from './csv-records.ts';
import { type ImportRowDiagnostic, importRowWarning, quoteForImportMessage } from './rows.ts';

const sumLabel = /^\s*(?:(?:grand |sub)?total|sum|합계|총계|소계):?\s*$/i;

interface Table {
  readonly columns: readonly CsvColumn[];
  readonly decimal: DecimalSeparator;
  readonly idColumn: string;
  /** The first column that is an item of an array. */
  readonly itemColumn: string | undefined;
  /** The columns for which the sample has no value. */
  readonly unsampled: ReadonlySet<string>;
}

export class CsvWarnings {
  readonly #table: Table;
  readonly #lostZeros: readonly ((cell: string) => string | undefined)[];
  /** A number stands for the type of the column at that position. */
  readonly #warned = new Set<'sum' | 'arrays' | 'lists' | number>();

  constructor(table: Table) {
    this.#table = table;
    this.#lostZeros = table.columns.map(() => createCsvVersionNumberDetector(table.decimal));
  }

  *ofRow({ cells, line }: CsvRecord): Generator<ImportRowDiagnostic> {
    const { columns, itemColumn } = this.#table;
    if (!this.#warned.has('lists')) {
      this.#warned.add('lists');
      const names = columns.filter(({ isList }) => isList).map(({ name }) => quoteForImportMessage(name));
      const text = `Columns with the same name become one list, without their empty cells: ${names.join(', ')}.`;
      if (names.length > 0) yield importRowWarning(line, text);
    }
    if (!this.#warned.has('sum') && sumLabel.test(cells[0]!)) {
      this.#warned.add('sum');
      yield importRowWarning(line, 'The row may be a sum of other rows. It becomes a document too.');
    }
    if (!this.#warned.has('arrays') && itemColumn !== undefined) {
      this.#warned.add('arrays');
      const text = `Columns such as ${quoteForImportMessage(itemColumn)} become arrays. A backslash before the bracket keeps the name.`;
      yield importRowWarning(line, text, 'columns');
    }
  }

  /** For a cell that becomes a number. */
  ofLostZero(cell: string, line: number, at: number): ImportRowDiagnostic | undefined {
    const padded = this.#lostZeros[at]!(cell);
    if (padded === undefined) return undefined;
    const { name } = this.#table.columns[at]!;
    const text = `The column ${quoteForImportMessage(name)} becomes numbers, so ${quoteForImportMessage(padded)} loses the zero at its end.`;
    return importRowWarning(line, text, 'text');
  }

  /** For a filled cell. @param value undefined: the cell does not have the type of its column */
  ofType(cell: string, line: number, at: number, value: unknown): ImportRowDiagnostic | undefined {
    if (this.#warned.has(at)) return undefined;
    const warning = typeWarningOf(this.#table, cell, line, at, value);
    if (warning !== undefined) this.#warned.add(at);
    return warning;
  }
}

function typeWarningOf(
  { columns, decimal, idColumn, unsampled }: Table,
  cell: string,
  line: number,
  at: number,
  value: unknown,
): ImportRowDiagnostic | undefined {
  const { name, type } = columns[at]!;
  if (type === 'ObjectId' && name === idColumn && objectIdCell.test(cell)) {
    const text = `Ids such as ${quoteForImportMessage(cell)} become their digits, so they match no stored id that has the whole text.`;
    return { ...importRowWarning(line, text, 'text'), suggested: name };
  }
  if (unsampled.has(name) && inferCsvColumnType([cell], decimal) !== 'text') {
    const text = `The first rows have no value in the column ${quoteForImportMessage(name)}, so it is read as text, also ${quoteForImportMessage(cell)}. For another type, move this row to the top.`;
    return importRowWarning(line, text);
  }
  if (value !== undefined) return undefined;
  const text = `${quoteForImportMessage(cell)} stays text, unlike other cells of the column ${quoteForImportMessage(name)}.`;
  return importRowWarning(line, text, 'text');
}
