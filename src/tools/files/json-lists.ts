/**
 * Deals with the lists of documents inside of a JSON file, for json-file.ts. It gives the members of an object their names
 * as ids, and points at the lists that an import without the option `list` would store as parts of a document.
 *
 *     {"users":{"k1":{"n":1},"k2":{"n":2}}}     list `users`: {"_id":"k1","n":1}, {"_id":"k2","n":2}
 *                                               no list: one document, and a note that names `users`
 */

import { isJsonObject, type JsonObject } from '../../core/document/json/json-values.ts';
import { fromFirebaseJson } from './extended-json.ts';
import { formatJsonListPath, type JsonItem, type JsonPath } from './json-items.ts';
import {
  type ImportFileOptions,
  importRowWarning,
  keyedImportRow,
  keyOfRow,
  quoteForImportMessage,
  type RawImportRowOrDiagnostic,
  rejectedImportRow,
} from './rows.ts';

type Row = RawImportRowOrDiagnostic & { readonly path?: JsonPath };

interface FoundList {
  readonly path: JsonPath;
  readonly length: number;
  /** The row is nothing but similar records under their ids. */
  readonly isWholeRow?: boolean;
}

/** A file with more rows is a list of documents itself. */
const fewRowsMax = 100;
const searchDepthMax = 8;
const namedListsMax = 10;

/** Only rows with a key lose Firebase's types. Other rows may be named by their content, which must stay the same. */
export async function* withKeysAsIds(items: AsyncIterable<JsonItem>, { id }: ImportFileOptions): AsyncGenerator<Row> {
  for await (const item of items) {
    const place = item.path.at(-1);
    if (item.kind !== 'value' || place === undefined) yield item;
    // Firebase keeps the rank of a list among its neighbours in the list itself.
    else if (place === '.priority') continue;
    else if (typeof place === 'number' && item.value === null) {
      const text = `The row is null. If the places in the list are the ids, as in Firebase, name "${keyOfRow}" as the id.`;
      if (id !== keyOfRow) yield rejectedImportRow(item.line, text, 'id');
    } else if (typeof place === 'string' || (id === keyOfRow && !(isJsonObject(item.value) && id in item.value)))
      yield { ...keyedImportRow(item.line, String(place), fromFirebaseJson(item.value)), path: item.path };
    else yield item;
  }
}

/**
 * Ends with a note if the file has only a few rows, and these look like containers: a row without `_id` is a list, or has one
 * that is longer than the file and than the row itself. In the only row of a file, every list counts.
 */
export async function* noteListsInFewRows(rows: AsyncIterable<Row>): AsyncGenerator<RawImportRowOrDiagnostic> {
  const lists: (FoundList & { readonly line: number; readonly fields: number })[] = [];
  let count = 0;
  for await (const row of rows) {
    yield row;
    if (row.kind !== 'value' || ++count > fewRowsMax || !isJsonObject(row.value) || '_id' in row.value) continue;
    const fields = Object.keys(row.value).length;
    const longest = listsIn(row.value, []).sort((one, other) => other.length - one.length);
    for (const list of longest.slice(0, namedListsMax))
      lists.push({ ...list, path: [...(row.path ?? []), ...list.path], line: row.line, fields });
  }
  const long = lists.filter(
    ({ fields, isWholeRow, length }) => count === 1 || isWholeRow || length > Math.max(count, fields),
  );
  if (count > fewRowsMax || long.length === 0) return;
  const paths = [...new Set(long.map(({ path }) => formatJsonListPath(path)))].slice(0, namedListsMax);
  const names = paths.map((path) => quoteForImportMessage(path) + (path === '.' ? ' (the outermost object)' : ''));
  const result = count === 1 ? 'one document' : `only ${count} documents`;
  const text = `The file gives ${result}. The real documents may be in the list ${names.join(' or ')}.`;
  yield { ...importRowWarning(long[0]!.line, text, 'list'), suggested: paths[0]! };
}

/** The arrays of records, and the objects that have records under their ids. */
function listsIn(value: unknown, path: JsonPath): FoundList[] {
  if (Array.isArray(value)) {
    // Firebase writes `null` for a missing number.
    const items = value.filter((item) => item !== null);
    return isJsonObject(items[0]) || Array.isArray(items[0]) ? [{ path, length: items.length }] : [];
  }
  if (!isJsonObject(value) || path.length > searchDepthMax) return [];
  const members = Object.entries(value).filter(([name]) => name !== '.priority');
  const records = members.map(([, member]) => member).filter(isJsonObject);
  const asList =
    records.length > 1 && 3 * records.length > 2 * members.length ? [{ path, length: records.length }] : [];
  // Records of one kind have fields in common. The collections of a database have none.
  if (asList.length > 0 && haveCommonFields(records)) return [{ ...asList[0]!, isWholeRow: path.length === 0 }];
  const inner = members.flatMap(([name, member]) => listsIn(member, [...path, name]));
  return inner.length > 0 ? inner : asList;
}

function haveCommonFields([first, ...others]: readonly JsonObject[]): boolean {
  const alike = others.filter((record) => Object.keys(record).some((name) => Object.hasOwn(first!, name)));
  return 2 * alike.length >= others.length;
}
