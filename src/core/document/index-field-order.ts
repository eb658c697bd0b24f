/**
 * Restores the field order of a Mango index when its design document is rendered or read, because CouchDB sorts by that
 * order. Stored documents have their fields sorted by name, so the order comes from the definition beside them:
 *
 *     {"map":{"fields":{"title":"asc","year":"asc"}},"options":{"def":{"fields":["year","title"]}}}      as stored
 *     {"map":{"fields":{"year":"asc","title":"asc"}},"options":{"def":{"fields":["year","title"]}}}      as clients get it
 */

import { canonicalJson } from './json/canonical-json.ts';
import { isJsonObject, type JsonObject, ownFieldIfJsonObject } from './json/json-values.ts';

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** The body of a design document in the form for clients and other databases. */
export function restoreMangoIndexFieldOrder(body: Uint8Array): Uint8Array {
  const text = decoder.decode(body);
  if (!text.includes('"language":"query"')) return body;
  const views = ownFieldIfJsonObject(JSON.parse(text), 'views');
  if (!isJsonObject(views)) return body;
  let rewritten = '';
  let end = 0;
  for (const viewName of Object.keys(views).sort()) {
    const view = views[viewName];
    const map = ownFieldIfJsonObject(view, 'map');
    const fields = ownFieldIfJsonObject(map, 'fields');
    if (!isJsonObject(map) || !isJsonObject(fields)) continue;
    // A search in vain would read the rest of the text, and that for each of thousands of views.
    const isFirst = Object.keys(map).every((name) => name >= 'fields');
    if (!isFirst || Object.values(fields).some((direction) => typeof direction !== 'string')) continue;
    const stored = `"map":{"fields":${canonicalJson(fields, Number.POSITIVE_INFINITY)}`;
    const start = text.indexOf(stored, end);
    if (start < 0) continue;
    rewritten += `${text.slice(end, start)}"map":{"fields":${textInOrder(fields, mangoIndexFieldOrderOf(view, fields))}`;
    end = start + stored.length;
  }
  return encoder.encode(rewritten + text.slice(end));
}

/** The names of an index's fields in the order of its definition; in their present order when the definition names others. */
export function mangoIndexFieldOrderOf(view: unknown, fields: JsonObject): readonly string[] {
  const names = Object.keys(fields);
  const defined = ownFieldIfJsonObject(ownFieldIfJsonObject(ownFieldIfJsonObject(view, 'options'), 'def'), 'fields');
  const order = Array.isArray(defined) ? defined.map(nameIn) : [];
  const named = new Set(order);
  const isSame = order.length === names.length && names.every((name) => named.has(name));
  return isSame ? (order as readonly string[]) : names;
}

/** The name in `"year"` or in `{"year":"asc"}`. */
function nameIn(field: unknown): unknown {
  return isJsonObject(field) ? Object.keys(field)[0] : field;
}

/** Builds the text itself, because a JavaScript object lists names such as `10` before all others. */
function textInOrder(fields: JsonObject, order: readonly string[]): string {
  return `{${order.map((name) => `${JSON.stringify(name)}:${JSON.stringify(fields[name])}`).join(',')}}`;
}
