/** Hooks for the two things that pages do: they show answers, and they act. */

import { useEffect, useRef, useState } from 'preact/hooks';
import { hasStatus } from '../api/requests.ts';

export interface Answer<T> {
  /** The last value stays while the next one loads, so that lists do not flicker. */
  readonly value?: T | undefined;
  readonly error?: Error | undefined;
  readonly isLoading: boolean;
  readonly reload: () => void;
}

/** Loads again when one of `inputs` changes, and `everyMs` after each answer while the tab is visible. */
export function useAnswer<T>(
  load: (signal: AbortSignal) => Promise<T>,
  inputs: readonly unknown[],
  everyMs?: number,
): Answer<T> {
  const [state, setState] = useState<{ value?: T | undefined; error?: Error; key?: string }>({});
  const [round, setRound] = useState(0);
  const key = JSON.stringify([round, inputs]);
  const latest = useRef(load);
  latest.current = load;
  useEffect(() => {
    const ending = new AbortController();
    const { signal } = ending;
    const look = async () => {
      try {
        const value = await latest.current(signal);
        if (!signal.aborted) setState({ value, key });
      } catch (error) {
        if (!signal.aborted)
          setState((last) => ({
            value: last.key === key ? last.value : undefined,
            error: error as Error,
            key,
          }));
        // The person has closed the sign-in, which another request would open again.
        if (hasStatus(error, 401)) return;
      }
      if (everyMs !== undefined) setTimeout(lookAgain, everyMs);
    };
    const lookAgain = () => {
      if (document.hidden) document.addEventListener('visibilitychange', lookAgain, { once: true, signal });
      else if (!signal.aborted) void look();
    };
    void look();
    return () => ending.abort();
  }, [key, everyMs]);
  return { ...state, isLoading: state.key !== key, reload: () => setRound((last) => last + 1) };
}

export interface Action {
  readonly isBusy: boolean;
  /** Stays until the next attempt. */
  readonly error?: Error | undefined;
  /** Does nothing while other work runs, so a double click acts once. */
  readonly run: (work: () => Promise<unknown>) => Promise<void>;
}

export function useAction(): Action {
  const [state, setState] = useState<Omit<Action, 'run'>>({ isBusy: false });
  const isRunning = useRef(false);
  const run = async (work: () => Promise<unknown>) => {
    if (isRunning.current) return;
    isRunning.current = true;
    setState({ isBusy: true });
    try {
      await work();
      setState({ isBusy: false });
    } catch (error) {
      setState({ isBusy: false, error: error as Error });
    }
    isRunning.current = false;
  };
  return { ...state, run };
}
