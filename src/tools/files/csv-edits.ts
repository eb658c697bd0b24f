/**
 * Tells which cells of a CSV row a person has edited, for csv-file.ts and an import that updates. CSV has no types, and a
 * spreadsheet rewrites cells that nobody touched. So each cell is compared with the stored value, whose type it keeps.
 * A cell that may have changed without the person is counted and not written.
 */

import { type FieldPathAndValue, formatFieldPath, valueAtFieldPath } from '../../core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import {
  type CsvColumn,
  type CsvColumnType,
  csvColumnNameOf,
  type DecimalSeparator,
  flattenedFieldPaths,
  formatCsvCell,
  isNumberOrExactNumber,
  missingValueWords,
  parseCsvCell,
  reservedCsvColumnName,
  textOfEscapedCsvCell,
  unescapeCsvCell,
  valueMatchesCsvCell,
} from './csv-cells.ts';
import { isLocalDateOverIsoDate, mayBeRespelledBySpreadsheet } from './csv-respellings.ts';
import { isItemOf, isSameFieldValue, withFieldEdits } from './field-edits.ts';
import {
  type ImportFileOptions,
  quoteForImportMessage,
  type RowEditNote,
  type RowEdits,
  withUnderscoresAtEnd,
} from './rows.ts';

export interface EditedTable {
  readonly columns: readonly CsvColumn[];
  /** Where each column lies in a new document. */
  readonly paths: readonly (readonly string[])[];
  readonly decimal: DecimalSeparator;
  readonly options: ImportFileOptions;
  /** The filled cells of the row, for each column that is a list. */
  readonly lists?: ReadonlyMap<string, readonly string[]>;
  /** An empty cell removes its field. */
  readonly removeMissing?: boolean | undefined;
  /** For each column, the types that it has in the documents of the rows so far. */
  readonly storedTypes: Map<string, Set<StoredType>>;
}

type StoredType = keyof typeof typeNames;

interface Cell extends CsvColumn {
  readonly path: readonly string[];
  readonly text: string;
  readonly before: unknown;
}

/** Tells whether some cells have a path above or below a given one. */
type Nesting = Readonly<Record<'hasAbove' | 'hasBelow', (path: readonly string[]) => boolean>>;

type CellResult =
  | { readonly kind: 'same' }
  | { readonly kind: 'edited'; readonly value: unknown }
  | { readonly kind: 'kept'; readonly note: RowEditNote }
  | { readonly kind: 'mistyped'; readonly cell: Cell; readonly expected: StoredType | 'date' };

const typeNames = { text: 'text', number: 'a number', boolean: 'true or false', json: 'JSON' };
const howToForce = 'To write such a cell, put an apostrophe before it (type two in a spreadsheet).';

export function learnCsvColumnTypes(table: EditedTable, stored: JsonObject): void {
  for (const { before, isList, name } of cellsOf([], table, stored))
    for (const type of (isList ? [before].flat() : [before]).map(typeOf))
      if (type !== undefined) table.storedTypes.set(name, (table.storedTypes.get(name) ?? new Set()).add(type));
}

export function editsOfCsvRow(texts: readonly string[], table: EditedTable, stored: JsonObject): RowEdits {
  const cells = cellsOf(texts, table, stored);
  const nesting = nestingOf(cells);
  // An export has the ids, and points in its numbers. In another file `1.234` may be 1234, which an earlier import misread.
  const mayHavePoints = table.options.decimal !== ',' || table.columns.some(({ name }) => name === '_id');
  const edits: FieldPathAndValue[] = [];
  const notes: RowEditNote[] = [];
  for (const cell of cells) {
    const result = cell.isList
      ? readList(cell, table, mayHavePoints)
      : cell.text.trim() === ''
        ? readEmptyCell(cell, nesting, stored, table)
        : readFilledCell(cell, table, mayHavePoints);
    if ('note' in result) notes.push(result.note);
    if (result.kind === 'edited') edits.push([cell.path, result.value]);
    if (result.kind === 'mistyped') return { edits: [], notes: [], refusal: refusalOf(result.cell, result.expected) };
  }
  // Removals go first, so that an emptied `a` makes place for `a.b`.
  const removals = edits.filter(([, value]) => value === undefined);
  const writes = edits.filter(([, value]) => value !== undefined);
  const blocked = firstBlocked(writes, cells, withFieldEdits(stored, removals));
  if (blocked === undefined) return { edits: [...removals, ...writes], notes };
  const text = `The field ${quoteForImportMessage(formatFieldPath(blocked[0]))} has no place beside the other values of the document.`;
  return { edits: [], notes: [], refusal: { text } };
}

function refusalOf({ name, text }: Cell, expected: StoredType | 'date'): NonNullable<RowEdits['refusal']> {
  const held = expected === 'date' ? 'a date in the form YYYY-MM-DD' : typeNames[expected];
  const said = `The field ${quoteForImportMessage(name)} holds ${held}, but its cell has ${quoteForImportMessage(text)}.`;
  return expected === 'date' ? { text: `${said} ${howToForce}` } : { text: said, option: 'text' };
}

/** The first write that would replace a value which holds its field, leave a gap in an array, or contradict another cell. */
function firstBlocked(writes: readonly FieldPathAndValue[], cells: readonly Cell[], document: JsonObject) {
  if (writes.length === 0) return undefined;
  const filled = nestingOf(cells.filter(({ text }) => text.trim() !== ''));
  const grown = new Map<unknown, unknown[]>();
  const takesPlace = (parent: unknown, name: string) => {
    if (!Array.isArray(parent)) return isJsonObject(parent ?? {});
    const items = grown.get(parent) ?? grown.set(parent, [...parent]).get(parent)!;
    if (!isItemOf(items, name)) return false;
    items[Number(name)] = null;
    return true;
  };
  return writes.find(
    ([path]) =>
      filled.hasAbove(path) ||
      filled.hasBelow(path) ||
      !path.every((name, at) => takesPlace(valueAtFieldPath(document, path.slice(0, at)), name)),
  );
}

function nestingOf(cells: readonly Cell[]): Nesting {
  const parentsOf = (path: readonly string[]) => path.slice(1).map((_, at) => formatFieldPath(path.slice(0, at + 1)));
  const names = new Set(cells.map(({ path }) => formatFieldPath(path)));
  const parents = new Set(cells.flatMap(({ path }) => parentsOf(path)));
  return {
    hasAbove: (path) => parentsOf(path).some((name) => names.has(name)),
    hasBelow: (path) => parents.has(formatFieldPath(path)),
  };
}

/** The name `a.b c` may be one field or two. The stored document decides, and an export always means two. */
function cellsOf(texts: readonly string[], { columns, paths }: EditedTable, stored: JsonObject): Cell[] {
  const leaves = new Map(flattenedFieldPaths(stored).map((path) => [csvColumnNameOf(path, columns), path]));
  const isExport = columns.some(({ name }) => name === '_rev');
  return columns.flatMap((column, at) => {
    const { name } = column;
    // No field begins with an underscore: `_id` and `_rev` describe the document, and `__v` is stored as `v__`.
    if (reservedCsvColumnName.test(name)) return [];
    const [first = '', ...below] = paths[at]!;
    const given = [withUnderscoresAtEnd(first), ...below];
    const split = name.split(/(?<!\\)\./).map((part) => part.replaceAll('\\.', '.'));
    const isNested =
      below.length === 0 &&
      !name.startsWith('_') &&
      valueAtFieldPath(stored, given) === undefined &&
      (isJsonObject(valueAtFieldPath(stored, split.slice(0, 1))) || (isExport && !/\.(?:\s|\.|$)|^\./.test(name)));
    const path = leaves.get(name) ?? (isNested ? split : given);
    return [{ ...column, path, text: texts[at] ?? '', before: valueAtFieldPath(stored, path) }];
  });
}

/** An export also leaves the cell `a` empty if the document has `a.b`, and the cell `a.0` if `a` is an array. */
function readEmptyCell(
  cell: Cell,
  { hasAbove, hasBelow }: Nesting,
  stored: JsonObject,
  { removeMissing }: EditedTable,
): CellResult {
  const { before, name, path } = cell;
  if (before === undefined || before === null || (typeof before === 'string' && before.trim() === ''))
    return { kind: 'same' };
  const isBranch = isJsonObject(before) && Object.keys(before).length > 0;
  const isInArray = path.some((_, at) => Array.isArray(valueAtFieldPath(stored, path.slice(0, at))));
  if (!isBranch && !isInArray) return removeMissing ? { kind: 'edited', value: undefined } : keptAsEmpty(cell);
  if ((isBranch && hasBelow(path)) || (isInArray && hasAbove(path))) return { kind: 'same' };
  const text = `An empty cell removes no ${isBranch ? 'object' : 'part of an array'}, so ${quoteForImportMessage(name)} stays.`;
  return { kind: 'kept', note: { topic: text, text } };
}

/** A list is one value. Its items may have moved, so a cell is compared with the item at its position only if it equals none. */
function readList(cell: Cell, table: EditedTable, mayHavePoints: boolean): CellResult {
  const texts = table.lists!.get(cell.name)!;
  const before = [cell.before ?? []].flat();
  if (texts.length === 0 && before.length === 0) return { kind: 'same' };
  if (texts.length === 0) return table.removeMissing ? { kind: 'edited', value: [] } : keptAsEmpty(cell);
  const value: unknown[] = [];
  for (const [at, text] of texts.entries()) {
    const item = [before[at], ...before].find((each) => valueMatchesCsvCell(each, text)) ?? before[at];
    const result = readFilledCell({ ...cell, text, before: item }, table, mayHavePoints);
    if (result.kind === 'kept' || result.kind === 'mistyped') return result;
    value.push(result.kind === 'same' ? item : result.value);
  }
  return isSameFieldValue(value, cell.before) ? { kind: 'same' } : { kind: 'edited', value };
}

function readFilledCell(cell: Cell, table: EditedTable, mayHavePoints: boolean): CellResult {
  const { before, name, type } = cell;
  const { decimal, options } = table;
  if ((mayHavePoints || !isNumberOrExactNumber(before)) && valueMatchesCsvCell(before, cell.text))
    return { kind: 'same' };
  // If the stored text begins with an apostrophe, that of the cell belongs to the value too.
  const escaped = typeof before === 'string' && before.startsWith("'") ? undefined : textOfEscapedCsvCell(cell.text);
  const read = (as: CsvColumnType) =>
    as === 'text' ? (escaped ?? unescapeCsvCell(cell.text)) : parseCsvCell(escaped ?? cell.text, as, decimal);
  const storedType = type === 'ObjectId' ? undefined : (typeOf(before) ?? storedTypeOfColumn(cell, table));
  const value = storedType ? read(storedType) : (escaped ?? read(type) ?? read('text'));
  if (value !== undefined && isSameFieldValue(value, before)) return { kind: 'same' };
  if (escaped === undefined && mayBeRespelledBySpreadsheet(before, cell.text, decimal)) return keptAsRespelled(cell);
  if (options.text?.includes(name)) return { kind: 'edited', value: read('text') };
  if (escaped === undefined && isLocalDateOverIsoDate(before, cell.text))
    return { kind: 'mistyped', cell, expected: 'date' };
  return value === undefined ? { kind: 'mistyped', cell, expected: storedType! } : { kind: 'edited', value };
}

/** Undefined: the documents do not agree on one, or the cell says that it has no value. */
function storedTypeOfColumn({ name, text }: Cell, { storedTypes }: EditedTable): StoredType | undefined {
  const [type, other] = storedTypes.get(name) ?? [];
  return other !== undefined || missingValueWords.test(text.trim()) ? undefined : type;
}

/** The person may have added the column, and filled it for a few rows without seeing the values of the others. */
function keptAsEmpty({ before, name }: Cell): CellResult {
  const column = quoteForImportMessage(name);
  const text = `The cell of ${column} is empty, and ${quoteForImportMessage(formatCsvCell(before, true))} stays.`;
  const total = (count: number) =>
    `The field ${column} stays in ${count === 1 ? '1 document whose cell is' : `${count} documents whose cells are`} empty. A dry run lists them.`;
  return { kind: 'kept', note: { topic: `empty ${name}`, text, total, option: 'removeMissing' } };
}

function keptAsRespelled({ before, name, text }: Cell): CellResult {
  const column = quoteForImportMessage(name);
  const pair = `${quoteForImportMessage(text)} for ${quoteForImportMessage(formatCsvCell(before, true))}`;
  const total = (count: number) =>
    `${count === 1 ? '1 cell' : `${count} cells`} of the column ${column} ${count === 1 ? 'stays' : 'stay'} unwritten, because a spreadsheet may have respelled the stored value, such as ${pair}. A dry run lists them. ${howToForce}`;
  const said = `The cell of ${column} may be a spreadsheet's spelling, and stays unwritten: ${pair}.`;
  return { kind: 'kept', note: { topic: `respelled ${name}`, text: said, total } };
}

/** Undefined: the value tells no type. */
function typeOf(value: unknown): StoredType | undefined {
  if (value === undefined || value === null) return undefined;
  if (typeof value === 'string') return value.trim() === '' || missingValueWords.test(value) ? undefined : 'text';
  return isNumberOrExactNumber(value) ? 'number' : typeof value === 'boolean' ? 'boolean' : 'json';
}
