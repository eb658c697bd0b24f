/** The hooks that follow a loop of results: a live query, or the list of shared databases. */

import { useEffect, useState } from 'react';
import type { Call, Database, Doc, Query, SharedDatabase, TercetClient } from '../client/client.ts';
import { jsonLossesOf } from '../client/input/json-losses.ts';
import type { DocumentTypeNarrowedByQuery, TypeCheckedQuery } from '../client/types/selector-types.ts';
import { type DataSource, scopeOf } from './data-source.ts';

export interface Live<Body> {
  /** Undefined until the first result of this query is there, and after an error. */
  readonly documents?: readonly Doc<Body>[];
  /** True until the first result of this query is there, and while a device's first sync may bring further documents. */
  readonly isLoading?: boolean;
  /** With `keep`: true while `documents` are those of an earlier query. */
  readonly isStale?: boolean;
  /** The reason why the query has ended, such as lost access. */
  readonly error?: Error;
  /** Comes with an error, and begins the query again, as after a sign-in. */
  readonly retry?: () => void;
}

export interface LiveShared extends Pick<Live<never>, 'error' | 'isLoading' | 'retry'> {
  /** Undefined until the list is there, and after an error. */
  readonly databases?: readonly SharedDatabase[];
}

/**
 * The result of a query. The component renders again when the result changes. No argument needs `useMemo`. With `keep`, the rows of
 * the former query stay until the new one answers, unless the database or the person has changed.
 * @example const { documents, error } = useLive(tasks, { selector: { done: false } });
 */
export function useLive<Body extends object, const Asked = unknown>(
  database: Pick<Database<Body>, 'key' | 'live'>,
  query: TypeCheckedQuery<Query<Body>, Body, Asked>,
  options?: { readonly keep?: boolean | undefined },
): Live<DocumentTypeNarrowedByQuery<Body, Asked>> {
  const follow = (call: Call) => database.live(query as Query<Body>, { ...call, includeLoading: true });
  // `{ owner: undefined }` has the JSON of `{}`, but `live` warns of it or refuses it.
  const losses = jsonLossesOf({ selector: (query as Query<Body> | undefined)?.selector }, 'selector');
  return useLatest('documents', database, [query, losses], follow, options?.keep);
}

/**
 * The shared databases of the person, from a client or a device.
 * @example const { databases = [] } = useShared(tercet, 'list');
 */
export function useShared(tercet: Pick<TercetClient, 'key' | 'shared'>, template?: string): LiveShared {
  return useLatest('databases', tercet, template, (call) => tercet.shared(template, call));
}

type Latest = readonly [key?: string, shown?: object, scopeOfRows?: string];

/** The latest result as the field `name`. Other `terms`, or another scope, begin a new loop. */
export const useLatest = (
  name: string,
  source: DataSource,
  terms: unknown,
  results: (call: { readonly signal: AbortSignal }) => AsyncIterable<unknown> | Iterable<unknown>,
  keep?: boolean,
): object => {
  const [attempt, begin] = useState(0);
  const [[shownKey, shown, scopeOfRows], show] = useState<Latest>([]);
  const scope = scopeOf(source);
  const key = JSON.stringify([attempt, scope, terms]);
  // biome-ignore lint/correctness/useExhaustiveDependencies: the key stands for all arguments, which may be new in each render.
  useEffect(() => {
    const stop = new AbortController();
    const { signal } = stop;
    const retry = () => begin(attempt + 1);
    const unsubscribe = source.subscribe?.(() => scope === scopeOf(source) || retry());
    // A loop may give one more result after its end, which must not replace that of the next loop.
    const follow = async () => {
      for await (const result of results({ signal })) {
        const { isLoading } = result as Live<never>;
        if (!signal.aborted) show([key, { [name]: result, ...(isLoading && { isLoading }) }, scope]);
      }
    };
    follow().catch((error) => signal.aborted || show([key, { error, retry }]));
    return () => {
      unsubscribe?.();
      stop.abort();
    };
  }, [key]);
  if (shownKey === key) return shown!;
  return { ...(keep && scopeOfRows === scope && { ...shown, isStale: true }), isLoading: true };
};
