/** Connects the hooks to values that change outside React. */

// A named import of `useSyncExternalStore` fails before React 18.
import * as React from 'react';
import { type DataSource, scopeOf } from './data-source.ts';

type Subscribe = (listener: () => void) => () => void;

/** React before 18 does not tell a hook that it hydrates, so the first render has the present value there. */
function useLegacyStore<Value>(subscribe: Subscribe, read: () => Value): Value {
  const value = read();
  const [, render] = React.useState({});
  React.useEffect(() => subscribe(() => render({})), [subscribe]);
  React.useEffect(() => {
    if (read() !== value) render({});
  });
  return value;
}

function useStore<Value>(subscribe: Subscribe, read: () => Value, onServer: Value): Value {
  return (React.useSyncExternalStore ?? useLegacyStore)(subscribe, read, () => onServer);
}

/** A value of a device or its database. `read` must give the same object until the value changes. */
export function useWatched<Value>(source: DataSource, read: () => Value, onServer: Value): Value {
  // biome-ignore lint/correctness/useExhaustiveDependencies: the key stands for the source.
  const subscribe = React.useCallback<Subscribe>(
    (listener) => source.subscribe?.(listener) ?? (() => {}),
    [source.key],
  );
  return useStore(subscribe, read, onServer);
}

/** The component renders again when another person signs in. */
export function useScope(source: DataSource): string {
  const read = () => scopeOf(source);
  return useWatched(source, read, read());
}

/**
 * Holds something open while the component is mounted with these `terms`, and gives the value that it showed last. A server, and the
 * first render with other terms, get `initial`.
 * @param open its signal says when to close
 */
export function useResource<Value>(
  terms: unknown,
  initial: Value,
  open: (show: (value: Value) => void, signal: AbortSignal) => void,
): Value {
  // biome-ignore lint/correctness/useExhaustiveDependencies: the terms stand for all arguments, which may be new in each render.
  const store = React.useMemo(() => {
    let value = initial;
    const subscribe: Subscribe = (listener) => {
      const stop = new AbortController();
      open((next) => {
        if (stop.signal.aborted) return;
        value = next;
        listener();
      }, stop.signal);
      return () => {
        value = initial;
        stop.abort();
      };
    };
    return { initial, subscribe, read: () => value };
  }, [JSON.stringify(terms)]);
  return useStore(store.subscribe, store.read, store.initial);
}
