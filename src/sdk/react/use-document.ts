/** The hook that follows one document, as a live query for its id. */

import type { Call, Database, Doc, Id } from '../client/client.ts';
import type { SyncStatus } from '../device/ports/device-types.ts';
import { useWatched } from './external-store.ts';
import { type Live, useLatest } from './use-live.ts';

export interface LiveDoc<Body> extends Pick<Live<Body>, 'error' | 'retry'> {
  /** Undefined while it loads, when there is no such document, and after an error. */
  readonly document: Doc<Body> | undefined;
  /** Also true while a device lacks the document and its first sync may still bring it. */
  readonly isLoading: boolean;
}

/**
 * One document of a client's or a device's database, now and after each change. Without an id it asks nothing.
 * @example const { document: task, isLoading } = useDocument(tasks, id);
 */
export function useDocument<Body extends object>(
  database: Pick<Database<Body>, 'key' | 'live'>,
  id: Id | undefined,
): LiveDoc<Body> {
  const mayStillArrive = useWatched(database, () => isInFirstSync(database as { sync?: SyncStatus<Body> }), false);
  const follow = (call: Call) => (id === undefined ? [] : database.live({ selector: { _id: id } } as never, call));
  // The status tells of the end of the first sync before the query does. So only a new query can say that the document is missing.
  const { documents, isStale, ...failure }: Live<Body> = useLatest(
    'documents',
    database,
    [id, mayStillArrive],
    follow,
    true,
  );
  const document = documents?.find(({ _id }) => _id === id);
  const isLoading = id !== undefined && !document && !failure.error && (!documents || isStale || mayStillArrive);
  return { ...failure, document, isLoading };
}

function isInFirstSync({ sync }: { readonly sync?: SyncStatus<unknown> }): boolean {
  return sync?.isFilled === false && (sync.state === 'connecting' || sync.state === 'syncing');
}
