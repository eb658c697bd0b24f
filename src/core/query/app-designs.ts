/**
 * Builds the design documents for the `views` and `indexes` of an app. Nodes derive them from a template for each of its databases, and
 * `tercet push` stores the same ones in a fixed database. So a query has the same address in both.
 */

import { limits } from '../config/config.ts';
import { parseFieldPath } from '../document/json/field-paths.ts';
import type { JsonObject } from '../document/json/json-values.ts';
import { failure } from '../errors/errors.ts';

export const appDesignId = '_design/tercet';
/** A design document has one language, so Mango's indexes need their own. */
export const appIndexesDesignId = '_design/tercet-indexes';

/** The bodies by their ids. @throws TercetError `bad_request` */
export function buildAppIndexDesigns({ indexes = [], language, views }: JsonObject): Record<string, JsonObject> {
  if (!Array.isArray(indexes) || indexes.length > limits.databaseIndexesMax)
    throw failure('bad_request', `\`indexes\` must be a list of at most ${limits.databaseIndexesMax} indexes.`);
  const indexViews = indexes.map(requireIndexFields).map((fields) => {
    const map = { fields: Object.fromEntries(fields.map((field) => [field, 'asc'])), partial_filter_selector: {} };
    return [fields.join(), { map, reduce: '_count', options: { def: { fields } } }];
  });
  return {
    ...(views !== undefined && { [appDesignId]: { ...(language !== undefined && { language }), views } }),
    ...(indexes.length > 0 && { [appIndexesDesignId]: { language: 'query', views: Object.fromEntries(indexViews) } }),
  };
}

function requireIndexFields(index: unknown): readonly string[] {
  const fields = Array.isArray(index) && index.every((field) => typeof field === 'string') ? index : [];
  if (fields.length === 0 || fields.length > limits.indexFieldsMax || new Set(fields).size < fields.length) {
    const rule = `a list of 1 to ${limits.indexFieldsMax} different fields, such as ["due"]`;
    throw failure('bad_request', `Each of the \`indexes\` is ${rule}, not ${JSON.stringify(index)}.`);
  }
  for (const field of fields) parseFieldPath(field);
  return fields;
}
