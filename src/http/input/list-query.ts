/**
 * Reads the parameters of a list of documents (`_all_docs`, `_design_docs`, `_local_docs`). They are those of CouchDB's views.
 * Parameters that only make sense with an index are checked and then have no effect, or are refused with the cause.
 */

import { limits } from '../../config/config.ts';
import { failure } from '../../errors/errors.ts';
import { boundsIn, type IdRange, idRange } from './id-range.ts';
import { count, flag, json, type Query } from './query.ts';

export interface ListQuery {
  /** In the order of the request. Undefined: all documents of the range. */
  readonly keys: readonly unknown[] | undefined;
  readonly range: IdRange;
  readonly skip: number;
  readonly limit: number;
  readonly includeDocuments: boolean;
  readonly conflicts: boolean;
  readonly attachments: boolean;
  readonly showsSequence: boolean;
}

/** @throws TercetError `query_parse_error`, `bad_request` */
export function listQuery(query: Query): ListQuery {
  checkViewParameters(query);
  const keys = wantedKeys(query);
  const range = idRange(query);
  if (keys !== undefined && !goTogether(keys, query, range)) {
    throw failure('query_parse_error', '`keys` is incompatible with `key`, `start_key` and `end_key`');
  }
  const skip = count(query, 'skip') ?? 0;
  const limit = count(query, 'limit') ?? Number.MAX_SAFE_INTEGER;
  const ordered = flag(query, 'descending') ? keys?.toReversed() : keys;
  return {
    keys: ordered?.slice(skip, skip + limit),
    range,
    skip,
    limit,
    includeDocuments: flag(query, 'include_docs'),
    conflicts: flag(query, 'conflicts'),
    attachments: flag(query, 'attachments'),
    showsSequence: flag(query, 'update_seq'),
  };
}

function wantedKeys(query: Query): readonly unknown[] | undefined {
  const keys = json(query, 'keys');
  if (keys === undefined) return undefined;
  if (!Array.isArray(keys)) throw failure('bad_request', '`keys` parameter must be an array.');
  if (keys.length > limits.bulkDocumentsMax) throw failure('bad_request', '`keys` has too many items.');
  return keys;
}

/** Clients that ask for one document may name it in `keys` and in the range at once. */
function goTogether(keys: readonly unknown[], query: Query, range: IdRange): boolean {
  if (keys.length === 0 || boundsIn(query).length === 0) return true;
  const [key] = keys;
  if (keys.length > 1 || range.kind === 'nothing') return false;
  return [range.startKey, range.endKey].every((end) => end === undefined || end === key);
}

const words: Readonly<Record<string, readonly string[]>> = {
  stale: ['ok', 'update_after'],
  update: ['true', 'false', 'lazy'],
};

function checkViewParameters(query: Query): void {
  if (flag(query, 'reduce')) throw failure('query_parse_error', 'Reduce is invalid for map-only views.');
  if (flag(query, 'group') || (count(query, 'group_level') ?? 0) > 0) {
    throw failure('query_parse_error', 'Invalid use of grouping on a map view.');
  }
  if (query.has('partition')) {
    throw failure('query_parse_error', '`partition` parameter is not supported on this db');
  }
  for (const name of ['sorted', 'stable', 'att_encoding_info']) flag(query, name);
  for (const [name, known] of Object.entries(words)) {
    const word = query.get(name);
    if (word === undefined || known.includes(word)) continue;
    throw failure('query_parse_error', `Invalid value for \`${name}\`.`);
  }
}
