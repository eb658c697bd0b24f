/** Live queries in React: `import { useLive } from 'tercet/react'`. */

import { useEffect, useState } from 'react';
import type { Database, Doc, Query } from './client.ts';

export interface Live<Body> {
  /** Undefined until the first result of this query is there, and after an error. */
  readonly documents?: readonly Doc<Body>[];
  /** The reason why the query has ended, such as lost access. */
  readonly error?: Error;
}

/**
 * The result of a query. The component renders again when the result changes. Neither argument needs `useMemo`.
 * @example const { documents, error } = useLive(tasks, { selector: { done: false } });
 */
export function useLive<Body extends object>(
  database: Pick<Database<Body>, 'key' | 'live'>,
  query: Query<NoInfer<Body>>,
): Live<Body> {
  const key = database.key + JSON.stringify(query);
  const [[shownKey, live], show] = useState<readonly [string, Live<Body>]>([key, {}]);
  // biome-ignore lint/correctness/useExhaustiveDependencies: the key stands for both arguments, which may be new in each render.
  useEffect(() => {
    const stop = new AbortController();
    const follow = async () => {
      for await (const documents of database.live(query, { signal: stop.signal })) show([key, { documents }]);
    };
    follow().catch((error) => show([key, { error }]));
    return () => stop.abort();
  }, [key]);
  return shownKey === key ? live : {};
}
