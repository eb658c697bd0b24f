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
 * @param whileHidden React's `Activity` keeps the state of a hidden component, which may be bound to the value
 */
export function useResource<Value>(
  terms: unknown,
  initial: Value,
  open: (show: (value: Value) => void, signal: AbortSignal) => void,
  whileHidden: 'close' | 'keep' = 'close',
): Value {
  // biome-ignore lint/correctness/useExhaustiveDependencies: the terms stand for all arguments, which may be new in each render.
  const store = React.useMemo(() => {
    let value = initial;
    let stop: AbortController | undefined;
    const holders = new Set<() => void>();
    const hold: Subscribe = (listener) => {
      holders.add(listener);
      return () => {
        holders.delete(listener);
        if (holders.size > 0) return;
        value = initial;
        stop?.abort();
        stop = undefined;
      };
    };
    const subscribe: Subscribe = (listener) => {
      const release = hold(listener);
      if (stop) return release;
      stop = new AbortController();
      const { signal } = stop;
      open((next) => {
        if (signal.aborted) return;
        value = next;
        for (const holder of holders) holder();
      }, signal);
      return release;
    };
    return { hold, initial, subscribe, read: () => value };
  }, [JSON.stringify(terms)]);
  // Hiding ends all effects but insertion effects. A React without `Activity` may skip their cleanup.
  const useLastingEffect = Reflect.has(React, 'Activity') ? React.useInsertionEffect : React.useEffect;
  useLastingEffect(() => (whileHidden === 'keep' ? store.hold(() => {}) : undefined), [store]);
  return useStore(store.subscribe, store.read, store.initial);
}
