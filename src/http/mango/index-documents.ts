/**
 * Indexes in the design documents of a database, kept there as CouchDB keeps them, so that both can replicate them:
 *
 *     {"_id":"_design/books","language":"query","views":{"by-year":{
 *       "map":{"fields":{"title":"asc","year":"asc"},"partial_filter_selector":{}},
 *       "reduce":"_count","options":{"def":{"fields":["year","title"]}}}}}
 *
 * Stored documents have their members sorted by name, so the order of the fields is that in `options`.
 */

import { limits } from '../../config/config.ts';
import type { Database } from '../../database/database.ts';
import { definedOrder } from '../../document/index-definition.ts';
import { parseFieldPath } from '../../document/json/field-paths.ts';
import { isJsonObject, type JsonObject } from '../../document/json/json-values.ts';
import { failure, TercetError } from '../../errors/errors.ts';
import type { FieldIndex } from '../../query/mango/planner.ts';
import { yieldIfDue } from '../../runtime/time-slices.ts';
import { SharedSelector } from '../../selectors/shared-selector.ts';
import type { DesignIndexes, IndexDefinition } from '../../services/indexes.ts';
import type { Exchange } from '../exchange/exchange.ts';
import { asObject, member } from '../input/json-guard.ts';
import { type SortSpec, sortSpec } from './request-members.ts';

export const indexLanguage = 'query';

export interface StoredIndex extends FieldIndex {
  /** Only for display: an index is read in both directions. */
  readonly descending: boolean;
}

interface KnownDesign {
  readonly revision: string;
  readonly definitions: DesignIndexes;
  readonly indexes: readonly StoredIndex[];
}

interface KnownDesigns {
  /** The database's count of changes of design documents before they were read. */
  readonly designChanges: number;
  readonly designs: ReadonlyMap<string, KnownDesign>;
  readonly indexes: readonly StoredIndex[];
}

const known = new WeakMap<Database, KnownDesigns>();

/** Sorted by design document and name. */
export async function indexesOf(database: Database): Promise<readonly StoredIndex[]> {
  const { designChanges } = database;
  const before = known.get(database);
  if (before?.designChanges === designChanges) return before.indexes;
  const now = new Map<string, KnownDesign>();
  const range = { startKey: '_design/', endKey: '_design0', inclusiveEnd: false };
  for await (const rows of database.allDocuments(range)) {
    for (const { id, revision } of rows) {
      const design = before?.designs.get(id);
      now.set(id, design?.revision === revision ? design : knownDesign(revision, await readIndexes(database, id)));
    }
  }
  const indexes = [...now.values()].flatMap((design) => design.indexes);
  known.set(database, { designChanges, designs: now, indexes });
  return indexes;
}

/** The indexes for a request that looks at all of them in one step. @throws TercetError `forbidden` */
export async function indexesFor({ principal }: Exchange, database: Database): Promise<readonly StoredIndex[]> {
  const indexes = await indexesOf(database);
  if (indexes.length <= limits.databaseIndexesMax || principal.isAdmin) return indexes;
  const reason = `The database has more than ${limits.databaseIndexesMax} indexes (databaseIndexesMax). Delete some.`;
  throw failure('forbidden', reason, { limit: 'databaseIndexesMax' });
}

/** The indexes of one design document, as {@link indexesOf} read them last. */
export function designIndexes(database: Database, design: string): DesignIndexes | undefined {
  return known.get(database)?.designs.get(design)?.definitions;
}

function knownDesign(revision: string, indexes: readonly StoredIndex[]): KnownDesign {
  return { revision, indexes, definitions: indexes.map(definitionOf) };
}

async function readIndexes(database: Database, design: string): Promise<readonly StoredIndex[]> {
  await yieldIfDue(`database:${database.name}`);
  const outcome = database.read(design);
  if (outcome.kind !== 'found') return [];
  const body = asObject(JSON.parse(Buffer.from(outcome.document.body).toString()));
  const views = member(body, 'views');
  if (member(body, 'language') !== indexLanguage || !isJsonObject(views)) return [];
  const indexes: StoredIndex[] = [];
  for (const name of Object.keys(views).sort()) {
    const index = await indexOfView(database, { design, name }, views[name]);
    if (index !== undefined) indexes.push(index);
  }
  return indexes;
}

/** Undefined for a view that is no valid index: replicated design documents are not checked. */
export async function indexOfView(
  database: Database,
  { design, name }: { readonly design: string; readonly name: string },
  view: unknown,
): Promise<StoredIndex | undefined> {
  await yieldIfDue(`database:${database.name}`);
  const map = isJsonObject(view) ? member(view, 'map') : undefined;
  const mapped = isJsonObject(map) ? member(map, 'fields') : undefined;
  if (!isJsonObject(view) || !isJsonObject(map) || !isJsonObject(mapped)) return undefined;
  try {
    const order = definedOrder(view, mapped);
    const { descending, fields } = sortSpec(order.map((field) => ({ [field]: mapped[field] })));
    if (fields.length === 0) return undefined;
    for (const field of fields) parseFieldPath(field);
    const filter =
      (await filterOf(database, member(map, 'partial_filter_selector'))) ??
      (await filterOf(database, member(map, 'selector')));
    return { design, name, fields, descending, filter };
  } catch (error) {
    if (error instanceof TercetError && error.code !== 'too_many_requests') return undefined;
    throw error;
  }
}

async function filterOf({ name }: Database, selector: unknown): Promise<JsonObject | undefined> {
  if (!isJsonObject(selector) || Object.keys(selector).length === 0) return undefined;
  return (await SharedSelector.compile(`database:${name}`, selector)).normal();
}

/** The part of an index that decides its rows. */
export function definitionOf({ fields, filter }: FieldIndex): IndexDefinition {
  return { kind: 'fields', fields, filter };
}

/** An index that a request asks for, before it has a design document. */
export interface IndexWish {
  /** The definition as the client wrote it. */
  readonly definition: JsonObject;
  readonly spec: SortSpec;
  /** A normalised selector; empty for none. */
  readonly filter: JsonObject;
}

export function viewOf({ definition, filter, spec }: IndexWish): JsonObject {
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
export function shownIndex({ descending, design, fields, filter, name }: StoredIndex): object {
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
export const shownDocuments = {
  ddoc: null,
  name: '_all_docs',
  type: 'special',
  def: { fields: [{ _id: 'asc' }] },
};
