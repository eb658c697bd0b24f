/**
 * Makes arrays of the columns that MongoDB Compass writes for their items, for csv-file.ts.
 *
 *     tags[0],tags[1],lines[0].price   →   {"tags":["a","b"],"lines":[{"price":1}]}
 *
 * A column names an item only if the table has columns for all earlier items. So `q[1]` alone stays a name, and no array is
 * longer than the table is wide.
 */

import {
  buildDocumentFromFieldPaths,
  type FieldPathAndValue,
  formatFieldPath,
  valueAtFieldPath,
} from '../../core/document/json/field-paths.ts';
import type { JsonObject } from '../../core/document/json/json-values.ts';
import { type EditedTable, editsOfCsvRow } from './csv-edits.ts';
import type { JsonPath } from './json-items.ts';
import type { RowEdits } from './rows.ts';

/** For each column that names an item, its usual path with the path through the array. */
export type CsvItemPaths = ReadonlyMap<readonly string[], JsonPath>;

const itemName = /^[^_.[\]\\][^.[\]\\]*(?:\.[^.[\]\\]+|\[(?:0|[1-9]\d{0,8})\]){1,32}$/;

/** @param paths of the columns with these names */
export function csvItemPathsOf(names: readonly string[], paths: readonly (readonly string[])[]): CsvItemPaths {
  const parsed = names.map((name): JsonPath => {
    const parts = itemName.test(name) ? name.split(/\.|(?=\[)/) : [];
    return parts.map((part) => (part.startsWith('[') ? Number(part.slice(1, -1)) : part));
  });
  const arrayAt = (path: JsonPath, at: number) => JSON.stringify(path.slice(0, at));
  const places = new Map<string, Set<number>>();
  for (const path of parsed)
    for (const [at, part] of path.entries())
      if (typeof part === 'number')
        places.set(arrayAt(path, at), (places.get(arrayAt(path, at)) ?? new Set()).add(part));
  const gapless = new Set(
    [...places].flatMap(([array, all]) => ([...all].every((at) => at < all.size) ? [array] : [])),
  );
  const isItem = (path: JsonPath) =>
    path.some((part) => typeof part === 'number') &&
    path.every((part, at) => typeof part === 'string' || gapless.has(arrayAt(path, at)));
  return new Map(parsed.flatMap((path, at) => (isItem(path) ? [[paths[at]!, path]] : [])));
}

/** If a row also has another value in the place of an array, its fields keep the names of their columns. */
export function buildCsvDocument(fields: readonly FieldPathAndValue[], itemPaths: CsvItemPaths): JsonObject {
  const nested = itemPaths.size > 0 && nest(fields.map(([path, value]) => [itemPaths.get(path) ?? path, value]));
  return (nested as JsonObject | undefined) || buildDocumentFromFieldPaths(fields);
}

/** An empty cell before a filled one becomes `null`. Undefined: two fields need one place. */
function nest(fields: readonly (readonly [JsonPath, unknown])[]): unknown {
  const groups = new Map<string | number, [JsonPath, unknown][]>();
  for (const [[part, ...below], value] of fields) {
    if (part === undefined) return fields.length === 1 ? value : undefined;
    (groups.get(part) ?? groups.set(part, []).get(part)!).push([below, value]);
  }
  const members = [...groups].map(([part, group]) => [part, nest(group)] as const);
  const places = members.flatMap(([part]) => (typeof part === 'number' ? [part] : []));
  if (members.some(([, value]) => value === undefined)) return undefined;
  if (places.length === 0) return Object.fromEntries(members);
  if (places.length < members.length) return undefined;
  const items = new Map(members);
  return Array.from(
    { length: places.reduce((one, other) => Math.max(one, other)) + 1 },
    (_, at) => items.get(at) ?? null,
  );
}

/** Edits the items of a stored array one by one, and gives a document without the array that of the row. */
export function editsOfCsvRowWithItems(
  { cells, row, stored }: { readonly cells: readonly string[]; readonly row: JsonObject; readonly stored: JsonObject },
  table: EditedTable,
  itemPaths: CsvItemPaths,
): RowEdits {
  if (itemPaths.size === 0) return editsOfCsvRow(cells, table, stored);
  const paths = table.paths.map((path) => itemPaths.get(path)?.map(String) ?? path);
  // Compass has a column `tags` for empty arrays. Beside the items of a row, its empty cell removes nothing.
  const counts = (_: unknown, at: number) =>
    cells[at]?.trim() || !Array.isArray(valueAtFieldPath(row, paths[at] ?? []));
  const columns = table.columns.filter(counts);
  const found = editsOfCsvRow(cells.filter(counts), { ...table, columns, paths: paths.filter(counts) }, stored);
  const edits = found.edits.map((edit): [string, FieldPathAndValue] => {
    const above = edit[0].map((_, at) => edit[0].slice(0, at));
    const array = above.find(
      (path) => Array.isArray(valueAtFieldPath(row, path)) && !Array.isArray(valueAtFieldPath(stored, path)),
    );
    return [formatFieldPath(array ?? edit[0]), array ? [array, valueAtFieldPath(row, array)] : edit];
  });
  return { ...found, edits: [...new Map(edits).values()] };
}
