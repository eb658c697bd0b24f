/** Reads a CSV file for an import (import-file.ts), and infers its delimiter, header, decimal sign and column types. */

import {
  buildDocumentFromFieldPaths,
  type FieldPathAndValue,
  formatFieldPath,
  valueAtFieldPath,
} from '../../core/document/json/field-paths.ts';
import type { JsonObject } from '../../core/document/json/json-values.ts';
import { stringifyLosslessJson } from '../../core/document/json/lossless-json.ts';
import { peekAsyncIterator, withLineFeeds } from './byte-streams.ts';
import { buildCsvDocument, type CsvItemPaths, csvItemPathsOf, editsOfCsvRowWithItems } from './csv-arrays.ts';
import {
  type CsvColumn,
  type CsvColumnType,
  csvColumnNameOf,
  type DecimalSeparator,
  flattenedFieldPaths,
  inferCsvColumnType,
  isNumberOrExactNumber,
  missingValueWords,
  objectIdCell,
  parseCsvCell,
  reservedCsvColumnName,
  unescapeCsvCell,
  valueMatchesCsvCell,
} from './csv-cells.ts';
import { learnCsvColumnTypes } from './csv-edits.ts';
import { checkCsvHeader } from './csv-header.ts';
import { type CsvDialect, type CsvRecord, csvRecordLineCount, parseCsvRecords } from './csv-records.ts';
import { CsvWarnings } from './csv-warnings.ts';
import {
  ImportExportError,
  type ImportFileOptions,
  type ImportRowDiagnostic,
  importRowWarning,
  quoteForImportMessage,
  type RawImportRow,
  type RawImportRowOrDiagnostic,
  rejectedImportRow,
} from './rows.ts';

export interface CsvLayout {
  readonly delimiter: string;
  readonly decimal: DecimalSeparator;
  /** The line of the header; undefined when the options name the columns of a file without one. */
  readonly header: number | undefined;
  readonly columns: readonly CsvColumn[];
}

const delimiters = [',', ';', '\t', '|'];
/** Excel reads the delimiter from such a first line. */
const delimiterLine = /^"?sep=(.)"?\n/i;
const sampleRowsMax = 10_000;
const sampleLengthMax = 4_000_000;

/** @param head the beginning of `text` @throws ImportExportError */
export async function readCsvFile(
  head: string,
  text: AsyncIterable<string>,
  options: ImportFileOptions,
): Promise<{ readonly layout: CsvLayout; readonly values: AsyncGenerator<RawImportRowOrDiagnostic> }> {
  const dialect = await dialectOf(head, options);
  let rows = 0;
  let length = 0;
  const { all, first } = await peekAsyncIterator(parseCsvRecords(text, dialect), (read) => {
    rows += 1;
    if (read.kind === 'record') length += read.cells.join().length;
    return rows >= sampleRowsMax || length >= sampleLengthMax;
  });
  const firstLine = delimiterLine.test(head) ? 2 : 1;
  const records = first.filter(isRecord).filter(({ line }) => line >= firstLine);
  const header = headerOf(records, options);
  const body = records.filter((record) => isOfBody(record, header));
  const isNamed = header === undefined || options.header !== undefined;
  const headerNote = isNamed ? undefined : checkCsvHeader(header, body, options);
  const placesByName = columnPlacesOf(header, body, options);
  const [names, places] = [[...placesByName.keys()], [...placesByName.values()]];
  const width = places.flat().length;
  const wellFormed = body.filter(({ cells }) => fits(cells, width, options));
  const sampleOf = (at: number) => wellFormed.flatMap((record) => filledCellsOf(record, places[at]!));
  const isText = (name: string) => name === '_id' || name === options.id || options.text?.includes(name);
  const cells = names.map((name, at) => (isText(name) ? [] : sampleOf(at)));
  const unsampled = new Set(
    names.filter((name, at) => !isText(name) && cells[at]!.every((cell) => missingValueWords.test(cell.trim()))),
  );
  const knownDecimal = options.decimal ?? decimalOf(cells, names, dialect.delimiter);
  const decimal = knownDecimal ?? '.';
  const paths = pathsOf(names);
  // The names and cells of an export mean what they say, also where they look like those of MongoDB's tools.
  const isExport = names.includes('_rev');
  const itemPaths = csvItemPathsOf(isExport ? [] : names, paths);
  const groups = names.map((name, at) => (itemPaths.has(paths[at]!) ? name.replace(/\[\d+\]/g, '[]') : name));
  const types = typesOf(cells, groups, decimal);
  const hasObjectIds = (name: string, at: number) =>
    !isExport && !options.text?.includes(name) && sampleOf(at).some((cell) => objectIdCell.test(cell));
  const columns = names.map((name, at) => ({
    name,
    type: hasObjectIds(name, at) ? ('ObjectId' as const) : types[at]!,
    ...(places[at]!.length > 1 && { isList: true }),
  }));
  const layout = { delimiter: dialect.delimiter, decimal, header: header?.line, columns };
  const above = records.filter(({ line }) => line < (header?.line ?? 0) && options.header === undefined);
  async function* values(): AsyncGenerator<RawImportRowOrDiagnostic> {
    if (above.length > 0)
      yield importRowWarning(
        above[0]!.line,
        `The header is in line ${header?.line}. The lines above it are left out.`,
        'header',
      );
    else if (headerNote !== undefined) yield headerNote;
    const valuesOf = recordReader(layout, { itemPaths, paths, places, unsampled }, options, knownDecimal);
    for await (const read of all) {
      if (read.kind !== 'record') yield read;
      else if (read.line >= firstLine && isOfBody(read, header)) yield* valuesOf(read);
    }
  }
  return { layout, values: values() };
}

interface ColumnFindings {
  /** For each column, the positions of its cells in a record. Only a list has several. */
  readonly places: readonly (readonly number[])[];
  readonly paths: readonly (readonly string[])[];
  readonly itemPaths: CsvItemPaths;
  /** The columns that are text only because the sample has no value for them. */
  readonly unsampled: ReadonlySet<string>;
}

/** @param knownDecimal undefined: the sample did not tell the decimal separator, so a later number may be ambiguous */
function recordReader(
  layout: CsvLayout,
  findings: ColumnFindings,
  options: ImportFileOptions,
  knownDecimal: DecimalSeparator | undefined,
) {
  const { columns, decimal, delimiter } = layout;
  const { itemPaths, paths, places, unsampled } = findings;
  const width = places.flat().length;
  const itemColumn = columns.find((_, at) => itemPaths.has(paths[at]!))?.name;
  const warnings = new CsvWarnings({ columns, decimal, idColumn: options.id ?? '_id', itemColumn, unsampled });
  const rowOf = rowBuilder(layout, findings, options);
  return function* (record: CsvRecord): Generator<RawImportRowOrDiagnostic> {
    const { cells, line } = record;
    if (!fits(cells, width, options)) return yield wrongWidth(record, width);
    yield* warnings.ofRow(record);
    const parsed: ParsedRecord = { line, cells: [], fields: [], texts: new Map(), lists: new Map() };
    for (const [at, { isList, name, type }] of columns.entries()) {
      const filled = filledCellsOf(record, places[at]!);
      const values: unknown[] = [];
      for (const cell of filled) {
        const value = parseCsvCell(cell, type, decimal);
        values.push(value ?? unescapeCsvCell(cell));
        if (type === 'ObjectId') parsed.texts.set(paths[at]!, unescapeCsvCell(cell));
        if (isNumberOrExactNumber(value)) {
          if (/[.,]/.test(cell)) knownDecimal ??= decimalOf([[cell]], [name], delimiter);
          const lostZero = warnings.ofLostZero(cell, line, at);
          if (lostZero !== undefined) yield lostZero;
        }
        const surprise = warnings.ofType(cell, line, at, value);
        if (surprise !== undefined) yield surprise;
      }
      if (isList) parsed.lists.set(name, filled);
      if (isList || values.length > 0) parsed.fields.push([paths[at]!, isList ? values : values[0]]);
      parsed.cells.push(isList ? stringifyLosslessJson(values) : (cells[places[at]![0]!] ?? ''));
    }
    yield rowOf(parsed);
  };
}

function wrongWidth({ cells, line }: CsvRecord, width: number): ImportRowDiagnostic {
  const text = `The row has ${cells.length} ${cells.length === 1 ? 'cell' : 'cells'}, and the table has ${width} columns.`;
  return rejectedImportRow(line, text, cells.length < width ? 'shortRows' : undefined);
}

/** A record, read by the types of its columns. */
interface ParsedRecord {
  readonly line: number;
  /** One for each column. A list has the JSON that an export would write. */
  readonly cells: string[];
  readonly fields: FieldPathAndValue[];
  /** The whole cells of the `ObjectId` columns. */
  readonly texts: Map<readonly string[], string>;
  /** The filled cells of the lists, by the names of their columns. */
  readonly lists: Map<string, readonly string[]>;
}

/** A row says what it means as a new document, and over a stored one. */
function rowBuilder(layout: CsvLayout, { itemPaths, paths }: ColumnFindings, options: ImportFileOptions) {
  const { columns, decimal } = layout;
  // An export has the ids, and points in its numbers. Other files must be able to correct the types of an earlier import.
  const mayBeExport = columns.some(({ name }) => name === '_id') && options.decimal !== ',';
  const table = { columns, paths, decimal, options, storedTypes: new Map() };
  const learnTypesFrom = (stored: JsonObject) => learnCsvColumnTypes(table, stored);
  const shadowed = shadowedColumnsOf(
    columns.map(({ name }) => name),
    paths,
    itemPaths,
  );
  const revisionAt = columns.findIndex(({ name }) => name === '_rev');
  const ownValueOf = (cell: string) => {
    const text = withLineFeeds(cell);
    return parseCsvCell(text, inferCsvColumnType([text], decimal), decimal);
  };
  const listNames = new Map(columns.flatMap(({ isList, name }, at) => (isList ? [[paths[at]!, name]] : [])));
  return ({ cells, fields, line, lists, texts }: ParsedRecord): RawImportRow => {
    // Another run may give a column another type, because of an option or a corrected row. The row must keep its id then.
    // So that stored ids stay valid, it also has the names of the columns, the whole `ObjectId(…)`, and line feeds.
    const identity = () =>
      buildDocumentFromFieldPaths(
        fields.map(([path, one]) => {
          if (listNames.has(path)) return [path, lists.get(listNames.get(path)!)!.map(ownValueOf)];
          return [path, typeof one === 'string' ? ownValueOf(texts.get(path) ?? one) : one];
        }),
      );
    // Releases up to 0.4.0 have stored `a.b` beside the column `a` as one name. A document that has it keeps it.
    const placed = (path: readonly string[], stored: JsonObject) => {
      const { nested, parents } = shadowed.get(path) ?? {};
      const isFree = parents?.every((at) => !hasContent(cells[at] ?? '')) && !Object.hasOwn(stored, path[0]!);
      return isFree ? nested! : path;
    };
    const pathsOver = (stored: JsonObject) => paths.map((path) => placed(path, stored));
    const valueOver = (stored: JsonObject) =>
      buildCsvDocument(
        fields.map(([path, one]) => [placed(path, stored), one]),
        itemPaths,
      );
    const exportOver = (stored: JsonObject) =>
      buildCsvDocument([...fieldsOverStored(stored, cells, pathsOver(stored), layout, options)], itemPaths);
    const over = mayBeExport ? exportOver : shadowed.size > 0 ? valueOver : undefined;
    const value = valueOver({});
    const editsTo = (stored: JsonObject, removeMissing?: boolean) =>
      editsOfCsvRowWithItems(
        { cells, row: value, stored },
        { ...table, paths: pathsOver(stored), lists, removeMissing },
        itemPaths,
      );
    const revision = revisionAt < 0 ? undefined : unescapeCsvCell(cells[revisionAt] ?? '').trim();
    return { kind: 'value', line, value, identity, over, editsTo, learnTypesFrom, revision };
  };
}

/** A cell that an export writes for the stored value stands for that value. So an edit changes only the edited cells. */
function* fieldsOverStored(
  stored: JsonObject,
  cells: readonly string[],
  paths: readonly (readonly string[])[],
  { columns, decimal }: CsvLayout,
  options: ImportFileOptions,
): Generator<FieldPathAndValue> {
  const filled = new Set(columns.filter((_, at) => hasContent(cells[at] ?? '')).map(({ name }) => name));
  const parentsOfFilled = new Set(
    [...filled].flatMap((name) => Array.from(name.matchAll(/\./g), ({ index }) => name.slice(0, index))),
  );
  const leaves = new Map(
    flattenedFieldPaths(stored)
      // A value in the column `a` leaves no place for the stored `a.b`.
      .filter((path) => !path.some((_, at) => filled.has(formatFieldPath(path.slice(0, at)))))
      .map((path) => [csvColumnNameOf(path, columns), path]),
  );
  for (const [at, { isList, name, type }] of columns.entries()) {
    const cell = cells[at] ?? '';
    const leaf = leaves.get(name);
    const before = leaf && valueAtFieldPath(stored, leaf);
    const path = leaf ?? paths[at]!;
    // A stored `null` makes place for the fields below it.
    if (leaf && !filled.has(name) && parentsOfFilled.has(name)) continue;
    if (isList) yield [path, parseCsvCell(cell, 'json', decimal)];
    else if (filled.has(name) && options.text?.includes(name)) yield [path, unescapeCsvCell(cell)];
    else if (leaf && valueMatchesCsvCell(before, cell)) yield [path, before];
    else if (filled.has(name))
      yield [
        path,
        parseCsvCell(cell, isNumberOrExactNumber(before) ? 'number' : type, decimal) ?? unescapeCsvCell(cell),
      ];
  }
}

/** The columns of a group are the items of one array. They get one type, like the cells of a column. */
function typesOf(
  cells: readonly (readonly string[])[],
  groups: readonly string[],
  decimal: DecimalSeparator,
): readonly CsvColumnType[] {
  const grouped = new Map(groups.map((group) => [group, [] as (readonly string[])[]]));
  for (const [at, group] of groups.entries()) grouped.get(group)!.push(cells[at]!);
  const types = new Map([...grouped].map(([group, all]) => [group, inferCsvColumnType(all.flat(), decimal)]));
  return groups.map((group, at) => (cells[at]!.length === 0 ? 'text' : types.get(group)!));
}

/** `address.city` is a field of `address`, unless that is a column too. `No.` and `Price incl. tax` are plain names. */
function pathsOf(names: readonly string[], all = new Set(names)): readonly (readonly string[])[] {
  return names.map((name) => {
    const path = /^[^.\s\\]+(?:\.[^.\s\\]+){1,32}$/.test(name)
      ? name.split('.')
      : [name.replace(/\\(?=\.|\[\d+\])/g, '')];
    return path.some((_, at) => at > 0 && all.has(path.slice(0, at).join('.'))) ? [name] : path;
  });
}

/** By their paths, the columns such as `address.city` beside `address`. They nest in the rows that leave their parents empty. */
function shadowedColumnsOf(names: readonly string[], paths: readonly (readonly string[])[], itemPaths: CsvItemPaths) {
  const places = new Map(names.map((name, at) => [name, at]));
  return new Map(
    pathsOf(names, new Set()).flatMap((nested, at) => {
      const parents = nested.slice(1).flatMap((_, depth) => places.get(nested.slice(0, depth + 1).join('.')) ?? []);
      return parents.length === 0 || itemPaths.has(paths[at]!) ? [] : [[paths[at]!, { nested, parents }] as const];
    }),
  );
}

/** The delimiter that gives the most rows one number of cells. */
async function dialectOf(head: string, options: ImportFileOptions): Promise<CsvDialect> {
  const named = options.delimiter ?? delimiterLine.exec(head)?.[1];
  const tried = [];
  for (const delimiter of named === undefined ? delimiters : [named]) {
    const records: CsvRecord[] = [];
    // A wrong delimiter takes each line of a quoted cell for a row, so a divided row counts once for each of its lines.
    for await (const read of parseCsvRecords([head], { delimiter, isSpaced: false }))
      if (isRecord(read))
        for (let lines = read.cells.length > 1 ? csvRecordLineCount(read.cells) : 1; lines > 0; lines--)
          records.push(read);
    const divided = records.filter(({ cells }) => cells.length > 1);
    const width = usualWidth(divided);
    const even = divided.filter(({ cells }) => cells.length === width);
    const isSpaced = /\S/.test(delimiter) && even[0]?.cells.slice(1).every((cell) => cell.startsWith(' ')) === true;
    // A delimiter that only a few rows have is a part of their text.
    const rows = 2 * divided.length >= records.length || (even.length > 1 && width > 2) ? even.length : 0;
    tried.push({ delimiter, isSpaced, rows, width });
  }
  const [best, next] = tried.sort((one, other) => other.rows - one.rows || (one.rows && other.width - one.width));
  if (best!.rows > 0 && best!.rows === next?.rows && best!.width === next.width)
    throw new ImportExportError(
      `Both ${quoteForImportMessage(best!.delimiter)} and ${quoteForImportMessage(next.delimiter)} may part the cells.`,
      'delimiter',
    );
  return best!;
}

/** The first row that is as wide as the table and mostly filled. A title fills a cell or two. */
function headerOf(records: readonly CsvRecord[], { columns, header }: ImportFileOptions): CsvRecord | undefined {
  if (header !== undefined) {
    const named = records.find(({ line }) => line === header);
    if (named === undefined) throw new ImportExportError(`No row begins in line ${header}.`, 'header');
    return named;
  }
  if (columns !== undefined) return undefined;
  const divided = records.filter(({ cells }) => cells.length > 1);
  const filled = ({ cells }: CsvRecord) => cells.filter(hasContent).length;
  const usual = usualWidth(2 * divided.length >= records.length ? divided : records);
  const full = Math.max(0, ...records.filter(({ cells }) => cells.length === usual).map(filled));
  // The first column often has no name, because it numbers the rows.
  const lacksOne = (record: CsvRecord) => filled(record) === full - 1 && (full > 3 || !hasContent(record.cells[0]!));
  const found = records.find(
    (record) => (record.cells.length >= full && 2 * filled(record) > full) || lacksOne(record),
  );
  if (found === undefined) throw new ImportExportError('No row names the columns.', 'columns');
  const number = found.cells.find((cell) => /^-?[\d.,]*\d$/.test(cell.trim()) && !/^(?:19|20)\d\d$/.test(cell.trim()));
  if (number !== undefined)
    throw new ImportExportError(
      `Line ${found.line} has the number ${quoteForImportMessage(number)}, so it may be no header.`,
      'header',
    );
  return found;
}

/** The positions of the cells with each name. Jira writes a list as several columns of one name. */
function columnPlacesOf(
  header: CsvRecord | undefined,
  body: readonly CsvRecord[],
  options: ImportFileOptions,
): ReadonlyMap<string, readonly number[]> {
  const exact = header?.cells.map((cell) => unescapeCsvCell(withLineFeeds(cell))) ?? [];
  // The spaces around a name count only where they tell two columns apart.
  const counts = new Map<string, number>();
  for (const name of exact) counts.set(name.trim(), (counts.get(name.trim()) ?? 0) + 1);
  const trimmed = (name: string) => (name.trim() !== '' && counts.get(name.trim())! > 1 ? name : name.trim());
  const given = options.columns ?? exact.map(trimmed);
  // Spreadsheets add delimiters for columns that were once used.
  const isUsed = (name: string, at: number) => name !== '' || body.some(({ cells }) => hasContent(cells[at] ?? ''));
  const names = given.slice(0, given.findLastIndex(isUsed) + 1).map((name, at) => name || `column${at + 1}`);
  const places = new Map<string, number[]>();
  for (const [at, name] of names.entries()) (places.get(name) ?? places.set(name, []).get(name)!).push(at);
  for (const [name, all] of places) {
    if (all.length === 1) continue;
    const twice = `Two columns have the name ${quoteForImportMessage(name)}`;
    if (name === options.id) throw new ImportExportError(`${twice}, and a list is no id.`, 'columns');
    // An export repeats no name, so a person has copied a column there. A column without a name belongs to no list.
    if (places.has('_rev') || reservedCsvColumnName.test(name) || all.some((at) => given[at] === ''))
      throw new ImportExportError(`${twice}.`, 'columns');
  }
  for (const option of ['id', 'text'] as const) {
    const unknown = [options[option] ?? []].flat().find((name) => !places.has(name));
    if (unknown !== undefined)
      throw new ImportExportError(
        `No column has the name ${quoteForImportMessage(unknown)}: there are ${[...places.keys()].map(quoteForImportMessage).join(', ')}.`,
        option,
      );
  }
  return places;
}

/** `1,5` and `1.5` tell the decimal separator. `1,500` does not. Undefined: no cell depends on it. @throws ImportExportError */
function decimalOf(
  columns: readonly (readonly string[])[],
  names: readonly string[],
  delimiter: string,
): DecimalSeparator | undefined {
  if (delimiter === ',') return '.';
  const separators = new Set<DecimalSeparator>();
  let ambiguous: { readonly cell: string; readonly name: string } | undefined;
  for (const [at, cells] of columns.entries()) {
    const fitting = (['.', ','] as const).filter((separator) => inferCsvColumnType(cells, separator) === 'number');
    const read = (cell: string, separator: DecimalSeparator) =>
      stringifyLosslessJson(parseCsvCell(cell, 'number', separator) ?? null);
    const cell = fitting.length === 0 ? undefined : cells.find((one) => read(one, '.') !== read(one, ','));
    if (cell === undefined) continue;
    if (fitting.length === 1) separators.add(fitting[0]!);
    // Programs write tabs and points. Semicolons come from places that write a comma.
    if (delimiter === ';' || cell.includes(',')) ambiguous ??= { cell, name: names[at]! };
  }
  if (separators.size === 1 || ambiguous === undefined) return [...separators][0];
  throw new ImportExportError(
    `The file does not tell which number ${quoteForImportMessage(ambiguous.cell)} in the column ${quoteForImportMessage(ambiguous.name)} is.`,
    'decimal',
  );
}

/** The most frequent number of cells. Of two such numbers, the earlier one. */
function usualWidth(records: readonly CsvRecord[]): number {
  const counts = new Map<number, number>();
  for (const { cells } of records) counts.set(cells.length, (counts.get(cells.length) ?? 0) + 1);
  return [...counts].sort((one, other) => other[1] - one[1])[0]?.[0] ?? 1;
}

/** Files that were joined have the header several times. */
function isOfBody({ cells, line }: CsvRecord, header: CsvRecord | undefined): boolean {
  if (header === undefined) return true;
  const isRepeated = cells.length > 1 && header.cells.every((name, at) => name.trim() === cells[at]?.trim());
  return line > header.line && !isRepeated;
}

function fits(cells: readonly string[], width: number, { shortRows }: ImportFileOptions): boolean {
  return cells.length < width ? shortRows === true : !cells.slice(width).some(hasContent);
}

function filledCellsOf({ cells }: CsvRecord, places: readonly number[]): string[] {
  return places.map((at) => cells[at] ?? '').filter(hasContent);
}

function isRecord(read: CsvRecord | ImportRowDiagnostic): read is CsvRecord {
  return read.kind === 'record';
}

function hasContent(cell: string): boolean {
  return cell.trim() !== '';
}
