/** Compiles Mango selectors and sort orders for `find`, `live` and `changes` on the browser's offline replica. */

import { parseFieldPath } from '../../../core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../../core/document/json/json-values.ts';
import { TercetError } from '../../../core/errors/errors.ts';
import { compileSelectorCondition, type DocumentMatcher } from '../../../core/query/conditions.ts';
import {
  fieldsReadBySelector,
  normalizeSelector,
  selectorConjuncts,
  selectorRootConditionOf,
} from '../../../core/query/mango/normal-selector.ts';
import { compileCachingRegex } from '../../../core/query/regex.ts';
import { invalidCallError } from '../../client/client-errors.ts';
import type { Query } from '../../client/types/client-types.ts';
import {
  compareWithDeviceSortKey,
  type DeviceQueryPlan,
  type DeviceSortField,
  deviceIndexFieldsOf,
  deviceSortFieldsOf,
  hasDeviceSortFields,
  planDeviceQuery,
} from '../core/query-plan.ts';
import { rethrowAsRequestError } from './input-checks.ts';
import { allFieldNames } from './query-table.ts';

export interface CompiledDeviceQuery {
  /** The top-level fields that the query reads. */
  readonly names: readonly string[];
  readonly order: readonly DeviceSortField[];
  readonly plan: DeviceQueryPlan;
  /** For a seek in an index, which has the fields of the order up to the id. False for the document of the bookmark itself. */
  isOnEarlierPage(document: JsonObject): boolean;
  /** False only for the canonical JSON of a body that cannot match. It saves a first scan most of its parsing. */
  mayMatchText(body: string): boolean;
  /** As in an index, the result has no document that lacks a field of the order. */
  matches(document: JsonObject): boolean;
}

export function compileDeviceSelector(selector: object = {}): DocumentMatcher {
  if (!isJsonObject(selector)) throw invalidCallError('Selector error: expected a JSON object');
  // As on the way to a node, dates become texts and undefined fields vanish.
  const text = JSON.stringify(selector);
  return rethrowAsRequestError(() =>
    compileSelectorCondition(JSON.parse(text), { path: [], negated: false, compileRegex: compileCachingRegex }),
  );
}

export function compileDeviceQuery<Body>({ after, selector, sort }: Query<Body>, ofView?: object): CompiledDeviceQuery {
  const isInView = compileDeviceSelector(ofView);
  // As at a node, a query for one of no alternatives finds nothing.
  const isSelected = JSON.stringify(selector) === '{"$or":[]}' ? () => false : compileDeviceSelector(selector);
  const order = rethrowAsRequestError(() => deviceSortFieldsOf(sort ?? []));
  const bookmark: readonly unknown[] | undefined = after ? JSON.parse(after) : undefined;
  const upToId = order.slice(0, deviceIndexFieldsOf(order).length);
  const normal = normalFormOf(selector);
  const mayMatch = patternFilterOf(normal ?? {});
  return {
    names: [...namesOf(normal), ...namesOf(normalFormOf(ofView)), ...order.map(({ path }) => path[0]!)],
    order,
    // A replica has few documents outside its views, so their selectors only filter.
    plan: planDeviceQuery(normal ?? {}, order),
    isOnEarlierPage: (document) => Boolean(bookmark && compareWithDeviceSortKey(upToId, document, bookmark) < 0),
    mayMatchText: textFilterOf(normal ?? {}),
    matches: (document) =>
      mayMatch(document) &&
      isSelected(document) &&
      isInView(document) &&
      hasDeviceSortFields(order, document) &&
      !(bookmark && compareWithDeviceSortKey(order, document, bookmark) <= 0),
  };
}

/** A search for words reads all rows. Its pattern rules out most of them, and takes half the time without the selector around it. */
function patternFilterOf(normal: JsonObject): (document: JsonObject) => boolean {
  for (const condition of selectorConjuncts(normal).map(selectorRootConditionOf)) {
    if (condition.kind !== 'field' || condition.operator !== '$regex') continue;
    const [name, ...below] = parseFieldPath(condition.field);
    if (below.length > 0) continue;
    const matches = compileCachingRegex(condition.argument as string);
    return (document) => {
      const value = document[name!];
      return typeof value === 'string' && matches(value);
    };
  }
  return () => true;
}

/**
 * For a field that must equal a plain word. A body fails if each field of that name, at any depth, has another text of plain ASCII.
 * Other texts may equal the word in the collation, so they pass.
 */
function textFilterOf(normal: JsonObject): (body: string) => boolean {
  const patterns = selectorConjuncts(normal)
    .map(selectorRootConditionOf)
    .flatMap((condition) => {
      if (condition.kind !== 'field' || condition.operator !== '$eq') return [];
      const { argument, field } = condition;
      const isPlain = /^[a-z]\w*$/i.test(field) && typeof argument === 'string' && /^[\w -]{0,200}$/.test(argument);
      return isPlain ? new RegExp(`"${field}":(?:"${argument}"|(?!"[\\w -]*"))`) : [];
    });
  return (body) => patterns.every((pattern) => pattern.test(body));
}

/** Undefined if there is none: an operator tests the whole document, or a name ends with a backslash, which would escape a dot. */
function normalFormOf(selector: object = {}): JsonObject | undefined {
  const text = JSON.stringify(selector);
  try {
    return text.includes('\\\\":') ? undefined : normalizeSelector(JSON.parse(text));
  } catch (error) {
    if (error instanceof TercetError) return undefined;
    throw error;
  }
}

function namesOf(normal: JsonObject | undefined): readonly string[] {
  return normal ? fieldsReadBySelector(normal).map((name) => parseFieldPath(name)[0]!) : [allFieldNames];
}
