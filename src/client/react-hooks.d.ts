/** Declares the two React hooks that `tercet/react` imports, so that Tercet compiles without React installed. */

declare module 'react' {
  export function useEffect(effect: () => () => void, dependencies: readonly unknown[]): void;
  export function useState<State>(initial: State): [State, (next: State) => void];
}
