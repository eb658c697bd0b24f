/**
 * Reads one table of a file of dexie-export-import, for json-file.ts. The primary key of a row becomes its id.
 *
 *     {"formatName":"dexie","data":{"tables":[{"name":"pets","schema":"++id,name"}],
 *       "data":[{"tableName":"pets","inbound":true,"rows":[{"id":1,"born":0,"$types":{"born":"date"}}]}]}}
 *     → {"_id":"1","id":1,"born":"1970-01-01T00:00:00.000Z"}
 */

import { valueAtFieldPath } from '../../core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import { peekAsyncIterator } from './byte-streams.ts';
import { parseJsonNumberText } from './csv-cells.ts';
import { isoDateOf } from './extended-json.ts';
import { type JsonItem, type JsonItemSelector, selectJsonItems } from './json-items.ts';
import {
  ImportExportError,
  importIdOf,
  importRowWarning,
  keyedImportRow,
  quoteForImportMessage,
  type RawImportRowOrDiagnostic,
  rejectedImportRow,
} from './rows.ts';

const typeWarningsMax = 20;

/** Takes `data.tables`, the fields of each table in `data.data`, and each of its rows. */
const selectTablesAndRows: JsonItemSelector = (path) => {
  const [top, part, , field] = path;
  if (top !== undefined && top !== 'data') return 'skip';
  if (part !== undefined && part !== 'data') return part === 'tables' ? 'take' : 'skip';
  return path.length < (field === 'rows' ? 5 : 4) ? 'enter' : 'take';
};

/** @param name may be undefined if the file has one table @throws ImportExportError */
export async function openDexieTable(
  bytes: AsyncIterable<Uint8Array>,
  name: string | undefined,
): Promise<AsyncGenerator<RawImportRowOrDiagnostic>> {
  const items = selectJsonItems(bytes, selectTablesAndRows);
  const { all, first } = await peekAsyncIterator(items, () => true);
  const listed = first[0]?.kind === 'value' && first[0].path[1] === 'tables' ? first[0].value : undefined;
  const tables = Array.isArray(listed) ? listed.filter(isJsonObject) : [];
  const chosen = tables.filter((table) => name === undefined || table.name === name);
  if (chosen.length === 1) return rowsOfTable(all, chosen[0]!);
  await items.return(undefined);
  if (tables.length === 0) throw new ImportExportError('The export of Dexie names no tables before its rows.');
  const names = tables.map((table) => quoteForImportMessage(String(table.name))).join(', ');
  throw new ImportExportError(`An import reads one table of Dexie, and the file has ${names}.`, 'list');
}

async function* rowsOfTable(
  items: AsyncIterable<JsonItem>,
  { name, schema }: JsonObject,
): AsyncGenerator<RawImportRowOrDiagnostic> {
  // The first entry of a schema is the primary key, with signs for how it is made. A key outside of the rows has no name.
  const keyPath = String(schema)
    .split(',')[0]!
    .replace(/\+\+|^\s*(?:\$\$|[&@])|\s/g, '');
  const warned = new Set<string>();
  let isChosen = false;
  for await (const item of items) {
    const { line, path } = item;
    if (path[3] === 'tableName') isChosen = item.kind === 'value' && item.value === name;
    if (!isChosen || path[3] !== 'rows') continue;
    if (item.kind !== 'value') {
      yield item;
      continue;
    }
    const unconverted = new Map<string, string>();
    const row = withoutTypes(item.value, unconverted);
    for (const [type, field] of unconverted) {
      if (warned.has(type) || warned.size >= typeWarningsMax) continue;
      warned.add(type);
      const what = type === '#' ? 'references' : `type ${quoteForImportMessage(type)}`;
      yield importRowWarning(
        line,
        `JSON has no ${what}, so fields such as ${quoteForImportMessage(field)} stay as Dexie wrote them.`,
      );
    }
    const [key, value] = keyPath === '' ? (Array.isArray(row) ? row : []) : [keyIn(row, keyPath), row];
    if (key === undefined) yield rejectedImportRow(line, 'The row has no primary key.');
    else yield keyedImportRow(line, importIdOf(key), value ?? null);
  }
}

/** @param keyPath `id`, `owner.id`, or `[first+last]` for a compound key */
function keyIn(row: unknown, keyPath: string): unknown {
  const isCompound = keyPath.startsWith('[');
  const paths = isCompound ? keyPath.slice(1, -1).split('+') : [keyPath];
  const parts = paths.map((path) => valueAtFieldPath(row, path.split('.')));
  return parts.includes(undefined) ? undefined : isCompound ? parts : parts[0];
}

/**
 * `$types` names the type at each path. An array, and a row with a field `$types` of its own, stand under `$`.
 * @param unconverted receives the types without a plain form, each with a path that has it
 */
function withoutTypes(row: unknown, unconverted: Map<string, string>): unknown {
  if (!isJsonObject(row) || row.$types === undefined) return row;
  const { $types, ...fields } = row;
  const inner = valueAtFieldPath($types, ['$']);
  const [root, types] = $types === true || isJsonObject(inner) ? [fields.$, inner] : [fields, $types];
  const convert = (value: unknown, path: readonly string[]): unknown => {
    const below = (name: string) => [...path, name.replaceAll('~', '~0').replaceAll('.', '~1')];
    const plain = Array.isArray(value)
      ? value.map((item, at) => convert(item, below(String(at))) ?? null)
      : isJsonObject(value)
        ? Object.fromEntries(
            Object.entries(value)
              .map(([name, field]) => [name, convert(field, below(name))])
              .filter(([, field]) => field !== undefined),
          )
        : value;
    const type = valueAtFieldPath(types, [path.join('.')]);
    if (type === undefined || (type === 'arrayNonindexKeys' && Array.isArray(plain))) return plain;
    if (type === 'undef' || type === 'sparseUndefined') return undefined;
    const converted =
      type === 'date' ? isoDateOf(plain) : type === 'bigint' ? parseJsonNumberText(String(plain)) : undefined;
    if (converted === undefined) unconverted.set(String(type), path.join('.'));
    return converted ?? plain;
  };
  return convert(root, []);
}
