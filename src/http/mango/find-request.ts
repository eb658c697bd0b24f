/** The body of `_find` and `_explain`. Every member is checked before anything is read. */

import { limits } from '../../config/config.ts';
import { parseFieldPath } from '../../document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../document/json/json-values.ts';
import { failure } from '../../errors/errors.ts';
import type { IndexName } from '../../query/mango/planner.ts';
import type { Order } from '../../selectors/selector-work.ts';
import { SharedSelector } from '../../selectors/shared-selector.ts';
import { readJsonObject } from '../exchange/body.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { member, shortBeside } from '../input/json-guard.ts';
import { type Bookmark, parseBookmark } from './bookmark.ts';
import { booleanMember, numberMember, required, requireKnown, shown, sortSpec } from './request-members.ts';

const limitDefault = 25;
const members = [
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

export interface FindRequest {
  readonly selector: SharedSelector;
  readonly wanted: Order;
  /** Members of documents that are shown. Undefined: all. */
  readonly fields: readonly string[] | undefined;
  readonly limit: number;
  readonly skip: number;
  readonly bookmark: Bookmark | undefined;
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
export async function readFindRequest(exchange: Exchange): Promise<FindRequest> {
  const body = await readJsonObject(exchange);
  const selector = required(body, 'selector');
  requireKnown(shortBeside(body, ['selector']), members);
  if (!isJsonObject(selector)) {
    throw failure('invalid_selector_json', `Selector must be a JSON object, not: ${shown(selector)}`);
  }
  if ((member(body, 'partition') ?? '') !== '') {
    throw failure('bad_request', 'Databases have no partitions on this node.');
  }
  const sort = sortSpec(member(body, 'sort') ?? []);
  const bookmarkText = member(body, 'bookmark') ?? 'nil';
  return {
    selector: await SharedSelector.compile(exchange.tenant, selector),
    wanted: {
      sort: sort.fields,
      descending: sort.descending,
      useIndex: indexName(member(body, 'use_index')),
    },
    fields: fieldsMember(body),
    limit: numberMember(body, 'limit', { byDefault: limitDefault, min: 0 }),
    skip: numberMember(body, 'skip', { byDefault: 0, min: 0 }),
    bookmark: parseBookmark(bookmarkText),
    bookmarkText: bookmarkText === '' ? 'nil' : String(bookmarkText),
    r: numberMember(body, 'r', { byDefault: 1, min: 1 }),
    conflicts: booleanMember(body, 'conflicts', false),
    update: booleanMember(body, 'update', true) && !isStale(member(body, 'stale')),
    stable: booleanMember(body, 'stable', false),
    executionStats: booleanMember(body, 'execution_stats', false),
    allowFallback: booleanMember(body, 'allow_fallback', true),
  };
}

/** `stale` is an older name of `update`. */
function isStale(value: unknown): boolean {
  if (value === 'ok') return true;
  if (value === undefined || value === false || value === 'false') return false;
  throw failure('bad_request', `\`stale\` must be "ok" or false, not ${shown(value)}.`);
}

function fieldsMember(body: JsonObject): readonly string[] | undefined {
  const fields = member(body, 'fields') ?? [];
  if (!Array.isArray(fields) || !fields.every((field) => typeof field === 'string')) {
    throw failure('invalid_fields', `Fields must be an array of strings, not: ${shown(fields)}`);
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
function indexName(value: unknown): IndexName | undefined {
  const isText = typeof value === 'string';
  const parts: unknown = isText ? value.replace(/^_design\//, '').split('/') : (value ?? []);
  const isNamed = Array.isArray(parts) && parts.length <= 2 && parts.every((part) => typeof part === 'string');
  if (!isNamed) throw failure('invalid_index', `Invalid index name: ${shown(value)}`);
  const [design, name] = parts;
  return design === undefined ? undefined : { design: designId(design), name };
}

export function designId(name: string): string {
  return name.startsWith('_design/') ? name : `_design/${name}`;
}
