/**
 * Reads and caches the definitions of Mango indexes, for `_find`, `_explain`, `_index` and views.
 * They are stored in design documents as CouchDB stores them, so that both can replicate them:
 *
 *     {"_id":"_design/books","language":"query","views":{"by-year":{
 *       "map":{"fields":{"title":"asc","year":"asc"},"partial_filter_selector":{}},
 *       "reduce":"_count","options":{"def":{"fields":["year","title"]}}}}}
 *
 * Stored documents have their keys sorted, so the order of the indexed fields is that in `options`.
 */

import { limits } from '../../../core/config/config.ts';
import { mangoIndexFieldOrderOf } from '../../../core/document/index-field-order.ts';
import { parseFieldPath } from '../../../core/document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../../core/document/json/json-values.ts';
import { failure, TercetError } from '../../../core/errors/errors.ts';
import { idPlaceInIndex, type MangoIndex } from '../../../core/query/mango/planner.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import { TimeLimitedSelector } from '../../../core/selectors/time-limited-selector.ts';
import type { DesignDocumentIndexes, IndexDefinition, IndexDesign } from '../../../replication/services/indexes.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { Caller } from '../caller.ts';
import { listIndexDesigns, templateDesignsOf } from '../index-designs.ts';
import { ownJsonField, requireJsonObject } from '../json-arguments.ts';
import { type MangoSortSpec, parseMangoSortSpec } from './request-fields.ts';

export const mangoDesignDocumentLanguage = 'query';

export interface StoredMangoIndex extends MangoIndex {
  /** Only for display: an index is read in both directions. */
  readonly descending: boolean;
}

interface CachedDesign {
  readonly key: string;
  readonly definitions: DesignDocumentIndexes;
  readonly indexes: readonly StoredMangoIndex[];
}

interface CachedDesigns {
  /** The database's count of changes of design documents before they were read. */
  readonly designChanges: number;
  readonly ofTemplate: readonly IndexDesign[];
  readonly designs: ReadonlyMap<string, CachedDesign>;
  readonly indexes: readonly StoredMangoIndex[];
}

const cache = new WeakMap<Database, CachedDesigns>();

/** Sorted by design document and name, with those of the template last. */
export async function loadMangoIndexes(caller: Caller, database: Database): Promise<readonly StoredMangoIndex[]> {
  const [{ designChanges }, ofTemplate] = [database, templateDesignsOf(caller, database)];
  const before = cache.get(database);
  if (before?.designChanges === designChanges && before.ofTemplate === ofTemplate) return before.indexes;
  const now = new Map<string, CachedDesign>();
  for await (const design of listIndexDesigns(database, ofTemplate)) {
    const [{ id, key }, cached] = [design, before?.designs.get(design.id)];
    now.set(id, cached?.key === key ? cached : toCachedDesign(key, await readIndexes(database, design)));
  }
  const indexes = [...now.values()].flatMap((design) => design.indexes);
  cache.set(database, { designChanges, ofTemplate, designs: now, indexes });
  return indexes;
}

/** The indexes for a request that looks at all of them in one step. @throws TercetError `forbidden` */
export async function loadMangoIndexesWithinLimit(
  caller: Caller,
  database: Database,
): Promise<readonly StoredMangoIndex[]> {
  const indexes = await loadMangoIndexes(caller, database);
  if (indexes.length <= limits.databaseIndexesMax || caller.principal.isAdmin) return indexes;
  const reason = `The database has more than ${limits.databaseIndexesMax} indexes (databaseIndexesMax). Delete some.`;
  throw failure('forbidden', reason, { limit: 'databaseIndexesMax' });
}

/** The indexes of one design document, as {@link loadMangoIndexes} read them last. */
export function cachedIndexDefinitionsOf(database: Database, design: string): DesignDocumentIndexes | undefined {
  return cache.get(database)?.designs.get(design)?.definitions;
}

function toCachedDesign(key: string, indexes: readonly StoredMangoIndex[]): CachedDesign {
  return { key, indexes, definitions: indexes.map(mangoIndexDefinitionOf) };
}

async function readIndexes(database: Database, design: IndexDesign): Promise<readonly StoredMangoIndex[]> {
  await yieldIfTimeSliceOver(`database:${database.name}`);
  const body = requireJsonObject(JSON.parse(Buffer.from(design.body).toString()));
  const views = ownJsonField(body, 'views');
  if (ownJsonField(body, 'language') !== mangoDesignDocumentLanguage || !isJsonObject(views)) return [];
  const indexes: StoredMangoIndex[] = [];
  for (const name of Object.keys(views).sort()) {
    const index = await parseMangoIndexFromView(database, { design: design.id, name }, views[name]);
    if (index !== undefined) indexes.push(index);
  }
  return indexes;
}

/** Undefined for a view that is no valid index: replicated design documents are not checked. */
export async function parseMangoIndexFromView(
  database: Database,
  { design, name }: { readonly design: string; readonly name: string },
  view: unknown,
): Promise<StoredMangoIndex | undefined> {
  await yieldIfTimeSliceOver(`database:${database.name}`);
  const map = isJsonObject(view) ? ownJsonField(view, 'map') : undefined;
  const mapped = isJsonObject(map) ? ownJsonField(map, 'fields') : undefined;
  if (!isJsonObject(view) || !isJsonObject(map) || !isJsonObject(mapped)) return undefined;
  try {
    const order = mangoIndexFieldOrderOf(view, mapped);
    const { descending, fields } = parseMangoSortSpec(order.map((field) => ({ [field]: mapped[field] })));
    if (fields.length === 0) return undefined;
    for (const field of fields) parseFieldPath(field);
    const filter =
      (await filterOf(database, ownJsonField(map, 'partial_filter_selector'))) ??
      (await filterOf(database, ownJsonField(map, 'selector')));
    return { design, name, fields, descending, filter };
  } catch (error) {
    if (error instanceof TercetError && error.code !== 'too_many_requests') return undefined;
    throw error;
  }
}

async function filterOf({ name }: Database, selector: unknown): Promise<JsonObject | undefined> {
  if (!isJsonObject(selector) || Object.keys(selector).length === 0) return undefined;
  return (await TimeLimitedSelector.compile(`database:${name}`, selector)).normal();
}

/** The part of an index that decides its rows. */
export function mangoIndexDefinitionOf(index: MangoIndex): IndexDefinition {
  const idPlace = idPlaceInIndex(index);
  return { kind: 'fields', fields: index.fields, filter: index.filter, ...(idPlace !== undefined && { idPlace }) };
}

/** An index that a request asks for, before it has a design document. */
export interface CreateMangoIndexRequest {
  /** The definition as the client wrote it. */
  readonly definition: JsonObject;
  readonly spec: MangoSortSpec;
  /** A normalised selector; empty for none. */
  readonly filter: JsonObject;
}

export function buildMangoIndexView({ definition, filter, spec }: CreateMangoIndexRequest): JsonObject {
  const direction = spec.descending ? 'desc' : 'asc';
  return {
    map: {
      fields: Object.fromEntries(spec.fields.map((field) => [field, direction])),
      partial_filter_selector: filter,
    },
    reduce: '_count',
    options: { def: definition },
  };
}

/** The form in `GET /{db}/_index`. */
export function mangoIndexToJson({ descending, design, fields, filter, name }: StoredMangoIndex): object {
  const direction = descending ? 'desc' : 'asc';
  const def = { fields: fields.map((field) => ({ [field]: direction })) };
  return {
    ddoc: design,
    name,
    type: 'json',
    partitioned: false,
    def: filter === undefined ? def : { ...def, partial_filter_selector: filter },
  };
}

/** All documents by id: the index that every database has. */
export const allDocsIndexJson = { ddoc: null, name: '_all_docs', type: 'special', def: { fields: [{ _id: 'asc' }] } };
