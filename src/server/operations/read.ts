/** The operation that reads one document. */

import { failure } from '../../core/errors/errors.ts';
import type { Database } from '../../storage/database/database.ts';
import type { DocumentReadOptions, DocumentRevision } from '../../storage/database/model.ts';
import type { Caller } from './caller.ts';
import { fetchMissingRevisions } from './roaming.ts';

/** Makes a promise only for a named revision that this replica lacks. @throws as {@link readDocumentOrThrow} */
export function readDocumentForCaller(
  caller: Caller,
  database: Database,
  id: string,
  options: DocumentReadOptions,
): DocumentRevision | Promise<DocumentRevision> {
  const read = () => readDocumentOrThrow(caller.documents ?? database, id, options);
  const fetching = options.revision && fetchMissingRevisions(caller, database, new Map([[id, [options.revision]]]));
  return fetching ? fetching.then(read) : read();
}

/** @throws TercetError `not_found` with CouchDB's reason, `missing` or `deleted` */
export function readDocumentOrThrow(
  reader: Pick<Database, 'read'>,
  id: string,
  options: DocumentReadOptions,
): DocumentRevision {
  const outcome = reader.read(id, options);
  if (outcome.kind !== 'found') throw failure('not_found', outcome.kind);
  return outcome.document;
}
