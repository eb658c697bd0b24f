/** Parses and caches the map/reduce views of design documents, for view queries and the clean-up of unused indexes. */

import { isJsonObject, type JsonObject } from '../../../core/document/json/json-values.ts';
import { yieldIfTimeSliceOver } from '../../../core/runtime/time-slices.ts';
import type {
  DesignDocumentIndexes,
  IndexDefinition,
  IndexDesign,
  ReduceFunctionSource,
} from '../../../replication/services/indexes.ts';
import type { NodeServices } from '../../../replication/services/node-services.ts';
import type { Database } from '../../../storage/database/database.ts';
import type { Caller } from '../../operations/caller.ts';
import {
  mangoDesignDocumentLanguage,
  mangoIndexDefinitionOf,
  parseMangoIndexFromView,
} from '../../operations/find/index-documents.ts';
import { listIndexDesigns, readIndexDesign, templateDesignsOf } from '../../operations/index-designs.ts';
import { ownJsonField } from '../../operations/json-arguments.ts';

export interface MapReduceView {
  readonly definition: IndexDefinition;
  readonly reduce: ReduceFunctionSource | undefined;
}

export interface DesignDocumentViews {
  readonly language: string;
  readonly views: ReadonlyMap<string, MapReduceView>;
  /** In the order of the views. For a Mango index it is the definition that `_find` reads. */
  readonly definitions: DesignDocumentIndexes;
  /** Adds the collated copies of Mango indexes that have the field `_id`. */
  readonly allDefinitions: DesignDocumentIndexes;
}

interface CachedDesign {
  readonly key: string;
  readonly views: Promise<DesignDocumentViews>;
}

const designsMax = 100;
const cache = new WeakMap<Database, Map<string, CachedDesign>>();

/** @throws TercetError `not_found` */
export async function loadDesignDocumentViews(
  caller: Caller,
  database: Database,
  name: string,
): Promise<DesignDocumentViews> {
  const design = readIndexDesign(database, templateDesignsOf(caller, database), `_design/${name}`);
  const designs = cache.get(database) ?? new Map<string, CachedDesign>();
  const before = designs.get(name);
  const { key } = design;
  if (before?.key === key) return before.views;
  const views = readViews(database, design);
  if (designs.size === designsMax) designs.clear();
  cache.set(database, designs.set(name, { key, views }));
  return views.catch((error: unknown) => {
    designs.delete(name);
    throw error;
  });
}

/** The indexes of an unreadable template count as unused. That costs at most a new build, and an erasure need not wait for it. */
export async function listIndexDefinitionsInUse(
  sharing: NodeServices['sharing'],
  database: Database,
): Promise<readonly IndexDefinition[]> {
  const found: IndexDefinition[] = [];
  const ofTemplate = sharing?.indexDesignsOf(database.name) ?? [];
  for await (const design of listIndexDesigns(database, ofTemplate === 'unreadable' ? [] : ofTemplate))
    found.push(...(await readViews(database, design)).allDefinitions);
  return found;
}

/** A field of the wrong type counts as missing, because replicated design documents are not checked. */
async function readViews(database: Database, { body, id }: IndexDesign): Promise<DesignDocumentViews> {
  await yieldIfTimeSliceOver(`database:${database.name}`);
  const design = JSON.parse(Buffer.from(body).toString()) as JsonObject;
  const language = typeof design.language === 'string' ? design.language : 'javascript';
  const written = objectIn(design, 'views');
  // A function can load the modules in `views.lib`. Other changes of the design document leave the index valid.
  const library = 'lib' in written ? { views: { lib: written.lib } } : {};
  const views = new Map<string, MapReduceView>();
  const inIdOrder = new Map<string, IndexDefinition>();
  for (const name of Object.keys(written)) {
    const view = objectIn(written, name);
    const reduce = typeof view.reduce === 'string' ? { source: view.reduce, library } : undefined;
    const index =
      language === mangoDesignDocumentLanguage
        ? await parseMangoIndexFromView(database, { design: id, name }, view)
        : undefined;
    if (index !== undefined) {
      views.set(name, { definition: mangoIndexDefinitionOf({ ...index, collatesIds: true }), reduce });
      if (index.fields.includes('_id')) inIdOrder.set(name, mangoIndexDefinitionOf(index));
    } else if (name !== 'lib' && typeof view.map === 'string')
      views.set(name, {
        definition: { kind: 'map', source: view.map, library, ...optionsOf({ design, view }) },
        reduce,
      });
  }
  const definitions = [...views].map(([name, { definition }]) => inIdOrder.get(name) ?? definition);
  const allDefinitions = [...views.values()].map(({ definition }) => definition).concat([...inIdOrder.values()]);
  return { language, views, definitions, allDefinitions };
}

function optionsOf({ design, view }: { readonly design: JsonObject; readonly view: JsonObject }) {
  const options = objectIn(design, 'options');
  return {
    ...(options.include_design === true && ({ includesDesigns: true } as const)),
    ...(options.local_seq === true && ({ showsPlace: true } as const)),
    ...(objectIn(view, 'options').collation === 'raw' && ({ collation: 'raw' } as const)),
  };
}

function objectIn(object: JsonObject, name: string): JsonObject {
  const value = ownJsonField(object, name);
  return isJsonObject(value) ? value : {};
}
