/** Which fields documents have, and which of them a list shows when the person names none. */

import { formatFieldPath } from '../../src/core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../src/core/document/json/json-values.ts';

const columnsMax = 6;
const fieldsMax = 100;
const depthMax = 3;
/** A larger object is a table by key, whose keys are no names of fields. */
const nestedFieldsMax = 12;
/** Nodes keep members in the order of their names, so the one that says what a document is may stand anywhere. */
const headings = /^(title|name|subject|제목|이름)$/i;

function pathsIn(object: JsonObject, above: readonly string[]): readonly (readonly string[])[] {
  return Object.entries(object).flatMap(([name, value]) => {
    // A path has no form for an empty name, nor for some with a backslash.
    if (name === '' || name.includes('\\') || (above.length === 0 && name.startsWith('_'))) return [];
    const path = [...above, name];
    const count = isJsonObject(value) && path.length < depthMax ? Object.keys(value).length : 0;
    return count > 0 && count <= nestedFieldsMax ? pathsIn(value as JsonObject, path) : [path];
  });
}

/** The most frequent fields come first, and among equally frequent ones a heading. */
export function fieldsOf(documents: readonly JsonObject[]): readonly string[] {
  const weights = new Map<string, number>();
  for (const path of documents.flatMap((document) => pathsIn(document, []))) {
    const field = formatFieldPath(path);
    // Fields at the top go before nested ones, so that one object does not take all columns.
    weights.set(field, (weights.get(field) ?? (headings.test(field) ? 0.5 : -0.1 * path.length)) + 1);
  }
  return [...weights]
    .sort(([, a], [, b]) => b - a)
    .slice(0, fieldsMax)
    .map(([field]) => field);
}

/** The fields that a selector asks about. Those in conditions on the items of lists have no path. */
export function fieldsAskedBy(selector: unknown, above = ''): readonly string[] {
  if (Array.isArray(selector) && above === '') return selector.flatMap((part) => fieldsAskedBy(part));
  if (!isJsonObject(selector)) return above === '' ? [] : [above];
  const fields = Object.entries(selector).flatMap(([name, value]) => {
    if (!name.startsWith('$')) return fieldsAskedBy(value, above === '' ? name : `${above}.${name}`);
    return above === '' ? fieldsAskedBy(value) : [above];
  });
  return [...new Set(fields)];
}

/** @param asked these fields always have a column, because they show why a document was found */
export function columnsOf(present: readonly string[], asked: readonly string[]): readonly string[] {
  const chosen = [...new Set([...asked.filter((field) => present.includes(field)), ...present])].slice(0, columnsMax);
  return present.filter((field) => chosen.includes(field));
}
