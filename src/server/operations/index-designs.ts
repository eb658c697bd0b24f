/**
 * Finds the design documents that may have views or indexes of a database, for queries and the clean-up of indexes. They are its own,
 * and those that it has from its template. An own document hides the template's of the same id.
 */

import { failure } from '../../core/errors/errors.ts';
import type { IndexDesign } from '../../replication/services/indexes.ts';
import type { Database } from '../../storage/database/database.ts';
import type { DocumentRevision } from '../../storage/database/model.ts';
import { cacheKeyOfRevision } from '../../storage/database/reading/revision-cache-key.ts';
import type { Caller } from './caller.ts';

const noDesigns: readonly IndexDesign[] = [];

/** @throws TercetError `service_unavailable` */
export function templateDesignsOf({ services }: Pick<Caller, 'services'>, { name }: Database): readonly IndexDesign[] {
  const designs = services.sharing?.indexDesignsOf(name) ?? noDesigns;
  if (designs !== 'unreadable') return designs;
  throw failure('service_unavailable', 'This node cannot read the template of this database at the moment.');
}

/** @throws TercetError `not_found` */
export function readIndexDesign(database: Database, ofTemplate: readonly IndexDesign[], id: string): IndexDesign {
  const outcome = database.read(id);
  if (outcome.kind === 'found') return indexDesignOf(outcome.document);
  const inherited = ofTemplate.find((design) => design.id === id);
  if (inherited === undefined) throw failure('not_found', outcome.kind);
  return inherited;
}

export async function* listIndexDesigns(
  database: Database,
  ofTemplate: readonly IndexDesign[],
): AsyncGenerator<IndexDesign> {
  const range = { startKey: '_design/', endKey: '_design0', inclusiveEnd: false, includeDocuments: true };
  for await (const rows of database.allDocuments(range))
    for (const { document } of rows) if (document !== undefined) yield indexDesignOf(document);
  yield* ofTemplate.filter(({ id }) => database.read(id).kind !== 'found');
}

function indexDesignOf(document: DocumentRevision): IndexDesign {
  return { id: document.id, key: cacheKeyOfRevision(document), body: document.body };
}
