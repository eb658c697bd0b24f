/**
 * Validates the fields and functions of a design document before a client writes it. Replicated
 * design documents are taken as they are, since another database holds them already.
 */

import type { JsonObject } from '../../core/document/json/json-values.ts';
import { failure } from '../../core/errors/errors.ts';
import { findBuiltInReducer } from '../../core/query/built-in-reduces.ts';
import { TimeLimitedSelector } from '../../core/selectors/time-limited-selector.ts';
import type { Caller } from './caller.ts';
import type { IncomingDocument } from './incoming-document.ts';
import { ownJsonField, requireJsonObject } from './json-arguments.ts';

type JsonType = 'array' | 'boolean' | 'object' | 'string';

/** Fields by their path from the top, where `*` is any name, and the types that CouchDB allows for each. */
const fieldTypes: readonly (readonly [path: string, allowed: readonly JsonType[]])[] = [
  ['language', ['string']],
  ['rewrites', ['array', 'string']],
  ['options', ['object']],
  ...['include_design', 'local_seq', 'partitioned'].map((name) => [`options.${name}`, ['boolean']] as const),
  ...['filters', 'lists', 'shows', 'updates'].flatMap((name) => [
    [name, ['object']] as const,
    [`${name}.*`, ['string', 'object']] as const,
  ]),
  ['views', ['object']],
  ['views.*', ['object']],
];

/**
 * Refuses a design document that no database could use. Returns undefined at once for ordinary documents.
 * @throws TercetError `invalid_design_doc`, `compilation_error`
 */
export function validateDesignDocument(
  { services, tenant }: Pick<Caller, 'services' | 'tenant'>,
  { id, parsed }: IncomingDocument,
): Promise<void> | undefined {
  if (!id.startsWith('_design/') || parsed.deleted) return undefined;
  const body = requireJsonObject(JSON.parse(Buffer.from(parsed.body).toString('utf8')));
  validateFields(body);
  const validation = ownJsonField(body, 'validate_doc_update');
  const compiled = typeof validation === 'object' ? TimeLimitedSelector.compile(tenant, validation) : undefined;
  return Promise.resolve(compiled).then(() => services.functions.mustCompile(body, tenant));
}

function validateFields(body: JsonObject): void {
  for (const [path, allowed] of fieldTypes) validateFieldType(body, path.split('.'), allowed);
  if (ownJsonField(requireJsonObject(ownJsonField(body, 'options') ?? {}), 'partitioned') === true) {
    throw failure('invalid_design_doc', 'partitioned option cannot be true in a non-partitioned database.');
  }
  const isMango = ownJsonField(body, 'language') === 'query';
  validateFieldType(body, ['validate_doc_update'], isMango ? ['object', 'string'] : ['string']);
  const views = requireJsonObject(ownJsonField(body, 'views') ?? {});
  // Mango's indexes are stored as views whose map is an object.
  const mapType = isMango ? 'object' : 'string';
  for (const [name, view] of Object.entries(views)) {
    if (name !== 'lib') validateView(name, view as JsonObject, mapType);
  }
}

function validateView(name: string, view: JsonObject, mapType: JsonType): void {
  if (!Object.hasOwn(view, 'map')) {
    throw failure('invalid_design_doc', `View \`${name}\` must contain map function`);
  }
  validateFieldType(view, ['map'], [mapType], `views.${name}.`);
  validateFieldType(view, ['reduce'], ['string'], `views.${name}.`);
  const reduce = ownJsonField(view, 'reduce');
  if (typeof reduce === 'string' && reduce.startsWith('_') && findBuiltInReducer(reduce) === undefined) {
    const isRank = /^_(?:top|bottom)_/.test(reduce);
    throw failure(
      'invalid_design_doc',
      isRank ? 'invalid rank reducer' : `\`${reduce}\` is not a supported reduce function.`,
    );
  }
}

/** @param above the path to `object`, for the message */
function validateFieldType(
  object: JsonObject,
  [name, ...below]: readonly string[],
  allowed: readonly JsonType[],
  above = '',
): void {
  if (name === undefined) return;
  for (const key of name === '*' ? Object.keys(object) : [name]) {
    const value = ownJsonField(object, key);
    if (value === undefined) continue;
    const path = `${above}${key}`;
    // An earlier rule has checked that this value is an object.
    if (below.length > 0) validateFieldType(value as JsonObject, below, allowed, `${path}.`);
    else if (!allowed.some((kind) => kind === jsonTypeOf(value))) {
      throw failure('invalid_design_doc', `\`${path}\` field must have ${allowed.join(' or ')} type`);
    }
  }
}

function jsonTypeOf(value: unknown): string {
  if (value === null) return 'null';
  return Array.isArray(value) ? 'array' : typeof value;
}
