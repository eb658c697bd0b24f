/** The entry `tercet/react`: hooks with which an app's components follow a live query or the shared databases. */

import { useEffect, useState } from 'react';
import type { Database, Doc, Query, SharedDatabase, TercetClient } from '../client/client.ts';
import type { DocumentTypeNarrowedByQuery, TypeCheckedQuery } from '../client/selector-types.ts';

export interface Live<Body> {
  /** Undefined until the first result of this query is there, and after an error. */
  readonly documents?: readonly Doc<Body>[];
  /** The reason why the query has ended, such as lost access. */
  readonly error?: Error;
  /** Comes with an error, and begins the query again, as after a sign-in. */
  readonly retry?: () => void;
}

export interface LiveShared extends Omit<Live<never>, 'documents'> {
  /** Undefined until the list is there, and after an error. */
  readonly databases?: readonly SharedDatabase[];
}

/**
 * The result of a query. The component renders again when the result changes. Neither argument needs `useMemo`.
 * @example const { documents, error } = useLive(tasks, { selector: { done: false } });
 */
export function useLive<Body extends object, const Asked = unknown>(
  database: Pick<Database<Body>, 'key' | 'live'>,
  query: TypeCheckedQuery<Query<NoInfer<Body>>, NoInfer<Body>, Asked>,
): Live<DocumentTypeNarrowedByQuery<Body, Asked>> {
  const follow = (signal: AbortSignal) => database.live(query as Query<Body>, { signal });
  return useLatest('documents', [database.key, query], follow) as Live<never>;
}

/**
 * The shared databases of the person, from a client or a device.
 * @example const { databases = [] } = useShared(tercet, 'list');
 */
export function useShared(tercet: Pick<TercetClient, 'key' | 'shared'>, template?: string): LiveShared {
  return useLatest('databases', [tercet.key, template], (signal) => tercet.shared(template, { signal }));
}

/** The latest result as the field `name`. Other `terms` begin a new loop. */
const useLatest = (name: string, terms: unknown, results: (signal: AbortSignal) => AsyncIterable<unknown>) => {
  const [attempt, begin] = useState(0);
  const key = JSON.stringify([attempt, terms]);
  const [[resultKey, live], setResult] = useState<readonly [string, object]>([key, {}]);
  // biome-ignore lint/correctness/useExhaustiveDependencies: the key stands for all arguments, which may be new in each render.
  useEffect(() => {
    const stop = new AbortController();
    const follow = async () => {
      for await (const result of results(stop.signal)) setResult([key, { [name]: result }]);
    };
    follow().catch((error) => setResult([key, { error, retry: () => begin(attempt + 1) }]));
    return () => stop.abort();
  }, [key]);
  return resultKey === key ? live : {};
};
