/** The interface by which HTTP and the replicator use JavaScript filters of design documents (src/server/functions). */

import { failure } from '../../core/errors/errors.ts';
import type { Database } from '../../storage/database/database.ts';
import type { ChangesFilter } from '../../storage/database/model.ts';

export type ChangesFilterName =
  | { readonly kind: 'filter'; readonly design: string; readonly name: string }
  /** A document passes when the map function of that view emits something for it. */
  | { readonly kind: 'view'; readonly design: string; readonly name: string };

export interface DesignFunctionService {
  /**
   * @param tenant pays for the time of the thread
   * @throws TercetError `compilation_error` for the first function that does not compile
   */
  mustCompile(design: object, tenant: string): Promise<void>;
  /**
   * Returns the present function. The feed keeps it, even when the design document changes later.
   * @param request the function's argument beside a document: CouchDB's `req`
   * @param requester the user who reads the feed, unless he is a server admin
   * @throws TercetError `not_found`
   */
  filter(database: Database, filterName: ChangesFilterName, request: object, requester?: string): ChangesFilter;
}

/** Reads the parameters `filter` and `view`. @throws TercetError `bad_request` */
export function parseChangesFilterName(filter: string, view: string | undefined): ChangesFilterName {
  if (filter !== '_view') {
    if (filter.startsWith('_')) throw failure('bad_request', 'unknown builtin filter name');
    return { kind: 'filter', ...splitDesignName(filter, '`filter` must be of the form `designname/filtername`') };
  }
  if (view === undefined || view === '') throw failure('bad_request', '`view` filter parameter is not provided.');
  return { kind: 'view', ...splitDesignName(view, '`view` must be of the form `designname/viewname`') };
}

function splitDesignName(text: string, errorMessage: string): Pick<ChangesFilterName, 'design' | 'name'> {
  const [design, name, ...rest] = text.split('/');
  if (!design || !name || rest.length > 0) throw failure('bad_request', errorMessage);
  return { design, name };
}
