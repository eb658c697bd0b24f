/** The hook that follows one document, as a live query for its id. */

import type { Call, Database, Doc, Id } from '../client/client.ts';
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
  const follow = (call: Call) =>
    id === undefined ? [] : database.live({ selector: { _id: id } } as never, { ...call, includeLoading: true });
  const { documents, isLoading, ...failure }: Live<Body> = useLatest('documents', database, id, follow);
  const document = documents?.find(({ _id }) => _id === id);
  return { ...failure, document, isLoading: id !== undefined && !document && Boolean(isLoading) };
}
