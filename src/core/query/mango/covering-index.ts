/**
 * Lets a Mango query (`_find`) test its selector against the keys of a covering index, without reading the documents:
 *
 *     selector {"kind":"novel","year":{"$gt":1800}}      index of kind and year      key ["novel",1851]      matches
 */

import { buildDocumentFromFieldPaths, parseFieldPath } from '../../document/json/field-paths.ts';
import type { JsonObject } from '../../document/json/json-values.ts';
import { fieldsReadBySelector } from './normal-selector.ts';

/** The fields that a selector reads, each with its position in the keys of an index. */
export type CoveringIndexFields = readonly { readonly path: readonly string[]; readonly place: number }[];

/**
 * @param fields the fields of the index, in the order of its keys; none for the list of all documents
 * @param selector in the form that normalizeSelector returns
 * @returns undefined when the selector reads other fields, too
 */
export function findCoveringIndexFields(
  fields: readonly string[],
  selector: JsonObject,
): CoveringIndexFields | undefined {
  const read = fieldsReadBySelector(selector).filter((field) => field !== '_id');
  if (!read.every((field) => fields.includes(field))) return undefined;
  const covering = read.map((field) => ({ path: parseFieldPath(field), place: fields.indexOf(field) }));
  const isInside = covering.some(({ path }) =>
    covering.some(({ path: other }) => other.length > path.length && path.every((part, at) => other[at] === part)),
  );
  return isInside ? undefined : covering;
}

/** A document that the selector treats like the one that has this key. */
export function documentFromIndexKey(covering: CoveringIndexFields, id: string, key: readonly unknown[]): JsonObject {
  return buildDocumentFromFieldPaths([
    [['_id'], id],
    ...covering.map(({ path, place }) => [path, key[place]] as const),
  ]);
}
