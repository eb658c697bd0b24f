/** Functions of design documents that decide on writes and on rows of changes feeds; src/functions runs them. */

import type { Database } from '../database/database.ts';
import type { ChangesFilter } from '../database/model.ts';
import { failure } from '../errors/errors.ts';

/** The filter function that a feed asks for. */
export type FilterWish =
  | { readonly kind: 'filter'; readonly design: string; readonly name: string }
  /** A document passes when the map function of that view emits something for it. */
  | { readonly kind: 'view'; readonly design: string; readonly name: string };

export interface DesignFunctions {
  /**
   * @param design the body
   * @param tenant the one in whose turn the thread compiles
   * @throws TercetError `compilation_error` for the first function that does not compile
   */
  mustCompile(design: object, tenant: string): Promise<void>;
  /**
   * Returns the present function. The feed keeps it, even when the design document changes later.
   * @param request the function's argument beside a document: CouchDB's `req`
   * @param asker the user who reads the feed, unless he is a server admin
   * @throws TercetError `not_found`
   */
  filter(database: Database, wish: FilterWish, request: object, asker?: string): ChangesFilter;
}

/** Reads the parameters `filter` and `view`. @throws TercetError `bad_request` */
export function filterWish(filter: string, view: string | undefined): FilterWish {
  if (filter !== '_view') {
    if (filter.startsWith('_')) throw failure('bad_request', 'unknown builtin filter name');
    return { kind: 'filter', ...namesIn(filter, '`filter` must be of the form `designname/filtername`') };
  }
  if (view === undefined || view === '') throw failure('bad_request', '`view` filter parameter is not provided.');
  return { kind: 'view', ...namesIn(view, '`view` must be of the form `designname/viewname`') };
}

function namesIn(text: string, complaint: string): Pick<FilterWish, 'design' | 'name'> {
  const [design, name, ...rest] = text.split('/');
  if (!design || !name || rest.length > 0) throw failure('bad_request', complaint);
  return { design, name };
}
