/**
 * Checks the design documents that clients write. Replicated ones are taken as they are, since another database holds them
 * already.
 */

import { failure } from '../../errors/errors.ts';
import { builtInReducer } from '../../query/built-in-reduces.ts';
import { SharedSelector } from '../../selectors/shared-selector.ts';
import type { JsonObject } from '../../services/services.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { asObject, member } from '../input/json-guard.ts';
import type { IncomingDocument } from './document-input.ts';

type Kind = 'array' | 'boolean' | 'object' | 'string';

/** Members by their path from the top, where `*` is any name, and the types that CouchDB allows for each. */
const kinds: readonly (readonly [way: string, allowed: readonly Kind[]])[] = [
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
export function requireDesign(
  { services, tenant }: Pick<Exchange, 'services' | 'tenant'>,
  { id, parsed }: IncomingDocument,
): Promise<void> | undefined {
  if (!id.startsWith('_design/') || parsed.deleted) return undefined;
  const body = asObject(JSON.parse(Buffer.from(parsed.body).toString('utf8')));
  requireMembers(body);
  const validation = member(body, 'validate_doc_update');
  const compiled = typeof validation === 'object' ? SharedSelector.compile(tenant, validation) : undefined;
  return Promise.resolve(compiled).then(() => services.functions.mustCompile(body, tenant));
}

function requireMembers(body: JsonObject): void {
  for (const [way, allowed] of kinds) requireKind(body, way.split('.'), allowed);
  if (member(asObject(member(body, 'options') ?? {}), 'partitioned') === true) {
    throw failure('invalid_design_doc', 'partitioned option cannot be true in a non-partitioned database.');
  }
  const isMango = member(body, 'language') === 'query';
  requireKind(body, ['validate_doc_update'], isMango ? ['object', 'string'] : ['string']);
  const views = asObject(member(body, 'views') ?? {});
  // Mango's indexes are stored as views whose map is an object.
  const mapKind = isMango ? 'object' : 'string';
  for (const [name, view] of Object.entries(views)) {
    if (name !== 'lib') requireView(name, view as JsonObject, mapKind);
  }
}

function requireView(name: string, view: JsonObject, mapKind: Kind): void {
  if (!Object.hasOwn(view, 'map')) {
    throw failure('invalid_design_doc', `View \`${name}\` must contain map function`);
  }
  requireKind(view, ['map'], [mapKind], `views.${name}.`);
  requireKind(view, ['reduce'], ['string'], `views.${name}.`);
  const reduce = member(view, 'reduce');
  if (typeof reduce === 'string' && reduce.startsWith('_') && builtInReducer(reduce) === undefined) {
    const isRank = /^_(?:top|bottom)_/.test(reduce);
    throw failure(
      'invalid_design_doc',
      isRank ? 'invalid rank reducer' : `\`${reduce}\` is not a supported reduce function.`,
    );
  }
}

/** @param above the path to `object`, for the message */
function requireKind(
  object: JsonObject,
  [name, ...below]: readonly string[],
  allowed: readonly Kind[],
  above = '',
): void {
  if (name === undefined) return;
  for (const key of name === '*' ? Object.keys(object) : [name]) {
    const value = member(object, key);
    if (value === undefined) continue;
    const way = `${above}${key}`;
    // An earlier rule has checked that this value is an object.
    if (below.length > 0) requireKind(value as JsonObject, below, allowed, `${way}.`);
    else if (!allowed.some((kind) => kind === kindOf(value))) {
      throw failure('invalid_design_doc', `\`${way}\` field must have ${allowed.join(' or ')} type`);
    }
  }
}

function kindOf(value: unknown): string {
  if (value === null) return 'null';
  return Array.isArray(value) ? 'array' : typeof value;
}
