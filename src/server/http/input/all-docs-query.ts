/**
 * Parses the query parameters for the HTTP endpoints that list documents (`_all_docs`, `_design_docs`, `_local_docs`).
 * They are those of CouchDB's views. Parameters that only make sense with an index are checked and then have no effect,
 * or are refused with the cause.
 */

import { limits } from '../../../core/config/config.ts';
import { failure } from '../../../core/errors/errors.ts';
import { type DocumentIdRange, keyRangeParameterNamesIn, parseDocumentIdRange } from './id-range.ts';
import {
  booleanQueryParameter,
  integerQueryParameter,
  jsonQueryParameter,
  type QueryParameters,
} from './query-parameters.ts';

export interface AllDocsQuery {
  /** In the order of the request. Undefined: all documents of the range. */
  readonly keys: readonly unknown[] | undefined;
  readonly range: DocumentIdRange;
  readonly skip: number;
  readonly limit: number;
  readonly includeDocuments: boolean;
  readonly conflicts: boolean;
  readonly attachments: boolean;
  readonly showsSequence: boolean;
}

/** @throws TercetError `query_parse_error`, `bad_request` */
export function parseAllDocsQuery(query: QueryParameters): AllDocsQuery {
  checkViewParameters(query);
  const keys = wantedKeys(query);
  const range = parseDocumentIdRange(query);
  if (keys !== undefined && !keysAgreeWithRange(keys, query, range))
    throw failure('query_parse_error', '`keys` is incompatible with `key`, `start_key` and `end_key`');
  const skip = integerQueryParameter(query, 'skip') ?? 0;
  const limit = integerQueryParameter(query, 'limit') ?? Number.MAX_SAFE_INTEGER;
  const ordered = booleanQueryParameter(query, 'descending') ? keys?.toReversed() : keys;
  return {
    keys: ordered?.slice(skip, skip + limit),
    range,
    skip,
    limit,
    includeDocuments: booleanQueryParameter(query, 'include_docs'),
    conflicts: booleanQueryParameter(query, 'conflicts'),
    attachments: booleanQueryParameter(query, 'attachments'),
    showsSequence: booleanQueryParameter(query, 'update_seq'),
  };
}

function wantedKeys(query: QueryParameters): readonly unknown[] | undefined {
  const keys = jsonQueryParameter(query, 'keys');
  if (keys === undefined) return undefined;
  if (!Array.isArray(keys)) throw failure('bad_request', '`keys` parameter must be an array.');
  if (keys.length > limits.bulkDocumentsMax) throw failure('bad_request', '`keys` has too many items.');
  return keys;
}

/** Clients that ask for one document may name it in `keys` and in the range at once. */
function keysAgreeWithRange(keys: readonly unknown[], query: QueryParameters, range: DocumentIdRange): boolean {
  if (keys.length === 0 || keyRangeParameterNamesIn(query).length === 0) return true;
  const [key] = keys;
  if (keys.length > 1 || range.kind === 'nothing') return false;
  return [range.startKey, range.endKey].every((end) => end === undefined || end === key);
}

const allowedValues: Readonly<Record<string, readonly string[]>> = {
  stale: ['ok', 'update_after'],
  update: ['true', 'false', 'lazy'],
};

function checkViewParameters(query: QueryParameters): void {
  if (booleanQueryParameter(query, 'reduce'))
    throw failure('query_parse_error', 'Reduce is invalid for map-only views.');
  if (booleanQueryParameter(query, 'group') || (integerQueryParameter(query, 'group_level') ?? 0) > 0)
    throw failure('query_parse_error', 'Invalid use of grouping on a map view.');
  if (query.has('partition')) throw failure('query_parse_error', '`partition` parameter is not supported on this db');
  for (const name of ['sorted', 'stable', 'att_encoding_info']) booleanQueryParameter(query, name);
  for (const [name, known] of Object.entries(allowedValues)) {
    const value = query.get(name);
    if (value === undefined || known.includes(value)) continue;
    throw failure('query_parse_error', `Invalid value for \`${name}\`.`);
  }
}
