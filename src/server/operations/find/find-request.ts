/** Parses and validates the JSON body of a Mango query for `_find` and `_explain`. */

import { limits } from '../../../core/config/config.ts';
import { parseFieldPath } from '../../../core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../../core/document/json/json-values.ts';
import { failure } from '../../../core/errors/errors.ts';
import type { MangoIndexName } from '../../../core/query/mango/planner.ts';
import type { QueryPlanOptions } from '../../../core/selectors/selector-evaluator.ts';
import { TimeLimitedSelector } from '../../../core/selectors/time-limited-selector.ts';
import type { Caller } from '../caller.ts';
import { extractSmallBodyParameters, ownJsonField } from '../json-arguments.ts';
import { decodePaginationBookmark, type PaginationBookmark } from './bookmark.ts';
import {
  formatValueForError,
  parseMangoSortSpec,
  readBooleanField,
  readIntegerField,
  readRequiredField,
  refuseUnknownFields,
} from './request-fields.ts';

const limitDefault = 25;
const knownFields = [
  'use_index',
  'bookmark',
  'limit',
  'skip',
  'sort',
  'fields',
  'partition',
  'r',
  'conflicts',
  'stale',
  'update',
  'stable',
  'execution_stats',
  'allow_fallback',
];

export interface MangoFindRequest {
  readonly selector: TimeLimitedSelector;
  readonly wanted: QueryPlanOptions;
  /** Fields of documents that are shown. Undefined: all. */
  readonly fields: readonly string[] | undefined;
  readonly limit: number;
  readonly skip: number;
  readonly bookmark: PaginationBookmark | undefined;
  /** The bookmark as received, which is returned if there are no more results. */
  readonly bookmarkText: string;
  /** How many replicas are asked for each document. */
  readonly r: number;
  readonly conflicts: boolean;
  /** Whether the index is brought up to date before it is read. */
  readonly update: boolean;
  readonly stable: boolean;
  readonly executionStats: boolean;
  /** Whether another index may be used if the named one does not fit. */
  readonly allowFallback: boolean;
}

/** @throws TercetError */
export async function parseMangoFindRequest(caller: Caller, body: JsonObject): Promise<MangoFindRequest> {
  const selector = readRequiredField(body, 'selector');
  refuseUnknownFields(extractSmallBodyParameters(body, ['selector']), knownFields);
  if (!isJsonObject(selector)) {
    throw failure('invalid_selector_json', `Selector must be a JSON object, not: ${formatValueForError(selector)}`);
  }
  if ((ownJsonField(body, 'partition') ?? '') !== '') {
    throw failure('bad_request', 'Databases have no partitions on this node.');
  }
  const sort = parseMangoSortSpec(ownJsonField(body, 'sort') ?? []);
  const bookmarkText = ownJsonField(body, 'bookmark') ?? 'nil';
  return {
    selector: await TimeLimitedSelector.compile(caller.tenant, selector),
    wanted: {
      sort: sort.fields,
      descending: sort.descending,
      useIndex: parseIndexName(ownJsonField(body, 'use_index')),
    },
    fields: parseProjection(body),
    limit: readIntegerField(body, 'limit', { byDefault: limitDefault, min: 0 }),
    skip: readIntegerField(body, 'skip', { byDefault: 0, min: 0 }),
    bookmark: decodePaginationBookmark(bookmarkText),
    bookmarkText: bookmarkText === '' ? 'nil' : String(bookmarkText),
    r: readIntegerField(body, 'r', { byDefault: 1, min: 1 }),
    conflicts: readBooleanField(body, 'conflicts', false),
    update: readBooleanField(body, 'update', true) && !isStale(ownJsonField(body, 'stale')),
    stable: readBooleanField(body, 'stable', false),
    executionStats: readBooleanField(body, 'execution_stats', false),
    allowFallback: readBooleanField(body, 'allow_fallback', true),
  };
}

/** `stale` is an older name of `update`. */
function isStale(value: unknown): boolean {
  if (value === 'ok') return true;
  if (value === undefined || value === false || value === 'false') return false;
  throw failure('bad_request', `\`stale\` must be "ok" or false, not ${formatValueForError(value)}.`);
}

function parseProjection(body: JsonObject): readonly string[] | undefined {
  const fields = ownJsonField(body, 'fields') ?? [];
  if (!Array.isArray(fields) || !fields.every((field) => typeof field === 'string')) {
    throw failure('invalid_fields', `Fields must be an array of strings, not: ${formatValueForError(fields)}`);
  }
  if (fields.length > limits.shownFieldsMax) {
    throw failure('invalid_fields', `\`fields\` has more than ${limits.shownFieldsMax} names.`, {
      limit: 'shownFieldsMax',
    });
  }
  for (const field of fields) parseFieldPath(field);
  return fields.length === 0 ? undefined : fields;
}

/** `"design"`, `"design/name"` or `["design", "name"]`; `_design/` may stand in front. @throws TercetError `invalid_index` */
function parseIndexName(value: unknown): MangoIndexName | undefined {
  const isText = typeof value === 'string';
  const parts: unknown = isText ? value.replace(/^_design\//, '').split('/') : (value ?? []);
  const isNamed = Array.isArray(parts) && parts.length <= 2 && parts.every((part) => typeof part === 'string');
  if (!isNamed) throw failure('invalid_index', `Invalid index name: ${formatValueForError(value)}`);
  const [design, name] = parts;
  return design === undefined ? undefined : { design: toDesignDocumentId(design), name };
}

export function toDesignDocumentId(name: string): string {
  return name.startsWith('_design/') ? name : `_design/${name}`;
}
